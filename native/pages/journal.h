// The rollback journal of a checkpoint, and the locks beside it. Both are SQLite's own
// (sqlite.org/fileformat2.html, section 3, and sqlite.org/lockingv3.html), so any SQLite can read a
// checksummed file while its node runs, and recover it after a crash.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "os/env.h"
#include "pages/page_format.h"

namespace clustor {

inline std::string JournalOf(const std::string& database) { return database + "-journal"; }
std::string DirectoryOf(const std::string& path);
// A failed sync cannot be repeated, so this never reports a shortage.
Status SyncOnce(File* file);

// A database file with SQLite's reserved lock: other programs can read it, but not write.
class LockedFile {
 public:
  // Errors: kLocked, and those of Env::OpenFile.
  static StatusOr<std::shared_ptr<LockedFile>> Open(Env* env, const std::string& path);
  explicit LockedFile(std::unique_ptr<File> file) : file_(std::move(file)) {}
  ~LockedFile();

  File* get() const { return file_.get(); }
  // What is beyond the end of the file reads as zeros, which no seal accepts.
  Status ReadAt(uint64_t offset, std::span<std::byte> into) const;
  Status ReadPage(uint32_t number, Page page) const {
    return ReadAt(uint64_t{number} * page.size(), page);
  }
  // Lets the disk fetch scattered pages at the same time, instead of one for each read.
  void Prefetch(std::span<const uint32_t> ascending, uint64_t page_bytes) const;
  // False while another program reads. No further reader gets in until AdmitReaders, also then.
  StatusOr<bool> ExcludeReaders();
  void AdmitReaders();

 private:
  const std::unique_ptr<File> file_;
  bool has_pending_lock_ = false;
  bool has_exclusive_lock_ = false;
};

class JournalWriter {
 public:
  // `page_count` is that of the database before the checkpoint.
  static StatusOr<JournalWriter> Create(Env* env, const std::string& database, uint32_t page_bytes,
                                        uint32_t page_count);

  // Collects a page as the database file has it.
  void Add(uint32_t number, ConstPage page);
  // Writes and syncs the collected pages. After a shortage it can be repeated.
  Status Sync();
  // From here on, a crash is followed by a rollback of the pages so far. Further pages form a new
  // segment, which needs another call. REQUIRES: Sync has succeeded after the last Add.
  Status Activate();
  // The commit point of a checkpoint.
  Status Deactivate();

 private:
  JournalWriter() = default;

  std::unique_ptr<File> file_;
  std::vector<std::byte> records_;
  uint64_t end_ = 0;
  // The offset of the header that Activate has yet to write, and the records that follow it.
  std::optional<uint64_t> header_offset_ = 0;
  uint32_t record_count_ = 0;
  uint32_t nonce_ = 0;
  uint32_t page_bytes_ = 0;
  uint32_t page_count_ = 0;
};

// Undoes an unfinished checkpoint, or a transaction of SQLite itself, and removes the journal.
// Does nothing without one. Errors: kLocked while another program uses the file.
Status RecoverDatabase(Env* env, const std::string& path);

}  // namespace clustor
