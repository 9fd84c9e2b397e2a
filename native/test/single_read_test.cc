// Log::ReadIfCached, and the files that are kept open for it.
#include <atomic>
#include <string>
#include <thread>
#include <vector>

#include "cache_env.h"
#include "check.h"
#include "key_fixture.h"
#include "log_fixture.h"
#include "wal/read/kept_files.h"

namespace clustor::test {

namespace {

constexpr uint64_t kBlockEntryCount = 200;

Entry EntryAt(uint64_t index) {
  Entry entry = {1, 0, std::to_string(index)};
  entry.payload.resize(1'000, '.');
  return entry;
}

std::vector<LogOptions> Forms() {
  std::vector<LogOptions> forms(4, SmallOptions());
  for (LogOptions& options : forms) options.segment_bytes_max = 512 << 10;
  forms[1].encoding = LogEncoding::kJson;
  forms[2].keys = forms[3].keys = RingOf({1});
  forms[3].merkle_leaves = true;
  return forms;
}

struct CachedLog {
  explicit CachedLog(const LogOptions& options, uint64_t block_count = 1) : fixture(options) {
    fixture.log = Log::Open(&env, options, nullptr, &fixture.recorder).value();
    for (uint64_t index = 1; index <= block_count * kBlockEntryCount;) {
      std::vector<Entry> entries;
      while (entries.size() < kBlockEntryCount) entries.push_back(EntryAt(index++));
      if (!fixture.Append(entries).ok()) Fail(__FILE__, __LINE__, "cannot append");
    }
  }
  ~CachedLog() { fixture.Close(); }

  // Whether ReadIfCached gives the entry. It must give no other, and must not wait.
  bool HasCached(uint64_t index) {
    const int wait_count = env.wait_count;
    const std::optional<FrameRead> read = fixture.log->ReadIfCached(index);
    if (env.wait_count != wait_count) Fail(__FILE__, __LINE__, "it has waited");
    if (read && EntriesOf(*read) != std::vector{EntryAt(index)}) {
      Fail(__FILE__, __LINE__, "wrong entry");
    }
    return read.has_value();
  }
  // As the binding's caller reads.
  Status Read(uint64_t index) {
    return HasCached(index) ? Status::Ok() : fixture.log->Read(index, index, 1).status();
  }

  LogFixture fixture;
  CacheEnv env{fixture.env.get()};
};

}  // namespace

TEST(SingleRead, GivesEveryCachedEntryOnceItsSegmentWasRead) {
  for (const LogOptions& options : Forms()) {
    CachedLog log(options);
    CHECK(!log.HasCached(7));
    CHECK_OK(log.Read(7));

    for (uint64_t index = kBlockEntryCount; index > 0; --index) CHECK(log.HasCached(index));
    CHECK(!log.HasCached(0));
    CHECK(!log.HasCached(kBlockEntryCount + 1));
  }
}

TEST(SingleRead, LeavesColdAndLongReadsToAThread) {
  CachedLog log(Forms()[0]);
  CHECK_OK(log.fixture.Append(std::string(200'000, 'x')));
  CHECK_OK(log.Read(7));

  CHECK(!log.HasCached(kBlockEntryCount + 1));
  log.env.answer = CachedRead::kWouldWait;
  CHECK(!log.HasCached(100));
  CHECK_OK(log.Read(100));
}

TEST(SingleRead, KeepsNoFileUnlessItIsUsedAndTheSystemCanTell) {
  CachedLog log(Forms()[0]);
  CHECK_OK(log.fixture.log->Read(7, 7, 1).status());
  CHECK_EQ(log.env.reading_count.load(), 0);

  log.env.answer = CachedRead::kUnknown;
  CHECK_OK(log.Read(50));
  CHECK_OK(log.Read(100));
  CHECK_EQ(log.env.reading_count.load(), 0);
}

TEST(SingleRead, LeavesDamageToTheReadThatReportsIt) {
  for (const LogOptions& options : Forms()) {
    CachedLog log(options);
    CHECK_OK(log.Read(kBlockEntryCount));
    log.fixture.FlipBit(log.fixture.SegmentPath(1), kSegmentHeaderBytes + 500);

    CHECK(!log.HasCached(1));
    CHECK(log.Read(1).code() == StatusCode::kLogCorrupt);
    CHECK_EQ(log.env.reading_count.load(), 0);
  }
}

TEST(SingleRead, NoticesWithinASecondThatTheFileIsGone) {
  CachedLog log(Forms()[0]);
  CHECK_OK(log.Read(7));
  CHECK_OK(log.fixture.env->RemoveFile(log.fixture.SegmentPath(1)));
  log.env.now_ns += KeptFiles::kAgeNsMax + 1;

  CHECK(log.Read(100).code() == StatusCode::kIo);
  CHECK_EQ(log.env.reading_count.load(), 0);
}

TEST(SingleRead, ClosesTheFilesOfRemovedSegmentsAndOfAClosedLog) {
  constexpr uint64_t kLast = 4 * kBlockEntryCount;
  CachedLog log(Forms()[0], 4);
  CHECK_OK(log.Read(7));
  CHECK_OK(log.Read(kLast));
  CHECK_EQ(log.env.reading_count.load(), 2);

  CHECK_OK(log.fixture.log->TruncatePrefix(kLast));
  CHECK_EQ(log.env.reading_count.load(), 1);
  CHECK(log.Read(8).code() == StatusCode::kIndexCompacted);

  Write reset;
  reset.reset_to = kLast;
  CHECK_OK(log.fixture.Apply(std::move(reset)));
  CHECK_EQ(log.env.reading_count.load(), 0);
  CHECK(!log.HasCached(kLast));

  CHECK_OK(log.fixture.Append(std::vector{EntryAt(kLast)}));
  CHECK_OK(log.Read(kLast));
  CHECK(log.HasCached(kLast));
  CHECK_OK(log.fixture.log->Close());
  CHECK_EQ(log.env.reading_count.load(), 0);
  CHECK(!log.HasCached(kLast));
}

TEST(KeptFiles, ClosesTheOldestBeyondItsLimit) {
  CachedLog log(Forms()[0]);
  KeptFiles files(2);
  std::byte into[8];

  for (const uint64_t segment_seq : {1u, 2u, 1u, 3u}) {
    auto file = log.env.OpenFile(log.fixture.SegmentPath(1), OpenMode::kReadOnly);
    files.Put(&log, segment_seq, std::move(*file), 0);
  }

  CHECK_EQ(log.env.reading_count.load(), 2);
  CHECK(files.ReadIfCached(&log, 1, 0, into, 0));
  CHECK(!files.ReadIfCached(&log, 2, 0, into, 0));
  CHECK(!files.ReadIfCached(&files, 1, 0, into, 0));
}

TEST(SingleReadThreads, GiveRightEntriesWhileSegmentsAreRemoved) {
  constexpr uint64_t kLast = 8 * kBlockEntryCount;
  CachedLog cached(Forms()[2], 8);
  Log* const log = cached.fixture.log.get();
  std::atomic<int> failures{0};
  std::atomic<uint64_t> read_count{0};

  std::vector<std::thread> threads;
  for (const uint64_t stride : {331u, 457u, 613u}) {
    threads.emplace_back([&, stride] {
      for (uint64_t step = 0; step < 200; ++step, ++read_count) {
        const uint64_t index = 1 + step * stride % kLast;
        if (const std::optional<FrameRead> read = log->ReadIfCached(index)) {
          failures += EntriesOf(*read) != std::vector{EntryAt(index)};
        } else {
          const Status status = log->Read(index, index, 1).status();
          failures += !status.ok() && status.code() != StatusCode::kIndexCompacted;
        }
      }
    });
  }
  for (uint64_t quarter = 1; quarter <= 4; ++quarter) {
    while (read_count < 100 * quarter) std::this_thread::yield();
    failures += !log->TruncatePrefix(quarter * kLast / 4).ok();
  }
  for (std::thread& thread : threads) thread.join();

  CHECK_EQ(failures.load(), 0);
  CHECK(cached.env.reading_count <= 1);
}

}  // namespace clustor::test
