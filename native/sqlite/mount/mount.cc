#include "sqlite/mount/mount.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "os/thread.h"
#include "sqlite/library.h"

namespace clustor {
namespace {

// The node's reply at the deadline names the cause, so the sender waits a little longer.
constexpr uint64_t kGraceNs = 1'000'000'000;
// A commit gets one more second for each 2 MB.
constexpr uint64_t kCommitNsPerByte = 500;
// An application may have a database for each of its users.
constexpr size_t kLocalPathsMax = 1000;
// See NoteOutage.
constexpr uint64_t kOutageNs = 1'000'000'000;

struct MountTable {
  Mutex mutex;
  std::vector<std::pair<std::string, std::shared_ptr<Mount>>> mounts GUARDED_BY(mutex);

  std::shared_ptr<Mount> Find(const char* path) REQUIRES(mutex) {
    for (const auto& [its_path, mount] : mounts) {
      if (its_path == path) return mount;
    }
    return nullptr;
  }
};

// Lock order: the table, a mount, a store.
MountTable& TheMountTable() {
  static MountTable& table = *new MountTable;
  return table;
}

uint32_t NewThreadNumber() {
  static std::atomic<uint32_t> count{0};
  return ++count;
}

uint32_t ThisThread() {
  thread_local const uint32_t number = NewThreadNumber();
  return number;
}

MountReply MissingReply(MountStep step, const std::string& cause) {
  if (step != MountStep::kCommit) return {SQLITE_PROTOCOL, cause};
  return {SQLITE_IOERR_FSYNC, "the outcome of the commit is unknown, because " + cause};
}

}  // namespace

Mount::Mount() : process_number_(NewThreadNumber()) {}

std::shared_ptr<Mount> Mount::Open(const std::string& path, const MountServer* server) {
  MountTable& table = TheMountTable();
  const MutexLock table_lock(&table.mutex);
  std::shared_ptr<Mount> mount = table.Find(path.c_str());
  if (mount == nullptr) mount = table.mounts.emplace_back(path, std::make_shared<Mount>()).second;
  const MutexLock lock(&mount->mutex_);
  if (mount->server_ != nullptr) return nullptr;
  mount->server_ = server;
  mount->server_thread_ = ThisThread();
  mount->local_paths_.clear();
  mount->allows_stale_reads_ = true;
  mount->outage_end_ns_ = 0;
  mount->serves_other_drivers_ = server->serves_other_drivers;
  return mount;
}

std::shared_ptr<Mount> Mount::Find(const char* path) {
  MountTable& table = TheMountTable();
  const MutexLock table_lock(&table.mutex);
  const std::shared_ptr<Mount> mount = table.Find(path);
  if (mount == nullptr) return nullptr;
  const MutexLock lock(&mount->mutex_);
  return mount->server_ == nullptr ? nullptr : mount;
}

void Mount::NoteLocalWrite(const char* path) {
  MountTable& table = TheMountTable();
  const MutexLock table_lock(&table.mutex);
  for (const auto& entry : table.mounts) {
    Mount* const mount = entry.second.get();
    const MutexLock lock(&mount->mutex_);
    const bool is_of_node = mount->server_thread_ == ThisThread();
    if (mount->server_ == nullptr || is_of_node || mount->local_paths_.contains(path)) continue;
    if (mount->local_paths_.size() == kLocalPathsMax) mount->local_paths_.clear();
    mount->local_paths_.emplace(path);
    mount->Deliver(std::make_shared<MountRequest>(
        MountRequest{.step = MountStep::kLocalWrite, .message = path}));
  }
}

bool Mount::AdmitDriver(const std::string& name) {
  MountTable& table = TheMountTable();
  const MutexLock table_lock(&table.mutex);
  for (const auto& entry : table.mounts) {
    if (entry.second->serves_other_drivers()) return true;
  }
  for (const auto& entry : table.mounts) {
    entry.second->Tell({.step = MountStep::kUnservedDriver, .message = name});
  }
  return false;
}

void Mount::Close(const MountServer* server) {
  const MutexLock lock(&mutex_);
  if (server_ != server) return;
  server_ = nullptr;
  confirmed_store_ = nullptr;
  kept_ = {};
  replied_.Broadcast();
}

bool Mount::Reply(MountRequest* request, MountReply reply) {
  request->changes = {};
  {
    const MutexLock lock(&mutex_);
    if (request->reply) return false;
    SetReply(request, std::move(reply));
  }
  replied_.Broadcast();
  return true;
}

void Mount::SetReply(MountRequest* request, MountReply reply) {
  const auto has = [&reply](MountReply::Flag flag) { return (reply.flags & flag) != 0; };
  if (has(MountReply::kIsConfirmed)) NoteConfirmed(reply.store, request->start_ns);
  const bool shows_commit = has(MountReply::kIsConfirmed) && confirmed_store_ == reply.store;
  if (request->step == MountStep::kCommit && !shows_commit) committed_ns_ = MonotonicNowNs();
  if (has(MountReply::kKeepsLock) && server_ != nullptr) {
    kept_ = {request->thread, has(MountReply::kKeepsLockForTransactions), false, reply.store};
  }
  request->reply = std::move(reply);
}

void Mount::NoteConfirmed(std::shared_ptr<PageStore> store, uint64_t start_ns) {
  if (server_ == nullptr || start_ns <= confirmed_ns_) return;
  confirmed_store_ = std::move(store);
  confirmed_ns_ = start_ns;
}

void Mount::BeginConfirmation() {
  const MutexLock lock(&mutex_);
  confirming_ns_ = MonotonicNowNs();
}

void Mount::Confirm(std::shared_ptr<PageStore> store) {
  const MutexLock lock(&mutex_);
  NoteConfirmed(std::move(store), confirming_ns_);
}

void Mount::EndStaleReads() {
  const MutexLock lock(&mutex_);
  allows_stale_reads_ = false;
}

bool Mount::RecallLock(uint32_t thread) {
  const MutexLock lock(&mutex_);
  return kept_.thread == thread && std::exchange(kept_, {}).is_taken;
}

uint32_t Mount::NumberOf(LockOwner owner) const {
  return owner == LockOwner::kProcess ? process_number_ : ThisThread();
}

std::optional<MountReply> Mount::TakeKeptLock(const MountRequest& request) {
  const MountStep step = request.step;
  const bool is_lock = step != MountStep::kRead && step != MountStep::kCommit;
  if (!is_lock || kept_.thread != NumberOf(request.owner) || !allows_stale_reads_)
    return std::nullopt;
  const bool is_confirmed =
      kept_.is_for_transactions && kept_.store == confirmed_store_ && IsFresh();
  if (!is_confirmed && step != MountStep::kLockForStatement) return std::nullopt;
  if (!Draft::IsReadable(kept_.store.get())) return std::nullopt;
  kept_.is_taken = true;
  const uint32_t confirmed = is_confirmed ? uint32_t{MountReply::kIsConfirmed} : 0;
  return MountReply{.flags = MountReply::kHasLock | confirmed, .store = kept_.store};
}

MountReply Mount::Ask(MountRequest given) {
  const MutexLock lock(&mutex_);
  if (std::optional<MountReply> reply = TakeKeptLock(given)) return std::move(*reply);
  const bool may_be_shed = given.owner == LockOwner::kProcess && given.step != MountStep::kCommit;
  if (may_be_shed && MonotonicNowNs() < outage_end_ns_) return {SQLITE_PROTOCOL};
  const auto request = std::make_shared<MountRequest>(std::move(given));
  if (server_ != nullptr && server_thread_ == ThisThread()) {
    return {SQLITE_MISUSE, "a mount cannot be used on the thread of its node; use sqlClient there"};
  }
  if (!Deliver(request)) {
    return {SQLITE_PROTOCOL, "the mount or its node is closed; nothing was changed"};
  }
  AwaitReply(request.get());
  if (may_be_shed) NoteOutage(*request);
  return std::move(*request->reply);
}

// These connections wait on libuv's threads, and the node may need one of those to recover. So
// after a wait has timed out, the calls that have queued up behind it fail at once.
void Mount::NoteOutage(const MountRequest& request) {
  const uint64_t now_ns = MonotonicNowNs();
  const bool has_waited = now_ns > request.start_ns + (request.deadline_ns - request.start_ns) / 2;
  if (request.reply->code == SQLITE_PROTOCOL && has_waited) outage_end_ns_ = now_ns + kOutageNs;
}

void Mount::Tell(MountRequest request) {
  const MutexLock lock(&mutex_);
  const bool returns_lock =
      request.step == MountStep::kRelease && kept_.thread == NumberOf(request.owner);
  if (returns_lock && std::exchange(kept_.is_taken, false)) return;
  Deliver(std::make_shared<MountRequest>(std::move(request)));
}

bool Mount::Deliver(const std::shared_ptr<MountRequest>& request) {
  if (server_ == nullptr) return false;
  const Layer& layer = request->changes.layer;
  const uint64_t bytes = uint64_t{layer.extent.page_bytes} * layer.pages.size();
  request->thread = NumberOf(request->owner);
  request->start_ns = MonotonicNowNs();
  request->deadline_ns = request->start_ns + server_->timeout_ns + bytes * kCommitNsPerByte;
  if (server_->deliver(request)) return true;
  server_ = nullptr;
  replied_.Broadcast();
  return false;
}

void Mount::AwaitReply(MountRequest* request) {
  const MountServer* const server = server_;
  const uint64_t end_ns = request->deadline_ns + kGraceNs;
  while (!request->reply) {
    const uint64_t now_ns = MonotonicNowNs();
    if (server_ != server) {
      SetReply(request, MissingReply(request->step, "the mount or its node was closed"));
    } else if (now_ns >= end_ns) {
      const char* const cause =
          "the node's thread has not replied within timeoutMs; run clustor why";
      SetReply(request, MissingReply(request->step, cause));
      const MountRequest report{.step = MountStep::kReport, .message = request->reply->message};
      Deliver(std::make_shared<MountRequest>(report));
    } else {
      replied_.WaitFor(&mutex_, end_ns - now_ns);
    }
  }
}

bool Mount::IsFresh() const {
  if (server_ == nullptr || confirmed_store_ == nullptr || !allows_stale_reads_) return false;
  // The replica may not have applied this process's own last commit yet.
  return confirmed_ns_ > committed_ns_ && MonotonicNowNs() - confirmed_ns_ < server_->stale_ns;
}

std::shared_ptr<PageStore> Mount::FreshStore() {
  const MutexLock lock(&mutex_);
  return IsFresh() && Draft::IsReadable(confirmed_store_.get()) ? confirmed_store_ : nullptr;
}

bool Mount::IsWriter(uint32_t thread) {
  const MutexLock lock(&mutex_);
  return std::ranges::find(writers_, thread) != writers_.end();
}

bool Mount::IsWriting(LockOwner owner) { return IsWriter(NumberOf(owner)); }

void Mount::BeginWriting(LockOwner owner) {
  const MutexLock lock(&mutex_);
  writers_.push_back(NumberOf(owner));
}

void Mount::EndWriting(LockOwner owner) {
  const MutexLock lock(&mutex_);
  std::erase(writers_, NumberOf(owner));
}

}  // namespace clustor
