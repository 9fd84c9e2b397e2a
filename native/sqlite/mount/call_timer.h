// CallTimer: times the driver calls of one thread, and adds those of mounted connections to the
// StatementLog. A SQL function may make calls within a call.
#pragma once

#include <cstdint>

#include "sqlite/mount/statement_log.h"

namespace clustor {

class CallTimer {
 public:
  // The call's name must live until Leave.
  void Enter(const TimedCall& call);
  // Returns the call's connection. A failed call is added only by AddFailed.
  uint32_t Leave(bool has_failed);
  // Adds the last call, if that has failed. Its name may depend on the error.
  void AddFailed(const StatementName& name, const StatementError& error);

  // Call it whenever a connection has locked its file.
  void NoteLock(uint32_t connection, bool has_write_lock);
  // These two do nothing outside a call.
  void NoteConnection(uint32_t connection);
  void NoteWait(bool is_read, uint64_t wait_ns);

 private:
  struct Frame {
    TimedCall call;
    uint64_t start_ns = 0;
  };

  // Deeper calls take the frames of the outermost ones, which then go unrecorded.
  static constexpr uint32_t kDepthMax = 16;

  void Publish(const TimedCall& call) const;
  Frame& Innermost() { return frames_[depth_ % kDepthMax]; }

  // Not a vector, because a DriverCall must have no destructor.
  Frame frames_[kDepthMax];
  uint32_t depth_ = 0;
  // The connection of this thread that took the write lock last, until it next reads without it.
  // Only its statements are published when they begin, which saves the others a mutex.
  uint32_t holder_ = 0;
  TimedCall failed_;
};

}  // namespace clustor
