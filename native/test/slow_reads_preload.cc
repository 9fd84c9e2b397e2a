// A library to preload, which makes a fast disk behave like a network volume under `state.db`: a
// page that the system has not cached arrives 1 ms after its first request, and requests overlap.
// Longer reads are left alone. Needs Linux 6.5, for cachestat.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdarg>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace {

using Clock = std::chrono::steady_clock;

constexpr long kCachestat = 451;
constexpr off_t kPageBytes = 4096;
constexpr auto kLatency = std::chrono::milliseconds(1);
// 16,000 reads a second.
constexpr auto kInterval = std::chrono::nanoseconds(62'500);

template <typename... Arguments>
long SystemCall(long number, Arguments... arguments) {
  static const auto next = reinterpret_cast<long (*)(long, ...)>(dlsym(RTLD_NEXT, "syscall"));
  return next(number, arguments...);
}

bool IsMissing(int fd, off_t offset) {
  const uint64_t range[] = {static_cast<uint64_t>(offset), kPageBytes};
  uint64_t counts[5] = {};
  return SystemCall(kCachestat, long{fd}, range, counts, 0L) == 0 && counts[0] == 0;
}

bool IsDatabase(int fd) {
  char path[4096];
  const std::string link = "/proc/self/fd/" + std::to_string(fd);
  const ssize_t length = readlink(link.c_str(), path, sizeof(path));
  return length > 0 && std::string_view(path, static_cast<size_t>(length)).ends_with("/state.db");
}

class Disk {
 public:
  // Starts the read of a page unless it is cached. Returns when the page is there.
  Clock::time_point Request(int fd, off_t offset) {
    const bool is_new = IsMissing(fd, offset) && IsDatabase(fd);
    if (is_new) SystemCall(SYS_fadvise64, long{fd}, offset, kPageBytes, long{POSIX_FADV_WILLNEED});
    const Clock::time_point now = Clock::now();
    const std::lock_guard lock(mutex_);
    if (now > last_arrival_) arrivals_.clear();
    Clock::time_point& arrival = arrivals_[{fd, offset}];
    if (is_new) arrival = last_arrival_ = std::max(now + kLatency, last_arrival_ + kInterval);
    return arrival;
  }

 private:
  std::mutex mutex_;
  std::map<std::pair<int, off_t>, Clock::time_point> arrivals_;
  Clock::time_point last_arrival_;
};

Disk& TheDisk() {
  static Disk& disk = *new Disk;
  return disk;
}

}  // namespace

extern "C" ssize_t pread64(int fd, void* to, size_t bytes, off64_t offset) {
  if (bytes == kPageBytes) std::this_thread::sleep_until(TheDisk().Request(fd, offset));
  return SystemCall(SYS_pread64, long{fd}, to, bytes, offset);
}

extern "C" int posix_fadvise64(int fd, off64_t offset, off64_t bytes, int advice) noexcept {
  if (advice == POSIX_FADV_WILLNEED) {
    for (off_t page = offset; page < offset + bytes; page += kPageBytes)
      TheDisk().Request(fd, page);
  }
  return SystemCall(SYS_fadvise64, long{fd}, offset, bytes, long{advice}) == 0 ? 0 : errno;
}

// The addon calls preadv2 by its number, and only for reads that must not wait.
extern "C" long syscall(long number, ...) noexcept {
  long words[6];
  va_list list;
  va_start(list, number);
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  if (number == SYS_preadv2 && reinterpret_cast<iovec*>(words[1])->iov_len == kPageBytes &&
      TheDisk().Request(static_cast<int>(words[0]), words[3]) > Clock::now()) {
    errno = EAGAIN;
    return -1;
  }
  return SystemCall(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}
