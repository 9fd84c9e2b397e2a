#include "wal/read/chunk_tags.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/coding.h"
#include "base/planted_bug.h"
#include "crypto/hash.h"
#include "os/env.h"
#include "wal/format/block_chunks.h"

namespace clustor {

namespace {

// No two chunks of a block begin at the same position, and no two blocks share a key.
GcmIv IvOf(const TaggedChunk& chunk) {
  GcmIv iv{};
  Store32(iv.data(), chunk.begin);
  return iv;
}

uint32_t InPlaintext(uint32_t block_position) {
  return std::max<uint32_t>(block_position, kBlockHeaderBytes) - kBlockHeaderBytes;
}

// GMAC is GCM with nothing to encrypt. Some providers take a null pointer for the end of a message.
std::span<std::byte> EmptyMessage() {
  static std::byte unused;
  return {&unused, 0};
}

}  // namespace

StatusOr<std::shared_ptr<const ChunkTags>> ChunkTags::Create(const BlockHeader& header,
                                                             std::span<const std::byte> plaintext) {
  const std::vector<BlockChunk> places = SplitIntoChunks(header, Pieces(plaintext));
  if (places.empty()) return std::shared_ptr<const ChunkTags>();
  std::array<std::byte, kKeyBytes> key;
  // Not from the log's Env, whose random bytes a test may fix.
  RETURN_IF_ERROR(PosixEnv()->RandomBytes(key));
  std::shared_ptr<ChunkTags> tags(new ChunkTags(header, key));
  ZeroSecret(key);
  StatusOr<AesGcm> gmac = AesGcm::Create(tags->key_.view());
  if (!gmac.ok()) return gmac.status();
  tags->chunks_.reserve(places.size());
  for (const BlockChunk& place : places) {
    TaggedChunk chunk = {place.first_index, InPlaintext(place.begin), InPlaintext(place.end)};
    const StatusOr<GcmTag> tag = gmac->Seal(
        IvOf(chunk), plaintext.subspan(chunk.begin, chunk.end - chunk.begin), EmptyMessage());
    if (!tag.ok()) return tag.status();
    chunk.tag = *tag;
    tags->chunks_.push_back(chunk);
  }
  return std::shared_ptr<const ChunkTags>(std::move(tags));
}

StatusOr<bool> ChunkTags::Verifies(const TaggedChunk& chunk,
                                   std::span<const std::byte> plaintext) const {
  if (IsPlanted(PlantedBug::kSkipChunkTag)) return true;
  StatusOr<AesGcm> gmac = AesGcm::Create(key_.view());
  if (!gmac.ok()) return gmac.status();
  return gmac->Open(IvOf(chunk), plaintext, EmptyMessage(), chunk.tag, EmptyMessage());
}

}  // namespace clustor
