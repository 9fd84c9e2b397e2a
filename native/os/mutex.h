// Mutex, CondVar and the annotations that clang's -Wthread-safety checks. They call the system
// directly: std::mutex and std::condition_variable would raise the C++ library the binary needs.
#pragma once

#if defined(_WIN32)
#include "os/windows_mutex.h"
#else
#include "os/posix_mutex.h"
#endif

#include <cstdint>

#if defined(__clang__)
#define CLUSTOR_ANNOTATION(x) __attribute__((x))
#else
#define CLUSTOR_ANNOTATION(x)
#endif
#define CAPABILITY(x) CLUSTOR_ANNOTATION(capability(x))
#define SCOPED_CAPABILITY CLUSTOR_ANNOTATION(scoped_lockable)
#define GUARDED_BY(x) CLUSTOR_ANNOTATION(guarded_by(x))
#define REQUIRES(...) CLUSTOR_ANNOTATION(requires_capability(__VA_ARGS__))
#define ACQUIRE(...) CLUSTOR_ANNOTATION(acquire_capability(__VA_ARGS__))
#define RELEASE(...) CLUSTOR_ANNOTATION(release_capability(__VA_ARGS__))
#define EXCLUDES(...) CLUSTOR_ANNOTATION(locks_excluded(__VA_ARGS__))

namespace clustor {

class CAPABILITY("mutex") Mutex {
 public:
  Mutex() = default;
  Mutex(const Mutex&) = delete;
  Mutex& operator=(const Mutex&) = delete;

  void Lock() ACQUIRE() { mutex_.Lock(); }
  void Unlock() RELEASE() { mutex_.Unlock(); }

 private:
  friend class CondVar;
  SystemMutex mutex_;
};

// Holds a mutex for a scope.
class SCOPED_CAPABILITY MutexLock {
 public:
  explicit MutexLock(Mutex* mutex) ACQUIRE(mutex) : mutex_(mutex) { mutex_->Lock(); }
  ~MutexLock() RELEASE() { mutex_->Unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex* const mutex_;
};

class CondVar {
 public:
  CondVar() = default;
  CondVar(const CondVar&) = delete;
  CondVar& operator=(const CondVar&) = delete;

  // May return without a signal: wait in a loop.
  void Wait(Mutex* mutex) REQUIRES(mutex) { condition_.Wait(&mutex->mutex_); }
  // The same, for about so long at most.
  void WaitFor(Mutex* mutex, uint64_t nanoseconds) REQUIRES(mutex) {
    condition_.WaitFor(&mutex->mutex_, nanoseconds);
  }
  void Signal() { condition_.Signal(); }
  void Broadcast() { condition_.Broadcast(); }

 private:
  SystemCondition condition_;
};

}  // namespace clustor
