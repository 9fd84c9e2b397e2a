// The slim reader/writer lock and the condition variable behind os/mutex.h. Each is one pointer
// that starts as null, so this header keeps <windows.h> and its macros out of the rest of the code.
#pragma once

#include <cstdint>

namespace clustor {

class SystemMutex {
 public:
  void Lock();
  void Unlock();

 private:
  friend class SystemCondition;
  void* lock_ = nullptr;
};

class SystemCondition {
 public:
  void Wait(SystemMutex* mutex);
  // Rounded up to milliseconds, and by the system to its timer tick (15.6 ms by default).
  void WaitFor(SystemMutex* mutex, uint64_t nanoseconds);
  void Signal();
  void Broadcast();

 private:
  void* condition_ = nullptr;
};

}  // namespace clustor
