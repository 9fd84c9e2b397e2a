// Views, seals and keys of the page store, and its temporary files.
#include <atomic>
#include <deque>
#include <functional>
#include <set>
#include <string_view>
#include <thread>

#include "os/thread.h"
#include "page_fixture.h"
#include "pages/page_file_writer.h"
#include "pages/scratch_file.h"
#include "temporary_directory.h"

namespace clustor::test {
namespace {

bool HasSecret(const std::vector<std::byte>& bytes) {
  return std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size())
             .find(kSecret) != std::string_view::npos;
}

// A checkpointed store of 20 pages.
struct Filled {
  explicit Filled(Secrecy secrecy) : store(OpenStore(&env, secrecy, host).value()) { Rewrite(); }

  void Rewrite() {
    CHECK_OK(Commit(store, &model, 20, &random));
    CHECK_OK(MakeCheckpoint(store.get()));
  }

  std::mt19937_64 random{1};
  FaultEnv env;
  std::shared_ptr<PageHost> host = NewHost();
  std::shared_ptr<PageStore> store;
  Database model;
};

TEST(PageStore, EachViewKeepsItsCommitThroughCommitsRollbacksAndCheckpoints) {
  for (uint64_t seed = 1; seed <= 20; seed += kStride) {
    Filled filled(kSecrecies[seed % 2]);
    auto& [random, env, host, store, model] = filled;
    random.seed(seed);
    std::deque<std::pair<std::unique_ptr<PageStore::View>, Database>> views;
    for (int step = 0; step < 150; ++step) {
      const uint64_t choice = random() % 10;
      if (choice < 3) CHECK_OK(Commit(store, &model, 1 + random() % 30, &random));
      if (choice == 3) views.emplace_back(std::make_unique<PageStore::View>(store), model);
      if (choice == 4 && views.size() > 2) views.pop_front();
      if (choice == 5) store->BeginCheckpoint();
      if (choice > 5) CHECK_OK(store->ContinueCheckpoint(random() % 8000 + 1).status());
      PageStore::View writer(store);
      Database uncommitted = model;
      CHECK(writer.BeginWrite());
      CHECK_OK(Change(&writer, &uncommitted, model.size() / kDatabasePageBytes + 2, &random));

      CHECK(Shows(&writer, uncommitted));
      PageStore::View newest(store);
      CHECK(Shows(&newest, model) && !newest.BeginWrite());
      for (const auto& [view, expected] : views) CHECK(Shows(view.get(), expected));
      CHECK_OK(ScanAll(store.get()));
    }
    CHECK_OK(FinishCheckpoint(store.get()));
    CHECK_OK(MakeCheckpoint(store.get()));
    CHECK(Recovers(env.DropUnsynced().get(), model));
  }
}

TEST(PageStore, AViewFromBeforeACommitCannotWrite) {
  Filled filled(Secrecy::kReadable);
  PageStore::View old(filled.store);

  filled.Rewrite();

  CHECK(!old.BeginWrite());
}

TEST(PageStore, FindsAFlippedBitAnywhere) {
  for (const Secrecy secrecy : kSecrecies) {
    Filled filled(secrecy);
    const size_t size = filled.model.size();
    for (size_t offset = 0; offset < size; offset += offset < 1100 ? kStride : 37 * kStride) {
      const std::unique_ptr<FaultEnv> copy = filled.env.Copy();
      copy->FlipSeenBit(kDatabase, offset, offset % 8);
      CHECK(InspectDatabase(copy.get(), kDatabase).value() != PageFormat::kPlain);
      CHECK_EQ(Recover(copy.get()).status().code(), StatusCode::kSnapshotCorrupt);
    }
  }
}

TEST(PageStore, FindsAnEarlierVersionOfAPage) {
  for (const Secrecy secrecy : kSecrecies) {
    Filled filled(secrecy);
    const std::vector<std::byte> earlier = filled.env.Bytes(kDatabase);
    for (int round = 0; round < 30; ++round) filled.Rewrite();
    for (const size_t number : {0, 7}) {
      const std::unique_ptr<FaultEnv> copy = filled.env.Copy();
      std::vector<std::byte> bytes = copy->Bytes(kDatabase);
      const size_t offset = number * kDatabasePageBytes;
      std::memcpy(&bytes[offset], &earlier[offset], kDatabasePageBytes);
      copy->SetBytes(kDatabase, bytes);
      CHECK_EQ(Recover(copy.get()).status().code(), StatusCode::kSnapshotCorrupt);
    }

    // A store that has written the page finds it at the first read.
    const StatusOr<std::unique_ptr<File>> file =
        filled.env.OpenFile(kDatabase, OpenMode::kReadWrite);
    CHECK_OK((*file)->WriteAt(0, earlier));
    std::vector<std::byte> page(kDatabasePageBytes);
    PageStore::View view(filled.store);
    CHECK_EQ(view.ReadAt(7 * page.size(), page).status().code(), StatusCode::kSnapshotCorrupt);
    CHECK(!filled.store->status().damage.ok());
  }
}

TEST(PageStore, EncryptsTheFileAndItsJournalWithIvsThatNeverRepeat) {
  CHECK(HasSecret(Filled(Secrecy::kReadable).env.Bytes(kDatabase)));
  Filled filled(Secrecy::kEncrypted);
  std::map<std::string, std::string> pages_by_iv;
  for (int round = 0; round < 20; ++round) {
    // Each copy of the directory goes on from the same file.
    const std::unique_ptr<FaultEnv> copy = filled.env.Copy();
    const std::shared_ptr<PageStore> store = OpenStore(copy.get(), Secrecy::kReadable).value();
    Database model = filled.model;
    CHECK_OK(Commit(store, &model, 20, &filled.random));
    bool is_readable = false;
    copy->OnSync([&] {
      for (const std::string& name : copy->Names()) is_readable |= HasSecret(copy->Bytes(name));
    });
    CHECK_OK(MakeCheckpoint(store.get()));
    CHECK(!is_readable);
    const std::vector<std::byte> bytes = copy->Bytes(kDatabase);
    for (size_t at = 0; at < bytes.size(); at += kDatabasePageBytes) {
      const ConstPage page = ConstPage(bytes).subspan(at, kDatabasePageBytes);
      const std::string iv = Hex(page.last(kSealBytes).first(kGcmIvBytes));
      CHECK(pages_by_iv.emplace(iv, Hex(page)).first->second == Hex(page));
    }
  }
}

TEST(PageStore, NeedsAnOldKeyOnlyUntilItIsReencrypted) {
  Filled filled(Secrecy::kEncrypted);
  const std::shared_ptr<PageHost> with_new_key = NewHost();
  SetEpochs(with_new_key.get(), 2, 2);
  SetEpochs(filled.host.get(), 1, 2);
  filled.Rewrite();
  CHECK_EQ(filled.store->status().oldest_epoch, 1u);
  CHECK_EQ(Recover(filled.env.Copy().get(), with_new_key).status().code(),
           StatusCode::kKeyUnknownEpoch);

  CHECK_OK(ScanAll(filled.store.get(), PageStore::ScanMode::kReencrypt));
  CHECK_OK(MakeCheckpoint(filled.store.get()));

  CHECK_EQ(filled.store->status().oldest_epoch, 2u);
  CHECK(Recover(filled.env.Copy().get(), with_new_key).value() == filled.model);
}

TEST(PageStore, ReadsANewerEpochAfterTheActiveOneHasGoneDown) {
  Filled filled(Secrecy::kEncrypted);
  SetEpochs(filled.host.get(), 1, 2);
  filled.Rewrite();

  SetEpochs(filled.host.get(), 1, 1, 2);
  filled.Rewrite();

  const StatusOr<Database> found = Recover(filled.env.Copy().get(), filled.host);
  CHECK(found.ok() && *found == filled.model);
}

TEST(PageFileWriter, SealsACopyThatComesInPiecesOfAnySize) {
  Filled source(Secrecy::kReadable);
  for (const size_t piece_bytes : {33, 1024, 5000}) {
    FaultEnv env;
    env.SetBytes(kDatabase, {});
    const auto writer = PageFileWriter::Open(&env, kDatabase, {source.host, &source.host->keys});
    for (ConstPage rest = source.model; !rest.empty();) {
      CHECK_EQ((*writer)->Finish().code(), StatusCode::kSnapshotCorrupt);
      const size_t count = std::min(piece_bytes, rest.size());
      CHECK_OK((*writer)->Append(rest.first(count)));
      rest = rest.subspan(count);
    }
    CHECK_OK((*writer)->Finish());

    CHECK(!HasSecret(env.Bytes(kDatabase)));
    CHECK(Recovers(env.DropUnsynced().get(), source.model));
  }
}

TEST(ScratchFile, ReadsWhatWasWrittenAndKeepsItSecret) {
  std::mt19937_64 random(1);
  FaultEnv env;
  ScratchFile file(8192, [&] {
    return BlockFile::Create(&env, env.OpenFile("/t", OpenMode::kCreate).value(),
                             Secrecy::kEncrypted);
  });
  std::vector<std::byte> model;
  for (int step = 0; step < 500; ++step) {
    std::vector<std::byte> bytes(sizeof(kSecret) + random() % 9000, static_cast<std::byte>(step));
    std::memcpy(bytes.data(), kSecret, sizeof(kSecret));
    const size_t offset = random() % 60'000;
    CHECK_OK(file.WriteAt(offset, bytes));
    model.resize(std::max(model.size(), offset + bytes.size()));
    std::memcpy(&model[offset], bytes.data(), bytes.size());

    const size_t start = random() % model.size();
    const size_t count = file.ReadAt(start, bytes).value();
    CHECK_EQ(count, std::min(bytes.size(), model.size() - start));
    CHECK(std::memcmp(bytes.data(), &model[start], count) == 0);
  }
  CHECK(!HasSecret(env.Bytes("/t")));
}

TEST(PageThreads, ReadersAndScansRunBesideCommitsAndCheckpoints) {
  const TemporaryDirectory directory;
  const std::string path = directory.path() + "/state.db";
  const auto store = OpenStore(PosixEnv(), Secrecy::kEncrypted, NewHost(), path).value();
  CHECK_EQ(OpenStore(PosixEnv(), Secrecy::kEncrypted, NewHost(), path).status().code(),
           StatusCode::kLocked);
  std::atomic<bool> is_over = false;
  std::atomic<int> failure_count = 0;
  const auto repeat = [&](auto work) {
    return std::thread([&, work] {
      while (!is_over) failure_count += !work();
    });
  };
  std::thread threads[] = {
      repeat([&] { return MakeCheckpoint(store.get(), 8 * kDatabasePageBytes).ok(); }),
      repeat([&] { return ScanAll(store.get()).ok(); }),
      repeat([&] {
        PageStore::View view(store);
        const StatusOr<Database> first = ReadAll(&view);
        return first.ok() && Shows(&view, *first);
      }),
  };

  std::mt19937_64 random(1);
  Database model;
  for (int round = 0; round < 1000; ++round) {
    failure_count += !Commit(store, &model, 10 + random() % 30, &random).ok();
    PageStore::View view(store);
    failure_count += !Shows(&view, model);
  }
  is_over = true;
  for (std::thread& each : threads) each.join();

  CHECK_EQ(failure_count.load(), 0);
}

// Runs a function at the beginning of its first truncation.
class SlowToTruncate final : public File {
 public:
  SlowToTruncate(const std::string& path, std::function<void()> meanwhile)
      : file_(PosixEnv()->OpenFile(path, OpenMode::kTruncate).value()),
        meanwhile_(std::move(meanwhile)) {}

  Status WriteAt(uint64_t offset, ConstPage bytes) override {
    return file_->WriteAt(offset, bytes);
  }
  StatusOr<size_t> ReadAt(uint64_t offset, Page into) override {
    return file_->ReadAt(offset, into);
  }
  Status SyncData() override { return file_->SyncData(); }
  Status Allocate(uint64_t bytes) override { return file_->Allocate(bytes); }
  StatusOr<uint64_t> Bytes() override { return file_->Bytes(); }
  Status Truncate(uint64_t bytes) override {
    if (meanwhile_) std::exchange(meanwhile_, nullptr)();
    return file_->Truncate(bytes);
  }

 private:
  const std::unique_ptr<File> file_;
  std::function<void()> meanwhile_;
};

TEST(PageThreads, OnlyWritesWaitWhileATemporaryFileShrinks) {
  const TemporaryDirectory directory;
  const Database block(256 * 1024, std::byte{7});
  Database found(block.size());
  std::optional<BlockFile> file;
  std::thread writer;
  uint32_t added = 0;
  const auto meanwhile = [&] {
    writer = std::thread([&] { added = file->Add(block).value(); });
    // Time for a write that the truncation would cut off.
    SleepMs(20);
    CHECK_EQ(file->Bytes(), 3 * block.size());
    CHECK_OK(file->Read(0, found));
    file->Remove(1);
  };
  file.emplace(std::make_unique<SlowToTruncate>(directory.path() + "/a", meanwhile), std::nullopt);
  for (int count = 0; count < 3; ++count) CHECK_OK(file->Add(block).status());

  file->Remove(2);
  writer.join();

  CHECK_EQ(file->Bytes(), 2 * block.size());
  CHECK_OK(file->Read(added, found));
  CHECK(found == block);
}

TEST(PageThreads, SeveralReadOneView) {
  const TemporaryDirectory directory;
  const std::string path = directory.path() + "/state.db";
  const auto store = OpenStore(PosixEnv(), Secrecy::kReadable, NewHost(), path).value();
  std::mt19937_64 random(1);
  Database model;
  CHECK_OK(Commit(store, &model, 400, &random));
  CHECK_OK(MakeCheckpoint(store.get()));
  PageStore::View view(store);
  std::atomic<int> failure_count = 0;
  const auto read = [&] {
    for (int round = 0; round < 200; ++round) failure_count += !Shows(&view, model);
  };

  std::thread threads[] = {std::thread(read), std::thread(read), std::thread(read)};
  for (std::thread& each : threads) each.join();

  CHECK_EQ(failure_count.load(), 0);
}

}  // namespace
}  // namespace clustor::test
