// Mount: a path under which an application's own connections find a replicated database, and their
// channel to the node's thread (docs/explanation/mounts.md). Any thread may call any method.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "os/mutex.h"
#include "pages/draft.h"

namespace clustor {

// src/native/mounts.ts has the same list.
enum class MountStep : uint8_t {
  // Waits until the replica has every acknowledged write.
  kRead,
  // The same, and takes the cluster's write lock.
  kLock,
  // For a transaction that may only read. The reply may come without the lock.
  kLockIfFree,
  // For a statement whose result is withheld until it ends. The reply may come unconfirmed.
  kLockForStatement,
  // Also releases the lock.
  kCommit,
  // These get no reply.
  kRelease,
  kReport,
  // The process has committed to a file that is not mounted.
  kLocalWrite,
  // The process has loaded a driver that no mount serves.
  kUnservedDriver,
};

// Whose write lock a connection uses.
enum class LockOwner : uint8_t {
  // For a driver whose methods are wrapped (driver_call.h). Its connections stay on their thread.
  kThread,
  // For the other drivers, which run the statements of one transaction on any threads.
  kProcess,
};

struct MountReply {
  // src/native/mounts.ts has the same flags.
  enum Flag : uint32_t {
    kHasLock = 1,
    // The store has every write that was acknowledged before the request.
    kIsConfirmed = 2,
    // The engine has added a write of its own to the commit.
    kHasEngineWrite = 4,
    // The store has the commit, and the node keeps the lock. The thread's next single statement
    // takes it without a request.
    kKeepsLock = 8,
    // So does its next transaction, if the store is fresh.
    kKeepsLockForTransactions = 16,
    // The commit is not stored yet, because a migrator's fence had to go first, and the connection
    // asks again. With kHasEngineWrite, this request has stored that fence on the draft's base.
    kFollowsFence = 32,
  };

  // A result code of SQLite.
  int code = 0;
  std::string message = {};
  uint32_t flags = 0;
  // Set after a read or a lock, and after a commit that is confirmed.
  std::shared_ptr<PageStore> store = nullptr;
};

// It owns all that the node's thread touches, so its sender can stop waiting.
struct MountRequest {
  MountStep step;
  // For kCommit.
  DraftChanges changes = {};
  bool changes_schema = false;
  // For kReport; the path for kLocalWrite, and the name for kUnservedDriver.
  std::string message = {};
  LockOwner owner = LockOwner::kThread;
  // The mount sets the rest. The node takes the process for one more thread.
  uint32_t thread = 0;
  uint64_t start_ns = 0;
  uint64_t deadline_ns = 0;
  std::optional<MountReply> reply = std::nullopt;
};

// The node's end of a mount.
struct MountServer {
  uint64_t stale_ns = 0;
  uint64_t timeout_ns = 0;
  // Queues a request for the thread that has opened the mount. False if that is ending.
  std::function<bool(std::shared_ptr<MountRequest>)> deliver;
  // The option `otherDrivers`.
  bool serves_other_drivers = false;
};

class Mount {
 public:
  Mount();

  // Null if the path is mounted already. Connections from an earlier mount of it work again.
  // `server` must live until Close.
  static std::shared_ptr<Mount> Open(const std::string& path, const MountServer* server);
  // Null unless the path is mounted.
  static std::shared_ptr<Mount> Find(const char* path);
  // Tells every open mount, usually once for each path.
  static void NoteLocalWrite(const char* path);
  // Whether any open mount serves other drivers. If none does, each is told the driver's name.
  static bool AdmitDriver(const std::string& name);

  // Fails the requests that wait. Does nothing unless `server` is the current one.
  void Close(const MountServer* server) EXCLUDES(mutex_);
  // Returns whether the sender still waits.
  bool Reply(MountRequest* request, MountReply reply) EXCLUDES(mutex_);
  bool IsWriter(uint32_t thread) EXCLUDES(mutex_);
  // Ends kKeepsLock. Returns whether the thread has taken the lock, and will commit or release.
  bool RecallLock(uint32_t thread) EXCLUDES(mutex_);
  // The node confirms its store without a request. That counts from the last BeginConfirmation.
  void BeginConfirmation() EXCLUDES(mutex_);
  void Confirm(std::shared_ptr<PageStore> store) EXCLUDES(mutex_);
  // From now on, every read and every lock needs a reply.
  void EndStaleReads() EXCLUDES(mutex_);

  // Blocks until the reply, or a little beyond the timeout.
  MountReply Ask(MountRequest request) EXCLUDES(mutex_);
  void Tell(MountRequest request) EXCLUDES(mutex_);
  // The store, if it may be read without asking. Otherwise null.
  std::shared_ptr<PageStore> FreshStore() EXCLUDES(mutex_);
  // Whether a connection of the calling thread, or of the process, is in a write transaction.
  bool IsWriting(LockOwner owner) EXCLUDES(mutex_);
  void BeginWriting(LockOwner owner) EXCLUDES(mutex_);
  void EndWriting(LockOwner owner) EXCLUDES(mutex_);

  bool serves_other_drivers() const { return serves_other_drivers_; }
  // Only the connection that has the turn may ask for the lock of the process, or use it.
  bool TakeTurn() { return !is_turn_taken_.exchange(true); }
  void EndTurn() { is_turn_taken_ = false; }

 private:
  struct KeptLock {
    uint32_t thread = 0;
    bool is_for_transactions = false;
    bool is_taken = false;
    std::shared_ptr<PageStore> store = nullptr;
  };

  uint32_t NumberOf(LockOwner owner) const;
  std::optional<MountReply> TakeKeptLock(const MountRequest& request) REQUIRES(mutex_);
  void NoteOutage(const MountRequest& request) REQUIRES(mutex_);
  void SetReply(MountRequest* request, MountReply reply) REQUIRES(mutex_);
  void NoteConfirmed(std::shared_ptr<PageStore> store, uint64_t start_ns) REQUIRES(mutex_);
  bool IsFresh() const REQUIRES(mutex_);
  bool Deliver(const std::shared_ptr<MountRequest>& request) REQUIRES(mutex_);
  void AwaitReply(MountRequest* request) REQUIRES(mutex_);

  // Each mount has its own, so that unrelated connections never look like a deadlock to the node.
  const uint32_t process_number_;
  std::atomic<bool> serves_other_drivers_{false};
  std::atomic<bool> is_turn_taken_{false};

  Mutex mutex_;
  CondVar replied_;
  const MountServer* server_ GUARDED_BY(mutex_) = nullptr;
  uint32_t server_thread_ GUARDED_BY(mutex_) = 0;
  std::vector<uint32_t> writers_ GUARDED_BY(mutex_);
  // The paths of kLocalWrite that the current server has been sent.
  std::set<std::string, std::less<>> local_paths_ GUARDED_BY(mutex_);
  // The store of the newest confirmed request, and when that request began.
  std::shared_ptr<PageStore> confirmed_store_ GUARDED_BY(mutex_);
  uint64_t confirmed_ns_ GUARDED_BY(mutex_) = 0;
  uint64_t confirming_ns_ GUARDED_BY(mutex_) = 0;
  // When the last commit ended that the store may lack.
  uint64_t committed_ns_ GUARDED_BY(mutex_) = 0;
  bool allows_stale_reads_ GUARDED_BY(mutex_) = true;
  // Until then, the reads and locks of LockOwner::kProcess fail without waiting.
  uint64_t outage_end_ns_ GUARDED_BY(mutex_) = 0;
  KeptLock kept_ GUARDED_BY(mutex_);
};

}  // namespace clustor
