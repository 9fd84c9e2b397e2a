// Every change of a directory's entries sets its ctime. An equal ctime proves that there was no
// change only under three conditions:
// - The file system keeps nanoseconds, and takes them from this kernel's clock.
// - The kernel's coarse clock had passed that ctime when it was read. Two changes within one tick
//   get the same time.
// - The change that set it has ended. The kernel sets the time first, and removes the name from its
//   cache afterwards.
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <string_view>
#include <utility>

#include "os/posix_descriptor.h"
#include "os/posix_platform.h"

namespace clustor {

namespace {

// For the whole process, which may have thousands of logs. Further watches use the path.
constexpr int kDescriptorsMax = 8;
std::atomic<int> descriptor_count = 0;

constexpr std::string_view kFileSystemsWithExactTimes[] = {"ext4", "xfs",     "btrfs", "zfs",
                                                           "f2fs", "overlay", "tmpfs"};

struct Stamp {
  uint64_t device;
  uint64_t number;
  std::pair<int64_t, int64_t> changed;  // Seconds and nanoseconds.
  friend bool operator==(const Stamp&, const Stamp&) = default;
};

Stamp StampIn(const struct stat& info) {
  return {info.st_dev, info.st_ino, {info.st_ctim.tv_sec, info.st_ctim.tv_nsec}};
}

std::optional<Stamp> StampOf(const std::string& path) {
  struct stat info;
  return StatPath(path, &info) == 0 ? std::optional(StampIn(info)) : std::nullopt;
}

std::optional<Stamp> StampOf(const Descriptor& directory) {
  struct stat info;
  return StatDescriptor(directory, &info) == 0 ? std::optional(StampIn(info)) : std::nullopt;
}

// A time without nanoseconds may come from a file system that keeps only seconds.
bool IsPast(const Stamp& stamp) {
  timespec now;
  if (stamp.changed.second == 0 || clock_gettime(CLOCK_REALTIME_COARSE, &now) != 0) return false;
  return stamp.changed < std::pair<int64_t, int64_t>(now.tv_sec, now.tv_nsec);
}

// Reading a directory takes the lock that a change holds until it ends.
bool AwaitChanges(const Descriptor& directory) {
  alignas(8) char entries[512];
  return syscall(SYS_getdents64, directory.get(), entries, sizeof(entries)) >= 0;
}

class LinuxDirectoryWatch final : public DirectoryWatch {
 public:
  explicit LinuxDirectoryWatch(Follows follows) : follows_(follows) {}
  ~LinuxDirectoryWatch() override { Forget(); }

  bool MayHaveChanged(const std::string& path) override {
    const std::optional<Stamp> stamp = held_ ? StampOf(*held_) : StampOf(path);
    if (stamp && stamp == trusted_) return false;
    Forget();
    if (stamp && IsPast(*stamp)) Trust(path, *stamp);
    return true;
  }

 private:
  void Trust(const std::string& path, const Stamp& stamp) {
    Descriptor directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!directory.valid() || !AwaitChanges(directory) || StampOf(directory) != stamp) return;
    trusted_ = stamp;
    if (follows_ == Follows::kPath) return;
    if (descriptor_count.fetch_add(1) < kDescriptorsMax) {
      held_.emplace(std::move(directory));
    } else {
      descriptor_count.fetch_sub(1);
    }
  }

  void Forget() {
    if (held_) descriptor_count.fetch_sub(1);
    held_.reset();
    trusted_.reset();
  }

  const Follows follows_;
  std::optional<Stamp> trusted_;
  std::optional<Descriptor> held_;
};

}  // namespace

std::unique_ptr<DirectoryWatch> NewDirectoryWatch(const std::string& path,
                                                  DirectoryWatch::Follows follows) {
  const StatusOr<FileSystem> there = StatFileSystem(path);
  const auto& names = kFileSystemsWithExactTimes;
  if (!there.ok() || std::count(std::begin(names), std::end(names), there->name) == 0) {
    return nullptr;
  }
  return std::make_unique<LinuxDirectoryWatch>(follows);
}

}  // namespace clustor
