#include "sqlite/mount/mounted_pages.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <utility>
#include <vector>

#include "os/stop_signals.h"
#include "os/thread.h"
#include "sqlite/mount/driver_call.h"

namespace clustor {
namespace {

// sqlite.org/fileformat2.html, section 1.3.
constexpr size_t kChangeCounterAt = 24;
constexpr size_t kCookieAt = 40;
constexpr size_t kValidForAt = 92;
// SQLite compares so many bytes from the change counter on, before it trusts its cache.
constexpr size_t kCacheCheckBytes = 16;

// Makes `to` show the same database as `from`, under its own next change counter. That undoes the
// commits between their bases.
Status CopyDatabase(Draft* from, Draft* to) {
  std::vector<std::byte> wanted(from->extent().page_bytes);
  std::vector<std::byte> found(wanted.size());
  for (uint64_t offset = 0; offset < from->Bytes(); offset += wanted.size()) {
    RETURN_IF_ERROR(from->ReadAt(offset, wanted).status());
    const StatusOr<size_t> found_bytes = to->ReadAt(offset, found);
    RETURN_IF_ERROR(found_bytes.status());
    if (offset == 0) {
      const uint32_t counter = LoadBig32(&found[kChangeCounterAt]) + 1;
      StoreBig32(&wanted[kChangeCounterAt], counter);
      StoreBig32(&wanted[kValidForAt], counter);
    }
    if (*found_bytes == 0 || wanted != found) RETURN_IF_ERROR(to->WriteAt(offset, wanted));
  }
  to->Truncate(from->Bytes());
  return {};
}

// That of a replaced application (src/cli/register/standby-process.ts).
constexpr int kRestartExitCode = 75;

// Drivers and libraries ignore a failed commit, or go on as if their transaction were still open.
[[noreturn]] void EndProcessAfter(const std::string& cause) {
  std::fprintf(stderr,
               "clustor: the process ends, because a transaction on a mount has failed, and its "
               "driver might not report that (otherDrivers): %s\n",
               cause.c_str());
  RaiseStopSignal();
  std::_Exit(kRestartExitCode);
}

}  // namespace

// The caller of the driver gets `code`. SQLite never gets SQLITE_BUSY, for two reasons. Its busy
// handler would repeat a wait that has already timed out. And it would leave the transaction of a
// failed COMMIT open, in which a program that does not roll back would lose its later writes.
int MountedPages::FailCall(int code, const std::string& message) {
  if (owner_ == LockOwner::kProcess && phase_ != Phase::kReading) EndProcessAfter(message);
  DriverCall::Current().Fail(code, message.c_str());
  return code == SQLITE_BUSY ? SQLITE_PROTOCOL : code;
}

int MountedPages::BeginRead(MountStep step) {
  owner_ = LockOwner::kThread;
  if (DriverCall::Current().has_failed()) return SQLITE_PROTOCOL;
  if (std::exchange(wants_lock_, false) && step == MountStep::kRead) step = MountStep::kLockIfFree;
  if (step != MountStep::kRead && (!DriverCall::Current().is_running() || !TakeTurn())) {
    step = MountStep::kRead;
  }
  return Acquire(step);
}

// As on a file, a deferred transaction that has only read keeps no other connection from writing.
// And no lock comes unconfirmed, because nothing could withhold the statement's result.
int MountedPages::BeginUnwrappedRead(bool expects_write, bool is_explicit) {
  owner_ = LockOwner::kProcess;
  is_explicit_ = is_explicit;
  const int result = Acquire(expects_write && TakeTurn() ? MountStep::kLock : MountStep::kRead);
  if (result != SQLITE_OK) ReleaseLock();
  return result;
}

bool MountedPages::TakeTurn() {
  if (owner_ == LockOwner::kThread) return !mount_->IsWriting(owner_);
  if (!has_turn_) has_turn_ = mount_->TakeTurn();
  return has_turn_;
}

int MountedPages::Acquire(MountStep step) {
  if (step == MountStep::kRead) {
    if (std::shared_ptr<PageStore> store = mount_->FreshStore()) return Pin(std::move(store));
  }
  const MountReply reply = Ask({step});
  if (reply.code != SQLITE_OK) return FailCall(reply.code, reply.message);
  has_lock_ = (reply.flags & MountReply::kHasLock) != 0;
  is_confirmed_ = (reply.flags & MountReply::kIsConfirmed) != 0;
  return Pin(reply.store);
}

MountReply MountedPages::Ask(MountRequest request) {
  const bool is_read = request.step == MountStep::kRead;
  const uint64_t start_ns = MonotonicNowNs();
  request.owner = owner_;
  MountReply reply = mount_->Ask(std::move(request));
  DriverCall::Current().timer().NoteWait(is_read, MonotonicNowNs() - start_ns);
  return reply;
}

int MountedPages::Pin(std::shared_ptr<PageStore> store) {
  const PagesVersion& version = draft_.emplace(std::move(store)).version();
  if (version == cached_) return SQLITE_OK;
  if (cached_.store != nullptr && cached_.store != version.store) {
    Header header;
    if (const int result = ReadHeader(&header); result != SQLITE_OK) {
      draft_.reset();
      return result;
    }
    cookie_offset_ = last_cookie_ + 1 - header.cookie;
  }
  is_cache_outdated_ = cached_.store != nullptr;
  cached_ = version;
  return SQLITE_OK;
}

int MountedPages::BeginWrite() {
  if (phase_ != Phase::kReading) return SQLITE_OK;
  if (DriverCall::Current().has_failed()) return SQLITE_PROTOCOL;
  if (owner_ == LockOwner::kThread && !DriverCall::Current().is_running()) {
    return Refuse(SQLITE_READONLY,
                  "a write was refused, because it did not come through a driver method whose "
                  "commit clustor can check. For sqlite3 or libsql, give the mount otherDrivers = "
                  "true. If a worker thread made it, import clustor/register "
                  "in each worker thread. If it was a backup() into the mount, use clustor sql "
                  "import instead");
  }
  // Waiting here for another connection of the same owner might never end. SQLite's busy handler
  // waits instead, within its time limit.
  if (!TakeTurn()) return SQLITE_BUSY;
  if (!has_lock_) {
    const MountReply reply = Ask({MountStep::kLock});
    if (reply.code != SQLITE_OK) {
      ReleaseLock();
      return FailCall(reply.code, reply.message);
    }
    has_lock_ = true;
  }
  if (!draft_->IsCurrent()) {
    ReleaseLock();
    wants_lock_ = true;
    return SQLITE_BUSY_SNAPSHOT;
  }
  if (const int result = ReadHeader(&base_); result != SQLITE_OK) return result;
  mount_->BeginWriting(owner_);
  phase_ = Phase::kWriting;
  return SQLITE_OK;
}

int MountedPages::Commit() {
  // A rollback syncs too.
  if (phase_ != Phase::kCommitting) return SQLITE_OK;
  phase_ = Phase::kFailed;
  Header header;
  if (const int result = ReadHeader(&header); result != SQLITE_OK) return result;
  // SQLite truncates only afterwards.
  draft_->Truncate(uint64_t{header.page_count} * draft_->extent().page_bytes);
  const bool changes_schema = header.cookie != base_.cookie || !trusts_cookie_;
  MountReply reply = Ask({MountStep::kCommit, draft_->Changes(), changes_schema});
  PagesVersion fenced = draft_->version();
  while ((reply.flags & MountReply::kFollowsFence) != 0) {
    if ((reply.flags & MountReply::kHasEngineWrite) != 0) ++fenced.commit_count;
    reply = CommitAfterFence(reply.store, fenced, changes_schema);
  }
  has_lock_ = false;
  if (reply.code != SQLITE_OK) return FailCall(reply.code, reply.message);
  draft_->Settle();
  if ((reply.flags & MountReply::kHasEngineWrite) != 0) draft_->Outdate();
  is_confirmed_ = true;
  phase_ = Phase::kReplicated;
  return SQLITE_OK;
}

// The copy undoes whatever has followed the draft's base, so the store must be at `fenced`.
MountReply MountedPages::CommitAfterFence(std::shared_ptr<PageStore> store,
                                          const PagesVersion& fenced, bool changes_schema) {
  Draft moved(std::move(store));
  if (moved.version() != fenced) {
    return {SQLITE_BUSY,
            "database is locked: somebody else has written while the migrator took over; nothing "
            "was stored, so run it again"};
  }
  const Status status = CopyDatabase(&*draft_, &moved);
  if (!status.ok()) return {SQLITE_IOERR_WRITE, status.message() + "; nothing was stored"};
  return Ask({MountStep::kCommit, moved.Changes(), changes_schema});
}

int MountedPages::ConfirmCommit() {
  if (phase_ == Phase::kFailed || draft_->has_changes()) {
    return Refuse(SQLITE_IOERR_WRITE,
                  "the transaction was not replicated, because SQLite ended it without the sync at "
                  "which a mount commits; nothing was stored");
  }
  phase_ = Phase::kCommitted;
  return SQLITE_OK;
}

bool MountedPages::EndWrite() {
  const Phase phase = phase_;
  if (phase != Phase::kReading) {
    mount_->EndWriting(owner_);
    if (phase == Phase::kReplicated) {
      draft_->Outdate();
      Refuse(SQLITE_IOERR_FSYNC,
             "the mounted database has committed the transaction, but an attached file has not");
    }
    // A rollback does not restore free pages.
    is_cache_outdated_ |= draft_->has_changes();
    draft_->Discard();
    cached_ = draft_->version();
    phase_ = Phase::kReading;
  }
  if (!std::exchange(is_confirmed_, true)) ConfirmReads();
  ReleaseLock();
  return phase != Phase::kReading && phase != Phase::kCommitted;
}

void MountedPages::EndRead() {
  EndWrite();
  draft_.reset();
}

// The statement has committed nothing, so its lock may have come from a deposed leader.
void MountedPages::ConfirmReads() {
  if (DriverCall::Current().has_failed() || !draft_) return;
  const MountReply reply = Ask({MountStep::kRead});
  if (reply.code != SQLITE_OK) {
    FailCall(reply.code, reply.message);
  } else if (!draft_->IsCurrent()) {
    Refuse(SQLITE_BUSY,
           "database is locked: the statement has lost the write lock to another writer; nothing "
           "was stored, so run it again");
  }
}

void MountedPages::ReleaseLock() {
  // Another connection of this thread may have taken the lock over.
  if (std::exchange(has_lock_, false) && !mount_->IsWriting(owner_)) {
    mount_->Tell({.step = MountStep::kRelease, .owner = owner_});
  }
  if (std::exchange(has_turn_, false)) mount_->EndTurn();
}

int MountedPages::ReadAt(uint64_t offset, Page into) {
  const bool checks_cache = offset == kChangeCounterAt && into.size() == kCacheCheckBytes;
  // Zeros match no header. Without a lock, SQLite only looks for a hint of the page size.
  if (!draft_ || (checks_cache && std::exchange(is_cache_outdated_, false))) {
    std::ranges::fill(into, std::byte{0});
    return SQLITE_IOERR_SHORT_READ;
  }
  const StatusOr<size_t> bytes = draft_->ReadAt(offset, into);
  if (!bytes.ok()) return ResultOf(bytes.status(), SQLITE_IOERR_READ);
  if (offset == 0 && *bytes >= kDatabaseHeaderBytes) {
    last_cookie_ = LoadBig32(&into[kCookieAt]) + cookie_offset_;
    StoreBig32(&into[kCookieAt], last_cookie_);
  }
  return *bytes == into.size() ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

int MountedPages::WriteAt(uint64_t offset, ConstPage page) {
  if (phase_ == Phase::kFailed || phase_ == Phase::kReplicated) return SQLITE_OK;
  if (phase_ != Phase::kWriting && phase_ != Phase::kCommitting) return SQLITE_IOERR_WRITE;
  const int result = offset == 0 ? WriteFirstPage(page)
                                 : ResultOf(draft_->WriteAt(offset, page), SQLITE_IOERR_WRITE);
  if (result != SQLITE_OK) phase_ = Phase::kFailed;
  return result;
}

int MountedPages::WriteFirstPage(ConstPage page) {
  std::vector<std::byte> stored(page.begin(), page.end());
  last_cookie_ = LoadBig32(&page[kCookieAt]);
  StoreBig32(&stored[kCookieAt], last_cookie_ - cookie_offset_);
  ClearWalMode(stored);
  const bool is_commit = LoadBig32(&page[kChangeCounterAt]) == base_.change_counter + 1;
  phase_ = is_commit ? Phase::kCommitting : Phase::kWriting;
  return ResultOf(draft_->WriteAt(0, stored), SQLITE_IOERR_WRITE);
}

void MountedPages::Truncate(uint64_t bytes) {
  if (phase_ == Phase::kWriting || phase_ == Phase::kCommitting) draft_->Truncate(bytes);
}

int MountedPages::ReadHeader(Header* header) {
  std::byte bytes[kDatabaseHeaderBytes] = {};
  const int result = ResultOf(draft_->ReadAt(0, bytes).status(), SQLITE_IOERR_READ);
  *header = {LoadBig32(&bytes[kChangeCounterAt]), PageCountOf(bytes), LoadBig32(&bytes[kCookieAt])};
  return result;
}

int MountedPages::ResultOf(const Status& status, int other_failure) {
  if (status.ok()) return SQLITE_OK;
  // SQLite would roll back by itself, and the remaining statements would commit one by one.
  if (owner_ == LockOwner::kProcess && is_explicit_) EndProcessAfter(status.message());
  if (status.IsShortage())
    return Refuse(SQLITE_FULL, "database or disk is full: " + status.message());
  if (status.code() != StatusCode::kClosed) return Refuse(other_failure, status.message());
  return Refuse(other_failure,
                "this node's replica was closed or replaced during the transaction; nothing was "
                "stored, so run it again");
}

int MountedPages::Refuse(int code, const std::string& message) {
  if (!DriverCall::Current().has_failed()) {
    mount_->Tell({.step = MountStep::kReport, .message = message});
  }
  return FailCall(code, message);
}

}  // namespace clustor
