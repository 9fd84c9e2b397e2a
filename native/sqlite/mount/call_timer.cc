#include "sqlite/mount/call_timer.h"

#include <utility>

#include "os/thread.h"

namespace clustor {

// Enter and Leave change the frame in place, because a copy takes as long as reading the clock.
void CallTimer::Enter(const TimedCall& given) {
  ++depth_;
  Frame& frame = Innermost();
  frame.call.connection = given.connection;
  frame.call.name = given.name;
  frame.call.is_continued = given.is_continued;
  frame.call.read_wait_ns = frame.call.write_wait_ns = 0;
  if (given.name != nullptr) frame.start_ns = MonotonicNowNs();
  Publish(frame.call);
}

uint32_t CallTimer::Leave(bool has_failed) {
  Frame& frame = Innermost();
  TimedCall& call = frame.call;
  --depth_;
  failed_.connection = 0;
  if (call.connection != 0) {
    call.duration_ns = call.name == nullptr ? call.read_wait_ns + call.write_wait_ns
                                            : MonotonicNowNs() - frame.start_ns;
    if (has_failed) {
      failed_ = call;
    } else if (call.name != nullptr || call.duration_ns > 0) {
      StatementLog::Instance().Add(call, this, nullptr);
    }
  }
  call.name = nullptr;
  return std::exchange(call.connection, 0);
}

void CallTimer::AddFailed(const StatementName& name, const StatementError& error) {
  TimedCall call = std::exchange(failed_, {});
  call.name = &name;
  if (call.connection == 0) return;
  StatementLog::Instance().Add(call, this, &error);
  // A text that has not compiled gets a more cautious name than it began with.
  Publish(call);
}

void CallTimer::Publish(const TimedCall& call) const {
  if (holder_ == 0 || call.connection != holder_ || call.name == nullptr) return;
  StatementLog::Instance().NoteHolderStatement(call);
}

void CallTimer::NoteLock(uint32_t connection, bool has_write_lock) {
  if (has_write_lock) {
    holder_ = connection;
    const StatementName* const name = depth_ == 0 ? nullptr : Innermost().call.name;
    StatementLog::Instance().NoteHolder({.connection = connection, .name = name});
  } else if (holder_ == connection) {
    holder_ = 0;
  }
}

void CallTimer::NoteConnection(uint32_t connection) {
  if (depth_ > 0) Innermost().call.connection = connection;
}

void CallTimer::NoteWait(bool is_read, uint64_t wait_ns) {
  TimedCall& call = Innermost().call;
  if (depth_ > 0) (is_read ? call.read_wait_ns : call.write_wait_ns) += wait_ns;
}

}  // namespace clustor
