// Decrypts a part of an AES-256-GCM message. GCM encrypts in counter mode, so any part can be
// decrypted alone.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/status.h"
#include "crypto/aead.h"
#include "crypto/key_ring.h"

namespace clustor {

// Decrypts in place the bytes that begin at `offset` of the ciphertext. Nothing is authenticated:
// the caller must do that before it uses them. Errors: kCryptoUnavailable, kOutOfMemory.
Status DecryptGcmPart(KeyView key, const GcmIv& iv, uint32_t offset, std::span<std::byte> bytes);

}  // namespace clustor
