// ScratchFile: a temporary file of SQLite, such as the journal of a transaction or a run of a sort.
// Its beginning is in memory, and the rest in a BlockFile. Any thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "base/status.h"
#include "os/mutex.h"
#include "pages/block_file.h"

namespace clustor {

class ScratchFile {
 public:
  // Called when the memory is used up.
  using OpenBlocks = std::function<StatusOr<std::shared_ptr<BlockFile>>()>;

  ScratchFile(size_t memory_bytes, OpenBlocks open)
      : memory_blocks_max_(memory_bytes / kBlockBytes), open_(std::move(open)) {}

  // Returns how many bytes there were; the rest of `into` is zeroed.
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) EXCLUDES(mutex_);
  Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) EXCLUDES(mutex_);
  // Only shrinks it. SQLite does not read what it has cut off and not written again.
  void Truncate(uint64_t bytes) EXCLUDES(mutex_);
  uint64_t Bytes() EXCLUDES(mutex_);

 private:
  static constexpr size_t kBlockBytes = 4096;
  static constexpr uint32_t kNone = UINT32_MAX;
  using Block = std::array<std::byte, kBlockBytes>;

  // A block of the file, as it was last used. SQLite reads and writes journals in pieces.
  struct Cached {
    size_t position = kNone;
    std::unique_ptr<Block> block;
  };

  // These return the bytes of a block, which are valid until the next call. Reading never writes,
  // so a rollback can read its journal on a full disk.
  StatusOr<std::byte*> ForReading(uint64_t number) REQUIRES(mutex_);
  StatusOr<std::byte*> ForWriting(uint64_t number) REQUIRES(mutex_);
  std::byte* InMemory(uint64_t number) REQUIRES(mutex_);
  StatusOr<std::byte*> Load(size_t position, Cached* cached) REQUIRES(mutex_);
  Status WriteBack() REQUIRES(mutex_);

  const size_t memory_blocks_max_;
  const OpenBlocks open_;
  Mutex mutex_;
  uint64_t bytes_ GUARDED_BY(mutex_) = 0;
  std::vector<std::unique_ptr<Block>> memory_ GUARDED_BY(mutex_);
  std::shared_ptr<BlockFile> file_ GUARDED_BY(mutex_);
  // For each block after those in memory, its index in the file.
  std::vector<uint32_t> indexes_ GUARDED_BY(mutex_);
  Cached read_ GUARDED_BY(mutex_);
  Cached written_ GUARDED_BY(mutex_);
};

}  // namespace clustor
