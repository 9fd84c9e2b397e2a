// The pthread objects behind os/mutex.h.
#pragma once

#include <pthread.h>
#include <time.h>

#include <cstdint>

namespace clustor {

class SystemMutex {
 public:
  SystemMutex() { pthread_mutex_init(&mutex_, nullptr); }
  ~SystemMutex() { pthread_mutex_destroy(&mutex_); }

  void Lock() { pthread_mutex_lock(&mutex_); }
  void Unlock() { pthread_mutex_unlock(&mutex_); }

 private:
  friend class SystemCondition;
  pthread_mutex_t mutex_;
};

class SystemCondition {
 public:
  SystemCondition() { pthread_cond_init(&condition_, nullptr); }
  ~SystemCondition() { pthread_cond_destroy(&condition_); }

  void Wait(SystemMutex* mutex) { pthread_cond_wait(&condition_, &mutex->mutex_); }
  // Measured by the wall clock, because pthread_condattr_setclock would raise the C library the
  // binary needs: a clock that is put back meanwhile prolongs the wait by as much.
  void WaitFor(SystemMutex* mutex, uint64_t nanoseconds) {
    timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    const uint64_t fraction = static_cast<uint64_t>(until.tv_nsec) + nanoseconds;
    until.tv_sec += static_cast<time_t>(fraction / 1'000'000'000);
    until.tv_nsec = static_cast<long>(fraction % 1'000'000'000);
    pthread_cond_timedwait(&condition_, &mutex->mutex_, &until);
  }
  void Signal() { pthread_cond_signal(&condition_); }
  void Broadcast() { pthread_cond_broadcast(&condition_); }

 private:
  pthread_cond_t condition_;
};

}  // namespace clustor
