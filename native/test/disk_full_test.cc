// W13, W12, W14: shortages fail writes, leave no trace, and end when space returns.
#include <cerrno>
#include <string>

#include "check.h"
#include "log_fixture.h"

namespace clustor::test {

namespace {

struct Case {
  const char* name;
  Call call;
  const char* path;
  bool sticky;  // Writes fail once: bytes that were allocated can still be overwritten.
  size_t partial_bytes;
};

constexpr Case kCases[] = {
    {"reserving a segment", Call::kAllocate, "spare-", true, 0},
    {"zeroing a segment", Call::kWrite, "spare-", true, 1'000},
    {"syncing the directory of a new segment", Call::kSyncDirectory, "wal", true, 0},
    {"renaming a segment", Call::kRename, "spare-", true, 0},
    {"opening a new segment", Call::kOpen, "spare-", true, 0},
    {"writing nothing of a block", Call::kWrite, "segment-", false, 0},
    {"writing part of a block", Call::kWrite, "segment-", false, 700},
    {"writing nothing of a proof", Call::kWrite, "durability.log", false, 0},
    {"writing part of a proof", Call::kWrite, "durability.log", false, 40},
    {"reserving a ledger", Call::kAllocate, "durability.next", true, 0},
};

// Appends until a write fails; returns how, and counts those that did not.
Status AppendUntilFailure(LogFixture* log, uint64_t* appended) {
  for (int i = 0; i < 600; ++i) {
    Status done = log->Append("payload " + std::to_string(*appended + 1) +
                              std::string(static_cast<size_t>(i % 5 == 0 ? 3'000 : 10), 'x'));
    if (!done.ok()) return done;
    ++*appended;
  }
  return Status::Ok();
}

void CheckCase(const Case& given, int os_errno, StatusCode expected) {
  LogFixture log;
  CHECK(log.Open());
  uint64_t appended = 0;
  for (; appended < 3; ++appended) CHECK_OK(log.Append("before"));
  CHECK(log.Reopen());
  log.env->OnlyOn(given.path);
  log.env->FailCall(given.call, 1, os_errno, given.sticky, given.partial_bytes);

  const Status failed = AppendUntilFailure(&log, &appended);
  CHECK_EQ(failed.code(), expected);
  CHECK_EQ(failed.details().os_errno, os_errno);
  CHECK_EQ(log.ReadAll().size(), appended);
  CHECK(!log.log->Stats().poisoned);

  // The refused write is gone even when the machine fails now.
  for (const bool unsynced_is_lost : {true, false}) {
    LogFixture crashed;
    CHECK(crashed.Restart(unsynced_is_lost ? log.env->DropUnsynced() : log.env->Copy()));
    CHECK_EQ(crashed.log->recovery().entries.last_index, appended);
  }

  log.env->ClearFaults();
  for (int i = 0; i < 40; ++i, ++appended) CHECK_OK(log.Append(std::string(3'000, 'y')));
  CHECK(log.Reopen());
  CHECK_EQ(log.ReadAll().size(), appended);
}

constexpr uint64_t kLongLedgerBytes = 1 << 20;
constexpr uint64_t kShortLedgerBytes = 256 << 10;

LogOptions WithLongLedger() {
  LogOptions options = SmallOptions();
  options.ledger_bytes_max = kLongLedgerBytes;
  return options;
}

uint64_t LedgerFileBytes(const LogFixture& log) { return log.env->Bytes(log.LedgerPath()).size(); }

// This file system has no holes, so only the first step of the release works.
bool ReleaseIsPoisoning(LogFixture* log) {
  return log->log->ReleaseUnused(0).code() == StatusCode::kLogPoisoned;
}

}  // namespace

TEST(DiskFull, FailsTheWriteLeavesNoTraceAndEndsWhenSpaceReturns) {
  for (const Case& given : kCases) {
    CheckCase(given, ENOSPC, StatusCode::kDiskFull);
    if (CurrentTestFailed()) return Fail(__FILE__, __LINE__, given.name);
  }
}

TEST(DiskFull, HasItsOwnCodesForQuotaAndDescriptors) {
  CheckCase(kCases[0], EDQUOT, StatusCode::kQuotaExceeded);
  CheckCase(kCases[4], EMFILE, StatusCode::kTooManyFiles);
}

TEST(DiskFull, FailsEverythingThatWasQueuedBehindAndWhatWasBuiltOnIt) {
  LogFixture log;
  CHECK(log.Open());
  CHECK(log.Reopen());
  CHECK_OK(log.Append("first"));
  log.env->OnlyOn("segment-");
  log.env->FailCall(Call::kWrite, 1, ENOSPC);
  for (uint64_t i = 2; i <= 5; ++i) log.log->Submit(Frames(i, {{1, 0, "x"}}));
  log.PumpAll();

  CHECK_EQ(log.recorder.StatusOf(2)->code(), StatusCode::kDiskFull);
  CHECK_EQ(log.recorder.StatusOf(5)->code(), StatusCode::kDiskFull);
  // Was on its way when the others failed.
  CHECK_EQ(log.Apply(Frames(6, {{1, 0, "x"}})).code(), StatusCode::kDiskFull);
  CHECK_OK(log.Apply(Frames(2, {{1, 0, "second"}})));
  CHECK_EQ(log.Apply(Frames(6, {{1, 0, "x"}})).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(log.ReadAll().size(), 2u);
  CHECK_EQ(log.log->Stats().shortages, 1u);
}

TEST(DiskFull, LetsVotesAndPrefixCutsThrough) {
  LogFixture log;
  CHECK(log.Open());
  for (int i = 0; i < 40; ++i) CHECK_OK(log.Append(std::string(3'000, 'x')));
  log.env->FailCall(Call::kAllocate, 1, ENOSPC, true);
  uint64_t appended = 40;
  CHECK_EQ(AppendUntilFailure(&log, &appended).code(), StatusCode::kDiskFull);

  CHECK_OK(log.log->TruncatePrefix(appended));

  CHECK(log.log->Stats().first_index > 1);
}

TEST(DiskFull, PoisonsWhenTheWriteCannotBeTakenBack) {
  LogFixture log;
  CHECK(log.Open());
  CHECK(log.Reopen());
  // The first write reaches the segment, and this file system cannot punch a hole.
  log.env->FailCall(Call::kWrite, 2, ENOSPC, true);

  CHECK_EQ(log.Append("x").code(), StatusCode::kLogPoisoned);
  CHECK_EQ(log.log->Close().code(), StatusCode::kLogPoisoned);
}

TEST(DiskFull, GoesOnWhenARefusedOverwriteHasLeftNothing) {
  LogFixture log;
  CHECK(log.Open());
  CHECK(log.Reopen());
  log.env->FailCall(Call::kWrite, 1, ENOSPC, true);

  CHECK_EQ(log.Append("x").code(), StatusCode::kDiskFull);
  log.env->ClearFaults();

  CHECK_OK(log.Append("y"));
  CHECK(log.Reopen());
  CHECK_EQ(log.log->Stats().last_index, uint64_t{1});
}

TEST(DiskFull, AShortenedLedgerStillProvesTheLog) {
  for (const LedgerSetting setting :
       {LedgerSetting::kOrdered, LedgerSetting::kOverlapped, LedgerSetting::kInline}) {
    LogFixture log(WithLongLedger());
    log.options.ledger = setting;
    CHECK(log.Open());
    for (int i = 0; i < 3; ++i) CHECK_OK(log.Append("before"));
    CHECK_EQ(LedgerFileBytes(log), kLongLedgerBytes);

    CHECK(!ReleaseIsPoisoning(&log));

    CHECK_EQ(LedgerFileBytes(log), kShortLedgerBytes);
    CHECK(log.Restart(log.env->DropUnsynced()));
    CHECK_EQ(log.log->recovery().entries.last_index, uint64_t{3});
    CHECK_EQ(log.log->recovery().proven_index, uint64_t{3});
  }
}

TEST(DiskFull, ShortensALedgerThatIsLongerThanItsOptionAllows) {
  LogFixture log(WithLongLedger());
  CHECK(log.Open());
  log.options.ledger_bytes_max = SmallOptions().ledger_bytes_max;
  CHECK(log.Reopen());

  CHECK(!ReleaseIsPoisoning(&log));

  CHECK_EQ(LedgerFileBytes(log), log.options.ledger_bytes_max);
}

TEST(DiskFull, AShortenedLedgerGrowsAgainOnlyWithoutEconomy) {
  LogFixture log(WithLongLedger());
  CHECK(log.Open());
  const auto append_until_switch = [&log] {
    const uint64_t switches = log.log->Stats().ledger_switches;
    while (log.log->Stats().ledger_switches == switches) CHECK_OK(log.Append("x"));
  };
  log.log->Economize(0);
  CHECK(!ReleaseIsPoisoning(&log));

  append_until_switch();
  CHECK_EQ(LedgerFileBytes(log), kShortLedgerBytes);
  log.log->Economize(std::nullopt);
  append_until_switch();
  CHECK_EQ(LedgerFileBytes(log), 2 * kShortLedgerBytes);
}

TEST(DiskFull, ShorteningALedgerSurvivesEveryFailingCall) {
  LogFixture filled(WithLongLedger());
  CHECK(filled.Open());
  for (int i = 0; i < 3; ++i) CHECK_OK(filled.Append("before"));
  filled.Close();
  int poisonings = 0;
  for (const Call call : {Call::kOpen, Call::kWrite, Call::kSync, Call::kAllocate, Call::kRename,
                          Call::kRemove, Call::kSyncDirectory}) {
    for (const auto& [os_errno, sticky] :
         {std::pair(ENOSPC, false), {ENOSPC, true}, {EIO, false}}) {
      for (int nth = 1; nth <= 4 && !CurrentTestFailed(); ++nth) {
        LogFixture log(filled.options);
        CHECK(log.Restart(filled.env->Copy()));
        log.env->FailCall(call, nth, os_errno, sticky);
        const bool is_poisoned = ReleaseIsPoisoning(&log);
        log.env->ClearFaults();

        poisonings += is_poisoned ? 1 : 0;
        CHECK_EQ(log.Append("after").ok(), !is_poisoned);
        CHECK(log.Restart(log.env->DropUnsynced()));
        CHECK_EQ(log.ReadAll().size(), is_poisoned ? 3u : 4u);
      }
    }
  }
  CHECK(poisonings > 0);
}

TEST(DiskFull, DoesNotKeepALogFromOpening) {
  LogFixture log;
  CHECK(log.Open());
  CHECK_OK(log.Append("first"));
  log.Close();
  log.env->FailCall(Call::kAllocate, 1, ENOSPC, true);
  log.env->OnlyOn(".write_probe");
  log.env->FailCall(Call::kWrite, 1, ENOSPC, true);

  CHECK(log.Open());
  CHECK_EQ(log.ReadPayload(1), std::string("first"));
}

}  // namespace clustor::test
