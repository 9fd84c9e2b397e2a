#include "wal/write/committer.h"

#include <algorithm>
#include <utility>

#include "wal/store/identity.h"

namespace clustor {

namespace {

// New segments have this form; what fits into one of them can be written whatever the tail is.
// What a write may take so that a segment of this header can hold it.
PlanLimits PlanLimitsOf(const LogOptions& options, const SegmentHeader& pattern) {
  return {pattern.blocks_end() - kSegmentHeaderBytes - BlockOverheadBytesMax(pattern.form()),
          options.payload_bytes_max, pattern.form()};
}

SpareLimits SpareLimitsOf(const LogOptions& options) {
  const uint64_t full = options.segment_bytes_max;
  const uint64_t first = options.segment_bytes_first;
  return {full, options.headroom_bytes, options.spares_max,
          first == 0 ? full : std::min(first, full)};
}

// What writes with entries leave of a tail that has no successor.
uint64_t TailReserveBytes(const SegmentTail& tail) {
  return std::min<uint64_t>(64 << 10, tail.segment_bytes() / 8);
}

// Of a write that gives up files for its space. A reset makes the headroom again each time.
constexpr int kAttemptsMax = 4;

}  // namespace

Committer::Committer(DirectoryGuard* env, LogPaths paths, const LogOptions& options,
                     SegmentHeader pattern, DurableWriter::Threads threads, CompletionSink* sink)
    : env_(env),
      paths_(paths),
      group_limits_{options.group_bytes_max, options.group_writes_max},
      durability_(options.durability),
      plan_limits_(PlanLimitsOf(options, pattern)),
      stall_ns_(uint64_t{options.sync_stall_ms} * 1'000'000),
      starts_small_(options.segment_bytes_first != 0),
      sink_(sink),
      keys_(options.keys),
      spares_(env, paths, SpareLimitsOf(options), {pattern.cipher, pattern.dek_epoch}),
      indexer_(env, paths_),
      ledger_(env, paths, options),
      tail_(env, paths, std::move(pattern), &spares_),
      sealer_(ledger_.nonces()),
      writer_(env, options, threads, &tail_, &ledger_, &sync_watch_) {}

Status Committer::Start(CommitterStart start) {
  const MutexLock lock(&commit_mutex_);
  end_ = std::move(start.end);
  chain_ = start.chain;
  end_segment_ = start.end_segment;
  RETURN_IF_ERROR(sealer_.UseKeys(env_, keys_.Get()));
  ledger_.nonces()->ExpectEncryption(tail_.WillEncrypt());
  spares_.GrowTo(tail_.segment_bytes());
  DetectTrim();
  if (!tail_.HasRoom(0)) {
    // No append waits yet: a first segment of written zeros, which costs every sync into it less.
    spares_.Prepare(&cancelled_);
    RETURN_IF_ERROR(Rotate(RoomFor::kEntries));
  } else if (tail_.HasCurrentKeys()) {
    RETURN_IF_ERROR(sealer_.UseSegment(tail_.header(), start.next_counter));
  } else {
    ledger_.nonces()->LeaveSegment(tail_.segment_seq(), start.next_counter);
  }
  RETURN_IF_ERROR(ReserveAhead());
  if (!is_trimmed_.load(std::memory_order_relaxed)) spares_.MakeHeadroom();
  NoteState();
  UpdateMaintenance();
  return Status::Ok();
}

// What an open reserves with a sync of its own. For want of space the first block tries again.
Status Committer::ReserveAhead() {
  ledger_.nonces()->Propose();
  const Status reserved = ledger_.RecordNonces();
  return reserved.IsShortage() ? Status::Ok() : reserved;
}

bool Committer::Step() {
  std::optional<Completion> completion;
  Group group;  // Lives as long as the block, which may stand in its memory.
  {
    const MutexLock lock(&commit_mutex_);
    const bool is_strict = durability_.load(std::memory_order_relaxed) == Durability::kStrict;
    group = queue_.TakeGroup(is_strict ? kStrictLimits : group_limits_);
    if (group.empty()) return false;
    completion = CommitGroup(&group);
    UpdateMaintenance();
  }
  if (completion) {
    const uint64_t through = completion->through_sequence;
    sink_->OnComplete(std::move(*completion));
    completed_through_.store(through, std::memory_order_release);
  }
  queue_.ReleaseTaken();
  const MutexLock lock(&commit_mutex_);
  AddToSeal();
  return !queue_.IsEmpty();
}

std::optional<Completion> Committer::CommitGroup(Group* group) {
  if (!poison_.ok()) return FailAll(*group, poison_);
  if (!quarantine_.ok()) return FailAll(*group, quarantine_);
  StageTimes times;
  times.start = env_->MonotonicNs();
  if (group->front().write.shortages_heard < shortages_) return RefuseFirst(group, shortage_);
  GroupPlan plan = PlanGroup(*group, end_, plan_limits_);
  if (plan.writes == 0) return RefuseFirst(group, std::move(plan.refused));
  if (plan.writes < group->size()) queue_.PutBack(group, plan.writes);
  // Making room syncs as well, now and then.
  sync_watch_.Begin(times.start);
  // Values may change without end, so only votes, truncations and resets get the log's own space.
  const bool may_use_spares = plan.reset_to || (plan.entry_count == 0 && !plan.metadata);
  int attempts = 0;
  Status done;
  do {
    done = plan.reset_to ? ExecuteReset(plan, &times) : Execute(group, &plan, &times);
  } while (done.IsOutOfSpace() && may_use_spares && ++attempts < kAttemptsMax &&
           spares_.GiveUpFile());
  sync_watch_.End();
  if (done.ok()) {
    Count(*group, plan, built_, times);
    return Complete(group->back().sequence, Status::Ok());
  }
  if (done.IsShortage()) {
    shortage_ = done;
    ++shortages_;
    const MutexLock lock(&stats_mutex_);
    ++stats_.shortages;
  } else {
    poison_ = Poisoned(done);
    done = poison_;
    NoteState();
  }
  return FailAll(*group, std::move(done));
}

Status Committer::Execute(Group* group, GroupPlan* plan, StageTimes* times) {
  Status room = EnsureRoom(plan);
  // Votes in front of the entry that finds no space need not share its fate.
  if (room.IsShortage() && KeepStateWrites(group)) {
    *plan = PlanGroup(*group, end_, plan_limits_);
    room = EnsureRoom(plan);
  }
  RETURN_IF_ERROR(room);
  RETURN_IF_ERROR(BuildBlock(*plan, times));
  RETURN_IF_ERROR(writer_.Write(&built_, ProofOf(*plan), times));
  RETURN_IF_ERROR(env_->CheckFiles(tail_.segment_seq()));
  Publish(*plan, built_);
  return Status::Ok();
}

Status Committer::BuildBlock(const GroupPlan& plan, StageTimes* times) {
  StatusOr<BuiltBlock> built =
      builder_.Build(plan,
                     {tail_.segment_seq(), tail_.block_alignment(), tail_.form(), tail_.salt(),
                      chain_, tail_.offset(), tail_.mac()},
                     sealer_.is_on() ? &sealer_ : nullptr);
  if (!built.ok()) return built.status();
  built_ = std::move(*built);
  times->encoded = env_->MonotonicNs();
  return Status::Ok();
}

Proof Committer::ProofOf(const GroupPlan& plan) const {
  return {chain_.block + 1, tail_.segment_seq(), plan.last_index, plan.last_term,
          plan.entry_count > 0};
}

// Everything that may need space from the file system happens here, before a byte is written.
Status Committer::EnsureRoom(GroupPlan* plan) {
  const RoomFor what = plan->entry_count > 0 ? RoomFor::kEntries : RoomFor::kState;
  RETURN_IF_ERROR(EnsureFormat(*plan));
  // Values may change without end, and must not take the room of the record that frees space.
  if (plan->metadata && what == RoomFor::kState) RETURN_IF_ERROR(ledger_.EnsureRoomForPrefix());
  RETURN_IF_ERROR(writer_.EnsureRoom(what));
  const uint64_t block_bytes = BlockBuilder::BytesMax(*plan, tail_.block_alignment(), tail_.form());
  const bool is_due = what == RoomFor::kEntries &&
                      ends_segment_.exchange(false, std::memory_order_relaxed) && !tail_.IsEmpty();
  const bool is_used_up = is_due || !TailHasRoom(block_bytes, what);
  if (is_used_up || !tail_.HasCurrentKeys()) {
    if (is_used_up) {
      if (IsGrowing()) spares_.GrowTo(2 * tail_.segment_bytes());
    } else {
      // New keys end a segment however empty it is. A file system without holes keeps its space.
      [[maybe_unused]] const Status released = tail_.ReleaseEnd(0);
    }
    // The next segment may have another form than the tail, in which the block is longer.
    const SegmentHeader& next = tail_.pattern();
    spares_.Require(kSegmentHeaderBytes + kTrailerPageBytes +
                    BlockBuilder::BytesMax(*plan, next.block_alignment, next.form()));
    Status rotated = Rotate(what);
    const bool may_stay =
        rotated.IsShortage() && is_due && TailHasRoom(block_bytes, what) && tail_.HasCurrentKeys();
    if (!rotated.ok() && !may_stay) return rotated;
  }
  if (!is_trimmed_.load(std::memory_order_relaxed)) tail_.FillAhead(block_bytes);
  if (tail_.IsEmpty() && !plan->metadata) RepeatMetadata(plan);
  if (sealer_.is_on()) RETURN_IF_ERROR(EnsureNonces(*plan, what));
  // The first block of a segment repeats the hard state, so that older segments can go.
  if (tail_.IsEmpty() && !plan->hard_state) plan->hard_state = end_.hard_state;
  return Status::Ok();
}

// A version that does not know metadata records must refuse the log before it holds one.
Status Committer::EnsureFormat(const GroupPlan& plan) {
  if (!plan.metadata || allows_metadata_) return Status::Ok();
  // A missing identity.json is a lost file, not a failed read.
  RETURN_IF_ERROR(env_->CheckFiles(tail_.segment_seq()));
  Status allowed = AllowMetadata(env_, paths_);
  allows_metadata_ = allowed.ok();
  if (allowed.IsOutOfSpace()) {
    allowed.mutable_details().message =
        "the first use of values, an entry type, previousTerm or an exact truncation replaces " +
        paths_.Identity() +
        ", and the disk has no free block for that; nothing was stored. Free some space, or do "
        "without them for now: saveHardState and truncatePrefix without exact need none";
  }
  return allowed;
}

// The first block of a segment repeats the metadata, so that older segments can go. An entry that
// fills the segment comes first: TruncatePrefix then keeps the segment of the newest record.
void Committer::RepeatMetadata(GroupPlan* plan) const {
  plan->metadata = end_.metadata;
  if (!tail_.HasRoom(BlockBuilder::BytesMax(*plan, tail_.block_alignment(), tail_.form()))) {
    plan->metadata.reset();
  }
}

// While nothing is ready to follow the tail, entries leave its end to votes. And they never go into
// the headroom: it is all that votes have.
bool Committer::TailHasRoom(uint64_t block_bytes, RoomFor what) const {
  if (what == RoomFor::kState) return tail_.HasRoom(block_bytes);
  if (tail_.is_headroom()) return false;
  if (tail_.IsEmpty() || spares_.HasSuccessor()) return tail_.HasRoom(block_bytes);
  return tail_.HasRoom(block_bytes + TailReserveBytes(tail_));
}

bool Committer::HasRoomWithoutSuccessor(uint64_t bytes) const {
  return !tail_.is_headroom() && tail_.HasRoom(bytes + TailReserveBytes(tail_));
}

Status Committer::Rotate(RoomFor what) {
  const bool is_first = !tail_.HasRoom(0);
  const uint64_t sealed = tail_.segment_seq();
  RETURN_IF_ERROR(RotateTail(what, {chain_, end_.last_index + 1, SegmentName::kFinal}));
  is_trimmed_.store(false, std::memory_order_relaxed);
  spares_.GrowTo(tail_.segment_bytes());
  catalog_.AddSegment(tail_.header());
  RETURN_IF_ERROR(ProtectTail());
  if (!is_first) indexer_.Add(sealed);
  return Status::Ok();
}

// Makes a spare, or else the headroom, the tail. On failure the old tail stays.
Status Committer::RotateTail(RoomFor what, const SegmentStart& start) {
  const bool is_first = !tail_.HasRoom(0);
  bool late = false;
  Status rotated = tail_.Rotate(start, &late);
  if (rotated.IsShortage() && what == RoomFor::kState) {
    Status helped = tail_.RotateIntoHeadroom(start);
    // Without headroom the first failure says more.
    if (helped.ok() || !helped.IsShortage()) rotated = std::move(helped);
  }
  if (!rotated.ok() || is_first) return rotated;
  const MutexLock lock(&stats_mutex_);
  ++stats_.rotations;
  if (late) ++stats_.late_spares;
  return Status::Ok();
}

// Sets up the cipher and the MAC of a new tail.
Status Committer::ProtectTail() {
  RETURN_IF_ERROR(sealer_.UseSegment(tail_.header(), 0));
  StatusOr<std::unique_ptr<SegmentMac>> mac = SegmentMac::Create(tail_.header(), keys_.Get().get());
  if (!mac.ok()) return mac.status();
  tail_.UseMac(std::move(*mac));
  return Status::Ok();
}

// W9: counters are reserved durably before a block is sealed with them. Usually they were, along
// with an earlier proof.
Status Committer::EnsureNonces(const GroupPlan& plan, RoomFor what) {
  const uint64_t counters =
      CryptoCounters(BlockBuilder::BytesMax(plan, tail_.block_alignment(), tail_.form()));
  if (ledger_.nonces()->Covers(counters)) return Status::Ok();
  ledger_.nonces()->ProposeFor(counters);
  RETURN_IF_ERROR(ledger_.RecordNonces());
  {
    const MutexLock lock(&stats_mutex_);
    ++stats_.nonce_late_reservations;
  }
  return writer_.EnsureRoom(what);
}

void Committer::Publish(const GroupPlan& plan, const BuiltBlock& block) {
  if (plan.truncate_from) {
    end_.terms.Truncate(*plan.truncate_from);
    catalog_.TruncateSuffix(*plan.truncate_from);
  }
  for (const TermRuns::Run& run : plan.terms) end_.terms.Append(run.first_index, run.term);
  if (plan.hard_state) end_.hard_state = *plan.hard_state;
  end_.last_index = plan.last_index;
  end_.last_term = plan.last_term;
  if (plan.entry_count > 0) {
    shortage_ = Status::Ok();
    catalog_.AddBlock({plan.first_index, static_cast<uint32_t>(tail_.offset() / 512),
                       static_cast<uint32_t>(block.unpadded_bytes), block.checksum},
                      plan.last_index, block.checksummer.chunks());
  }
  if (plan.metadata) {
    end_.metadata = plan.metadata;
    end_.metadata_segment = tail_.segment_seq();
    catalog_.HideBelow(plan.metadata->first_index);
  }
  ++chain_.block;
  chain_.checksum = block.checksum;
  end_segment_ = tail_.segment_seq();
  unsealed_ = true;
  tail_.Advance(block.bytes.bytes());
}

// Brings the newest block into what will seal its segment. That takes as long as writing it, and
// nobody waits for it before the next block: it is done once the writes of this one have heard.
void Committer::AddToSeal() {
  if (!unsealed_) return;
  unsealed_ = false;
  SegmentMac* mac = tail_.mac();
  if (mac == nullptr) return;
  mac->Add(built_.header, built_.bytes.Slice(0, built_.unpadded_bytes));
}

Completion Committer::Complete(uint64_t through_sequence, Status status) const {
  return {through_sequence, std::move(status), end_.last_index, end_.last_term, shortages_};
}

// Reduces the group to the writes without entries that it begins with; false when all or none are.
bool Committer::KeepStateWrites(Group* group) {
  const auto entry = std::find_if(group->begin(), group->end(), [](const QueuedWrite& queued) {
    return queued.write.frames.has_value();
  });
  if (entry == group->begin() || entry == group->end()) return false;
  queue_.PutBack(group, static_cast<size_t>(entry - group->begin()));
  return true;
}

std::optional<Completion> Committer::RefuseFirst(Group* group, Status why) {
  const Write& write = group->front().write;
  const bool behind_shortage =
      !shortage_.ok() && write.frames && write.frames->first_index > end_.last_index + 1;
  if (behind_shortage) why = shortage_;
  const uint64_t sequence = group->front().sequence;
  Group rest(std::make_move_iterator(group->begin() + 1), std::make_move_iterator(group->end()));
  queue_.PutBack(&rest, 0);
  return Complete(sequence, std::move(why));
}

Completion Committer::FailAll(const Group& group, Status why) {
  const Group behind = queue_.TakeAll();
  const uint64_t through = behind.empty() ? group.back().sequence : behind.back().sequence;
  return Complete(through, std::move(why));
}

}  // namespace clustor
