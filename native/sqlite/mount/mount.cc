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

uint32_t ThisThread() {
  static std::atomic<uint32_t> count{0};
  thread_local const uint32_t number = ++count;
  return number;
}

MountReply MissingReply(MountStep step, const std::string& cause) {
  if (step != MountStep::kCommit) return {SQLITE_PROTOCOL, cause};
  return {SQLITE_IOERR_FSYNC, "the outcome of the commit is unknown, because " + cause};
}

}  // namespace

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

void Mount::Close(const MountServer* server) {
  const MutexLock lock(&mutex_);
  if (server_ != server) return;
  server_ = nullptr;
  confirmed_store_ = nullptr;
  replied_.Broadcast();
}

bool Mount::Reply(MountRequest* request, MountReply reply) {
  request->changes = {};
  {
    const MutexLock lock(&mutex_);
    if (request->reply) return false;
    request->reply = std::move(reply);
  }
  replied_.Broadcast();
  return true;
}

MountReply Mount::Ask(MountRequest given) {
  const auto request = std::make_shared<MountRequest>(std::move(given));
  const uint64_t start_ns = MonotonicNowNs();
  const MutexLock lock(&mutex_);
  if (server_ != nullptr && server_thread_ == ThisThread()) {
    return {SQLITE_MISUSE, "a mount cannot be used on the thread of its node; use sqlClient there"};
  }
  if (!Deliver(request)) {
    return {SQLITE_PROTOCOL, "the mount or its node is closed; nothing was changed"};
  }
  AwaitReply(request.get());
  MountReply reply = std::move(*request->reply);
  if (request->step == MountStep::kCommit) committed_ns_ = MonotonicNowNs();
  if ((reply.flags & MountReply::kIsConfirmed) != 0 && start_ns > confirmed_ns_) {
    confirmed_store_ = reply.store;
    confirmed_ns_ = start_ns;
  }
  return reply;
}

void Mount::Tell(MountRequest request) {
  const MutexLock lock(&mutex_);
  Deliver(std::make_shared<MountRequest>(std::move(request)));
}

bool Mount::Deliver(const std::shared_ptr<MountRequest>& request) {
  if (server_ == nullptr) return false;
  const Layer& layer = request->changes.layer;
  const uint64_t bytes = uint64_t{layer.extent.page_bytes} * layer.pages.size();
  request->thread = ThisThread();
  request->deadline_ns = MonotonicNowNs() + server_->timeout_ns + bytes * kCommitNsPerByte;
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
      request->reply = MissingReply(request->step, "the mount or its node was closed");
    } else if (now_ns >= end_ns) {
      request->reply = MissingReply(
          request->step, "the node's thread has not replied within timeoutMs; run clustor why");
      const MountRequest report{.step = MountStep::kReport, .message = request->reply->message};
      Deliver(std::make_shared<MountRequest>(report));
    } else {
      replied_.WaitFor(&mutex_, end_ns - now_ns);
    }
  }
}

std::shared_ptr<PageStore> Mount::FreshStore() {
  const MutexLock lock(&mutex_);
  // The replica may not have applied this process's own last commit yet.
  if (server_ == nullptr || confirmed_store_ == nullptr || confirmed_ns_ <= committed_ns_) {
    return nullptr;
  }
  const bool is_recent = MonotonicNowNs() - confirmed_ns_ < server_->stale_ns;
  return is_recent && Draft::IsReadable(confirmed_store_.get()) ? confirmed_store_ : nullptr;
}

bool Mount::IsWriter(uint32_t thread) {
  const MutexLock lock(&mutex_);
  return std::ranges::find(writers_, thread) != writers_.end();
}

bool Mount::IsWriting() { return IsWriter(ThisThread()); }

void Mount::BeginWriting() {
  const MutexLock lock(&mutex_);
  writers_.push_back(ThisThread());
}

void Mount::EndWriting() {
  const MutexLock lock(&mutex_);
  std::erase(writers_, ThisThread());
}

}  // namespace clustor
