// ChunkTags: authenticates each chunk of one encrypted block alone. The tags are GMACs of plaintext
// that the block's own tag has authenticated, and exist only in memory
// (docs/reference/wal-encryption.md, "Short reads"). Immutable, so any thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/status.h"
#include "crypto/aead.h"
#include "crypto/key_ring.h"
#include "wal/format/format.h"

namespace clustor {

struct TaggedChunk {
  uint64_t first_index = 0;
  // Positions in the block's plaintext.
  uint32_t begin = 0;
  uint32_t end = 0;
  GcmTag tag{};
};

class ChunkTags {
 public:
  // Null if the block is too small to have chunks. REQUIRES: header and plaintext are
  // authenticated. Errors: kIo without random bytes, kCryptoUnavailable, kOutOfMemory.
  static StatusOr<std::shared_ptr<const ChunkTags>> Create(const BlockHeader& header,
                                                           std::span<const std::byte> plaintext);

  const BlockHeader& header() const { return header_; }
  std::span<const TaggedChunk> chunks() const { return chunks_; }
  size_t memory_bytes() const { return sizeof(*this) + chunks_.capacity() * sizeof(TaggedChunk); }

  // Whether this is the plaintext of one of chunks(). Errors: kCryptoUnavailable, kOutOfMemory.
  StatusOr<bool> Verifies(const TaggedChunk& chunk, std::span<const std::byte> plaintext) const;

 private:
  ChunkTags(const BlockHeader& header, KeyView key) : header_(header), key_(key) {}

  const BlockHeader header_;
  const SecretKey key_;  // Random, and used for these tags only.
  std::vector<TaggedChunk> chunks_;
};

}  // namespace clustor
