#include <dlfcn.h>

#include <cstdlib>

#include "os/library.h"

// As in posix_thread.cc: the old version keeps the binary loadable wherever Node itself runs.
#if defined(__linux__) && defined(__GLIBC__) && !defined(__SANITIZE_ADDRESS__) && \
    !defined(__SANITIZE_THREAD__)
#if defined(__x86_64__)
__asm__(".symver dladdr,dladdr@GLIBC_2.2.5");
__asm__(".symver dlopen,dlopen@GLIBC_2.2.5");
__asm__(".symver dlsym,dlsym@GLIBC_2.2.5");
#elif defined(__aarch64__)
__asm__(".symver dladdr,dladdr@GLIBC_2.17");
__asm__(".symver dlopen,dlopen@GLIBC_2.17");
__asm__(".symver dlsym,dlsym@GLIBC_2.17");
#endif
#endif

namespace clustor {

void* OwnProcess() { return RTLD_DEFAULT; }

void* OpenLibrary(const char* name) { return dlopen(name, RTLD_NOW | RTLD_LOCAL); }

void KeepOwnLibraryLoaded() {
  Dl_info info;
  if (dladdr(reinterpret_cast<void*>(&KeepOwnLibraryLoaded), &info) == 0) return;
  dlopen(info.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
}

void* FindSymbol(void* library, const char* name) { return dlsym(library, name); }

std::span<const char* const> CryptoLibraries() {
#if defined(__APPLE__)
  // macOS has no OpenSSL 3 of its own: Homebrew for Apple silicon and for Intel, then MacPorts. For
  // a name without a directory, dlopen would also search the working directory.
  static constexpr const char* kNames[] = {"/opt/homebrew/opt/openssl@3/lib/libcrypto.3.dylib",
                                           "/usr/local/opt/openssl@3/lib/libcrypto.3.dylib",
                                           "/opt/local/lib/libcrypto.3.dylib"};
#else
  static constexpr const char* kNames[] = {"libcrypto.so.3"};
#endif
  return kNames;
}

}  // namespace clustor
