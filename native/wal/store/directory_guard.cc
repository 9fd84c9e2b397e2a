#include "wal/store/directory_guard.h"

#include <cerrno>

#include "wal/store/identity.h"

namespace clustor {

namespace {

// Starting the watches takes a dozen system calls, which a log with few commits would not regain.
constexpr uint64_t kChecksBeforeWatching = 256;

}  // namespace

void DirectoryGuard::Arm() {
  const StatusOr<FileId> lock_id = base()->IdentifyFile(lock_path_);
  const StatusOr<FileId> wal_id = base()->IdentifyFile(paths_.wal);
  if (lock_id.ok()) lock_id_ = *lock_id;
  if (wal_id.ok()) wal_id_ = *wal_id;
  WatchLedger();
}

void DirectoryGuard::WatchIdentity(LogIdentity identity) {
  identity_ = std::move(identity);
  const StatusOr<FileId> id = Identify(identity_path_);
  if (id.ok()) identity_id_ = *id;
}

// Runs at every commit. While a path names the same file, the directories above it are there too.
Status DirectoryGuard::CheckFiles(uint64_t segment_seq) {
  if (!wal_id_) return Status::Ok();
  if (++check_count_ == kChecksBeforeWatching) BeginWatches();
  if (wal_watch_ != nullptr) {
    if (MayHaveChanged(wal_watch_.get(), paths_.wal)) is_verified_ = false;
    if (MayHaveChanged(directory_watch_.get(), paths_.directory)) is_verified_ = false;
    is_verified_ = segment_seq == segment_seq_ && (is_verified_ || NamesExpectedFiles());
    if (is_verified_) return Status::Ok();
  }
  RETURN_IF_ERROR(CheckSegment(segment_seq));
  RETURN_IF_ERROR(CheckSame(ledger_path_, ledger_id_));
  return CheckIdentityFile();
}

void DirectoryGuard::BeginWatches() {
  using Follows = DirectoryWatch::Follows;
  wal_watch_ = base()->WatchDirectory(Current(paths_.wal), Follows::kPath);
  // The path of an inner directory of segments leads through the log's own.
  const Follows follows = is_wal_inside_ ? Follows::kDirectory : Follows::kPath;
  directory_watch_ = base()->WatchDirectory(Current(paths_.directory), follows);
  if (wal_watch_ == nullptr || directory_watch_ == nullptr) EndWatches();
}

void DirectoryGuard::EndWatches() {
  wal_watch_.reset();
  directory_watch_.reset();
}

// Copies the path only if an alias is in use.
bool DirectoryGuard::MayHaveChanged(DirectoryWatch* watch, const std::string& path) {
  const DirectoryAlias* const alias = alias_.load();
  if (alias == nullptr) return watch->MayHaveChanged(path);
  return watch->MayHaveChanged(Translate(path, alias));
}

// Stricter than the other checks, which pass if a file cannot be examined or has another path.
bool DirectoryGuard::NamesExpectedFiles() {
  const auto names = [this](const std::string& path, const std::optional<FileId>& expected) {
    const StatusOr<FileId> found = Identify(path);
    return found.ok() && *found == expected;
  };
  return names(segment_path_, segment_id_) && names(ledger_path_, ledger_id_) &&
         names(identity_path_, identity_id_) && (is_wal_inside_ || names(lock_path_, lock_id_));
}

Status DirectoryGuard::CheckSegment(uint64_t segment_seq) {
  if (segment_seq != segment_seq_) return WatchSegment(segment_seq);
  if (!is_wal_inside_) RETURN_IF_ERROR(CheckLock());
  return CheckSame(segment_path_, segment_id_);
}

Status DirectoryGuard::WatchSegment(uint64_t segment_seq) {
  const std::string path = paths_.Segment(segment_seq);
  RETURN_IF_ERROR(CheckDirectories());
  const StatusOr<FileId> id = Identify(path);
  RETURN_IF_ERROR(CheckDirectories());
  if (!id.ok()) return LostIfMissing(path, id.status());
  segment_seq_ = segment_seq;
  segment_path_ = path;
  segment_id_ = *id;
  return Status::Ok();
}

void DirectoryGuard::WatchLedger() {
  const StatusOr<FileId> id = Identify(ledger_path_);
  ledger_id_ = id.ok() ? std::optional(*id) : std::nullopt;
}

// The log does not write through a descriptor of identity.json, so any file with the same owner
// will do. The log itself replaces the file before it stores its first metadata.
Status DirectoryGuard::CheckIdentityFile() {
  StatusOr<FileId> id = Identify(identity_path_);
  if (id.ok() && *id == identity_id_) return Status::Ok();
  if (FindDirectories()) id = Identify(identity_path_);
  if (!id.ok()) return LostIfMissing(identity_path_, id.status());
  const StatusOr<LogIdentity> found = ReadIdentity(this, paths_);
  if (found.status().details().os_errno != 0) return LostIfMissing(identity_path_, found.status());
  if (!found.ok() || !CheckIdentity(*found, identity_, identity_path_).ok()) {
    return Lost(identity_path_);
  }
  identity_id_ = *id;
  return Status::Ok();
}

StatusOr<std::unique_ptr<File>> DirectoryGuard::OpenFile(const std::string& path, OpenMode mode) {
  if (mode != OpenMode::kReadOnly) RETURN_IF_ERROR(CheckDirectories());
  const DirectoryAlias* const alias = alias_.load();
  StatusOr<std::unique_ptr<File>> file = base()->OpenFile(Translate(path, alias), mode);
  // A file that was opened while the directory changed may be another log's.
  RETURN_IF_ERROR(CheckSame(paths_.wal, wal_id_));
  if (alias_.load() == alias) return file;
  if (mode != OpenMode::kReadOnly && file.ok()) return Lost(path);
  return OpenFile(path, mode);
}

Status DirectoryGuard::RemoveFile(const std::string& path) {
  RETURN_IF_ERROR(CheckDirectories());
  return base()->RemoveFile(Current(path));
}

Status DirectoryGuard::RenameFile(const std::string& from, const std::string& to) {
  RETURN_IF_ERROR(CheckDirectories());
  RETURN_IF_ERROR(base()->RenameFile(Current(from), Current(to)));
  if (to == ledger_path_) WatchLedger();
  return Status::Ok();
}

Status DirectoryGuard::SyncDirectory(const std::string& path) {
  RETURN_IF_ERROR(CheckDirectories());
  return base()->SyncDirectory(Current(path));
}

StatusOr<bool> DirectoryGuard::FileExists(const std::string& path) {
  RETURN_IF_ERROR(CheckSame(paths_.wal, wal_id_));
  return base()->FileExists(Current(path));
}

StatusOr<std::vector<std::string>> DirectoryGuard::ListDirectory(const std::string& path) {
  RETURN_IF_ERROR(CheckSame(paths_.wal, wal_id_));
  return base()->ListDirectory(Current(path));
}

StatusOr<uint64_t> DirectoryGuard::FreeBytes(const std::string& path) {
  RETURN_IF_ERROR(CheckSame(paths_.wal, wal_id_));
  return base()->FreeBytes(Current(path));
}

std::string DirectoryGuard::Translate(const std::string& path, const DirectoryAlias* alias) const {
  if (alias == nullptr) return path;
  const auto is_below = [&path](const std::string& directory) {
    return path.starts_with(directory) &&
           (path.size() == directory.size() || path[directory.size()] == '/');
  };
  // One directory may contain the other, and the inner one decides.
  const bool is_of_wal = is_below(paths_.wal) && (!is_below(paths_.directory) ||
                                                  paths_.wal.size() >= paths_.directory.size());
  if (is_of_wal) return alias->wal_directory + path.substr(paths_.wal.size());
  if (!is_below(paths_.directory)) return path;
  return alias->directory + path.substr(paths_.directory.size());
}

// Copies the path only if an alias is in use.
StatusOr<FileId> DirectoryGuard::Identify(const std::string& path) {
  const DirectoryAlias* const alias = alias_.load();
  if (alias == nullptr) return base()->IdentifyFile(path);
  return base()->IdentifyFile(Translate(path, alias));
}

bool DirectoryGuard::FindDirectories() {
  const DirectoryAlias* found = nullptr;
  for (size_t at = 0; !NamesLockedFiles(found); ++at) {
    if (at == aliases_.size()) return false;
    found = &aliases_[at];
  }
  alias_.store(found);
  return true;
}

bool DirectoryGuard::NamesLockedFiles(const DirectoryAlias* alias) {
  const StatusOr<FileId> lock_id = base()->IdentifyFile(Translate(lock_path_, alias));
  const StatusOr<FileId> wal_id = base()->IdentifyFile(Translate(paths_.wal, alias));
  return lock_id.ok() && wal_id.ok() && *lock_id == lock_id_ && *wal_id == wal_id_;
}

Status DirectoryGuard::CheckDirectories() {
  RETURN_IF_ERROR(CheckLock());
  return CheckSame(paths_.wal, wal_id_);
}

// Scripts remove lock files that they take for stale. That is harmless until another log opens the
// directory, which creates a new one.
Status DirectoryGuard::CheckLock() {
  Status status = CheckSame(lock_path_, lock_id_);
  if (status.ok()) return status;
  const StatusOr<bool> has_lock = base()->FileExists(Current(lock_path_));
  const StatusOr<bool> has_identity = base()->FileExists(Current(identity_path_));
  const bool is_only_lock_gone = has_lock.ok() && !*has_lock && has_identity.ok() && *has_identity;
  return is_only_lock_gone ? Status::Ok() : status;
}

Status DirectoryGuard::CheckSame(const std::string& path, const std::optional<FileId>& expected) {
  if (!expected) return Status::Ok();
  Status status = Compare(path, *expected);
  if (status.ok() || !FindDirectories()) return status;
  return Compare(path, *expected);
}

Status DirectoryGuard::Compare(const std::string& path, const FileId& expected) {
  const StatusOr<FileId> found = Identify(path);
  if (found.ok()) return *found == expected ? Status::Ok() : Lost(path);
  return LostIfMissing(path, found.status());
}

// Other failures say nothing about the file: a process may have dropped its privileges.
Status DirectoryGuard::LostIfMissing(const std::string& path, const Status& failure) const {
  const int os_errno = failure.details().os_errno;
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
