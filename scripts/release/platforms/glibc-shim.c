// Debian has no libcrypto and no libstdc++ for musl. These are the glibc symbols that its builds use
// and musl lacks; with them, the tests and Bun can load those builds. The addon uses none of them.
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define UNUSED_BY_TESTS(name) \
  void name(void) { abort(); }

UNUSED_BY_TESTS(getcontext)
UNUSED_BY_TESTS(makecontext)
UNUSED_BY_TESTS(setcontext)
UNUSED_BY_TESTS(arc4random)
UNUSED_BY_TESTS(_dl_find_object)
UNUSED_BY_TESTS(__syslog_chk)
UNUSED_BY_TESTS(__fprintf_chk)
UNUSED_BY_TESTS(__vfprintf_chk)
UNUSED_BY_TESTS(__strftime_l)

char __libc_single_threaded = 0;
unsigned __cpu_model[4];

int __cpu_indicator_init(void) { return 0; }

long __fdelt_chk(long fd) { return fd / 64; }
void* __memcpy_chk(void* to, const void* from, size_t bytes) { return memcpy(to, from, bytes); }
void* __memset_chk(void* to, int value, size_t bytes) { return memset(to, value, bytes); }
char* __strcat_chk(char* to, const char* from) { return strcat(to, from); }

int __pthread_key_create(pthread_key_t* key, void (*destroy)(void*)) {
  return pthread_key_create(key, destroy);
}

// Objects of threads are not destroyed.
int __cxa_thread_atexit_impl(void) { return 0; }
