// Power cuts and kills at every call of a checkpoint, and of the recovery after it.
#include "base/planted_bug.h"
#include "page_fixture.h"

namespace clustor::test {
namespace {

constexpr int kImagesPerCall = 6;

// What a crash may leave: the last checkpoint, or the one that is running.
struct Expected {
  Database durable;
  Database running;
};

bool IsExpected(FaultEnv* image, const Expected& expected) {
  const StatusOr<Database> found = Recover(image);
  return found.ok() && (*found == expected.durable || *found == expected.running);
}

// The recovery is cut short as well.
int BadImagesOfRecovery(FaultEnv* image, const Expected& expected, std::mt19937_64* random) {
  int bad_count = 0;
  image->OnChange([&] { bad_count += !IsExpected(image->CrashImage(random, {}).get(), expected); });
  return bad_count + !IsExpected(image, expected);
}

int BadImages(Secrecy secrecy, uint64_t seed, uint64_t step_bytes) {
  std::mt19937_64 random(seed);
  FaultEnv env;
  const std::shared_ptr<PageStore> store = OpenStore(&env, secrecy).value();
  Expected expected;
  Database model;
  int bad_count = 0;
  const auto crash = [&] {
    for (int i = 0; i < kImagesPerCall; ++i) {
      bad_count += !IsExpected(env.CrashImage(&random, {}).get(), expected);
    }
    bad_count += BadImagesOfRecovery(env.CrashImage(&random, {}).get(), expected, &random);
    bad_count += !IsExpected(env.Copy().get(), expected);
  };
  for (const size_t page_count : {6, 12, 12, 5, 9}) {
    if (!Commit(store, &model, page_count, &random).ok()) return -1;
    expected.running = model;
    env.OnChange(crash);
    if (!MakeCheckpoint(store.get(), step_bytes).ok()) return -1;
    env.OnChange(nullptr);
    expected.durable = model;
    crash();
  }
  return bad_count;
}

TEST(PageCrash, LeavesOneCheckpointOrTheNext) {
  for (const Secrecy secrecy : kSecrecies) {
    for (uint64_t seed = 1; seed <= 5; seed += kStride) {
      CHECK_EQ(BadImages(secrecy, seed, UINT32_MAX), 0);
      CHECK_EQ(BadImages(secrecy, seed, 2 * kDatabasePageBytes), 0);
    }
  }
}

// The name of the journal matters only in the first checkpoint after an open.
int BadImagesOfFirstCheckpoint() {
  std::mt19937_64 random(1);
  FaultEnv env;
  Expected expected;
  {
    const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kReadable).value();
    if (!Commit(store, &expected.durable, 12, &random).ok()) return -1;
    if (!MakeCheckpoint(store.get()).ok()) return -1;
  }
  const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kReadable).value();
  expected.running = expected.durable;
  if (!Commit(store, &expected.running, 12, &random).ok()) return -1;
  int bad_count = 0;
  env.OnChange([&] {
    for (int i = 0; i < 4 * kImagesPerCall; ++i) {
      bad_count += !IsExpected(env.CrashImage(&random, {}).get(), expected);
    }
  });
  return MakeCheckpoint(store.get()).ok() ? bad_count : -1;
}

TEST(PageCrash, FindsTheRemovalOfAnyOneSync) {
  CHECK_EQ(BadImagesOfFirstCheckpoint(), 0);
  for (const PlantedBug bug : {PlantedBug::kSkipJournalNameSync, PlantedBug::kSkipOldPagesSync,
                               PlantedBug::kSkipJournalHeaderSync, PlantedBug::kSkipNewPagesSync,
                               PlantedBug::kSkipCommitSync}) {
    planted_bug = bug;
    int bad_count = BadImagesOfFirstCheckpoint();
    for (uint64_t seed = 1; seed <= 50 && bad_count == 0; ++seed) {
      bad_count = BadImages(Secrecy::kReadable, seed, UINT32_MAX);
    }
    planted_bug = PlantedBug::kNone;
    CHECK(bad_count > 0);
  }
}

TEST(PageCrash, AFullDiskAtAnyWriteOnlyDelaysTheCheckpoint) {
  for (int nth = 1;; ++nth) {
    std::mt19937_64 random(1);
    FaultEnv env;
    const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kEncrypted).value();
    Expected expected;
    CHECK_OK(Commit(store, &expected.durable, 20, &random));
    CHECK_OK(MakeCheckpoint(store.get()));
    expected.running = expected.durable;
    CHECK_OK(Commit(store, &expected.running, 30, &random));

    env.FailCall(Call::kWrite, nth, ENOSPC, true, 700);
    const Status full = MakeCheckpoint(store.get(), 4 * kDatabasePageBytes);
    if (full.ok()) break;
    CHECK_EQ(full.code(), StatusCode::kDiskFull);
    PageStore::View view(store);
    CHECK(Shows(&view, expected.running));
    CHECK(IsExpected(env.CrashImage(&random, {}).get(), expected));

    env.ClearFaults();
    CHECK_OK(FinishCheckpoint(store.get()));
    CHECK(Recovers(env.DropUnsynced().get(), expected.running));
  }
}

TEST(PageCrash, AFailedSyncEndsTheStore) {
  std::mt19937_64 random(1);
  FaultEnv env;
  const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kReadable).value();
  Database model;
  CHECK_OK(Commit(store, &model, 5, &random));

  env.FailCall(Call::kSync, 3, ENOSPC);

  CHECK_EQ(MakeCheckpoint(store.get()).code(), StatusCode::kIo);
  CHECK_EQ(FinishCheckpoint(store.get()).code(), StatusCode::kIo);
  CHECK_EQ(Commit(store, &model, 5, &random).code(), StatusCode::kIo);
}

}  // namespace
}  // namespace clustor::test
