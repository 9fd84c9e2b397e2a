#include "wal/store/ledger.h"

#include <algorithm>
#include <cerrno>
#include <span>
#include <utility>
#include <vector>

#include "base/planted_bug.h"
#include "wal/store/zero_file.h"
#include "wal/types.h"

namespace clustor {

namespace {

// What writes with entries leave of a file that has no successor.
constexpr uint64_t kReserveBytesMax = 64 << 10;
// The next file on a disk that has no room for the usual one. It frees the file that it replaces.
constexpr uint64_t kShortFileBytes = 32 << 10;
// The longest file of a log that economizes. It still proves thousands of blocks.
constexpr uint64_t kEconomyFileBytes = 256 << 10;
// Records that EnsureRoom makes room for: entry and block, and a prefix or transition behind them.
constexpr size_t kRoomRecords = 3;
// Crypto counters that are reserved ahead. A write takes at most a reservation or two along; under
// the inline setting writes of the ledger are far between.
constexpr uint64_t kNoncesAhead = NoncePlan::kRangeMax / 2;
constexpr uint64_t kNoncesAheadInline = 2 * NoncePlan::kRangeMax;

}  // namespace

Ledger::Ledger(Env* env, LogPaths paths, const LogOptions& options)
    : env_(env),
      paths_(std::move(paths)),
      codec_(options.ledger_codec),
      slot_bytes_(LedgerSlotBytes(options.ledger_codec)),
      bytes_max_(options.ledger_bytes_max),
      bytes_first_(options.segment_bytes_first == 0
                       ? bytes_max_
                       : std::min(options.segment_bytes_first / 4, bytes_max_)),
      settings_{options.ledger, options.durability},
      entry_tag_(options.ledger == LedgerSetting::kInline ? LedgerTag::kEntryInline
                                                          : LedgerTag::kEntryOrdered),
      prefix_{options.start.segment, options.start.index},
      nonces_(options.ledger == LedgerSetting::kInline ? kNoncesAheadInline : kNoncesAhead),
      next_bytes_(bytes_first_) {}

void Ledger::NoteFileBytes(uint64_t file_bytes) {
  file_bytes_ = file_bytes;
  next_bytes_ = std::clamp(2 * file_bytes, next_bytes_.load(), bytes_max_);
}

uint64_t Ledger::NextBytes() const {
  const uint64_t bytes = next_bytes_.load();
  return economizes_.load(std::memory_order_relaxed) ? std::min(bytes, kEconomyFileBytes) : bytes;
}

LedgerRecord Ledger::Record(LedgerTag tag, uint64_t term, uint64_t index, uint64_t segment_seq) {
  return {term, index, segment_seq, static_cast<uint8_t>(tag), env_->WallClockMs()};
}

void Ledger::Add(const LedgerRecord& record) {
  EncodeLedgerSlot(codec_, record, pending_.data() + pending_bytes_);
  pending_bytes_ += slot_bytes_;
}

Status Ledger::WriteAdded() {
  return file_->WriteAt(offset_, std::span(pending_).first(pending_bytes_));
}

Status Ledger::Create() {
  StatusOr<std::unique_ptr<File>> file =
      CreateZeroFile(env_, paths_.LedgerNext(), next_bytes_, nullptr);
  if (!file.ok()) return file.status();
  recorded_settings_ = settings_;
  return SwitchTo(std::move(*file));
}

Status Ledger::Adopt(const LedgerScan& scan) {
  StatusOr<std::unique_ptr<File>> file = env_->OpenFile(paths_.Ledger(), OpenMode::kReadWrite);
  if (!file.ok()) return file.status();
  file_ = std::move(*file);
  NoteFileBytes(scan.file_bytes);
  // On a fresh page: a write that tears takes none of the records along that this open relied on.
  offset_ = NextLedgerPageSlot(scan.end_offset, slot_bytes_);
  newest_ = {scan.proven_block, scan.proof_segment, scan.proof_last_index, 0, false};
  newest_is_exact_ = scan.proof_is_exact;
  recorded_block_ = scan.proof_is_exact ? scan.proven_block : 0;
  newest_entry_ = scan.newest_entry;
  recorded_settings_ = scan.settings;
  prefix_ = {scan.prefix_segment, scan.prefix_index, scan.prefix_term};
  nonces_.Adopt(scan.nonces);
  if (scan.nonzero_end > offset_) {
    RETURN_IF_ERROR(EraseRange(file_.get(), offset_, scan.nonzero_end));
  }
  // Also makes durable what an earlier process left unsynced and this one just relied on.
  return file_->SyncData();
}

Status Ledger::EnsureRoom(RoomFor what) {
  return EnsureRoomLeaving(what == RoomFor::kEntries ? ReserveBytes() : 0);
}

Status Ledger::EnsureRoomForPrefix() { return EnsureRoomLeaving(ReserveBytes() / 2); }

uint64_t Ledger::ReserveBytes() const {
  if (next_state_.load(std::memory_order_relaxed) == kReady) return 0;
  return std::min(kReserveBytesMax, file_bytes_ / 4);
}

Status Ledger::EnsureRoomLeaving(uint64_t rest) {
  const size_t nonce_records = nonces_.IsIdle() ? 0 : NoncePlan::kTogetherMax;
  return HasRoomFor(kRoomRecords + nonce_records, rest) ? Status::Ok() : Switch();
}

bool Ledger::HasRoomFor(uint64_t records, uint64_t rest) const {
  return offset_ + records * slot_bytes_ + rest <= file_bytes_;
}

Status Ledger::Switch() {
  StatusOr<std::unique_ptr<File>> next = TakeNext(Length::kUsual);
  Status switched = next.ok() ? SwitchTo(std::move(*next)) : next.status();
  if (switched.ok()) ++switches_;
  const MutexLock lock(&next_mutex_);
  next_state_.store(kNone, std::memory_order_relaxed);
  return switched;
}

StatusOr<std::unique_ptr<File>> Ledger::TakeNext(Length length) {
  const MutexLock lock(&next_mutex_);
  next_state_.store(kTaken, std::memory_order_relaxed);
  if (next_ != nullptr) return std::move(next_);
  const uint64_t short_bytes = std::min(kShortFileBytes, NextBytes());
  const uint64_t bytes = length == Length::kShort ? short_bytes : NextBytes();
  StatusOr<std::unique_ptr<File>> file = CreateZeroFile(env_, paths_.LedgerNext(), bytes, nullptr);
  if (!file.status().IsOutOfSpace() || bytes == short_bytes) return file;
  return CreateZeroFile(env_, paths_.LedgerNext(), short_bytes, nullptr);
}

// What a file begins with: all that the file before it says and recovery needs.
void Ledger::AddOpening() {
  if (recorded_settings_) {
    Add(Record(LedgerTag::kTransition, static_cast<uint64_t>(recorded_settings_->ledger),
               static_cast<uint64_t>(recorded_settings_->durability), 0));
  }
  Add(Record(LedgerTag::kPrefix, prefix_.previous_term, prefix_.first_index,
             prefix_.first_segment));
  for (const NonceRange& range : nonces_.Live()) Add(Record(range));
  if (newest_entry_) Add(*newest_entry_);
  if (newest_.block == 0) return;
  if (newest_is_exact_) {
    Add(Record(LedgerTag::kBlock, newest_.block, newest_.last_index, newest_.segment_seq));
  } else {
    // A block record would be held against the block; a claim only says that it is there.
    Add(Record(LedgerTag::kClaim, newest_.block + 1, 0, 0));
  }
}

Status Ledger::SwitchTo(std::unique_ptr<File> file) {
  const StatusOr<uint64_t> file_bytes = file->Bytes();
  RETURN_IF_ERROR(file_bytes.status());
  pending_bytes_ = 0;
  AddOpening();
  const std::span<const std::byte> opening = std::span(pending_).first(pending_bytes_);
  RETURN_IF_ERROR(file->WriteAt(0, opening));
  RETURN_IF_ERROR(file->SyncData());
  Status renamed = env_->RenameFile(paths_.LedgerNext(), paths_.Ledger());
  if (renamed.details().os_errno == EBUSY) renamed = RenameOverClosedFile();
  RETURN_IF_ERROR(renamed);
  const Status synced = env_->SyncDirectory(paths_.wal);
  // Whether the old or the new file is the ledger after a crash is not known: no proof could be
  // relied on.
  if (!synced.ok()) return Poisoned(synced);
  file_ = std::move(file);
  NoteFileBytes(*file_bytes);
  offset_ = NextLedgerPageSlot(pending_bytes_, slot_bytes_);
  pending_bytes_ = 0;
  if (newest_is_exact_) recorded_block_ = newest_.block;
  entry_is_recorded_ = true;
  return Status::Ok();
}

// For file systems that cannot replace an open file. Afterwards file_ is the file that has the
// ledger's name, unless the log is poisoned.
Status Ledger::RenameOverClosedFile() {
  StatusOr<std::unique_ptr<File>> next = env_->OpenFile(paths_.LedgerNext(), OpenMode::kReadWrite);
  if (!next.ok()) return next.status();
  file_ = std::move(*next);
  const Status renamed = env_->RenameFile(paths_.LedgerNext(), paths_.Ledger());
  if (renamed.ok()) return renamed;
  StatusOr<std::unique_ptr<File>> old = env_->OpenFile(paths_.Ledger(), OpenMode::kReadWrite);
  if (!old.ok()) return Poisoned(old.status());
  file_ = std::move(*old);
  return renamed;
}

LedgerRecord Ledger::Record(const NonceRange& range) {
  return Record(range.tag, range.first, range.count, range.segment_seq);
}

void Ledger::AddNonces() {
  if (nonces_.IsIdle()) return;
  for (const NonceRange& range : nonces_.Propose()) Add(Record(range));
}

void Ledger::AddEntry(LedgerTag tag, const Proof& proof) {
  pending_entry_.reset();
  if (!proof.has_entries) return;
  pending_entry_ = Record(tag, proof.last_term, proof.last_index, proof.segment_seq);
  Add(*pending_entry_);
}

Status Ledger::WriteProof(const Proof& proof) {
  pending_bytes_ = 0;
  pending_proof_ = proof;
  pending_recorded_block_ = proof.block;
  AddEntry(entry_tag_, proof);
  Add(Record(LedgerTag::kBlock, proof.block, proof.last_index, proof.segment_seq));
  AddNonces();
  return WriteAdded();
}

Status Ledger::WriteClaim(const Proof& proof) {
  pending_bytes_ = 0;
  pending_proof_ = proof;
  pending_recorded_block_ = recorded_block_;
  AddEntry(LedgerTag::kEntryOverlapped, proof);
  Add(Record(LedgerTag::kClaim, proof.block, proof.last_index, proof.segment_seq));
  AddNonces();
  return WriteAdded();
}

// The entry record goes along only when it names an entry that no record names yet: then its block
// is one that nothing proves, as ApplyLedgerRecord relies on.
Status Ledger::WriteConfirmation() {
  pending_bytes_ = 0;
  pending_proof_ = newest_;
  pending_recorded_block_ = newest_.block;
  pending_entry_.reset();
  if (!entry_is_recorded_) {
    pending_entry_ = newest_entry_;
    Add(*pending_entry_);
  }
  Add(Record(LedgerTag::kBlock, newest_.block, newest_.last_index, newest_.segment_seq));
  AddNonces();
  return WriteAdded();
}

Status Ledger::Sync() {
  if (!IsPlanted(PlantedBug::kSkipLedgerSync)) RETURN_IF_ERROR(file_->SyncData());
  CountSynced();
  return Status::Ok();
}

void Ledger::CountSynced() {
  offset_ += pending_bytes_;
  pending_bytes_ = 0;
  if (nonces_.HasPending()) {
    nonces_.CountSynced();
    StartPage();
  }
  newest_ = pending_proof_;
  newest_is_exact_ = true;
  recorded_block_ = pending_recorded_block_;
  if (!pending_entry_) return;
  newest_entry_ = pending_entry_;
  entry_is_recorded_ = true;
}

Status Ledger::Rollback() {
  nonces_.Drop();
  RETURN_IF_ERROR(EraseFailedWrite(file_.get(), offset_, offset_ + pending_bytes_));
  pending_bytes_ = 0;
  return file_->SyncData();
}

void Ledger::NoteDurable(const Proof& proof) {
  newest_ = proof;
  newest_is_exact_ = true;
  if (!proof.has_entries) return;
  newest_entry_ = Record(entry_tag_, proof.last_term, proof.last_index, proof.segment_seq);
  entry_is_recorded_ = false;
}

void Ledger::StartPage() { offset_ = NextLedgerPageSlot(offset_, slot_bytes_); }

// On a page that no other write touches.
Status Ledger::WriteAlone(const LedgerRecord& record) {
  StartPage();
  RETURN_IF_ERROR(EnsureRoom(RoomFor::kState));
  pending_bytes_ = 0;
  Add(record);
  return FinishPage(WriteAdded());
}

// Makes what was just written durable, or takes it back; the next write gets a page of its own.
Status Ledger::FinishPage(const Status& written) {
  if (!written.ok()) {
    const Status undone = Rollback();
    return undone.ok() ? written : Poisoned(undone);
  }
  const Status synced = file_->SyncData();
  if (!synced.ok()) return Poisoned(synced);
  offset_ += pending_bytes_;
  pending_bytes_ = 0;
  StartPage();
  return Status::Ok();
}

Status Ledger::RecordNonces() {
  const std::span<const NonceRange> ranges = nonces_.pending();
  if (ranges.empty()) return Status::Ok();
  std::vector<std::byte> bytes(ranges.size() * slot_bytes_);
  for (size_t i = 0; i < ranges.size(); ++i) {
    EncodeLedgerSlot(codec_, Record(ranges[i]), bytes.data() + i * slot_bytes_);
  }
  StartPage();
  Status written = HasRoomFor(ranges.size(), 0) ? Status::Ok() : Switch();
  pending_bytes_ = 0;
  if (written.ok()) {
    pending_bytes_ = bytes.size();
    written = file_->WriteAt(offset_, bytes);
  }
  RETURN_IF_ERROR(FinishPage(written));
  nonces_.CountSynced();
  return Status::Ok();
}

Status Ledger::RecordPrefix(const LogPrefix& prefix) {
  if (IsPlanted(PlantedBug::kSkipPrefixRecord)) return Status::Ok();
  RETURN_IF_ERROR(WriteAlone(
      Record(LedgerTag::kPrefix, prefix.previous_term, prefix.first_index, prefix.first_segment)));
  prefix_ = prefix;
  return Status::Ok();
}

Status Ledger::RecordSettings() {
  if (recorded_settings_ == settings_) return Status::Ok();
  RETURN_IF_ERROR(WriteAlone(Record(LedgerTag::kTransition, static_cast<uint64_t>(settings_.ledger),
                                    static_cast<uint64_t>(settings_.durability), 0)));
  recorded_settings_ = settings_;
  return Status::Ok();
}

Status Ledger::EnsureNext(Length length) {
  StatusOr<std::unique_ptr<File>> next = TakeNext(length);
  const MutexLock lock(&next_mutex_);
  next_state_.store(next.ok() ? kReady : kNone, std::memory_order_relaxed);
  if (!next.ok()) return next.status();
  next_ = std::move(*next);
  return Status::Ok();
}

Status Ledger::Shorten() {
  if (file_bytes_ <= kEconomyFileBytes) return Status::Ok();
  return SwitchToLength(std::min(kEconomyFileBytes, bytes_max_));
}

Status Ledger::Trim() {
  if (file_bytes_ <= bytes_first_ && offset_ <= file_bytes_ / 2) return Status::Ok();
  return SwitchToLength(bytes_first_);
}

Status Ledger::SwitchToLength(uint64_t bytes) {
  {
    const MutexLock lock(&next_mutex_);
    // The next file is as long as this one. Switch makes it anew.
    next_.reset();
    next_bytes_ = bytes;
    next_state_.store(kTaken, std::memory_order_relaxed);
  }
  return Switch();
}

Status Ledger::Restart(const LogPrefix& prefix, const Proof& proof) {
  prefix_ = prefix;
  newest_entry_.reset();
  NoteDurable(proof);
  return Switch();
}

bool Ledger::WantsNext() const {
  return offset_ > file_bytes_ / 2 && next_state_.load(std::memory_order_relaxed) == kNone;
}

void Ledger::PrepareNext(const std::atomic<bool>* cancelled) {
  // The mutex is held while the file is made: EnsureRoom waits for it rather than make a second
  // one.
  const MutexLock lock(&next_mutex_);
  if (next_state_.load(std::memory_order_relaxed) != kNone) return;
  StatusOr<std::unique_ptr<File>> file =
      CreateZeroFile(env_, paths_.LedgerNext(), NextBytes(), cancelled);
  next_state_.store(file.ok() ? kReady : kFailed, std::memory_order_relaxed);
  if (file.ok()) next_ = std::move(*file);
}

}  // namespace clustor
