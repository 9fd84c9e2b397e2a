// PageBuffers: recently freed memory of pages. Each write replaces as many pages as it makes, and a
// page is too large for the allocator's fast path. Any thread.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "os/mutex.h"

namespace clustor {

class PageBuffers {
 public:
  using Buffer = std::unique_ptr<std::byte[]>;

  // Its bytes are not initialized.
  Buffer Take(size_t bytes) EXCLUDES(mutex_) {
    const MutexLock lock(&mutex_);
    if (bytes != kBytes || free_.empty()) return Buffer(new std::byte[bytes]);
    Buffer buffer = std::move(free_.back());
    free_.pop_back();
    return buffer;
  }

  void Return(Buffer buffer, size_t bytes) EXCLUDES(mutex_) {
    const MutexLock lock(&mutex_);
    if (bytes == kBytes && free_.size() < kCountMax) free_.push_back(std::move(buffer));
  }

 private:
  // SQLite's default page size.
  static constexpr size_t kBytes = 4096;
  // About the pages of one batch.
  static constexpr size_t kCountMax = 256;

  Mutex mutex_;
  std::vector<Buffer> free_ GUARDED_BY(mutex_);
};

}  // namespace clustor
