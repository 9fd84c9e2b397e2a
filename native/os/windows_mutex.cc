#include "os/windows_mutex.h"

#include <algorithm>

#include "os/windows_api.h"

namespace clustor {

namespace {

static_assert(sizeof(SRWLOCK) == sizeof(void*) && sizeof(CONDITION_VARIABLE) == sizeof(void*));

SRWLOCK* AsLock(void** lock) { return reinterpret_cast<SRWLOCK*>(lock); }

CONDITION_VARIABLE* AsCondition(void** condition) {
  return reinterpret_cast<CONDITION_VARIABLE*>(condition);
}

}  // namespace

void SystemMutex::Lock() { AcquireSRWLockExclusive(AsLock(&lock_)); }

void SystemMutex::Unlock() { ReleaseSRWLockExclusive(AsLock(&lock_)); }

void SystemCondition::Wait(SystemMutex* mutex) {
  SleepConditionVariableSRW(AsCondition(&condition_), AsLock(&mutex->lock_), INFINITE, 0);
}

void SystemCondition::WaitFor(SystemMutex* mutex, uint64_t nanoseconds) {
  const auto ms = static_cast<DWORD>(std::min<uint64_t>(nanoseconds / 1'000'000 + 1, INFINITE - 1));
  SleepConditionVariableSRW(AsCondition(&condition_), AsLock(&mutex->lock_), ms, 0);
}

void SystemCondition::Signal() { WakeConditionVariable(AsCondition(&condition_)); }

void SystemCondition::Broadcast() { WakeAllConditionVariable(AsCondition(&condition_)); }

}  // namespace clustor
