// Small changes to more pages than fit into memory, beside checkpoints, old views and faults.
#include <atomic>
#include <deque>
#include <thread>

#include "base/coding.h"
#include "page_log_fixture.h"
#include "temporary_directory.h"

namespace clustor::test {
namespace {

constexpr size_t kPageCount = 60;

// A leader and its follower, each with memory for a third of the pages.
struct Pair {
  Pair(Env* leader_env, Env* follower_env, Secrecy secrecy, const std::string& directory = "/data")
      : leader(OpenStore(leader_env, secrecy, HostWithPatches(), directory + "/leader.db").value()),
        follower(OpenStore(follower_env, secrecy, host, directory + "/state.db").value()) {}

  static std::shared_ptr<PageHost> HostWithPatches() { return NewHost(24, 64); }

  Status Fill(size_t page_count = kPageCount) {
    RETURN_IF_ERROR(Resize(page_count));
    RETURN_IF_ERROR(MakeCheckpoint(leader.store.get()));
    return MakeCheckpoint(follower.store.get());
  }

  Status Resize(size_t page_count) {
    RETURN_IF_ERROR(leader.Write(&model, page_count, &random));
    return Replicate();
  }

  // A move gives other bytes if it is applied twice, or to another version.
  Status Nudge(size_t number) {
    const Page page = Page(model).subspan(number * kDatabasePageBytes, kDatabasePageBytes);
    std::byte* const place = &page[random() % 700];
    if (random() % 2 == 0) std::memmove(place + 8, place, 150);
    Store64(place, random());
    PageStore::View view(leader.store, ViewKind::kAhead);
    view.BeginWrite();
    RETURN_IF_ERROR(view.WriteAt(number * kDatabasePageBytes, page));
    view.Commit();
    return Replicate();
  }

  Status NudgeAll(size_t page_count = kPageCount) {
    for (size_t number = 1; number < page_count; ++number) RETURN_IF_ERROR(Nudge(number));
    return Status::Ok();
  }

  Status Replicate() {
    leader.log.KeepCall();
    leader.log.Cut(++index == 1);
    const StatusOr<Changes> changes = leader.Encode();
    RETURN_IF_ERROR(changes.status());
    RETURN_IF_ERROR(follower.Apply(*changes, index));
    return leader.log.Promote(PositionOf(index));
  }

  // The follower's host.
  const std::shared_ptr<PageHost> host = HostWithPatches();
  Replica leader;
  Replica follower;
  Random random{1};
  Database model;
  uint32_t index = 0;
};

// Writes at random, calls `between` after each write, and compares views of all ages.
void CheckViews(Pair* pair, int write_count, const std::function<void(PageStore*)>& between) {
  Random& random = pair->random;
  std::deque<std::pair<std::unique_ptr<PageStore::View>, Database>> views;
  for (int write = 0; write < write_count; ++write) {
    const size_t page_count = pair->model.size() / kDatabasePageBytes;
    CHECK_OK(random() % 100 == 0 ? pair->Resize(kPageCount - random() % 20)
                                 : pair->Nudge(1 + random() % (page_count - 1)));
    Replica& either = random() % 2 == 0 ? pair->leader : pair->follower;
    between(either.store.get());
    if (views.empty() || random() % 20 == 0) {
      views.emplace_back(std::make_unique<PageStore::View>(either.store), pair->model);
    }
    if (views.size() > 8) views.pop_front();
    const auto& [view, expected] = views[random() % views.size()];
    CHECK(Shows(view.get(), expected));
    CHECK(either.Shows(pair->model));
  }
}

TEST(PagePatch, SmallChangesWriteNothingBeforeTheirCheckpoint) {
  FaultEnv env;
  Pair pair(&env, &env, Secrecy::kReadable);
  CHECK_OK(pair.Fill());
  const uint64_t write_count = env.calls(Call::kWrite);

  CHECK_OK(pair.NudgeAll());

  CHECK_EQ(env.calls(Call::kWrite), write_count);
  CHECK(pair.follower.store->UnstoredBytes() >= pair.model.size());
  CHECK_OK(MakeCheckpoint(pair.follower.store.get()));
  CHECK_EQ(pair.host->patch_bytes.load(), 0u);
  CHECK(Recovers(env.DropUnsynced().get(), pair.model));
}

TEST(PagePatch, WholePagesDoNotCrowdThemOut) {
  FaultEnv env;
  Pair pair(&env, &env, Secrecy::kReadable);
  CHECK_OK(pair.Fill());
  CHECK_OK(pair.Resize(4 * kPageCount));
  const uint64_t write_count = env.calls(Call::kWrite);

  CHECK_OK(pair.NudgeAll());

  // The large write has touched about a third of the pages, which each replica may write again.
  CHECK(env.calls(Call::kWrite) - write_count < kPageCount);
  CHECK(pair.follower.Shows(pair.model));
}

TEST(PagePatch, PagesGoToATemporaryFileOnceThePatchesHaveUsedTheirMemory) {
  FaultEnv env;
  Pair pair(&env, &env, Secrecy::kReadable);
  CHECK_OK(pair.Fill(10 * kPageCount));

  CHECK_OK(pair.NudgeAll(10 * kPageCount));

  CHECK(pair.host->patch_bytes < pair.host->patch_bytes_max + kDatabasePageBytes);
  CHECK(pair.host->memory_bytes <= pair.host->memory_bytes_max);
  CHECK(pair.follower.store->TemporaryBytes() > 0);
  CHECK(pair.follower.Shows(pair.model));
}

TEST(PagePatch, EachViewKeepsItsVersionAtEachStepOfACheckpoint) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    FaultEnv env;
    TightEnv tight(&env);
    env.EndTrace();
    Pair pair(&env, &tight, kSecrecies[seed % 2]);
    pair.random.seed(seed);
    CHECK_OK(pair.Fill());
    CheckViews(&pair, 700, [&](PageStore* store) {
      if (pair.random() % 4 != 0) return;
      store->BeginCheckpoint();
      CHECK_OK(store->ContinueCheckpoint((1 + pair.random() % 12) * kDatabasePageBytes).status());
    });
    if (CurrentTestFailed()) return Fail(__FILE__, __LINE__, "seed " + Show(seed));
  }
}

TEST(PagePatch, ACrashAtAnyCallLeavesOneCheckpointOrTheNext) {
  for (const Secrecy secrecy : kSecrecies) {
    FaultEnv env;
    Pair pair(&env, &env, secrecy);
    CHECK_OK(pair.Fill());
    const Database durable = pair.model;
    CHECK_OK(pair.NudgeAll());
    int bad_count = 0;
    env.OnChange([&] {
      for (int i = 0; i < 4; ++i) {
        const StatusOr<Database> found = Recover(env.CrashImage(&pair.random, {}).get());
        bad_count += !found.ok() || (*found != durable && *found != pair.model);
      }
    });

    CHECK_OK(MakeCheckpoint(pair.follower.store.get(), 16 * kDatabasePageBytes));

    env.OnChange(nullptr);
    CHECK_EQ(bad_count, 0);
    CHECK(Recovers(env.DropUnsynced().get(), pair.model));
  }
}

TEST(PagePatch, AWriteThatTearsTheirBaseOnAFullDiskOnlyDelaysTheCheckpoint) {
  for (int nth = 1;; ++nth) {
    FaultEnv env;
    Pair pair(&env, &env, Secrecy::kEncrypted);
    CHECK_OK(pair.Fill());
    CHECK_OK(pair.NudgeAll());

    env.FailCall(Call::kWrite, nth, ENOSPC, true, 1700);
    const Status full = MakeCheckpoint(pair.follower.store.get(), 16 * kDatabasePageBytes);
    if (full.ok()) break;

    CHECK_EQ(full.code(), StatusCode::kDiskFull);
    CHECK(pair.follower.Shows(pair.model));
    env.ClearFaults();
    CHECK_OK(FinishCheckpoint(pair.follower.store.get()));
    CHECK(Recovers(env.DropUnsynced().get(), pair.model));
  }
}

TEST(PagePatch, DamageInTheirBaseIsReportedAndLeavesTheFileAndTheOtherPages) {
  FaultEnv env;
  Pair pair(&env, &env, Secrecy::kReadable);
  PageStore* const store = pair.follower.store.get();
  CHECK_OK(pair.Fill());
  CHECK_OK(pair.NudgeAll());
  env.FlipSeenBit(kDatabase, kDatabasePageBytes + 900, 0);
  const std::vector<std::byte> damaged = env.Bytes(kDatabase);

  CHECK_EQ(MakeCheckpoint(store).code(), StatusCode::kSnapshotCorrupt);

  CHECK(!store->status().damage.ok());
  CHECK(env.Bytes(kDatabase) == damaged);
  PageStore::View view(pair.follower.store);
  Database rest(pair.model.size() - 2 * kDatabasePageBytes);
  CHECK_EQ(view.ReadAt(kDatabasePageBytes, rest).status().code(), StatusCode::kSnapshotCorrupt);
  CHECK_OK(view.ReadAt(2 * kDatabasePageBytes, rest).status());
  CHECK(std::ranges::equal(rest, ConstPage(pair.model).last(rest.size())));

  // The checkpoint goes on if only the read was wrong.
  env.FlipSeenBit(kDatabase, kDatabasePageBytes + 900, 0);
  CHECK_OK(FinishCheckpoint(store));
  CHECK(Recovers(env.DropUnsynced().get(), pair.model));
}

TEST(PagePatchThreads, EachViewKeepsItsVersionBesideCheckpoints) {
  const TemporaryDirectory directory;
  Pair pair(PosixEnv(), PosixEnv(), Secrecy::kReadable, directory.path());
  CHECK_OK(pair.Fill());
  std::atomic<int> failure_count = 0;
  std::thread checkpoints;
  int write_count = 0;

  CheckViews(&pair, 1500, [&](PageStore* store) {
    if (++write_count % 50 != 0) return;
    if (checkpoints.joinable()) checkpoints.join();
    checkpoints = std::thread([&, store] { failure_count += !MakeCheckpoint(store).ok(); });
  });

  if (checkpoints.joinable()) checkpoints.join();
  CHECK_EQ(failure_count.load(), 0);
}

}  // namespace
}  // namespace clustor::test
