// A reset replaces all segments by one that begins at another index. It commits as a rewrite does
// (docs/reference/wal-recovery.md, "Resetting a log"), so recovery needs no rule of its own:
//
// 1. The new segment gets a `rewrite-` name, which recovery deletes, and one synced block with the
//    hard state and the metadata.
// 2. A new ledger, which begins the log with that segment and proves that block, is renamed over
//    the old one. This is the commit point; from here on recovery completes the other steps.
// 3. The segment gets its final name, and the old segments are removed.
//
// Segment numbers, block numbers and nonce reservations continue as at a rotation. So no nonce is
// used twice, whichever side of the commit point a crash falls on.
#include <vector>

#include "wal/write/committer.h"

namespace clustor {

Status Committer::ExecuteReset(const GroupPlan& plan, StageTimes* times) {
  RETURN_IF_ERROR(EnsureFormat(plan));
  // Both files are obtained first, so that a full disk leaves the log usable.
  // Without a spare or headroom, the two may have to share the space of a file that was given up.
  using Length = Ledger::Length;
  RETURN_IF_ERROR(ledger_.EnsureNext(spares_.HasSuccessor() ? Length::kUsual : Length::kShort));
  spares_.MakeAnyHeadroom();
  RETURN_IF_ERROR(RotateTail(RoomFor::kState, {chain_, *plan.reset_to, SegmentName::kStaged}));
  const Status committed = CommitReset(plan, times);
  if (!committed.ok()) return Poisoned(committed);

  const std::vector<uint64_t> replaced = catalog_.ReplaceAll(tail_.header());
  end_.terms = TermRuns();
  Publish(plan, built_);
  NoteState();
  for (const uint64_t segment_seq : replaced) {
    // The reset is durable in any case, and the next open removes what remains.
    if (!RemoveSegment(segment_seq).ok()) break;
  }
  return Status::Ok();
}

Status Committer::CommitReset(const GroupPlan& plan, StageTimes* times) {
  RETURN_IF_ERROR(ProtectTail());
  if (sealer_.is_on()) RETURN_IF_ERROR(EnsureNonces(plan, RoomFor::kState));
  RETURN_IF_ERROR(BuildBlock(plan, times));
  RETURN_IF_ERROR(tail_.Write(&built_));
  times->written = env_->MonotonicNs();
  RETURN_IF_ERROR(tail_.Sync());
  times->synced = env_->MonotonicNs();

  const uint64_t segment_seq = tail_.segment_seq();
  RETURN_IF_ERROR(ledger_.Restart({segment_seq, *plan.reset_to}, ProofOf(plan)));
  times->proven = env_->MonotonicNs();
  RETURN_IF_ERROR(env_->RenameFile(paths_.Rewrite(segment_seq), paths_.Segment(segment_seq)));
  RETURN_IF_ERROR(env_->SyncDirectory(paths_.wal));
  return env_->CheckFiles(segment_seq);
}

}  // namespace clustor
