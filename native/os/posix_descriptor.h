// Descriptors, and stat(2) without the C library's symbols.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#if defined(__linux__)
#include <sys/syscall.h>
#endif

#include <string>
#include <utility>

namespace clustor {

// A file descriptor that closes itself.
class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  ~Descriptor() {
    if (fd_ >= 0) close(fd_);
  }
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  int get() const { return fd_; }
  bool valid() const { return fd_ >= 0; }

 private:
  int fd_;
};

// The symbol `stat` of glibc dates from 2.33, and the addon must load on 2.28. On these processors
// the C library's structure is the kernel's.
inline int StatPath(const std::string& path, struct stat* info) {
#if defined(__linux__) && (defined(__x86_64__) || defined(__aarch64__))
  return static_cast<int>(syscall(SYS_newfstatat, AT_FDCWD, path.c_str(), info, 0));
#else
  return stat(path.c_str(), info);
#endif
}

inline int StatDescriptor(const Descriptor& descriptor, struct stat* info) {
#if defined(__linux__) && (defined(__x86_64__) || defined(__aarch64__))
  return static_cast<int>(syscall(SYS_fstat, descriptor.get(), info));
#else
  return fstat(descriptor.get(), info);
#endif
}

}  // namespace clustor
