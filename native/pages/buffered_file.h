// BufferedFile: a temporary file that is appended to, and read in order, with few system calls.
// Each read or write is one aligned block, and all blocks have the same size. Any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/status.h"
#include "os/env.h"
#include "os/mutex.h"
#include "pages/read_ahead.h"

namespace clustor {

class BufferedFile {
 public:
  explicit BufferedFile(std::unique_ptr<File> file) : file_(std::move(file)) {}

  // After a failure, all other blocks can still be read. REQUIRES: it leaves no gap.
  Status WriteAt(uint64_t offset, std::span<const std::byte> block) EXCLUDES(mutex_);
  // It never writes, so it works on a full disk.
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> block) EXCLUDES(mutex_);
  // Reads go on meanwhile. REQUIRES: it makes the file shorter, and nothing else changes the file.
  Status Truncate(uint64_t bytes) EXCLUDES(mutex_);

 private:
  const std::unique_ptr<File> file_;
  Mutex mutex_;
  uint64_t written_bytes_ GUARDED_BY(mutex_) = 0;
  // The blocks that follow the written ones.
  std::vector<std::byte> tail_ GUARDED_BY(mutex_);
  ReadAhead read_ahead_ GUARDED_BY(mutex_);
};

}  // namespace clustor
