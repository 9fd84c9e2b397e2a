#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>
#if defined(__linux__)
#include <sys/syscall.h>
#endif

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "os/env.h"
#include "os/posix_descriptor.h"
#include "os/posix_platform.h"

// macOS has had it since 10.13, and declares it since 14.
#if defined(__APPLE__) && !defined(F_OFD_SETLK)
#define F_OFD_SETLK 90
#endif

namespace clustor {

namespace {

// What a log holds is for its owner alone.
constexpr mode_t kFileMode = 0600;
constexpr mode_t kDirectoryMode = 0700;

Descriptor OpenRetrying(const std::string& path, int flags) {
  int fd;
  do {
    fd = open(path.c_str(), flags | O_CLOEXEC, kFileMode);
  } while (fd < 0 && errno == EINTR);
  return Descriptor(fd);
}

// Asks for no times. Once those of a file were read, Linux 6.13 and later give its next write an
// exact time, which dirties the inode and makes a log's commit a quarter slower.
StatusOr<FileId> IdentifyWithoutTimes(const std::string& path) {
#if defined(__linux__) && defined(SYS_statx)
  // The kernel's struct statx, which older C libraries lack.
  struct {
    uint64_t before_number[4];
    uint64_t number;
    uint64_t before_device[12];
    uint32_t device_major;
    uint32_t device_minor;
    uint64_t rest[14];
  } info;
  static_assert(sizeof(info) == 256);
  constexpr unsigned kStatxIno = 0x100;
  if (syscall(SYS_statx, AT_FDCWD, path.c_str(), 0, kStatxIno, &info) != 0) {
    return Status::FromErrno(errno, "statx", path);
  }
  return FileId{uint64_t{info.device_major} << 32 | info.device_minor, info.number};
#else
  return Status::FromErrno(ENOSYS, "statx", path);
#endif
}

class PosixFile final : public File {
 public:
  PosixFile(Descriptor descriptor, std::string path)
      : descriptor_(std::move(descriptor)), path_(std::move(path)) {}

  Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override {
    while (!bytes.empty()) {
      const ssize_t written =
          pwrite(descriptor_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
      if (written < 0) {
        if (errno == EINTR) continue;
        return Status::FromErrno(errno, "pwrite", path_);
      }
      // A write of nothing without an error would loop for ever; no file system should do it.
      if (written == 0) return Status::FromErrno(EIO, "pwrite", path_);
      offset += static_cast<uint64_t>(written);
      bytes = bytes.subspan(static_cast<size_t>(written));
    }
    return Status::Ok();
  }

  Status WritePiecesAt(uint64_t offset, const Pieces& pieces) override {
    for (uint64_t done = 0; done < pieces.bytes();) {
      const StatusOr<size_t> written = WriteSome(offset + done, pieces, done);
      if (!written.ok()) return written.status();
      done += *written;
    }
    return Status::Ok();
  }

  Status StartWriteback(uint64_t offset, uint64_t bytes) override {
    return StartFileWriteback(descriptor_.get(), offset, bytes, path_);
  }

  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override {
    size_t done = 0;
    while (done < into.size()) {
      const ssize_t got = pread(descriptor_.get(), into.data() + done, into.size() - done,
                                static_cast<off_t>(offset + done));
      if (got < 0) {
        if (errno == EINTR) continue;
        return Status::FromErrno(errno, "pread", path_);
      }
      if (got == 0) break;
      done += static_cast<size_t>(got);
    }
    return done;
  }

  CachedRead ReadIfCached(uint64_t offset, std::span<std::byte> into) override {
    if (!HasCachedReads()) return CachedRead::kUnknown;
    // After a short read, the next one tells a missing page from the end of the file.
    while (!into.empty()) {
      const ssize_t got = ReadFileIfCached(descriptor_.get(), offset, into);
      if (got == 0) return CachedRead::kUnknown;
      if (got < 0) return ClassifyFailure(errno);
      offset += static_cast<uint64_t>(got);
      into = into.subspan(static_cast<size_t>(got));
    }
    return CachedRead::kRead;
  }

  Status SyncData() override { return SyncFileData(descriptor_.get(), path_); }

  Status Allocate(uint64_t bytes) override { return AllocateFile(descriptor_.get(), bytes, path_); }

  Status Deallocate(uint64_t offset, uint64_t bytes) override {
    return DeallocateFile(descriptor_.get(), offset, bytes, path_);
  }

  StatusOr<uint64_t> Bytes() override {
    const off_t end = lseek(descriptor_.get(), 0, SEEK_END);
    if (end < 0) return Status::FromErrno(errno, "lseek", path_);
    return static_cast<uint64_t>(end);
  }

#if defined(POSIX_FADV_DONTNEED)
  void DropCache(uint64_t offset, uint64_t bytes) override {
    posix_fadvise(descriptor_.get(), static_cast<off_t>(offset), static_cast<off_t>(bytes),
                  POSIX_FADV_DONTNEED);
  }

  void Prefetch(uint64_t offset, uint64_t bytes) override {
    posix_fadvise(descriptor_.get(), static_cast<off_t>(offset), static_cast<off_t>(bytes),
                  POSIX_FADV_WILLNEED);
  }
#endif

  Status Truncate(uint64_t bytes) override {
    int result;
    do {
      result = ftruncate(descriptor_.get(), static_cast<off_t>(bytes));
    } while (result != 0 && errno == EINTR);
    return result == 0 ? Status::Ok() : Status::FromErrno(errno, "ftruncate", path_);
  }

  StatusOr<bool> TryLock(uint64_t offset, uint64_t bytes) override {
    if (SetLock(F_WRLCK, offset, bytes)) return true;
    if (errno == EAGAIN || errno == EACCES) return false;
    return Status::FromErrno(errno, "fcntl", path_);
  }

  void Unlock(uint64_t offset, uint64_t bytes) override { SetLock(F_UNLCK, offset, bytes); }

 private:
  enum class Support : uint8_t { kUntried, kPresent, kMissing };

  bool HasCachedReads() {
    if (cached_reads_ == Support::kUntried) {
      cached_reads_ = PrepareCachedReads(descriptor_.get()) ? Support::kPresent : Support::kMissing;
    }
    return cached_reads_ == Support::kPresent;
  }

  CachedRead ClassifyFailure(int os_errno) {
    if (os_errno == EAGAIN) return CachedRead::kWouldWait;
    // An old kernel, the file system or a seccomp filter will refuse the next call too.
    if (os_errno == ENOSYS || os_errno == EOPNOTSUPP || os_errno == EPERM) {
      cached_reads_ = Support::kMissing;
    }
    return CachedRead::kUnknown;
  }

  // An ordinary lock belongs to the process, and ends when any descriptor of the file is closed. It
  // is only for systems without the other kind.
  bool SetLock(short type, uint64_t offset, uint64_t bytes) {
    struct flock range {};
    range.l_type = type;
    range.l_whence = SEEK_SET;
    range.l_start = static_cast<off_t>(offset);
    range.l_len = static_cast<off_t>(bytes);
    if (fcntl(descriptor_.get(), F_OFD_SETLK, &range) == 0) return true;
    return errno == EINVAL && fcntl(descriptor_.get(), F_SETLK, &range) == 0;
  }

  // One write of what follows the first `done` bytes: as much as one call takes.
  StatusOr<size_t> WriteSome(uint64_t offset, const Pieces& pieces, uint64_t done) {
    std::array<iovec, kVectorsMax> vectors;
    size_t count = 0;
    pieces.ForEach(done, pieces.bytes() - done, [&](std::span<const std::byte> piece) {
      // iovec is of reading as well; nobody writes through this pointer.
      if (count < vectors.size()) {
        vectors[count++] = {const_cast<std::byte*>(piece.data()), piece.size()};
      }
    });
    ssize_t written;
    do {
      written = pwritev(descriptor_.get(), vectors.data(), static_cast<int>(count),
                        static_cast<off_t>(offset));
    } while (written < 0 && errno == EINTR);
    if (written < 0) return Status::FromErrno(errno, "pwritev", path_);
    // A write of nothing without an error would loop for ever; no file system should do it.
    if (written == 0) return Status::FromErrno(EIO, "pwritev", path_);
    return static_cast<size_t>(written);
  }

  // Below every system's IOV_MAX; few blocks have more pieces.
  static constexpr size_t kVectorsMax = 64;

  const Descriptor descriptor_;
  const std::string path_;
  std::atomic<Support> cached_reads_{Support::kUntried};
};

// The pid written in a lock file, or -1.
int64_t ReadOwnerPid(int fd) {
  char text[32] = {};
  const ssize_t got = pread(fd, text, sizeof(text) - 1, 0);
  if (got <= 0) return -1;
  const long pid = std::strtol(text, nullptr, 10);
  return pid > 0 ? pid : -1;
}

// Whether an owner holds the lock. The pid in the file cannot tell: after a crash it may be that of
// another process, and in a container it is always 1.
StatusOr<bool> HasOwner(int fd, const std::string& path) {
  if (flock(fd, LOCK_SH | LOCK_NB) == 0) {
    flock(fd, LOCK_UN);
    return false;
  }
  if (errno == EWOULDBLOCK) return true;
  return Status::FromErrno(errno, "flock", path);
}

// Takes the lock, or returns false if it has an owner. HasOwner in another process holds a shared
// lock for a moment, which must not keep a starting node out.
StatusOr<bool> TakeLock(int fd, const std::string& path) {
  constexpr int kAttemptsMax = 1000;
  constexpr useconds_t kPauseUs = 2000;
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) return true;
    if (errno != EWOULDBLOCK) return Status::FromErrno(errno, "flock", path);
    const StatusOr<bool> owned = HasOwner(fd, path);
    if (!owned.ok()) return owned.status();
    if (owned.value()) break;
    usleep(kPauseUs);
  }
  return false;
}

class PosixFileLock final : public FileLock {
 public:
  explicit PosixFileLock(Descriptor descriptor) : descriptor_(std::move(descriptor)) {}
  // An empty file tells older versions that it is not locked. Unlocked by name, not just by
  // closing: a process that is being spawned has a copy of the descriptor until its exec, and would
  // hold the lock so long.
  ~PosixFileLock() override {
    if (ftruncate(descriptor_.get(), 0) != 0) errno = 0;
    flock(descriptor_.get(), LOCK_UN);
  }

 private:
  const Descriptor descriptor_;
};

int OpenFlags(OpenMode mode) {
  switch (mode) {
    case OpenMode::kReadOnly:
      return O_RDONLY;
    case OpenMode::kReadWrite:
      return O_RDWR;
    case OpenMode::kCreate:
      return O_RDWR | O_CREAT | O_EXCL;
    case OpenMode::kTruncate:
      return O_RDWR | O_CREAT | O_TRUNC;
  }
  return O_RDONLY;
}

Status LockedBy(int64_t pid, const std::string& path) {
  StatusDetails details;
  details.message = "the log directory is in use" +
                    (pid > 0 ? " by process " + std::to_string(pid) : std::string()) + ": " + path;
  details.path = path;
  details.syscall = "flock";
  details.os_errno = EWOULDBLOCK;
  details.owner_pid = pid;
  return Status(StatusCode::kLocked, std::move(details));
}

uint64_t ClockNs(clockid_t clock) {
  timespec now;
  clock_gettime(clock, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1'000'000'000ull + static_cast<uint64_t>(now.tv_nsec);
}

template <typename Visit>
Status VisitEntries(const std::string& path, Visit visit) {
  DIR* directory = opendir(path.c_str());
  if (directory == nullptr) return Status::FromErrno(errno, "opendir", path);
  errno = 0;
  while (const dirent* entry = readdir(directory)) {
    const std::string name = entry->d_name;
    if (name != "." && name != "..") visit(*entry);
    errno = 0;
  }
  const int failure = errno;
  closedir(directory);
  return failure == 0 ? Status::Ok() : Status::FromErrno(failure, "readdir", path);
}

// For file systems whose directories do not tell, such as NFS.
int TypeOf(const std::string& path) {
  char target;
  if (readlink(path.c_str(), &target, 1) >= 0) return DT_LNK;
  struct stat info;
  // An entry that cannot be examined must not vanish from a listing: reading it then fails.
  if (StatPath(path, &info) != 0) return errno == ENOENT ? DT_UNKNOWN : DT_DIR;
  return S_ISREG(info.st_mode) ? DT_REG : S_ISDIR(info.st_mode) ? DT_DIR : DT_UNKNOWN;
}

class PosixEnvImpl final : public Env {
 public:
  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override {
    Descriptor descriptor = OpenRetrying(path, OpenFlags(mode));
    if (!descriptor.valid()) return Status::FromErrno(errno, "open", path);
    return std::unique_ptr<File>(std::make_unique<PosixFile>(std::move(descriptor), path));
  }

  Status RemoveFile(const std::string& path) override {
    if (unlink(path.c_str()) != 0) return Status::FromErrno(errno, "unlink", path);
    return Status::Ok();
  }

  Status RenameFile(const std::string& from, const std::string& to) override {
    if (rename(from.c_str(), to.c_str()) != 0) return Status::FromErrno(errno, "rename", from);
    return Status::Ok();
  }

  StatusOr<bool> FileExists(const std::string& path) override {
    if (access(path.c_str(), F_OK) == 0) return true;
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return Status::FromErrno(errno, "access", path);
  }

  StatusOr<FileId> IdentifyFile(const std::string& path) override {
    // Old kernels lack statx, and the system call filters of old containers forbid it.
    static const bool has_statx = IdentifyWithoutTimes("/").ok();
    if (has_statx) return IdentifyWithoutTimes(path);
    struct stat info;
    if (StatPath(path, &info) != 0) return Status::FromErrno(errno, "stat", path);
    return FileId{static_cast<uint64_t>(info.st_dev), static_cast<uint64_t>(info.st_ino)};
  }

  std::unique_ptr<DirectoryWatch> WatchDirectory(const std::string& path,
                                                 DirectoryWatch::Follows follows) override {
    return NewDirectoryWatch(path, follows);
  }

  Status CreateDirectories(const std::string& path) override {
    for (size_t slash = path.find('/', 1);; slash = path.find('/', slash + 1)) {
      const std::string prefix = path.substr(0, slash);
      if (mkdir(prefix.c_str(), kDirectoryMode) == 0) {
        RETURN_IF_ERROR(SyncParent(prefix));
      } else if (const int error = errno; error != EEXIST && access(prefix.c_str(), F_OK) != 0) {
        return Status::FromErrno(error, "mkdir", prefix);
      }
      if (slash == std::string::npos) return Status::Ok();
    }
  }

  StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) override {
    std::vector<std::string> names;
    RETURN_IF_ERROR(
        VisitEntries(path, [&](const dirent& entry) { names.push_back(entry.d_name); }));
    std::sort(names.begin(), names.end());
    return names;
  }

  StatusOr<DirectoryEntries> ListEntries(const std::string& path) override {
    DirectoryEntries entries;
    RETURN_IF_ERROR(VisitEntries(path, [&](const dirent& entry) {
      const int type =
          entry.d_type == DT_UNKNOWN ? TypeOf(path + "/" + entry.d_name) : entry.d_type;
      if (type == DT_REG) entries.files.push_back(entry.d_name);
      if (type == DT_DIR) entries.directories.push_back(entry.d_name);
    }));
    return entries;
  }

  StatusOr<uint64_t> FileBytes(const std::string& path) override {
    struct stat info;
    if (StatPath(path, &info) != 0) return Status::FromErrno(errno, "stat", path);
    return static_cast<uint64_t>(info.st_size);
  }

  Status RemoveEmptyDirectory(const std::string& path) override {
    return rmdir(path.c_str()) == 0 ? Status::Ok() : Status::FromErrno(errno, "rmdir", path);
  }

  Status SyncDirectory(const std::string& path) override {
    const Descriptor descriptor = OpenRetrying(path, O_RDONLY | O_DIRECTORY);
    if (!descriptor.valid()) return Status::FromErrno(errno, "open", path);
    return SyncDirectoryFile(descriptor.get(), path);
  }

  StatusOr<std::unique_ptr<FileLock>> LockFile(const std::string& path) override {
    Descriptor descriptor = OpenRetrying(path, O_RDWR | O_CREAT);
    if (!descriptor.valid()) return Status::FromErrno(errno, "open", path);
    const StatusOr<bool> taken = TakeLock(descriptor.get(), path);
    if (!taken.ok()) return taken.status();
    if (!taken.value()) return LockedBy(ReadOwnerPid(descriptor.get()), path);
    // The pid is only information for the process that fails to get the lock: a full disk must not
    // keep the owner out, so a failure to write it is no failure of the lock.
    char text[32];
    const int bytes = std::snprintf(text, sizeof(text), "%ld\n", static_cast<long>(getpid()));
    if (ftruncate(descriptor.get(), 0) == 0 &&
        pwrite(descriptor.get(), text, static_cast<size_t>(bytes), 0) != bytes) {
      errno = 0;
    }
    return std::unique_ptr<FileLock>(std::make_unique<PosixFileLock>(std::move(descriptor)));
  }

  StatusOr<bool> IsLocked(const std::string& path) override {
    const Descriptor descriptor = OpenRetrying(path, O_RDONLY);
    if (!descriptor.valid()) {
      if (errno == ENOENT) return false;
      return Status::FromErrno(errno, "open", path);
    }
    return HasOwner(descriptor.get(), path);
  }

  StatusOr<uint64_t> FreeBytes(const std::string& path) override {
    struct statvfs info;
    if (statvfs(path.c_str(), &info) != 0) return Status::FromErrno(errno, "statvfs", path);
    if (info.f_blocks == 0) return kUnlimitedFreeBytes;
    uint64_t block_count = info.f_bavail;
    // Root may use the reserved blocks of ext4, except those that the file system keeps for itself.
    const uint64_t kept_count = std::min<uint64_t>(info.f_blocks / 40, 4096);
    if (geteuid() == 0 && info.f_bfree > block_count + kept_count) {
      const StatusOr<FileSystem> kind = FileSystemKind(path);
      if (kind.ok() && kind->name.starts_with("ext")) block_count = info.f_bfree - kept_count;
    }
    return block_count * info.f_frsize;
  }

  Status SyncFileSystem(const std::string& path) override { return SyncFileSystemOf(path); }

  StatusOr<FileSystem> FileSystemKind(const std::string& path) override {
    std::string existing = path;
    while (access(existing.c_str(), F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR) &&
           existing != ".") {
      existing = ParentOf(existing);
    }
    return StatFileSystem(existing);
  }

  Status RandomBytes(std::span<std::byte> into) override {
    // getentropy gives at most 256 bytes a call.
    while (!into.empty()) {
      const size_t bytes = std::min<size_t>(into.size(), 256);
      if (getentropy(into.data(), bytes) != 0) return Status::FromErrno(errno, "getentropy", "");
      into = into.subspan(bytes);
    }
    return Status::Ok();
  }

  uint64_t MonotonicNs() override { return ClockNs(CLOCK_MONOTONIC); }
  uint64_t WallClockMs() override { return ClockNs(CLOCK_REALTIME) / 1'000'000; }

 private:
  static std::string ParentOf(const std::string& path) {
    const size_t slash = path.find_last_of('/');
    if (slash == std::string::npos) return ".";
    return slash == 0 ? "/" : path.substr(0, slash);
  }

  Status SyncParent(const std::string& path) { return SyncDirectory(ParentOf(path)); }
};

}  // namespace

Env* PosixEnv() {
  static PosixEnvImpl* const kEnv = new PosixEnvImpl();
  return kEnv;
}

StatusOr<std::unique_ptr<File>> OpenDirectFile(const std::string& path) {
  Descriptor descriptor = OpenRetrying(path, O_RDWR);
  if (!descriptor.valid()) return Status::FromErrno(errno, "open", path);
  RETURN_IF_ERROR(BypassPageCache(descriptor.get(), path));
  return std::unique_ptr<File>(std::make_unique<PosixFile>(std::move(descriptor), path));
}

}  // namespace clustor
