// ReadAhead: reads a file in runs once its reader goes through it in order. One thread at a time.
#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <vector>

#include "base/status.h"
#include "os/env.h"

namespace clustor {

class ReadAhead {
 public:
  // As File::ReadAt, but the bytes may be as old as the last call of Forget. Unless
  // `slow_count` is null, it counts the reads outside a run that wait long for the disk.
  StatusOr<size_t> ReadAt(File* file, uint64_t offset, std::span<std::byte> into,
                          std::atomic<uint32_t>* slow_count = nullptr);
  void Forget() { run_bytes_ = 0; }
  // Forgets the run only if it overlaps this range.
  void Forget(uint64_t offset, uint64_t bytes);

 private:
  bool Has(uint64_t offset, uint64_t bytes) const {
    return offset >= run_offset_ && offset + bytes <= run_offset_ + run_bytes_;
  }

  std::vector<std::byte> buffer_;
  uint64_t run_offset_ = 0;
  uint64_t run_bytes_ = 0;
  // Where the last read has ended, and how many reads in a row were in order.
  uint64_t next_offset_ = 0;
  uint64_t ordered_count_ = 0;
};

}  // namespace clustor
