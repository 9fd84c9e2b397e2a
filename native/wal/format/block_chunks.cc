#include "wal/format/block_chunks.h"

#include <algorithm>

#include "base/coding.h"

namespace clustor {

std::vector<BlockChunk> SplitIntoChunks(const BlockHeader& header, const Pieces& frames) {
  const uint64_t end = kBlockHeaderBytes + frames.bytes();
  if (header.entry_count < 2 || end <= kChunkBytesMin) return {};
  std::vector<BlockChunk> chunks = {{.first_index = header.first_index}};
  uint64_t position = kBlockHeaderBytes;
  uint64_t index = header.first_index;
  for (std::span<const std::byte> rest : frames.spans()) {
    while (rest.size() >= kFrameHeaderBytes) {
      const bool is_entry = (Load16(rest.data() + 2) & kFrameFlagState) == 0;
      if (is_entry && position - chunks.back().begin >= kChunkBytesMin) {
        chunks.back().end = static_cast<uint32_t>(position);
        chunks.push_back({.first_index = index, .begin = static_cast<uint32_t>(position)});
      }
      const uint64_t claimed_bytes =
          kFrameHeaderBytes + uint64_t{Load32(rest.data() + 4)} + Load32(rest.data() + 8);
      const auto bytes = static_cast<size_t>(std::min<uint64_t>(claimed_bytes, rest.size()));
      rest = rest.subspan(bytes);
      position += bytes;
      if (is_entry) ++index;
    }
  }
  chunks.back().end = static_cast<uint32_t>(end);
  if (chunks.size() == 1) chunks.clear();
  return chunks;
}

void ChunkChecksummer::Split(const BlockHeader& header, const Pieces& frames) {
  if (!header.IsEncrypted()) chunks_ = SplitIntoChunks(header, frames);
}

void ChunkChecksummer::Add(std::span<const std::byte> bytes) {
  while (current_ < chunks_.size() && chunks_[current_].end <= bytes_ + bytes.size()) {
    BlockChunk& chunk = chunks_[current_++];
    const auto taken = static_cast<size_t>(chunk.end - bytes_);
    checksummer_.Add(bytes.first(taken));
    bytes = bytes.subspan(taken);
    bytes_ = chunk.end;
    chunk.checksum = checksummer_.Value();
    if (current_ < chunks_.size()) chunks_[current_].lanes = checksummer_.lanes();
  }
  checksummer_.Add(bytes);
  bytes_ += bytes.size();
}

void AppendChunks(std::span<const BlockChunk> chunks, uint64_t block_offset,
                  std::vector<BlockChunk>* of_segment) {
  for (BlockChunk chunk : chunks) {
    chunk.block_offset_sectors = static_cast<uint32_t>(block_offset / 512);
    of_segment->push_back(chunk);
  }
}

std::span<const BlockChunk> ChunksOfBlock(std::span<const BlockChunk> of_segment,
                                          uint64_t block_offset) {
  const BlockChunk wanted = {.block_offset_sectors = static_cast<uint32_t>(block_offset / 512)};
  const auto [first, last] = std::equal_range(
      of_segment.begin(), of_segment.end(), wanted, [](const BlockChunk& a, const BlockChunk& b) {
        return a.block_offset_sectors < b.block_offset_sectors;
      });
  return {first, last};
}

bool ChunkVerifies(const BlockChunk& chunk, std::span<const std::byte> bytes) {
  BlockChecksummer checksummer(chunk.lanes);
  checksummer.Add(bytes);
  return checksummer.Value() == chunk.checksum;
}

}  // namespace clustor
