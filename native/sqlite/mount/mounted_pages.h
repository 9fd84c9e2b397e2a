// MountedPages: the locks and pages of one mounted connection. It reads a commit, writes a Draft,
// and blocks until the node has replicated that (docs/explanation/mounts.md).
//
// Its methods return a result code of SQLite, and record a failure in the thread's DriverCall.
// With LockOwner::kProcess no wrapper would throw that, so a lost transaction ends the process.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "pages/draft.h"
#include "sqlite/mount/mount.h"

namespace clustor {

class MountedPages {
 public:
  explicit MountedPages(std::shared_ptr<Mount> mount) : mount_(std::move(mount)) {}
  ~MountedPages() { EndRead(); }

  // `step` is kRead, or a lock if the transaction is expected to write.
  int BeginRead(MountStep step);
  // The same for a driver that is not wrapped. `is_explicit`: whether the program has run BEGIN.
  int BeginUnwrappedRead(bool expects_write, bool is_explicit);
  int BeginWrite();
  // Call it at each sync, which is the last moment at which SQLite can roll back.
  int Commit();
  // Call it when SQLite regards the transaction as committed.
  int ConfirmCommit();
  // Returns whether a write transaction has ended without a commit.
  bool EndWrite();
  void EndRead();

  int ReadAt(uint64_t offset, Page into);
  int WriteAt(uint64_t offset, ConstPage page);
  void Truncate(uint64_t bytes);
  uint64_t Bytes() const { return draft_ ? draft_->Bytes() : 0; }
  bool serves_other_drivers() const { return mount_->serves_other_drivers(); }
  bool has_lock() const { return has_lock_; }
  // REQUIRES: a transaction.
  const std::shared_ptr<PageStore>& store() const { return draft_->version().store; }

  // The connection may change the schema without changing its cookie.
  void DistrustCookie() { trusts_cookie_ = false; }
  // Fails the current call, and has the node log why.
  int Refuse(int code, const std::string& message);

 private:
  enum class Phase : uint8_t {
    kReading,
    kWriting,
    // SQLite has written the first page with a raised change counter.
    kCommitting,
    // The log has the transaction, and SQLite has yet to finish it.
    kReplicated,
    kCommitted,
    // Only a rollback follows, whose writes are ignored.
    kFailed,
  };

  // The fields of SQLite's header that a mount uses.
  struct Header {
    uint32_t change_counter = 0;
    uint32_t page_count = 0;
    uint32_t cookie = 0;
  };

  // Mount::Ask, whose time counts as a wait of the running call.
  MountReply Ask(MountRequest request);
  int Acquire(MountStep step);
  MountReply CommitAfterFence(std::shared_ptr<PageStore> store, const PagesVersion& fenced,
                              bool changes_schema);
  // Whether no other connection with the same owner keeps this one from asking for the lock.
  bool TakeTurn();
  int Pin(std::shared_ptr<PageStore> store);
  int ReadHeader(Header* header);
  int WriteFirstPage(ConstPage page);
  void ConfirmReads();
  void ReleaseLock();
  int ResultOf(const Status& status, int other_failure);
  int FailCall(int code, const std::string& message);

  const std::shared_ptr<Mount> mount_;
  // Present while SQLite holds a lock.
  std::optional<Draft> draft_;
  Phase phase_ = Phase::kReading;
  // As the write transaction has found it.
  Header base_;
  // These two are set when a transaction begins.
  LockOwner owner_ = LockOwner::kThread;
  bool is_explicit_ = false;
  bool has_lock_ = false;
  // See Mount::TakeTurn.
  bool has_turn_ = false;
  // The last transaction has taken the lock too late, so the next one takes it first.
  bool wants_lock_ = false;
  // Whether the draft's base is known to have every acknowledged write.
  bool is_confirmed_ = true;

  // Of the pages in SQLite's cache.
  PagesVersion cached_;
  bool is_cache_outdated_ = false;
  // Another store may have another schema under the same cookie. So SQLite sees the stored cookie
  // plus an offset, which changes with the store.
  uint32_t cookie_offset_ = 0;
  uint32_t last_cookie_ = 0;
  bool trusts_cookie_ = true;
};

}  // namespace clustor
