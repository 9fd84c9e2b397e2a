// The disk space of temporary pages, and checkpoints on a disk that is nearly full.
#include "page_log_fixture.h"

namespace clustor::test {
namespace {

// Commits another version of every page.
Status Rewrite(const std::shared_ptr<PageStore>& store, Database* model, size_t page_count,
               Random* random) {
  PageStore::View view(store);
  if (!view.BeginWrite()) return Status(StatusCode::kLocked, "there is another writer");
  RETURN_IF_ERROR(Change(&view, model, page_count, random));
  for (size_t offset = kDatabasePageBytes; offset < model->size(); offset += kDatabasePageBytes) {
    const Page page = Page(*model).subspan(offset, kDatabasePageBytes);
    FillPage(page, random);
    RETURN_IF_ERROR(view.WriteAt(offset, page));
  }
  view.Commit();
  return Status::Ok();
}

TEST(PageSpace, ACrashInAnyRoundLeavesOneCheckpointOrTheNext) {
  for (const Secrecy secrecy : kSecrecies) {
    Random random(1);
    FaultEnv env;
    TightEnv tight(&env);
    const std::shared_ptr<PageStore> store = OpenStore(&tight, secrecy).value();
    Database model;
    for (const size_t page_count : {20, 32, 32, 18}) {
      const Database durable = model;
      CHECK_OK(Rewrite(store, &model, page_count, &random));
      int bad_count = 0;
      env.OnChange([&] {
        for (int i = 0; i < 6; ++i) {
          const StatusOr<Database> found = Recover(env.CrashImage(&random, {}).get());
          bad_count += !found.ok() || (*found != durable && *found != model);
        }
      });
      CHECK_OK(MakeCheckpoint(store.get()));
      env.OnChange(nullptr);
      CHECK_EQ(bad_count, 0);
      CHECK(Recovers(env.DropUnsynced().get(), model));
    }
  }
}

TEST(PageSpace, EachRoundFreesTheTemporaryCopiesOfItsPages) {
  Random random(1);
  FaultEnv env;
  TightEnv tight(&env);
  const std::shared_ptr<PageStore> store = OpenStore(&tight, Secrecy::kEncrypted).value();
  Database model;
  CHECK_OK(Rewrite(store, &model, 2, &random));
  CHECK_OK(MakeCheckpoint(store.get()));
  CHECK_OK(Rewrite(store, &model, 200, &random));
  const uint64_t before = env.UsedBytes() + store->TemporaryBytes();

  CHECK(store->BeginCheckpoint());
  int round_count = 0;
  while (store->ContinueCheckpoint(UINT32_MAX).value() != PageStore::Progress::kDone) {
    CHECK(env.UsedBytes() + store->TemporaryBytes() < before + 16 * kDatabasePageBytes);
    ++round_count;
  }

  CHECK_EQ(store->TemporaryBytes(), 0u);
  CHECK(round_count > 10);
}

TEST(PageSpace, ViewsAndCommitsGoOnBetweenRoundsAndThroughFullDisks) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Random random(seed);
    FaultEnv env;
    TightEnv tight(&env);
    const std::shared_ptr<PageStore> store = OpenStore(&tight, kSecrecies[seed % 2]).value();
    Database model;
    std::deque<std::pair<std::unique_ptr<PageStore::View>, Database>> views;
    for (int step = 0; step < 100; ++step) {
      if (random() % 4 == 0) CHECK_OK(Rewrite(store, &model, 15 + random() % 25, &random));
      if (random() % 4 == 0) views.emplace_back(std::make_unique<PageStore::View>(store), model);
      if (views.size() > 3) views.pop_front();
      store->BeginCheckpoint();
      env.FailCall(Call::kWrite, static_cast<int>(1 + random() % 12), ENOSPC, true, 700);
      const Status status = store->ContinueCheckpoint(3 * kDatabasePageBytes).status();
      env.ClearFaults();
      CHECK(status.ok() || status.IsShortage());
      for (const auto& [view, expected] : views) CHECK(Shows(view.get(), expected));
    }
    CHECK_OK(FinishCheckpoint(store.get()));
    CHECK_OK(MakeCheckpoint(store.get()));
    CHECK(Recovers(env.DropUnsynced().get(), model));
  }
}

TEST(PageSpace, AViewKeepsAtMostOneCopyOfTheDatabase) {
  Random random(1);
  FaultEnv env;
  const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kReadable).value();
  Database model;
  CHECK_OK(Rewrite(store, &model, 100, &random));
  const Database seen = model;
  PageStore::View view(store);

  for (int round = 0; round < 10; ++round) {
    CHECK_OK(Commit(store, &model, 100, &random));
    CHECK_OK(MakeCheckpoint(store.get()));
    CHECK(store->TemporaryBytes() <= seen.size());
  }

  CHECK(Shows(&view, seen));
}

TEST(PageRuns, ALargeWriteAndAScanTakeFewCalls) {
  constexpr size_t kPageCount = 4096;
  Random random(1);
  FaultEnv env;
  const std::shared_ptr<PageStore> store = OpenStore(&env, Secrecy::kReadable).value();
  Database model;
  CHECK_OK(Commit(store, &model, 3 * kPageCount, &random));
  CHECK_OK(MakeCheckpoint(store.get()));

  PageStore::View view(store);
  CHECK(Shows(&view, model));

  // The first mebibyte of a temporary file is written page by page.
  CHECK(env.calls(Call::kWrite) < 1024 + kPageCount / 20);
  CHECK(env.calls(Call::kRead) < kPageCount / 20);
}

TEST(PageRuns, ALargeTemporaryFileKeepsItsBlocksThroughFullDisksAndCompaction) {
  Random random(1);
  FaultEnv env;
  env.EndTrace();
  const auto file = BlockFile::CreateBeside(&env, kDatabase, Secrecy::kReadable).value();
  std::vector<std::pair<uint32_t, Database>> blocks;
  Database block(16 * 1024);
  for (int round = 0; round < 30; ++round) {
    if (random() % 3 == 0) env.FailCall(Call::kWrite, 1 + random() % 8, ENOSPC, true, 5000);
    for (const size_t count = 70 + random() % 60; blocks.size() < count;) {
      FillPage(block, &random);
      const StatusOr<uint32_t> index = file->Add(block);
      if (!index.ok()) break;
      blocks.emplace_back(*index, block);
    }
    for (const auto& [index, expected] : blocks) {
      CHECK_OK(file->Read(index, block));
      CHECK(block == expected);
    }
    env.ClearFaults();
    for (uint64_t count = random() % 20; count > 0 && !blocks.empty(); --count) {
      const auto removed = blocks.begin() + static_cast<ptrdiff_t>(random() % blocks.size());
      file->Remove(removed->first);
      blocks.erase(removed);
    }
    if (random() % 2 == 0) file->Compact();
  }
}

TEST(PageSpace, TheMeasureOfACallIsCloseToItsEncoding) {
  Random random(1);
  FaultEnv env;
  Replica leader(OpenStore(&env, Secrecy::kReadable).value());
  Database model;
  CHECK_OK(leader.Propose(&model, 100, &random).status());
  CHECK_OK(leader.Write(&model, 150, &random));

  const PageLog::CallSize size = leader.log.MeasureCall(0).value();
  leader.log.KeepCall();
  leader.log.Cut(false);
  const uint64_t encoded_bytes = leader.Encode().value().size();

  CHECK_EQ(size.next_page, 0u);
  CHECK(size.log_bytes >= encoded_bytes);
  CHECK(size.log_bytes <= encoded_bytes + 8 * size.page_bytes / kDatabasePageBytes);
}

}  // namespace
}  // namespace clustor::test
