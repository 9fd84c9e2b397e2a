#include <algorithm>
#include <utility>
#include <vector>

#include "wal/store/key_epochs.h"
#include "wal/write/committer.h"

namespace clustor {

namespace {

// The term before an index, for the prefix record. A log without metadata records none.
uint64_t PreviousTerm(const LogEnd& end, uint64_t first_index) {
  if (!end.metadata) return 0;
  if (first_index == end.metadata->first_index) return end.metadata->previous_term;
  return end.terms.At(first_index - 1);
}

}  // namespace

// A small tail also fills up through many short opens, each with an election or a few writes. Such
// a log needs neither a spare nor longer segments.
bool Committer::IsGrowing() const {
  return !spares_.IsSmall(tail_.segment_bytes()) ||
         tail_.written_bytes() > spares_.first_segment_bytes() / 2;
}

// A spare is made once the tail is a quarter full: a log that hardly grows needs none. A small one
// is made quickly, and a few elections fill a quarter of a small tail.
void Committer::UpdateMaintenance() {
  const uint64_t quarters = spares_.IsSmall(tail_.segment_bytes()) ? 3 : 1;
  const bool wants_spare =
      spares_.Wanted() && IsGrowing() && tail_.offset() > tail_.segment_bytes() / 4 * quarters;
  if (wants_spare) spares_.GrowTo(2 * tail_.segment_bytes());
  wants_spare_.store(wants_spare, std::memory_order_relaxed);
  wants_ledger_.store(ledger_.WantsNext(), std::memory_order_relaxed);
  const bool wanted =
      wants_spare || ledger_.WantsNext() || spares_.WantsHeadroom() || indexer_.HasWork();
  wants_maintenance_.store(poison_.ok() && wanted, std::memory_order_release);
  SetMaintenanceDue(poison_.ok() ? writer_.ConfirmDueNs() : 0);
}

bool Committer::RunMaintenanceStep() {
  if (maintenance_due_ns() != 0) ConfirmDueBy(env_->MonotonicNs());
  if (!wants_maintenance_.exchange(false, std::memory_order_acq_rel)) return false;
  if (MayPreallocate()) {
    if (wants_spare_.load(std::memory_order_relaxed)) spares_.Prepare(&cancelled_);
    if (wants_ledger_.load(std::memory_order_relaxed)) ledger_.PrepareNext(&cancelled_);
    if (spares_.WantsHeadroom()) spares_.MakeHeadroom();
  }
  // What appends wait for comes first; one at a time, so that a close need not wait for many.
  if (indexer_.Step() && indexer_.HasWork() && !cancelled_.load(std::memory_order_relaxed)) {
    wants_maintenance_.store(true, std::memory_order_release);
  }
  return true;
}

bool Committer::ConfirmNow() { return ConfirmDueBy(UINT64_MAX); }

bool Committer::ConfirmDueBy(uint64_t now_ns) {
  const MutexLock lock(&commit_mutex_);
  const uint64_t due_ns = writer_.ConfirmDueNs();
  if (!poison_.ok() || due_ns == 0 || due_ns > now_ns) return false;
  const Status confirmed = Confirm();
  UpdateMaintenance();
  return confirmed.ok();
}

// A shortage is no failure of the log: what it could not confirm is durable, and confirmed later.
Status Committer::Confirm() {
  const WatchedSync watched(env_, &sync_watch_);
  Status confirmed = writer_.Confirm();
  if (!confirmed.ok() && !confirmed.IsShortage()) poison_ = confirmed;
  NoteState();
  return confirmed;
}

void Committer::Finish() {
  ConfirmNow();
  const MutexLock lock(&commit_mutex_);
  writer_.Stop();
}

Status Committer::TruncatePrefix(uint64_t before, uint64_t keep_from_segment) {
  std::vector<uint64_t> removable;
  {
    const MutexLock lock(&commit_mutex_);
    if (!poison_.ok()) return poison_;
    if (!quarantine_.ok()) return quarantine_;
    if (end_.metadata) {
      // Without space for a record of the new first index, the segments have to go first.
      if (shortage_.ok()) before = std::min(before, end_.metadata->first_index);
      keep_from_segment = std::min(keep_from_segment, end_.metadata_segment);
    }
    // The newest block holds the hard state chain: its segment stays.
    removable = catalog_.RemovableSegments(before, std::min(keep_from_segment, end_segment_));
    if (removable.empty()) return Status::Ok();
    const uint64_t first_index = catalog_.FirstIndexWithout(removable.size());
    const LogPrefix prefix = {removable.back() + 1, first_index, PreviousTerm(end_, first_index)};
    Status recorded = RecordPrefix(prefix);
    while (recorded.IsOutOfSpace() && spares_.GiveUpFile()) recorded = RecordPrefix(prefix);
    RETURN_IF_ERROR(recorded);
    catalog_.RemoveOldest(removable.size());
    if (end_.metadata && first_index > end_.metadata->first_index) {
      end_.metadata->first_index = first_index;
      end_.metadata->previous_term = prefix.previous_term;
    }
    NoteState();
  }
  for (const uint64_t segment_seq : removable) RETURN_IF_ERROR(RemoveSegment(segment_seq));
  return Status::Ok();
}

Status Committer::RecordPrefix(const LogPrefix& prefix) {
  // The segments that go are followed by one whose end is proven.
  RETURN_IF_ERROR(Confirm());
  const WatchedSync watched(env_, &sync_watch_);
  RETURN_IF_ERROR(PoisonUnlessShortage(ledger_.RecordPrefix(prefix)));
  // If the ledger was replaced, the next open would miss the record and expect the segments.
  return PoisonUnlessShortage(env_->CheckFiles(tail_.segment_seq()));
}

Status Committer::PoisonUnlessShortage(Status status) {
  if (status.ok() || status.IsShortage()) return status;
  poison_ = Poisoned(status);
  NoteState();
  return poison_;
}

Status Committer::ReleaseUnused(uint64_t kept_bytes) {
  const MutexLock lock(&commit_mutex_);
  if (!poison_.ok()) return poison_;
  if (!quarantine_.ok()) return quarantine_;
  Status shortened = ShortenLedger();
  while (shortened.IsOutOfSpace() && spares_.GiveUpFile()) shortened = ShortenLedger();
  RETURN_IF_ERROR(shortened);
  return tail_.ReleaseEnd(kept_bytes);
}

Status Committer::ShortenLedger() {
  RETURN_IF_ERROR(Confirm());
  const WatchedSync watched(env_, &sync_watch_);
  return PoisonUnlessShortage(ledger_.Shorten());
}

// Nothing of the segment is part of the log any more.
Status Committer::RemoveSegment(uint64_t segment_seq) {
  RemoveIndex(env_, paths_, segment_seq);
  if (spares_.Recycle(segment_seq)) {
    const MutexLock lock(&stats_mutex_);
    ++stats_.recycled_segments;
  } else {
    RETURN_IF_ERROR(env_->RemoveFile(paths_.Segment(segment_seq)));
  }
  return env_->SyncDirectory(paths_.wal);
}

bool Committer::Quarantine(Status why) {
  const MutexLock lock(&commit_mutex_);
  if (!quarantine_.ok()) return false;
  quarantine_ = std::move(why);
  NoteState();
  return true;
}

Status Committer::SetKeys(std::shared_ptr<const KeyRing> keys) {
  SegmentHeader pattern;
  RETURN_IF_ERROR(ChooseKeys(keys.get(), &pattern));
  const MutexLock lock(&commit_mutex_);
  if (!poison_.ok()) return poison_;
  if (!quarantine_.ok()) return quarantine_;
  RETURN_IF_ERROR(CheckEpochs(catalog_.Epochs(), keys.get()));
  // Also refuses another key under the epoch of the tail.
  RETURN_IF_ERROR(SegmentCipher::Create(tail_.header(), keys).status());
  RETURN_IF_ERROR(SegmentMac::Create(tail_.header(), keys.get()).status());
  RETURN_IF_ERROR(sealer_.UseKeys(env_, keys));
  keys_.Set(std::move(keys));
  tail_.ChangeKeys(pattern);
  plan_limits_.frame_bytes_max =
      tail_.pattern().blocks_end() - kSegmentHeaderBytes - BlockOverheadBytesMax(plan_limits_.form);
  ledger_.nonces()->ExpectEncryption(pattern.IsEncrypted());
  spares_.SetContent({pattern.cipher, pattern.dek_epoch});
  if (tail_.HasCurrentKeys()) return sealer_.KeepSegment(tail_.header());
  sealer_.LeaveSegment();
  return Status::Ok();
}

Status Committer::GiveUp(const std::vector<NonceRange>& ranges) {
  const MutexLock lock(&commit_mutex_);
  if (!poison_.ok()) return poison_;
  for (const NonceRange& range : ranges) {
    ledger_.nonces()->Abandon(range.segment_seq, range.first, range.first + range.count);
  }
  while (ledger_.nonces()->HasAbandoned()) {
    ledger_.nonces()->Propose();
    Status recorded = ledger_.RecordNonces();
    if (!recorded.ok() && !recorded.IsShortage()) poison_ = recorded;
    RETURN_IF_ERROR(recorded);
  }
  return Status::Ok();
}

void Committer::ForgetKeys() {
  const MutexLock lock(&commit_mutex_);
  sealer_.LeaveSegment();
  sealer_.ForgetKeys();
  tail_.UseMac(nullptr);
  keys_.Set(nullptr);
}

}  // namespace clustor
