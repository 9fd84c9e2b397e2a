// Threads, and the clock that they wait by.
#pragma once

#if !defined(_WIN32)
#include <pthread.h>
#endif

#include <cstddef>
#include <cstdint>

namespace clustor {

// A joinable thread.
class Thread {
 public:
  Thread() = default;
  ~Thread() { Join(); }
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;

  // Starts body(argument). False when the system has no thread to give.
  // REQUIRES: not started, or joined.
  bool Start(void* (*body)(void*), void* argument);
  // Waits for the end of the thread; does nothing when none runs.
  void Join();

 private:
#if defined(_WIN32)
  void* (*body_)(void*) = nullptr;
  void* argument_ = nullptr;
  void* thread_ = nullptr;
#else
  pthread_t thread_{};
#endif
  bool started_ = false;
};

// Address space for the stack of a thread: the default of glibc. musl would give 128 KiB.
inline constexpr size_t kThreadStackBytes = 8 << 20;

// Lets another thread run on this processor, if one is ready.
void YieldThread();
void SleepMs(uint32_t milliseconds);
// The monotonic clock of the system, nanoseconds.
uint64_t MonotonicNowNs();

}  // namespace clustor
