#include <process.h>

#include "os/thread.h"
#include "os/windows_api.h"

namespace clustor {

bool Thread::Start(void* (*body)(void*), void* argument) {
  body_ = body;
  argument_ = argument;
  const auto run = [](void* self) -> unsigned {
    const auto* thread = static_cast<const Thread*>(self);
    thread->body_(thread->argument_);
    return 0;
  };
  thread_ = reinterpret_cast<void*>(_beginthreadex(nullptr, kThreadStackBytes, run, this,
                                                   STACK_SIZE_PARAM_IS_A_RESERVATION, nullptr));
  started_ = thread_ != nullptr;
  return started_;
}

void Thread::Join() {
  if (!started_) return;
  WaitForSingleObject(thread_, INFINITE);
  CloseHandle(thread_);
  started_ = false;
}

void YieldThread() { SwitchToThread(); }

void SleepMs(uint32_t milliseconds) { Sleep(milliseconds); }

uint64_t MonotonicNowNs() {
  LARGE_INTEGER now;
  LARGE_INTEGER per_second;
  QueryPerformanceCounter(&now);
  QueryPerformanceFrequency(&per_second);
  const auto ticks = static_cast<uint64_t>(now.QuadPart);
  const auto rate = static_cast<uint64_t>(per_second.QuadPart);
  return ticks / rate * 1'000'000'000 + ticks % rate * 1'000'000'000 / rate;
}

}  // namespace clustor
