// Drafts against a model, and mounted connections on threads against a node that loses commits.
#include <atomic>
#include <deque>
#include <thread>

#include "page_log_fixture.h"
#include "sqlite/mount/driver_call.h"
#include "sqlite/mount/mounted_pages.h"
#include "temporary_directory.h"

namespace clustor::test {
namespace {

bool DraftShows(Draft* draft, const Database& expected) {
  Database bytes(draft->Bytes());
  return draft->ReadAt(0, bytes).ok() && bytes == expected;
}

// Commits what has been adopted. Returns its changes.
Changes Replicate(Replica* replica) {
  replica->log.KeepCall();
  replica->log.Cut(false);
  const Changes changes = replica->Encode().value();
  return replica->log.Promote(PositionOf(1)).ok() ? changes : Changes();
}

struct ModelDraft {
  std::optional<Draft> draft;
  Database base;
};

TEST(Draft, ShowsItsOwnWritesAndCommitsOnlyOnTheNewestPages) {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    Random random(seed);
    FaultEnv env;
    FaultEnv follower_env;
    Replica leader(OpenStore(&env, kSecrecies[seed % 2]).value());
    Replica follower(OpenStore(&follower_env, Secrecy::kReadable).value());
    Database committed;
    CHECK_OK(follower.Apply(leader.Propose(&committed, 9, &random).value(), 1));
    CHECK_OK(leader.log.Promote(PositionOf(1)));
    ModelDraft drafts[3];
    for (int step = 0; step < 150; ++step) {
      auto& [draft, base] = drafts[random() % std::size(drafts)];
      if (!draft || random() % 4 == 0) {
        draft.emplace(leader.store);
        base = committed;
      }
      Database written = base;
      CHECK_OK(EditPages(&*draft, &written, 1 + random() % 20, &random));
      if (random() % 5 == 0) CHECK_OK(MakeCheckpoint(leader.store.get()));
      CHECK(DraftShows(&*draft, written));
      CHECK(leader.Shows(committed));

      const DraftChanges changes = draft->Changes();
      const bool is_current = base == committed;
      CHECK(draft->IsCurrent() == is_current);
      CHECK(Draft::Adopt(changes) == is_current);
      CHECK(!Draft::Adopt(changes));
      if (is_current && random() % 4 != 0) {
        CHECK_OK(follower.Apply(Replicate(&leader), 1));
        CHECK(!Draft::Adopt(changes));
        draft->Settle();
        base = committed = written;
      } else {
        leader.log.Drop();
        draft->Discard();
      }
      CHECK(DraftShows(&*draft, base));
      CHECK(follower.IsAt(committed, 1));
    }
  }
}

// One transaction that raises the change counter, with the calls that SQLite makes.
int Increment(MountedPages* pages) {
  std::vector<std::byte> page(kDatabasePageBytes);
  DriverCall::Current().Enter();
  int result = pages->BeginRead(MountStep::kLock);
  if (result == SQLITE_OK) result = pages->BeginWrite();
  if (result == SQLITE_OK) result = pages->ReadAt(0, page);
  StoreBig32(&page[24], LoadBig32(&page[24]) + 1);
  if (result == SQLITE_OK) result = pages->WriteAt(0, page);
  if (result == SQLITE_OK) result = pages->WriteAt(page.size(), page);
  if (result == SQLITE_OK) result = pages->Commit();
  if (result == SQLITE_OK) result = pages->ConfirmCommit();
  pages->EndRead();
  const int recorded = DriverCall::Current().Leave(true).code;
  return recorded != SQLITE_OK ? recorded : result;
}

// The same as `sqlite3` runs it: outside any wrapper, and each step on another thread.
int IncrementOnManyThreads(MountedPages* pages, bool expects_write) {
  std::vector<std::byte> page(kDatabasePageBytes);
  int result = SQLITE_OK;
  const auto run = [&result](auto step) {
    if (result == SQLITE_OK) std::thread([&] { result = step(); }).join();
  };
  run([&] { return pages->BeginUnwrappedRead(expects_write, true); });
  run([&] { return pages->BeginWrite(); });
  run([&] { return pages->ReadAt(0, page); });
  StoreBig32(&page[24], LoadBig32(&page[24]) + 1);
  run([&] { return pages->WriteAt(0, page); });
  run([&] { return pages->Commit(); });
  run([&] { return pages->ConfirmCommit(); });
  pages->EndRead();
  return result;
}

class RequestQueue {
 public:
  bool Push(std::shared_ptr<MountRequest> request) {
    const MutexLock lock(&mutex_);
    requests_.push_back(std::move(request));
    pushed_.Signal();
    return true;
  }

  std::shared_ptr<MountRequest> Pop() {
    const MutexLock lock(&mutex_);
    while (requests_.empty()) pushed_.Wait(&mutex_);
    const std::shared_ptr<MountRequest> request = requests_.front();
    requests_.pop_front();
    return request;
  }

 private:
  Mutex mutex_;
  CondVar pushed_;
  std::deque<std::shared_ptr<MountRequest>> requests_ GUARDED_BY(mutex_);
};

// The node grants the lock to everybody, as deposed leaders might.
TEST(MountThreads, CountExactlyUntilTheMountIsClosed) {
  const TemporaryDirectory directory;
  Random random(1);
  Replica replica(
      OpenStore(PosixEnv(), Secrecy::kEncrypted, NewHost(), directory.path() + "/state.db")
          .value());
  Database model;
  CHECK_OK(replica.Propose(&model, 9, &random).status());
  CHECK_OK(replica.log.Promote(PositionOf(1)));
  RequestQueue queue;
  const MountServer server{1'000'000, 600'000'000'000,
                           [&](auto request) { return queue.Push(request); }};
  const std::shared_ptr<Mount> mount = Mount::Open("/app.db", &server);
  std::atomic<uint32_t> acknowledged{0};
  std::vector<std::thread> threads(3);
  for (std::thread& thread : threads) {
    thread = std::thread([&] {
      MountedPages pages(mount);
      while (Mount::Find("/app.db") != nullptr) acknowledged += Increment(&pages) == SQLITE_OK;
    });
  }

  constexpr uint32_t kCommitCount = 300;
  bool has_checkpoints = true;
  for (uint32_t count = 0; count < kCommitCount;) {
    const std::shared_ptr<MountRequest> request = queue.Pop();
    MountReply reply{.flags = MountReply::kHasLock | MountReply::kIsConfirmed,
                     .store = replica.store};
    if (request->step == MountStep::kCommit) {
      const bool commits =
          random() % 5 != 0 && Draft::Adopt(request->changes) && !Replicate(&replica).empty();
      reply = {commits ? SQLITE_OK : SQLITE_BUSY};
      if (commits && random() % 2 == 0) {
        reply.flags = MountReply::kIsConfirmed | MountReply::kKeepsLock |
                      MountReply::kKeepsLockForTransactions;
        reply.store = replica.store;
      }
      if (commits && ++count % 50 == 0) has_checkpoints &= MakeCheckpoint(replica.store.get()).ok();
    }
    mount->BeginConfirmation();
    mount->Reply(request.get(), reply);
    mount->Confirm(replica.store);
    if (random() % 3 == 0) mount->RecallLock(request->thread);
  }
  mount->Close(&server);
  for (std::thread& thread : threads) thread.join();

  PageStore::View view(replica.store);
  CHECK(has_checkpoints);
  CHECK(acknowledged == kCommitCount);
  CHECK(LoadBig32(&ReadAll(&view).value()[24]) == 1 + kCommitCount);
}

TEST(MountThreads, ShareTheLockOfTheProcessInTurns) {
  const TemporaryDirectory directory;
  Random random(1);
  Replica replica(
      OpenStore(PosixEnv(), Secrecy::kReadable, NewHost(), directory.path() + "/state.db").value());
  Database model;
  CHECK_OK(replica.Propose(&model, 9, &random).status());
  CHECK_OK(replica.log.Promote(PositionOf(1)));
  RequestQueue queue;
  const MountServer server{0, 600'000'000'000, [&](auto request) { return queue.Push(request); },
                           true};
  const std::shared_ptr<Mount> mount = Mount::Open("/shared.db", &server);
  constexpr uint32_t kCommitsPerConnection = 40;
  std::vector<std::thread> connections(3);
  for (std::thread& connection : connections) {
    connection = std::thread([&] {
      MountedPages pages(mount);
      for (uint32_t count = 0, attempt = 0; count < kCommitsPerConnection; ++attempt) {
        count += IncrementOnManyThreads(&pages, attempt % 2 == 0) == SQLITE_OK;
      }
    });
  }

  // The node's ThreadWriter relies on one number, and on a release or a commit between two locks.
  std::set<uint32_t> numbers;
  bool is_locked = false;
  bool is_orderly = true;
  const size_t commit_count = kCommitsPerConnection * connections.size();
  for (uint32_t count = 0; count < commit_count;) {
    const std::shared_ptr<MountRequest> request = queue.Pop();
    const bool is_lock = request->step == MountStep::kLock;
    numbers.insert(request->thread);
    if (request->step != MountStep::kRead)
      is_orderly &= std::exchange(is_locked, is_lock) != is_lock;
    if (request->step == MountStep::kCommit) {
      is_orderly &= Draft::Adopt(request->changes) && !Replicate(&replica).empty();
      ++count;
    }
    const uint32_t lock = is_lock ? uint32_t{MountReply::kHasLock} : 0;
    mount->Reply(request.get(), {.flags = MountReply::kIsConfirmed | lock, .store = replica.store});
  }
  for (std::thread& connection : connections) connection.join();
  mount->Close(&server);

  PageStore::View view(replica.store);
  CHECK(is_orderly);
  CHECK(numbers.size() == 1);
  CHECK(LoadBig32(&ReadAll(&view).value()[24]) == 1 + commit_count);
}

TEST(MountThreads, TakeAKeptLockWithoutARequest) {
  FaultEnv env;
  const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kReadable).value();
  RequestQueue queue;
  constexpr uint64_t kLongNs = 600'000'000'000;
  const MountServer server{kLongNs, kLongNs, [&](auto request) { return queue.Push(request); }};
  const std::shared_ptr<Mount> mount = Mount::Open("/kept.db", &server);
  uint32_t statement_flags = 0;
  bool is_fresh = false;

  std::thread connection([&] {
    mount->Ask({MountStep::kCommit});
    is_fresh = mount->FreshStore() == store;
    statement_flags = mount->Ask({MountStep::kLockForStatement}).flags;
    mount->Tell({MountStep::kRelease});
    mount->Ask({MountStep::kLockForStatement});
    // Only an active application takes it for a transaction.
    mount->Ask({MountStep::kLock});
  });
  const std::shared_ptr<MountRequest> commit = queue.Pop();
  mount->Reply(commit.get(),
               {.flags = MountReply::kIsConfirmed | MountReply::kKeepsLock, .store = store});
  const std::shared_ptr<MountRequest> next = queue.Pop();
  const bool was_taken = mount->RecallLock(commit->thread);
  mount->Reply(next.get(), {});
  connection.join();
  mount->EndStaleReads();
  const bool is_fresh_at_end = mount->FreshStore() != nullptr;
  mount->Close(&server);

  CHECK(is_fresh);
  CHECK(statement_flags == MountReply::kHasLock);
  CHECK(next->step == MountStep::kLock);
  CHECK(was_taken);
  CHECK(!is_fresh_at_end);
}

TEST(MountThreads, StopWaitingForANodeThatDoesNotReply) {
  RequestQueue queue;
  const MountServer server{0, 1, [&](auto request) { return queue.Push(request); }};
  const std::shared_ptr<Mount> mount = Mount::Open("/silent.db", &server);
  int code = SQLITE_OK;

  std::thread([&] { code = mount->Ask({MountStep::kCommit}).code; }).join();

  CHECK(code == SQLITE_IOERR_FSYNC);
  CHECK(!mount->Reply(queue.Pop().get(), {}));
  CHECK(mount->Ask({MountStep::kRead}).code == SQLITE_MISUSE);
  mount->Close(&server);
}

}  // namespace
}  // namespace clustor::test
