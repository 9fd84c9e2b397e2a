// Resetting an open log. The crash images (crash_images_workload.cc) cover power failures, and
// nonce_test.cc covers nonces.
#include <cerrno>
#include <string>
#include <vector>

#include "check.h"
#include "key_fixture.h"
#include "log_fixture.h"

namespace clustor::test {

namespace {

constexpr HardState kStateBeforeReset = {3, 2, 4};
constexpr uint64_t kEntriesBeforeReset = 12;

Write ResetTo(uint64_t start_index) {
  Write write;
  write.reset_to = start_index;
  return write;
}

void FillBeforeReset(LogFixture* log) {
  CHECK(log->Open());
  for (uint64_t i = 0; i < kEntriesBeforeReset; ++i) {
    CHECK_OK(log->Append({{3, 0, std::string(9'000, 'x')}}));
  }
  CHECK_OK(log->SaveHardState(kStateBeforeReset));
}

// Checks the log after a reset to index 100 that ended with `reset`.
void CheckOldOrReset(LogFixture* log, const Status& reset) {
  const bool is_usable = reset.ok() || reset.IsShortage();
  CHECK_EQ(log->Append({{3, 0, "later"}}).ok(), is_usable);
  CHECK(log->Reopen());
  const bool is_reset = log->log->Stats().first_index == 100;
  if (is_usable) CHECK_EQ(is_reset, reset.ok());

  CHECK(log->Restart(log->env->DropUnsynced()));

  CHECK(log->log->recovery().hard_state == kStateBeforeReset);
  CHECK_EQ(log->log->Stats().first_index, is_reset ? 100u : 1u);
  CHECK_EQ(log->ReadAll().size(), (is_reset ? 0 : kEntriesBeforeReset) + (is_usable ? 1 : 0));
}

}  // namespace

TEST(Reset, DropsAllEntriesAndKeepsTheHardStateAndTheAnchor) {
  for (const uint64_t start_index : {5u, 13u, 1'000u}) {
    LogFixture log;
    FillBeforeReset(&log);
    const LogStats before = log.log->Stats();

    CHECK_OK(log.Apply(ResetTo(start_index)));
    CHECK_OK(log.Append({{2, 0, "first"}}));

    CHECK(!*log.env->FileExists(log.SegmentPath(before.tail_segment)));
    log.options.anchor = LogAnchor{before.durable_block, before.durable_checksum, 0};
    CHECK(log.Restart(log.env->DropUnsynced()));
    CHECK(log.log->recovery().hard_state == kStateBeforeReset);
    CHECK_EQ(log.log->Stats().first_index, start_index);
    CHECK_EQ(log.ReadAll().size(), 1u);
    CHECK_EQ(log.ReadPayload(start_index), std::string("first"));
  }
}

TEST(Reset, IsRefusedAtTheCommitIndexAndWithOtherParts) {
  LogFixture log;
  FillBeforeReset(&log);
  Write combined = ResetTo(100);
  combined.truncate_from = 6;

  CHECK_EQ(log.Apply(ResetTo(4)).code(), StatusCode::kInvalidArgument);
  CHECK_EQ(log.Apply(std::move(combined)).code(), StatusCode::kInvalidArgument);

  CHECK_EQ(log.ReadAll().size(), kEntriesBeforeReset);
}

// A shortage leaves the old log in use. After any other failure, opening finds one of the two.
TEST(Reset, SurvivesEveryFailingCall) {
  LogFixture filled;
  filled.options.keys = RingOf({1});
  FillBeforeReset(&filled);
  filled.Close();
  int shortages = 0;
  int poisonings = 0;
  for (const Call call : {Call::kOpen, Call::kWrite, Call::kSync, Call::kAllocate, Call::kRename,
                          Call::kRemove, Call::kSyncDirectory}) {
    // A reset gets over a single shortage, by giving up a spare or the headroom.
    for (const auto& [os_errno, sticky] :
         {std::pair(ENOSPC, false), {ENOSPC, true}, {EIO, false}}) {
      for (int nth = 1; nth <= 12 && !CurrentTestFailed(); ++nth) {
        LogFixture log(filled.options);
        CHECK(log.Restart(filled.env->Copy()));
        log.env->FailCall(call, nth, os_errno, sticky);
        const Status reset = log.Apply(ResetTo(100));
        log.env->ClearFaults();

        CheckOldOrReset(&log, reset);
        if (!reset.ok()) ++(reset.IsShortage() ? shortages : poisonings);
      }
    }
  }
  CHECK(shortages > 0);
  CHECK(poisonings > 0);
}

}  // namespace clustor::test
