// DirectoryGuard: the Env of an open log. It keeps the log out of directories that it has not
// locked. A path can come to name another directory while the log runs, and files that were removed
// still take writes and syncs. So the guard remembers which files the lock, the directory of the
// segments, the newest segment, the ledger and identity.json are. It compares the first two before
// each change by name, and the others before each acknowledgement. A busy log skips that while
// a DirectoryWatch of each of its two directories proves that nothing in them has changed.
//
// It opens no file through a directory's descriptor: a node may have thousands of logs. Instead,
// when its paths stop naming the locked files, it continues under an alias that still does. So a
// log survives the change of a symbolic link, and with a relative path a renamed working directory.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "os/env_wrapper.h"
#include "wal/options.h"
#include "wal/store/paths.h"

namespace clustor {

class DirectoryGuard final : public EnvWrapper {
 public:
  DirectoryGuard(Env* base, LogPaths paths, std::vector<DirectoryAlias> aliases)
      : EnvWrapper(base),
        paths_(std::move(paths)),
        aliases_(std::move(aliases)),
        lock_path_(paths_.Lock()),
        ledger_path_(paths_.Ledger()),
        identity_path_(paths_.Identity()),
        is_wal_inside_(paths_.wal.starts_with(paths_.directory) &&
                       paths_.wal.find_first_of("/\\", paths_.directory.size()) ==
                           paths_.directory.size()) {}

  // Starts guarding. REQUIRES: the lock is held, and no other thread uses this object yet.
  void Arm();
  // Starts guarding identity.json, which names this owner. REQUIRES: as Arm.
  void WatchIdentity(LogIdentity identity);
  // Whether the next open would find what was written to this segment and to the ledger. Errors:
  // kDirectoryLost. One thread at a time, and not while another renames the ledger.
  Status CheckFiles(uint64_t segment_seq);
  // Closes what the watches hold. REQUIRES: no call of CheckFiles is running.
  void EndWatches();

  // These also fail with kDirectoryLost.
  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override;
  Status RemoveFile(const std::string& path) override;
  Status RenameFile(const std::string& from, const std::string& to) override;
  Status SyncDirectory(const std::string& path) override;
  StatusOr<bool> FileExists(const std::string& path) override;
  StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) override;
  StatusOr<uint64_t> FreeBytes(const std::string& path) override;

 private:
  // What a path below paths_ is called under an alias; null stands for paths_ itself.
  std::string Translate(const std::string& path, const DirectoryAlias* alias) const;
  std::string Current(const std::string& path) const { return Translate(path, alias_.load()); }
  // Continues under the first paths that name the locked files. Returns whether there are any.
  bool FindDirectories();
  bool NamesLockedFiles(const DirectoryAlias* alias);
  StatusOr<FileId> Identify(const std::string& path);
  void BeginWatches();
  bool MayHaveChanged(DirectoryWatch* watch, const std::string& path);
  bool NamesExpectedFiles();
  Status CheckSegment(uint64_t segment_seq);
  Status WatchSegment(uint64_t segment_seq);
  void WatchLedger();
  Status CheckIdentityFile();
  Status CheckDirectories();
  Status CheckLock();
  Status CheckSame(const std::string& path, const std::optional<FileId>& expected);
  Status Compare(const std::string& path, const FileId& expected);
  Status LostIfMissing(const std::string& path, const Status& failure) const;
  Status Lost(const std::string& path) const;

  const LogPaths paths_;
  const std::vector<DirectoryAlias> aliases_;
  const std::string lock_path_;
  const std::string ledger_path_;
  const std::string identity_path_;
  const bool is_wal_inside_;
  // Constant after Arm. Empty before, and where the Env cannot identify files.
  std::optional<FileId> lock_id_;
  std::optional<FileId> wal_id_;

  // The alias in use, or null. Any thread may change it.
  std::atomic<const DirectoryAlias*> alias_ = nullptr;

  // What CheckFiles expects. The segment is the one that was written last.
  uint64_t segment_seq_ = 0;
  std::string segment_path_;
  FileId segment_id_;
  std::optional<FileId> ledger_id_;
  LogIdentity identity_;
  std::optional<FileId> identity_id_;  // The last file that was seen to hold identity_.

  uint64_t check_count_ = 0;
  // Both or neither.
  std::unique_ptr<DirectoryWatch> wal_watch_;
  std::unique_ptr<DirectoryWatch> directory_watch_;
  // Whether the expected files were all seen since a watch last reported a change.
  bool is_verified_ = false;
};

}  // namespace clustor
