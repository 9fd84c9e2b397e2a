// The metadata record: what keeps it, and what it keeps.
#include "wal/format/metadata.h"

#include <cerrno>
#include <string>
#include <utility>
#include <vector>

#include "check.h"
#include "log_fixture.h"
#include "wal/format/format.h"

namespace clustor::test {
namespace {

LogMetadata MetadataAt(uint64_t first_index) { return {first_index, 1, {500, std::byte{'v'}}}; }

Status Save(LogFixture* log, LogMetadata metadata) {
  Write write;
  write.metadata = std::move(metadata);
  return log->Apply(std::move(write));
}

bool HasFormat(const LogFixture& log, int format) {
  const std::vector<std::byte> bytes = log.env->Bytes(PathsOf(kDirectory, "").Identity());
  const std::string text(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  return text.starts_with("{\n  \"format\": " + std::to_string(format) + ",");
}

TEST(Metadata, NoCrashLeavesARecordUnderTheOldFormat) {
  for (uint64_t changes = 1;; ++changes) {
    LogFixture log;
    CHECK(log.Open());
    CHECK(HasFormat(log, 1));
    log.env->PowerOffAfter(changes);

    const bool saved = Save(&log, MetadataAt(1)).ok();

    CHECK(log.Restart(log.env->DropUnsynced()));
    if (saved) CHECK(log.log->recovery().metadata == MetadataAt(1));
    if (log.log->recovery().metadata) CHECK(HasFormat(log, 2));
    if (saved) return;
  }
}

TEST(Metadata, AFullDiskRefusesTheFirstRecordAndTheLogGoesOn) {
  LogFixture log;
  CHECK(log.Open());
  log.env->OnlyOn("identity");
  log.env->FailCall(Call::kWrite, 1, ENOSPC);

  CHECK_EQ(Save(&log, MetadataAt(1)).code(), StatusCode::kDiskFull);

  CHECK(HasFormat(log, 1));
  CHECK_OK(Save(&log, MetadataAt(1)));
}

TEST(Metadata, TheLargestEntryStillFitsAndTheSegmentOfTheRecordStays) {
  LogFixture log;
  CHECK(log.Open());
  const size_t largest = log.options.segment_bytes_max - kSegmentHeaderBytes -
                         kBlockOverheadBytesMax - kEntryFrameOverheadBytes;
  CHECK_OK(log.Append("a"));
  CHECK_OK(Save(&log, MetadataAt(2)));
  for (int i = 0; i < 2; ++i) CHECK_OK(log.Append(std::string(largest, 'x')));

  CHECK_OK(log.log->TruncatePrefix(4));

  CHECK(log.Reopen());
  CHECK(log.log->recovery().metadata == MetadataAt(2));
  CHECK_EQ(log.log->Stats().first_index, 2u);
  CHECK_EQ(log.ReadAll().size(), 2u);
}

TEST(Metadata, AnImpossibleWriteIsRefused) {
  LogFixture log;
  CHECK(log.Open());
  for (int i = 0; i < 3; ++i) CHECK_OK(log.Append("a"));
  CHECK_OK(Save(&log, MetadataAt(3)));
  const LogMetadata too_long = {3, 1, {kMetadataValuesBytesMax + 1, std::byte{0}}};
  Write reset;
  reset.reset_to = 9;

  CHECK_EQ(Save(&log, MetadataAt(0)).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(Save(&log, MetadataAt(5)).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(Save(&log, too_long).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(log.Replace(2, {{1, 0, "b"}}).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(log.Apply(std::move(reset)).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(log.log->Read(2, 3, 100).status().code(), StatusCode::kIndexCompacted);
}

}  // namespace
}  // namespace clustor::test
