// KeptFiles: keeps open the segments that reads of single entries have used last, so that the next
// such read needs no call that could wait for the disk. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "os/env.h"
#include "os/mutex.h"

namespace clustor {

class KeptFiles {
 public:
  // A file is not used for longer, because its name may have come to mean another file or none.
  // Only opening it again shows that.
  static constexpr uint64_t kAgeNsMax = 1'000'000'000;

  // Beyond count_max, the file that was opened first is closed.
  explicit KeptFiles(size_t count_max) : count_max_(count_max) {}

  // The one that all logs share, so that its limit holds however many are open. Lives forever.
  static KeptFiles* OfProcess();

  // Replaces the file that the segment has. May wait for the disk.
  void Put(const void* log, uint64_t segment_seq, std::unique_ptr<File> file, uint64_t now_ns)
      EXCLUDES(mutex_);
  // Closes the files of a log's segments below this one. May wait for the disk.
  void Forget(const void* log, uint64_t below_segment = UINT64_MAX) EXCLUDES(mutex_);
  // Whether `into` was filled from a kept file. Never waits for the disk.
  bool ReadIfCached(const void* log, uint64_t segment_seq, uint64_t offset,
                    std::span<std::byte> into, uint64_t now_ns) EXCLUDES(mutex_);

 private:
  struct Item {
    const void* log = nullptr;
    uint64_t segment_seq = 0;
    uint64_t opened_ns = 0;
    std::unique_ptr<File> file;
  };

  // Null if the log has no file of a segment below that one.
  std::unique_ptr<File> TakeOne(const void* log, uint64_t below_segment) EXCLUDES(mutex_);

  const size_t count_max_;
  // Closing a removed file can wait for the disk. So no file is closed under the mutex, and
  // ReadIfCached holds the mutex instead of a share in the file.
  Mutex mutex_;
  std::vector<Item> items_ GUARDED_BY(mutex_);  // Oldest first.
};

}  // namespace clustor
