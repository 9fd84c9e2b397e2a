#include "wal/store/directory_guard.h"

#include <cerrno>

namespace clustor {

void DirectoryGuard::Arm() {
  const StatusOr<FileId> lock_id = base()->IdentifyFile(lock_path_);
  const StatusOr<FileId> wal_id = base()->IdentifyFile(paths_.wal);
  if (lock_id.ok()) lock_id_ = *lock_id;
  if (wal_id.ok()) wal_id_ = *wal_id;
}

// The segment is not identified, because asking for a file's attributes makes Linux record a finer
// modification time, and so a journal entry, at its next write.
Status DirectoryGuard::CheckSegment(uint64_t segment_seq) {
  if (!wal_id_) return Status::Ok();
  RETURN_IF_ERROR(CheckDirectories());
  const std::string path = paths_.Segment(segment_seq);
  const StatusOr<bool> exists = base()->FileExists(path);
  return exists.ok() && !*exists ? Lost(path) : Status::Ok();
}

StatusOr<std::unique_ptr<File>> DirectoryGuard::OpenFile(const std::string& path, OpenMode mode) {
  if (mode != OpenMode::kReadOnly) RETURN_IF_ERROR(CheckDirectories());
  StatusOr<std::unique_ptr<File>> file = base()->OpenFile(path, mode);
  // A file that was opened while the directory changed may be another log's.
  RETURN_IF_ERROR(CheckSame(paths_.wal, wal_id_));
  return file;
}

Status DirectoryGuard::RemoveFile(const std::string& path) {
  RETURN_IF_ERROR(CheckDirectories());
  return base()->RemoveFile(path);
}

Status DirectoryGuard::RenameFile(const std::string& from, const std::string& to) {
  RETURN_IF_ERROR(CheckDirectories());
  return base()->RenameFile(from, to);
}

Status DirectoryGuard::SyncDirectory(const std::string& path) {
  RETURN_IF_ERROR(CheckDirectories());
  return base()->SyncDirectory(path);
}

Status DirectoryGuard::CheckDirectories() {
  RETURN_IF_ERROR(CheckSame(lock_path_, lock_id_));
  return CheckSame(paths_.wal, wal_id_);
}

Status DirectoryGuard::CheckSame(const std::string& path, const std::optional<FileId>& expected) {
  if (!expected) return Status::Ok();
  const StatusOr<FileId> found = base()->IdentifyFile(path);
  if (found.ok()) return *found == *expected ? Status::Ok() : Lost(path);
  // Other failures say nothing about the file: a process may have dropped its privileges.
  const int os_errno = found.status().details().os_errno;
  return os_errno == ENOENT || os_errno == ENOTDIR ? Lost(path) : Status::Ok();
}

Status DirectoryGuard::Lost(const std::string& path) const {
  StatusDetails details;
  details.path = path;
  details.message = path + " was removed, moved or replaced while the log in " + paths_.directory +
                    " was open; close the log, and open it where its files are";
  return Status(StatusCode::kDirectoryLost, std::move(details));
}

}  // namespace clustor
