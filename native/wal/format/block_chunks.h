// Chunks: parts of a large block that can be read and verified alone. They exist only in memory.
//
// A chunk ends where a frame ends. It records the state of the block's checksum at its start and
// the value at its end, so verifying a chunk repeats that part of the block's checksum. Both are
// taken when the block is written, or verified as a whole by recovery. The chunks of an encrypted
// block need authentication tags instead (wal/read/chunk_tags.h).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/pieces.h"
#include "wal/format/format.h"

namespace clustor {

// Every chunk but the last of a block has at least this many bytes. Reading them costs less than
// the trip to a thread and back, and the chunks of a gigabyte take 1.3 MiB of memory.
inline constexpr uint64_t kChunkBytesMin = 32 << 10;

struct BlockChunk {
  uint64_t first_index = 0;
  uint32_t block_offset_sectors = 0;  // As in BlockSpan.
  // Positions in the block. The first chunk includes the header, the last one not the checksum.
  uint32_t begin = 0;
  uint32_t end = 0;
  uint32_t checksum = 0;    // Of the block's bytes before `end`.
  CrcLanes::State lanes{};  // After the block's bytes before read_offset().

  // The checksum can only resume at a whole row of words.
  uint32_t read_offset() const { return begin - begin % CrcLanes::kBytes; }
};

// Chooses the chunks of a block, without their checksums; none if it is read whole. Safe on frames
// that have not been verified. No frame may span two pieces.
std::vector<BlockChunk> SplitIntoChunks(const BlockHeader& header, const Pieces& frames);

// Computes the checksum of a block, and its chunks on the way.
class ChunkChecksummer {
 public:
  // Chooses the chunks, unless the block is encrypted. REQUIRES: nothing was added.
  void Split(const BlockHeader& header, const Pieces& frames);
  void Add(std::span<const std::byte> bytes);
  uint32_t Value() const { return checksummer_.Value(); }
  // Empty for a block that is read whole. REQUIRES: header and frames were added.
  const std::vector<BlockChunk>& chunks() const { return chunks_; }

 private:
  BlockChecksummer checksummer_;
  std::vector<BlockChunk> chunks_;
  size_t current_ = 0;  // The chunk of the next byte.
  uint64_t bytes_ = 0;
};

// Appends the chunks of the block at block_offset to those of its segment.
void AppendChunks(std::span<const BlockChunk> chunks, uint64_t block_offset,
                  std::vector<BlockChunk>* of_segment);
// Those of a segment's chunks that belong to the block at block_offset.
std::span<const BlockChunk> ChunksOfBlock(std::span<const BlockChunk> of_segment,
                                          uint64_t block_offset);

// Whether these are the bytes of the block from chunk.read_offset() to chunk.end.
bool ChunkVerifies(const BlockChunk& chunk, std::span<const std::byte> bytes);

}  // namespace clustor
