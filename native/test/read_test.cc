// Reads that continue each other, and reads of a part of a large block.
#include <algorithm>
#include <atomic>
#include <random>
#include <string_view>
#include <thread>

#include "check.h"
#include "key_fixture.h"
#include "log_fixture.h"
#include "os/env_wrapper.h"
#include "wal/format/block_chunks.h"
#include "wal/format/frame_reader.h"
#include "wal/read/chunk_tag_cache.h"
#include "wal/read/resume_cache.h"

namespace clustor::test {

namespace {

constexpr uint64_t kFirstBlockOffset = kSegmentHeaderBytes;
constexpr uint64_t kEntryCount = 300;
constexpr size_t kPayloadBytes = 1'000;
constexpr uint64_t kFrameBytes = FrameBytes(kPayloadBytes);

// Counts the bytes that are read from files opened for reading.
class CountingEnv final : public EnvWrapper {
 public:
  using EnvWrapper::EnvWrapper;

  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override {
    StatusOr<std::unique_ptr<File>> file = EnvWrapper::OpenFile(path, mode);
    if (!file.ok() || mode != OpenMode::kReadOnly) return file;
    return std::unique_ptr<File>(std::make_unique<CountingFile>(std::move(*file), &bytes_read));
  }

  uint64_t bytes_read = 0;

 private:
  class CountingFile final : public File {
   public:
    CountingFile(std::unique_ptr<File> file, uint64_t* count)
        : file_(std::move(file)), count_(count) {}
    StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override {
      *count_ += into.size();
      return file_->ReadAt(offset, into);
    }
    Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override {
      return file_->WriteAt(offset, bytes);
    }
    Status SyncData() override { return file_->SyncData(); }
    Status Allocate(uint64_t bytes) override { return file_->Allocate(bytes); }
    StatusOr<uint64_t> Bytes() override { return file_->Bytes(); }

   private:
    const std::unique_ptr<File> file_;
    uint64_t* const count_;
  };
};

// A log whose reads are counted.
struct CountedLog {
  explicit CountedLog(const LogOptions& options) : fixture(options) {}
  ~CountedLog() { fixture.Close(); }

  bool Open() {
    fixture.Close();
    fixture.recorder.completions.clear();
    StatusOr<std::unique_ptr<Log>> log =
        Log::Open(&env, fixture.options, nullptr, &fixture.recorder);
    if (log.ok()) fixture.log = std::move(*log);
    return log.ok();
  }

  LogFixture fixture;
  CountingEnv env{fixture.env.get()};
};

LogOptions PlainOptions() {
  LogOptions options = SmallOptions();
  options.segment_bytes_max = 1 << 20;
  options.durability = Durability::kGroup;
  return options;
}

std::vector<LogOptions> UnencryptedForms() {
  std::vector<LogOptions> forms(3, PlainOptions());
  forms[1].merkle_leaves = true;
  forms[2].encoding = LogEncoding::kJson;
  return forms;
}

std::vector<LogOptions> EncryptedForms() {
  std::vector<LogOptions> forms = UnencryptedForms();
  for (LogOptions& options : forms) options.keys = RingOf({1});
  return forms;
}

std::vector<LogOptions> AllForms() {
  std::vector<LogOptions> forms = UnencryptedForms();
  for (const LogOptions& options : EncryptedForms()) forms.push_back(options);
  return forms;
}

std::vector<Entry> NumberedEntries() {
  std::vector<Entry> entries;
  for (uint64_t index = 1; index <= kEntryCount; ++index) {
    entries.push_back({1, 0, std::to_string(index)});
    entries.back().payload.resize(kPayloadBytes, '.');
  }
  return entries;
}

// Whether the read succeeded with entries of the model, whose first has the index model_start.
bool Agrees(const StatusOr<FrameRead>& read, uint64_t first_index, const std::vector<Entry>& model,
            uint64_t model_start = 1) {
  if (!read.ok() || read->range.first_index != first_index) return false;
  uint64_t index = first_index;
  for (FrameReader reader(read->frames); !reader.AtEnd(); ++index) {
    FrameView frame;
    if (reader.Next(&frame) != nullptr || index - model_start >= model.size()) return false;
    const Entry& entry = model[static_cast<size_t>(index - model_start)];
    const std::string_view payload(reinterpret_cast<const char*>(frame.payload().data()),
                                   frame.payload().size());
    if (frame.index() != index || frame.term() != entry.term || payload != entry.payload)
      return false;
  }
  return index > first_index && index == read->range.last_index + 1;
}

StatusCode ReplayCode(Log* log, uint64_t bytes_max) {
  std::vector<std::byte> memory(static_cast<size_t>(bytes_max));
  for (uint64_t next = 1; next <= kEntryCount;) {
    const StatusOr<FrameRead> read = log->Read(next, kEntryCount, bytes_max, memory);
    if (!read.ok()) return read.status().code();
    next = read->range.last_index + 1;
  }
  return StatusCode::kOk;
}

FrameCursor CursorOf(size_t bytes, uint64_t file_offset) {
  return {std::make_shared<VerifiedFrames>(VerifiedFrames{Slab(bytes), {}, file_offset}), 0};
}

std::shared_ptr<const ChunkTags> TagsOf(const FrameBatch& batch) {
  return ChunkTags::Create({.entry_count = kEntryCount, .first_index = 1}, batch.bytes.span())
      .value();
}

bool HasFrames(const std::optional<FrameCursor>& cursor) { return cursor && cursor->frames; }

// Appends, truncates, resets and reopens a log at random, while readers walk through it.
class RandomHistory {
 public:
  RandomHistory(const LogOptions& options, uint64_t seed) : log_(options), random_(seed) {}

  void Run() {
    CHECK(log_.Open());
    for (int step = 0; step < 25 && !CurrentTestFailed(); ++step) {
      Change();
      for (uint64_t& next : readers_) Read(&next);
    }
  }

 private:
  uint64_t next_index() const { return start_ + model_.size(); }
  uint64_t AnyIndex() { return start_ + random_() % model_.size(); }

  void Change() {
    const uint64_t choice = model_.empty() ? 0 : random_() % 8;
    if (choice < 3) return Replace(next_index());
    // Where a reader is about to continue, so that the frames kept for it are dropped ones.
    if (choice < 6) return Replace(std::clamp(readers_[0], start_, next_index()));
    if (choice == 6) {
      CHECK(log_.Reopen());
      return;
    }
    Write write;
    write.reset_to = start_ = std::min(readers_[0], next_index());
    model_.clear();
    CHECK_OK(log_.Apply(std::move(write)));
    Replace(start_);
  }

  void Replace(uint64_t from) {
    std::vector<Entry> entries(1 + random_() % 80);
    ++term_;
    for (Entry& entry : entries) {
      const size_t bytes = random_() % 30 == 0 ? 40'000 : random_() % 3'000;
      entry = {term_, 0, std::string(bytes, static_cast<char>('a' + random_() % 26))};
    }
    Write write = Frames(from, entries);
    if (from < next_index()) write.truncate_from = from;
    if (random_() % 2 == 0) write.hard_state = HardState{term_, 0, 0};
    CHECK_OK(log_.Apply(std::move(write)));
    model_.resize(static_cast<size_t>(from - start_));
    model_.insert(model_.end(), entries.begin(), entries.end());
  }

  void Read(uint64_t* next) {
    if (*next < start_ || *next >= next_index() || random_() % 6 == 0) *next = AnyIndex();
    const uint64_t last_index =
        std::min(*next + random_() % (random_() % 2 == 0 ? 4 : 70), next_index() - 1);
    const uint64_t bytes_max = random_() % 150'000;
    std::vector<std::byte> memory(random_() % 200'000);
    const StatusOr<FrameRead> read = log_.log->Read(*next, last_index, bytes_max, memory);
    CHECK(Agrees(read, *next, model_, start_));
    CHECK(read->range.last_index <= last_index);
    CHECK(read->frames.size() <= bytes_max || read->range.last_index == *next);
    *next = read->range.last_index + 1;
  }

  LogFixture log_;
  std::mt19937_64 random_;
  std::vector<Entry> model_;
  uint64_t start_ = 1;
  uint64_t term_ = 1;
  std::vector<uint64_t> readers_ = std::vector<uint64_t>(4, 1);
};

}  // namespace

TEST(Read, ReadsThatContinueEachOtherFetchEveryByteOnce) {
  for (const LogOptions& options : AllForms()) {
    CountedLog log(options);
    CHECK(log.Open());
    CHECK_OK(log.fixture.Append(NumberedEntries()));
    log.env.bytes_read = 0;
    CHECK_EQ(ReplayCode(log.fixture.log.get(), 1 << 20), StatusCode::kOk);
    // The checksum of a chunk may need a few bytes of the one before it.
    const uint64_t bytes_max = std::exchange(log.env.bytes_read, 0) + 200;

    CHECK_EQ(ReplayCode(log.fixture.log.get(), 3 * kFrameBytes), StatusCode::kOk);
    CHECK(std::exchange(log.env.bytes_read, 0) <= bytes_max);
    // As a leader reads for a follower: exact ranges.
    for (uint64_t next = 1; next <= kEntryCount; next += 10) {
      CHECK_OK(log.fixture.log->Read(next, next + 9, 1 << 20).status());
    }
    CHECK(log.env.bytes_read <= bytes_max);
    CHECK_EQ(ResumeCache::OfProcess()->bytes(), 0u);
  }
}

TEST(Read, OneEntryOfAnUnencryptedBlockCostsOneChunkAlsoAfterARestart) {
  const std::vector<Entry> entries = NumberedEntries();
  for (const LogOptions& options : UnencryptedForms()) {
    CountedLog log(options);
    CHECK(log.Open());
    CHECK_OK(log.fixture.Append(entries));
    for (int life = 0; life < 2; ++life) {
      for (uint64_t index = kEntryCount; index > 0; index -= 3) {
        log.env.bytes_read = 0;
        CHECK(Agrees(log.fixture.log->Read(index, index, 1), index, entries));
        CHECK(log.env.bytes_read < kChunkBytesMin + 2 * kFrameBytes);
      }
      CHECK(log.Open());
    }
  }
}

TEST(Read, OneEntryOfAnEncryptedBlockCostsOneChunkAfterTheFirst) {
  std::vector<Entry> entries = NumberedEntries();
  // Chunks then begin at various offsets within an AES block.
  for (size_t at = 0; at < entries.size(); ++at)
    entries[at].payload.resize(kPayloadBytes - at % 17);
  for (const LogOptions& options : EncryptedForms()) {
    CountedLog log(options);
    CHECK(log.Open());
    CHECK_OK(log.fixture.Append(entries));
    CHECK(Agrees(log.fixture.log->Read(kEntryCount, kEntryCount, 1), kEntryCount, entries));
    for (uint64_t index = kEntryCount; index > 0; --index) {
      log.env.bytes_read = 0;
      CHECK(Agrees(log.fixture.log->Read(index, index, 1), index, entries));
      CHECK(log.env.bytes_read < kSegmentHeaderBytes + kChunkBytesMin + 2 * kFrameBytes);
    }
    const StatusOr<FrameRead> several = log.fixture.log->Read(20, 120, 1 << 20);
    CHECK(Agrees(several, 20, entries) && several->range.last_index == 120);
  }
}

TEST(Read, OnlyAShortReadInsideAnEncryptedBlockMakesTags) {
  LogFixture log(EncryptedForms()[0]);
  CHECK(log.Open());
  CHECK_OK(log.Append(NumberedEntries()));

  CHECK_EQ(ReplayCode(log.log.get(), 3 * kFrameBytes), StatusCode::kOk);
  CHECK_OK(log.log->Read(1, 1, 1).status());
  CHECK_OK(log.log->Read(9, kEntryCount, 1 << 20).status());
  CHECK_EQ(ChunkTagCache::OfProcess()->bytes(), 0u);
  CHECK_OK(log.log->Read(9, 9, 1).status());
  CHECK(ChunkTagCache::OfProcess()->bytes() > 0);
  log.Close();
  CHECK_EQ(ChunkTagCache::OfProcess()->bytes(), 0u);
}

TEST(Read, ALongReadContinuesAShortOneInAnEncryptedBlock) {
  const std::vector<Entry> entries = NumberedEntries();
  LogFixture log(EncryptedForms()[0]);
  CHECK(log.Open());
  CHECK_OK(log.Append(entries));
  CHECK_OK(log.log->Read(200, 200, 1).status());
  CHECK_OK(log.log->Read(9, 9, 1).status());

  const StatusOr<FrameRead> rest = log.log->Read(10, kEntryCount, 1 << 20);

  CHECK(Agrees(rest, 10, entries) && rest->range.last_index == kEntryCount);
}

TEST(Read, ADamagedEncryptedBlockGetsNoTags) {
  LogFixture log(EncryptedForms()[0]);
  CHECK(log.Open());
  CHECK_OK(log.Append(NumberedEntries()));
  log.FlipBit(log.SegmentPath(1), kFirstBlockOffset + 200 * kFrameBytes);

  CHECK_EQ(log.log->Read(9, 9, 1).status().code(), StatusCode::kLogCorrupt);
  CHECK_EQ(ChunkTagCache::OfProcess()->bytes(), 0u);
}

TEST(Read, ChunksNeedTheKeyOfTheCurrentRing) {
  const std::vector<Entry> entries = NumberedEntries();
  LogFixture log(EncryptedForms()[0]);
  CHECK(log.Open());
  CHECK_OK(log.Append(entries));
  CHECK_OK(log.log->Read(200, 200, 1).status());
  CHECK_OK(log.log->SetKeys(RingOf({1, 2})));
  CHECK_OK(log.Append(entries));
  CHECK(Agrees(log.log->Read(100, 100, 1), 100, entries));

  auto wrong = std::make_shared<KeyRing>();
  wrong->AddDek(1, KeyOf(7));
  wrong->AddDek(2, KeyOf(2));
  wrong->SetActive(2, 0);
  CHECK_OK(log.log->SetKeys(wrong));

  CHECK_EQ(log.log->Read(50, 50, 1).status().code(), StatusCode::kKeyWrong);
}

TEST(Read, TheTagsOfARemovedSegmentGiveWayToNewOnes) {
  const std::vector<Entry> entries = NumberedEntries();
  LogFixture log(EncryptedForms()[0]);
  CHECK(log.Open());
  CHECK_OK(log.Append(entries));
  CHECK_OK(log.log->Read(200, 200, 1).status());
  const uint64_t block_tag_bytes = ChunkTagCache::OfProcess()->bytes();

  // From the second round on, the segments are recycled files.
  for (uint64_t start = kEntryCount + 1; start < 4 * kEntryCount; start += kEntryCount) {
    log.log->EndSegment();
    CHECK_OK(log.Append(entries));
    CHECK_OK(log.log->TruncatePrefix(start));
    CHECK_EQ(log.log->Read(start - 9, start - 9, 1).status().code(), StatusCode::kIndexCompacted);
    for (const uint64_t index : {start + 200, start + 100}) {
      CHECK(Agrees(log.log->Read(index, index, 1), index, entries, start));
    }
    CHECK_EQ(ChunkTagCache::OfProcess()->bytes(), block_tag_bytes);
  }
}

TEST(Read, AReplayFindsAFlippedBitAnywhereInALargeBlock) {
  LogFixture log(PlainOptions());
  CHECK(log.Open());
  CHECK_OK(log.Append(NumberedEntries()));
  const uint64_t block_bytes = BlockBytes(kEntryCount * kFrameBytes, 1);
  std::vector<uint64_t> positions = {0, kBlockHeaderBytes - 1, block_bytes - 4, block_bytes - 1};
  for (uint64_t at = kBlockHeaderBytes; at < block_bytes; at += 8 * kFrameBytes) {
    positions.insert(positions.end(), {at - 1, at, at + 500});
  }

  for (const uint64_t position : positions) {
    log.env->FlipSeenBit(log.SegmentPath(1), kFirstBlockOffset + position, 3);
    CHECK_EQ(ReplayCode(log.log.get(), 20'000), StatusCode::kLogCorrupt);
    CHECK_EQ(ReplayCode(log.log.get(), 1 << 20), StatusCode::kLogCorrupt);
    log.env->FlipSeenBit(log.SegmentPath(1), kFirstBlockOffset + position, 3);
  }
  CHECK_EQ(ReplayCode(log.log.get(), 20'000), StatusCode::kOk);
}

// Such as a lost write leaves in a recycled segment.
TEST(Read, AnotherValidFrameInThePlaceOfAnEntryIsCorruption) {
  LogFixture log(PlainOptions());
  CHECK(log.Open());
  CHECK_OK(log.Append(NumberedEntries()));
  std::vector<std::byte> file = log.env->Bytes(log.SegmentPath(1));
  const std::vector<std::byte> other(kPayloadBytes, std::byte{'x'});
  EncodeFrame(&file[kFirstBlockOffset + kBlockHeaderBytes + 149 * kFrameBytes], 1, 150, 0, other);
  log.env->SetBytes(log.SegmentPath(1), file);

  const Status read = log.log->Read(150, 150, 1).status();

  CHECK_EQ(ReplayCode(log.log.get(), 1 << 20), StatusCode::kLogCorrupt);
  CHECK_EQ(read.code(), StatusCode::kLogCorrupt);
  CHECK_EQ(read.details().offset, static_cast<int64_t>(kFirstBlockOffset));
}

TEST(Read, ScrubsProofsAndNewReadsSeeTheDiskWhileFramesAreKept) {
  for (const LogOptions& options : AllForms()) {
    LogFixture log(options);
    CHECK(log.Open());
    CHECK_OK(log.Append(NumberedEntries()));
    CHECK_OK(log.log->Read(1, kEntryCount, 1).status());
    CHECK(ResumeCache::OfProcess()->bytes() > 0);

    log.FlipBit(log.SegmentPath(1), kFirstBlockOffset + 3 * kFrameBytes);

    CHECK_EQ(log.log->Read(1, 1, 1).status().code(), StatusCode::kLogCorrupt);
    CHECK_EQ(log.log->Prove(2).status().code(), StatusCode::kLogCorrupt);
    ScrubCursor cursor;
    CHECK_EQ(log.log->Scrub(&cursor, 1 << 20).status().code(), StatusCode::kLogCorrupt);
    log.Close();
    CHECK_EQ(ResumeCache::OfProcess()->bytes(), 0u);
  }
}

TEST(Read, AgreesWithAModelAcrossTruncationsResetsAndRestarts) {
  uint64_t seed = 0;
  for (const LogOptions& options : AllForms()) {
    for (int run = 0; run < 3; ++run) {
      RandomHistory(options, ++seed).Run();
      if (CurrentTestFailed()) return Fail(__FILE__, __LINE__, "seed " + std::to_string(seed));
    }
  }
}

TEST(Read, UsesTheCallersMemoryOnlyIfAllFramesFit) {
  LogFixture log(PlainOptions());
  CHECK(log.Open());
  CHECK_OK(log.Append(NumberedEntries()));
  std::vector<std::byte> memory(3 * kFrameBytes);

  const StatusOr<FrameRead> fitting = log.log->Read(1, 3, 1 << 20, memory);
  CHECK(fitting.ok() && fitting->frames.data() == memory.data());
  CHECK_EQ(ParseFrames(memory)->last_index, 3u);
  const StatusOr<FrameRead> larger = log.log->Read(1, 4, 1 << 20, memory);
  CHECK(Agrees(larger, 1, NumberedEntries()));
  CHECK_EQ(larger->range.last_index, 4u);
}

TEST(ReadThreads, ShareTheKeptFrames) {
  const std::vector<Entry> entries = NumberedEntries();
  LogFixture log(AllForms()[3]);
  CHECK(log.Open());
  CHECK_OK(log.Append(entries));
  std::atomic<int> failures{0};

  std::vector<std::thread> threads;
  for (uint64_t reader = 1; reader <= 4; ++reader) {
    threads.emplace_back([&, reader] {
      for (uint64_t next = 1; next <= kEntryCount;) {
        const StatusOr<FrameRead> read = log.log->Read(next, kEntryCount, reader * kFrameBytes);
        if (!Agrees(read, next, entries)) ++failures;
        next += reader;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();

  CHECK_EQ(failures.load(), 0);
  CHECK_EQ(ResumeCache::OfProcess()->bytes(), 0u);
}

TEST(ReadThreads, ShareTheTagsOfABlock) {
  const std::vector<Entry> entries = NumberedEntries();
  LogFixture log(EncryptedForms()[0]);
  CHECK(log.Open());
  CHECK_OK(log.Append(entries));
  std::atomic<int> failures{0};

  std::vector<std::thread> threads;
  for (int reader = 0; reader < 4; ++reader) {
    threads.emplace_back([&] {
      for (uint64_t index = kEntryCount; index > 0; index -= 5) {
        if (!Agrees(log.log->Read(index, index, 1), index, entries)) ++failures;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();

  CHECK_EQ(failures.load(), 0);
}

TEST(ChunkTags, DifferForEqualChunksOfOneBlockAndOfTwo) {
  FrameBatch batch = BatchOf(1, NumberedEntries());
  for (uint64_t frame = 1; frame < kEntryCount; ++frame) {
    std::copy_n(batch.bytes.data(), kFrameBytes, batch.bytes.data() + frame * kFrameBytes);
  }
  const std::shared_ptr<const ChunkTags> tags = TagsOf(batch);
  const std::span<const TaggedChunk> chunks = tags->chunks();
  const auto plaintext =
      batch.bytes.span().subspan(chunks[1].begin, chunks[1].end - chunks[1].begin);

  CHECK(tags->Verifies(chunks[1], plaintext).value());
  CHECK(tags->Verifies(chunks[2], plaintext).value());
  CHECK(chunks[1].tag != chunks[2].tag);
  CHECK(!TagsOf(batch)->Verifies(chunks[1], plaintext).value());
}

TEST(ChunkTagCache, DropsTheLeastRecentlyUsedTagsBeyondItsLimit) {
  const std::shared_ptr<const ChunkTags> tags = TagsOf(BatchOf(1, NumberedEntries()));
  const uint64_t bytes_max = 5 * tags->memory_bytes();
  ChunkTagCache cache(bytes_max);

  for (uint64_t offset = 1; offset <= 20; ++offset) {
    cache.Put({.offset = offset}, tags);
    CHECK(cache.Find({.offset = 1}) != nullptr);
    CHECK(cache.bytes() <= bytes_max);
  }

  CHECK(cache.Find({.offset = 20}) != nullptr);
  CHECK(cache.Find({.offset = 2}) == nullptr);
}

TEST(ResumeCache, DropsTheOldestFramesBeyondItsLimits) {
  ResumeCache cache({.bytes_max = 300, .points_max = 5, .possible_max = 1});

  for (uint64_t index = 1; index <= 20; ++index) {
    cache.Put({.next_index = index}, CursorOf(100, index), Successor::kExpected);
  }

  CHECK_EQ(cache.bytes(), 300u);
  CHECK(HasFrames(cache.Take({.next_index = 18})));
  const std::optional<FrameCursor> dropped = cache.Take({.next_index = 17});
  CHECK(dropped && !dropped->frames);
  CHECK(!cache.Take({.next_index = 1}));
}

TEST(ResumeCache, KeepsOneCopyForAllReadersOfABlock) {
  ResumeCache cache({.bytes_max = 300, .points_max = 5, .possible_max = 1});

  for (uint64_t index = 1; index <= 5; ++index) {
    cache.Put({.next_index = index}, CursorOf(200, 0), Successor::kExpected);
  }

  for (uint64_t index = 1; index <= 5; ++index) {
    CHECK_EQ(cache.bytes(), 200u);
    CHECK(HasFrames(cache.Take({.next_index = index})));
  }
  CHECK_EQ(cache.bytes(), 0u);
}

TEST(ResumeCache, SingleReadsDoNotPushOutAReplay) {
  ResumeCache cache({.bytes_max = 300, .points_max = 5, .possible_max = 1});
  cache.Put({.next_index = 1}, CursorOf(100, 1), Successor::kExpected);

  for (uint64_t index = 2; index <= 20; ++index) {
    cache.Put({.next_index = index}, CursorOf(100, index), Successor::kPossible);
  }

  CHECK_EQ(cache.bytes(), 200u);
  CHECK(HasFrames(cache.Take({.next_index = 1})));
}

}  // namespace clustor::test
