#include <fcntl.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>

#include "os/posix_platform.h"

namespace clustor {

Status SyncFileData(int fd, const std::string& path) {
  if (fdatasync(fd) != 0) return Status::FromErrno(errno, "fdatasync", path);
  return Status::Ok();
}

// An update of the access time can wait for the journal. Only the file's owner may turn it off, and
// reads work without that.
bool PrepareCachedReads(int fd) {
  const int flags = fcntl(fd, F_GETFL);
  // A direct read always waits for the disk.
  if (flags == -1 || (flags & O_DIRECT) != 0) return false;
  fcntl(fd, F_SETFL, flags | O_NOATIME);
  return true;
}

// Older C libraries have neither preadv2 nor RWF_NOWAIT.
ssize_t ReadFileIfCached(int fd, uint64_t offset, std::span<std::byte> into) {
  constexpr long kNoWait = 8;
  const iovec vector = {into.data(), into.size()};
  // The offset is passed as two words. A 64-bit kernel takes all of it from the first.
  return syscall(SYS_preadv2, long{fd}, &vector, 1L, static_cast<unsigned long>(offset),
                 static_cast<unsigned long>(offset >> 32), kNoWait);
}

// Waits for nothing but a place in the queue of the device. It does not take the news of a failed
// write away from the fdatasync that follows: only a call that waits for pages would.
Status StartFileWriteback(int fd, uint64_t offset, uint64_t bytes, const std::string& path) {
  const int result = sync_file_range(fd, static_cast<off_t>(offset), static_cast<off_t>(bytes),
                                     SYNC_FILE_RANGE_WRITE);
  // Emulated systems lack the call.
  if (result == 0 || errno == ENOSYS) return Status::Ok();
  return Status::FromErrno(errno, "sync_file_range", path);
}

Status SyncDirectoryFile(int fd, const std::string& path) {
  if (fsync(fd) != 0) return Status::FromErrno(errno, "fsync", path);
  return Status::Ok();
}

Status DeallocateFile(int fd, uint64_t offset, uint64_t bytes, const std::string& path) {
  int result;
  do {
    result = fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset),
                       static_cast<off_t>(bytes));
  } while (result != 0 && errno == EINTR);
  return result == 0 ? Status::Ok() : Status::FromErrno(errno, "fallocate", path);
}

Status SyncFileSystemOf(const std::string& directory) {
  const int fd = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return Status::FromErrno(errno, "open", directory);
  Status synced = syncfs(fd) == 0 ? Status::Ok() : Status::FromErrno(errno, "syncfs", directory);
  close(fd);
  return synced;
}

Status AllocateFile(int fd, uint64_t bytes, const std::string& path) {
  // XFS wants free space for the whole range, also for the part that the file already has.
  const off_t end = lseek(fd, 0, SEEK_END);
  const off_t from = end > 0 && end < static_cast<off_t>(bytes) ? end : 0;
  int result;
  do {
    result = fallocate(fd, 0, from, static_cast<off_t>(bytes) - from);
  } while (result != 0 && errno == EINTR);
  if (result == 0) return Status::Ok();
  if (errno != EOPNOTSUPP) return Status::FromErrno(errno, "fallocate", path);
  // A file system without reservation: the zeros that the caller writes take the space.
  if (ftruncate(fd, static_cast<off_t>(bytes)) != 0) {
    return Status::FromErrno(errno, "ftruncate", path);
  }
  return Status::Ok();
}

Status BypassPageCache(int fd, const std::string& path) {
  if (fcntl(fd, F_SETFL, O_DIRECT) == -1) return Status::FromErrno(errno, "O_DIRECT", path);
  return Status::Ok();
}

StatusOr<FileSystem> StatFileSystem(const std::string& path) {
  struct statfs info;
  int result;
  do {
    result = statfs(path.c_str(), &info);
  } while (result != 0 && errno == EINTR);
  if (result != 0) return Status::FromErrno(errno, "statfs", path);
  // f_type is signed on some architectures: keep the 32 bits that the constants have.
  return FileSystemOfMagic(static_cast<uint32_t>(info.f_type));
}

}  // namespace clustor
