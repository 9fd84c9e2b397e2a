#include "sqlite/watchdog.h"

#include <algorithm>

#include "sqlite/activity.h"

namespace clustor {
namespace {

constexpr uint64_t kRepeatNs = 1'000'000;

}  // namespace

Watchdog& Watchdog::Instance() {
  // Never destroyed, because its thread runs until the process ends.
  static Watchdog* const instance = new Watchdog();
  return *instance;
}

void Watchdog::Arm(const DriverConnection* connection, uint64_t timeout_ns) {
  const uint64_t deadline_ns = MonotonicNowNs() + timeout_ns;
  MutexLock lock(&mutex_);
  armed_.push_back({connection, deadline_ns});
  if (!is_started_) {
    const auto run = [](void* self) -> void* {
      static_cast<Watchdog*>(self)->Run();
      return nullptr;
    };
    is_started_ = thread_.Start(run, this);
  }
  if (deadline_ns >= wake_ns_) return;
  wake_ns_ = deadline_ns;
  changed_.Signal();
}

void Watchdog::Disarm(const DriverConnection* connection) {
  MutexLock lock(&mutex_);
  std::erase_if(armed_, [connection](const Armed& each) { return each.connection == connection; });
}

void Watchdog::Run() {
  MutexLock lock(&mutex_);
  for (;;) {
    const uint64_t now_ns = MonotonicNowNs();
    // A deadline that was disarmed is kept until it passes, so that a stream of short calls wakes
    // this thread once for each timeout, and not once for each call.
    if (wake_ns_ <= now_ns) wake_ns_ = UINT64_MAX;
    for (const auto& [connection, deadline_ns] : armed_) {
      if (deadline_ns <= now_ns) {
        connection->activity |= kWasInterrupted;
        connection->library->api->interruptx(connection->database);
      }
      wake_ns_ = std::min(wake_ns_, deadline_ns <= now_ns ? now_ns + kRepeatNs : deadline_ns);
    }
    if (wake_ns_ == UINT64_MAX) {
      changed_.Wait(&mutex_);
    } else {
      changed_.WaitFor(&mutex_, wake_ns_ - now_ns);
    }
  }
}

}  // namespace clustor
