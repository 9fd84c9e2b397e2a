#include "crypto/gcm_part.h"

#include <array>
#include <cstring>

#include "crypto/evp.h"

namespace clustor {

namespace {

constexpr uint32_t kAesBlockBytes = 16;
using AesBlock = std::array<unsigned char, kAesBlockBytes>;

// The IV, and a big-endian count that is 2 for the first block (NIST SP 800-38D, section 7.1). With
// offsets of 32 bits the count cannot wrap, which is where GCM and plain counter mode differ.
AesBlock CounterBlockAt(const GcmIv& iv, uint32_t offset) {
  AesBlock block;
  std::memcpy(block.data(), iv.data(), iv.size());
  uint32_t count = 2 + offset / kAesBlockBytes;
  for (size_t at = block.size(); at-- > iv.size(); count >>= 8) {
    block[at] = static_cast<unsigned char>(count);
  }
  return block;
}

}  // namespace

Status DecryptGcmPart(KeyView key, const GcmIv& iv, uint32_t offset, std::span<std::byte> bytes) {
  const EvpFunctions* const evp = Evp();
  if (evp == nullptr) return CryptoUnavailable("AES-256-CTR");
  EvpCipherContext* const context = evp->cipher_new();
  if (context == nullptr) return CryptoFailed("EVP_CIPHER_CTX_new");
  const auto decrypt = [&](void* data, size_t size) {
    auto* const chars = static_cast<unsigned char*>(data);
    int count = 0;
    return evp->decrypt_update(context, chars, &count, chars, static_cast<int>(size)) == 1 &&
           count == static_cast<int>(size);
  };
  // Takes the key stream between the start of the AES block and the offset.
  AesBlock skipped{};
  const bool done = evp->decrypt_init(context, evp->aes_256_ctr(), nullptr,
                                      reinterpret_cast<const unsigned char*>(key.data()),
                                      CounterBlockAt(iv, offset).data()) == 1 &&
                    decrypt(skipped.data(), offset % kAesBlockBytes) &&
                    decrypt(bytes.data(), bytes.size());
  evp->cipher_free(context);
  return done ? Status::Ok() : CryptoFailed("EVP_DecryptUpdate");
}

}  // namespace clustor
