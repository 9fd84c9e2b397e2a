// ResumeCache: keeps verified frames of which a read has returned only a part, for the read that
// continues at the next entry. Every other read goes to the disk. Any thread.
//
// Nothing here becomes stale: a published block never changes, a log never uses a segment number
// twice, and each read asks the catalog which block holds its entries.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "os/mutex.h"
#include "wal/read/step_reader.h"

namespace clustor {

// Where a read has stopped.
struct ResumePoint {
  uint64_t next_index = 0;
  uint64_t block_offset = 0;
  uint64_t segment_seq = 0;
  const void* log = nullptr;
  friend bool operator==(const ResumePoint&, const ResumePoint&) = default;
};

// Verified frames, and the offset among them of the next one to return.
struct FrameCursor {
  std::shared_ptr<const VerifiedFrames> frames;
  size_t offset = 0;
};

// Whether a read will continue at a point. Most reads of a fixed range have no successor, and must
// not push out the frames of those that do.
enum class Successor : uint8_t { kExpected, kPossible };

class ResumeCache {
 public:
  struct Limits {
    // Beyond it the oldest frames are dropped. The newest always stay, however large their block.
    uint64_t bytes_max = 0;
    size_t points_max = 0;
    // So many of the newest points with a kPossible successor keep their frames.
    size_t possible_max = 0;
  };

  explicit ResumeCache(const Limits& limits) : limits_(limits) {}

  // The one that all logs share, so that its limits hold however many are open. Lives forever.
  static ResumeCache* OfProcess();

  // Points in the same frames share one copy of them.
  void Put(const ResumePoint& point, FrameCursor cursor, Successor successor) EXCLUDES(mutex_);
  // Removes the point and returns its cursor, whose frames are null if they were dropped. Nothing
  // if no read has stopped there.
  std::optional<FrameCursor> Take(const ResumePoint& point) EXCLUDES(mutex_);
  // Drops the points of a log.
  void Forget(const void* log) EXCLUDES(mutex_);

  uint64_t bytes() const EXCLUDES(mutex_);

 private:
  struct Item {
    ResumePoint point;
    FrameCursor cursor;
    Successor successor = Successor::kExpected;
  };

  void Trim() REQUIRES(mutex_);
  FrameCursor Remove(size_t position) REQUIRES(mutex_);
  void DropFrames(size_t position) REQUIRES(mutex_);

  const Limits limits_;
  mutable Mutex mutex_;
  std::vector<Item> items_ GUARDED_BY(mutex_);  // With frames; oldest first.
  // Points whose frames were dropped; oldest first. A read that finds one is part of a sequence.
  std::vector<ResumePoint> bare_points_ GUARDED_BY(mutex_);
  uint64_t bytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace clustor
