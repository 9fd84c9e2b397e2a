// WriteQueue: writes that wait for their commit group. Queueing only, nothing about files.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "os/mutex.h"
#include "wal/options.h"
#include "wal/types.h"

namespace clustor {

struct QueuedWrite {
  Write write;
  uint64_t sequence = 0;
  uint64_t queued_ns = 0;

  uint64_t frame_bytes() const { return write.frames ? write.frames->bytes.bytes() : 0; }
  std::span<const std::byte> frames() const {
    return write.frames ? write.frames->bytes.span() : std::span<const std::byte>();
  }
  uint64_t entry_count() const { return write.frames ? write.frames->byte_lengths.size() : 0; }
};

// What ends a group.
struct GroupLimits {
  uint64_t bytes_max = 0;  // Of frames; a single write may pass it.
  uint32_t writes_max = 1;
};

// Every write is a group of its own.
inline constexpr GroupLimits kStrictLimits{UINT64_MAX, 1};

class WriteQueue {
 public:
  // Returns the write's sequence number, or 0 when the queue is closed.
  uint64_t Push(Write write, uint64_t now_ns) EXCLUDES(mutex_);
  // Moves the writes of the next group out: in order, within the limits, at most one that truncates
  // and only in front.
  std::vector<QueuedWrite> TakeGroup(const GroupLimits& limits) EXCLUDES(mutex_);
  // Moves out everything.
  std::vector<QueuedWrite> TakeAll() EXCLUDES(mutex_);
  // Puts writes [from, end) of a taken group back in front.
  void PutBack(std::vector<QueuedWrite>* group, size_t from) EXCLUDES(mutex_);
  // Must be called before a taken group is destroyed.
  void ReleaseTaken() EXCLUDES(mutex_);
  void Close() EXCLUDES(mutex_);

  // Calls `use` with the frames of a write that waits or is being committed, and otherwise does
  // nothing. The queue is locked meanwhile.
  void WithFrames(uint64_t sequence,
                  const std::function<void(std::span<const std::byte>)>& use) const
      EXCLUDES(mutex_);

  bool IsEmpty() const EXCLUDES(mutex_);
  void Depth(uint64_t* writes, uint64_t* bytes) const EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::deque<QueuedWrite> writes_ GUARDED_BY(mutex_);
  // The frames of the group that is being committed. Moving a write does not move its frames.
  std::vector<std::span<const std::byte>> taken_frames_ GUARDED_BY(mutex_);
  uint64_t first_taken_sequence_ GUARDED_BY(mutex_) = 0;
  uint64_t bytes_ GUARDED_BY(mutex_) = 0;
  uint64_t last_sequence_ GUARDED_BY(mutex_) = 0;
  bool closed_ GUARDED_BY(mutex_) = false;
};

}  // namespace clustor
