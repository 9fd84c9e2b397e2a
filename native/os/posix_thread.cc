#include <sched.h>
#include <signal.h>
#include <time.h>

#include "os/thread.h"

// glibc 2.34 moved these functions and gave them a new version; binding to the old one keeps the
// binary loadable wherever Node itself runs. Sanitizers interpose the plain names.
#if defined(__linux__) && defined(__GLIBC__) && !defined(__SANITIZE_ADDRESS__) && \
    !defined(__SANITIZE_THREAD__)
#if defined(__x86_64__)
__asm__(".symver pthread_create,pthread_create@GLIBC_2.2.5");
__asm__(".symver pthread_join,pthread_join@GLIBC_2.2.5");
__asm__(".symver pthread_sigmask,pthread_sigmask@GLIBC_2.2.5");
#elif defined(__aarch64__)
__asm__(".symver pthread_create,pthread_create@GLIBC_2.17");
__asm__(".symver pthread_join,pthread_join@GLIBC_2.17");
__asm__(".symver pthread_sigmask,pthread_sigmask@GLIBC_2.17");
#endif
#endif

namespace clustor {

namespace {

bool Create(pthread_t* thread, void* (*body)(void*), void* argument) {
#if defined(__GLIBC__)
  // pthread_attr_setstacksize would raise the C library the binary needs.
  return pthread_create(thread, nullptr, body, argument) == 0;
#else
  pthread_attr_t attributes;
  if (pthread_attr_init(&attributes) != 0) return false;
  const bool created = pthread_attr_setstacksize(&attributes, kThreadStackBytes) == 0 &&
                       pthread_create(thread, &attributes, body, argument) == 0;
  pthread_attr_destroy(&attributes);
  return created;
#endif
}

}  // namespace

bool Thread::Start(void* (*body)(void*), void* argument) {
  // Signals belong to the main thread: the new one inherits a mask that blocks all of them.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  started_ = Create(&thread_, body, argument);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return started_;
}

void Thread::Join() {
  if (!started_) return;
  pthread_join(thread_, nullptr);
  started_ = false;
}

void YieldThread() { sched_yield(); }

void SleepMs(uint32_t milliseconds) {
  const timespec pause{milliseconds / 1'000, milliseconds % 1'000 * 1'000'000};
  nanosleep(&pause, nullptr);
}

uint64_t MonotonicNowNs() {
  timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1'000'000'000ull + static_cast<uint64_t>(now.tv_nsec);
}

}  // namespace clustor
