// Env: everything the log asks of the operating system. PosixEnv is the real one; the tests have
// one in memory that drops unsynced bytes, tears, and fails the n-th call. All methods may be
// called from any thread; one File is written by one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/pieces.h"
#include "base/status.h"
#include "os/directory_watch.h"
#include "os/file_system.h"

namespace clustor {

// The result of File::ReadIfCached. Unless it is kRead, ReadAt gives the bytes or the error.
enum class CachedRead : uint8_t {
  kRead,       // All bytes were read.
  kWouldWait,  // Some are not in memory. The system may have begun to fetch them.
  kUnknown,    // The system cannot tell, the file ends within the range, or the call failed.
};

// An open file. Closes on destruction (the log never relies on close for durability).
class File {
 public:
  virtual ~File() = default;
  // Writes all bytes at offset: short writes and EINTR are continued. On failure any part of the
  // range may have been written.
  virtual Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) = 0;
  // The same for pieces that follow each other.
  virtual Status WritePiecesAt(uint64_t offset, const Pieces& pieces) {
    for (const std::span<const std::byte> piece : pieces.spans()) {
      RETURN_IF_ERROR(WriteAt(offset, piece));
      offset += piece.size();
    }
    return Status::Ok();
  }
  // The device may begin with what was written to this range, so that a SyncData that follows has
  // less to wait for. Promises nothing; that it failed says the same as a failed WriteAt.
  virtual Status StartWriteback(uint64_t, uint64_t) { return Status::Ok(); }
  // Fills `into` from offset; returns how many bytes there were, less only at the end of the file.
  virtual StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) = 0;
  // Fills `into` from offset if that needs no wait for the disk. Otherwise its content is
  // undefined. Only Linux can tell, and not on every file system.
  virtual CachedRead ReadIfCached(uint64_t, std::span<std::byte>) { return CachedRead::kUnknown; }
  // fdatasync, or what brings bytes to the disk on this system. Never retried: after a failure the
  // state of unsynced bytes is unknown for good.
  virtual Status SyncData() = 0;
  // Reserves space up to `bytes` and makes the file that long. Content is zero, not yet cheap to
  // overwrite: the caller fills it with zeros.
  virtual Status Allocate(uint64_t bytes) = 0;
  // Punches a hole: the range reads as zeros and takes no space, and the file keeps its length.
  // Durable after SyncData. Fails where the system or the file system cannot do that.
  virtual Status Deallocate(uint64_t, uint64_t) {
    return Status::FromErrno(ENOSYS, "fallocate", "");
  }
  virtual StatusOr<uint64_t> Bytes() = 0;
  // The system need not keep this range in memory, so that the next read comes from the disk. Only
  // advice; unsynced bytes stay.
  virtual void DropCache(uint64_t, uint64_t) {}

  // The rest is for the page store.
  // The system may begin to read this range into its cache. Only advice.
  virtual void Prefetch(uint64_t, uint64_t) {}
  // Makes the file so long. Durable after SyncData.
  virtual Status Truncate(uint64_t) { return Status::FromErrno(ENOSYS, "ftruncate", ""); }
  // An exclusive lock on a range of bytes, of the kind that SQLite uses. It belongs to this File,
  // so it also keeps out others in the same process. False if any of them has a lock there.
  virtual StatusOr<bool> TryLock(uint64_t, uint64_t) { return true; }
  virtual void Unlock(uint64_t, uint64_t) {}
};

// A held lock; released on destruction.
class FileLock {
 public:
  virtual ~FileLock() = default;
};

// Tells a file or directory from all others that exist at the same time.
struct FileId {
  uint64_t device = 0;
  uint64_t number = 0;
  friend bool operator==(const FileId&, const FileId&) = default;
};

enum class OpenMode : uint8_t {
  kReadOnly,
  kReadWrite,  // Must exist.
  kCreate,     // Must not exist; read and write.
  kTruncate,   // Made, or emptied; read and write.
};

// The names in a directory, in no order. Links and special files are left out.
struct DirectoryEntries {
  std::vector<std::string> files;
  std::vector<std::string> directories;
};

class Env {
 public:
  virtual ~Env() = default;
  // Errors name syscall, path and errno; a missing file is kIo with os_errno ENOENT.
  virtual StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) = 0;
  virtual Status RemoveFile(const std::string& path) = 0;
  // Atomic; replaces `to`. Fails with EBUSY, and changes nothing, where an open `to` cannot be
  // replaced: on Windows, outside of NTFS.
  virtual Status RenameFile(const std::string& from, const std::string& to) = 0;
  virtual StatusOr<bool> FileExists(const std::string& path) = 0;
  // Which file or directory the path names at present. Errors: as OpenFile; ENOSYS from an Env
  // whose files nobody else can replace.
  virtual StatusOr<FileId> IdentifyFile(const std::string& path) {
    return Status::FromErrno(ENOSYS, "stat", path);
  }
  // Null where the system or the file system of the path gives no such evidence.
  virtual std::unique_ptr<DirectoryWatch> WatchDirectory(const std::string&,
                                                         DirectoryWatch::Follows) {
    return nullptr;
  }
  // Makes the directory and missing parents.
  virtual Status CreateDirectories(const std::string& path) = 0;
  // Names of files in the directory, sorted.
  virtual StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) = 0;
  // Makes creations, renames and removals in the directory durable.
  virtual Status SyncDirectory(const std::string& path) = 0;
  // Takes the exclusive lock on the file, making it when missing, and writes the process id into
  // it. Errors: kLocked with owner_pid.
  virtual StatusOr<std::unique_ptr<FileLock>> LockFile(const std::string& path) = 0;
  // Whether somebody holds the lock; changes nothing. A missing file is not locked.
  virtual StatusOr<bool> IsLocked(const std::string& path) = 0;
  // Bytes that this process can still use in the file system of the path; kUnlimitedFreeBytes if
  // that reports no size, as ramfs does.
  static constexpr uint64_t kUnlimitedFreeBytes = uint64_t{1} << 52;
  virtual StatusOr<uint64_t> FreeBytes(const std::string& path) = 0;
  // Writes back the file system of the directory. btrfs counts recent writes and removals in its
  // free bytes only after that. Does nothing on systems without btrfs.
  virtual Status SyncFileSystem(const std::string&) { return Status::Ok(); }
  // The file system of the path, or of its nearest parent that exists. Changes nothing.
  virtual StatusOr<FileSystem> FileSystemKind(const std::string& path) = 0;
  // Fills the span with bytes that nobody can foretell. Errors: kIo when the system has none to
  // give.
  virtual Status RandomBytes(std::span<std::byte> into) = 0;
  // These three are for backup directories, and only the Env of the operating system has them.
  virtual StatusOr<DirectoryEntries> ListEntries(const std::string& path) {
    return Status::FromErrno(ENOSYS, "opendir", path);
  }
  virtual StatusOr<uint64_t> FileBytes(const std::string& path) {
    return Status::FromErrno(ENOSYS, "stat", path);
  }
  virtual Status RemoveEmptyDirectory(const std::string& path) {
    return Status::FromErrno(ENOSYS, "rmdir", path);
  }
  // Monotonic, for durations and queues.
  virtual uint64_t MonotonicNs() = 0;
  // Wall clock, milliseconds since 1970: only ever a label in the ledger.
  virtual uint64_t WallClockMs() = 0;
};

// The one Env of the operating system; lives forever.
Env* PosixEnv();

// Opens an existing file so that reads and writes bypass the page cache: O_DIRECT, F_NOCACHE or
// FILE_FLAG_NO_BUFFERING. Offsets, lengths and memory must be aligned to 4096 bytes.
// Errors: as Env::OpenFile; os_errno is EINVAL when the file system has no such mode.
StatusOr<std::unique_ptr<File>> OpenDirectFile(const std::string& path);

}  // namespace clustor
