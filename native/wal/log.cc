#include "wal/log.h"

#include <atomic>
#include <utility>

#include "os/mutex.h"
#include "wal/format/segment_cipher.h"
#include "wal/read/reader.h"
#include "wal/recover/boot_record.h"
#include "wal/recover/open.h"
#include "wal/recover/recovery.h"
#include "wal/recover/rewrite_flip.h"
#include "wal/recover/scan.h"
#include "wal/recover/settle.h"
#include "wal/store/directory_guard.h"
#include "wal/write/committer.h"

namespace clustor {

namespace {

StatusOr<SegmentHeader> PatternOf(const LogOptions& options) {
  SegmentHeader pattern;
  pattern.merkle_leaves = options.merkle_leaves;
  pattern.encoding = options.encoding == LogEncoding::kJson ? kEncodingJson : kEncodingBinary;
  pattern.block_alignment = options.block_alignment;
  pattern.segment_bytes = options.segment_bytes_max;
  RETURN_IF_ERROR(ChooseKeys(options.keys.get(), &pattern));
  return pattern;
}

void AddIdentity(const LogIdentity& identity, SegmentHeader* pattern) {
  pattern->replica = identity.replica;
  pattern->incarnation = identity.incarnation;
  pattern->partition = identity.partition;
}

bool IsDamage(const Status& verdict) {
  return verdict.code() == StatusCode::kLogCorrupt || verdict.code() == StatusCode::kLogRolledBack;
}

}  // namespace

class Log::Impl {
 public:
  Impl(Env* env, LogOptions options, LogPaths paths, CommitterPool* pool, CompletionSink* sink)
      : guard_(env, paths, options.aliases),
        env_(&guard_),
        options_(std::move(options)),
        paths_(std::move(paths)),
        pool_(pool),
        sink_(sink) {}

  Status Open();
  uint64_t Submit(Write write);
  uint64_t SubmitQuietly(Write write);
  void CommitThrough(uint64_t sequence);
  StatusOr<FrameRead> Read(uint64_t first_index, uint64_t last_index, uint64_t bytes_max,
                           std::span<std::byte> memory);
  LogReader& reader() { return *reader_; }
  StatusOr<EntryProof> Prove(uint64_t index, std::optional<uint64_t> leaf_count) const;
  StatusOr<SegmentRoot> MerkleRoot(uint64_t segment_seq, std::optional<uint64_t> leaf_count) const;
  Status TruncatePrefix(uint64_t before, uint64_t keep_from_segment) EXCLUDES(close_mutex_);
  Status ReleaseUnused(uint64_t kept_bytes) EXCLUDES(close_mutex_);
  StatusOr<ScrubStep> Scrub(ScrubCursor* cursor, uint64_t bytes_max);
  void Quarantine(const Status& damage) EXCLUDES(close_mutex_);
  Status SetKeys(std::shared_ptr<const KeyRing> keys) EXCLUDES(close_mutex_);
  void SetDurability(Durability durability) {
    if (committer_) committer_->SetDurability(durability);
  }
  Status GiveUp(const std::vector<NonceRange>& ranges) { return committer_->GiveUp(ranges); }
  void Economize(std::optional<uint64_t> kept_free_bytes) {
    committer_->Economize(kept_free_bytes);
  }
  void TrimOnClose() { trims_on_close_.store(true, std::memory_order_relaxed); }
  void EndSegment() { committer_->EndSegment(); }
  const WriteQueue& queue() const { return *committer_->queue(); }
  LogStats Stats() const { return committer_->Stats(); }
  Status Close() EXCLUDES(close_mutex_);
  bool Pump();

  RecoveryReport* report() { return &report_; }

 private:
  Status Repair(DirectoryScan* scan);
  bool NoteBoot(const Status& damage) const;
  StatusOr<DirectoryScan> Scan(const LogIdentity& identity) const;
  Status CheckLedgerCodec(const LedgerScan& ledger) const;
  void ScheduleMaintenance();

  // Constant after Open.
  DirectoryGuard guard_;
  DirectoryGuard* const env_;
  LogOptions options_;  // Without the keys.
  const LogPaths paths_;
  CommitterPool* const pool_;
  CompletionSink* const sink_;
  std::unique_ptr<Committer> committer_;
  std::optional<LogReader> reader_;
  RecoveryReport report_;
  LogIdentity identity_;
  uint64_t opened_ms_ = 0;

  std::atomic<bool> open_{false};  // Release when opened or closed, acquire where it is checked.
  std::atomic<bool> trims_on_close_{false};  // Relaxed: a hint.
  // Held while closing, and by calls that write or remove files: those must end before the
  // directory is unlocked. Before every other lock.
  Mutex close_mutex_;
  Mutex submit_mutex_;  // After close_mutex_, before the locks of queue and pool.
  std::unique_ptr<FileLock> lock_ GUARDED_BY(close_mutex_);
};

Status Log::Impl::Open() {
  StatusOr<SegmentHeader> pattern = PatternOf(options_);
  if (!pattern.ok()) return pattern.status();
  if (!options_.unsafe_file_system) RETURN_IF_ERROR(CheckFileSystems(env_, paths_));
  StatusOr<std::unique_ptr<FileLock>> lock = ClaimDirectories(env_, paths_);
  if (!lock.ok()) return lock.status();
  guard_.Arm();
  if (options_.anchor) RETURN_IF_ERROR(CheckAnchorExists(env_, *options_.anchor, paths_));
  const StatusOr<LogIdentity> identity =
      ClaimIdentity(env_, paths_, options_.identity, &report_.created);
  if (!identity.ok()) return identity.status();
  guard_.WatchIdentity(*identity);
  report_.incarnation = identity->incarnation;
  RETURN_IF_ERROR(FinishRewrite(env_, paths_));
  const uint64_t start_ns = env_->MonotonicNs();
  StatusOr<DirectoryScan> scan = Scan(*identity);
  if (!scan.ok()) return scan.status();
  report_.scan_ns = env_->MonotonicNs() - start_ns;
  identity_ = *identity;
  opened_ms_ = env_->WallClockMs();
  if (scan->ledger) RETURN_IF_ERROR(CheckLedgerCodec(*scan->ledger));
  if (!scan->verdict.ok()) {
    // Of a log that is another's, or another version's, nothing at all is changed.
    if (IsDamage(scan->verdict)) {
      FillReport(&*scan, &report_);
      report_.boot_record_written = NoteBoot(scan->verdict);
    }
    return scan->verdict;
  }
  if (!scan->ledger) scan->end.block = options_.start.block - 1;
  AddIdentity(*identity, &*pattern);
  const auto threads =
      pool_ == nullptr ? DurableWriter::Threads::kNone : DurableWriter::Threads::kCompanion;
  committer_ =
      std::make_unique<Committer>(env_, paths_, options_, std::move(*pattern), threads, sink_);
  reader_.emplace(env_, paths_, *committer_->catalog(), committer_->keys(),
                  ResumeCache::OfProcess(),
                  options_.tags_chunks ? ChunkTagCache::OfProcess() : nullptr);
  committer_->catalog()->OnRemoval([this] { reader_->CloseRemovedFiles(); });
  // From here on the committer alone holds the keys, and lets them go when they change.
  options_.keys.reset();
  RETURN_IF_ERROR(Repair(&*scan));
  report_.boot_record_written = NoteBoot(Status::Ok());
  const MutexLock hold(&close_mutex_);
  lock_ = std::move(*lock);
  open_.store(true, std::memory_order_release);
  // What was found and not confirmed yet, and indexes that are missing.
  const bool due = committer_->maintenance_due_ns() != 0 || committer_->WantsMaintenance();
  if (pool_ != nullptr && due) pool_->ScheduleMaintenance(committer_.get());
  return Status::Ok();
}

// Recovers the directory, starts the committer, and fills the report.
Status Log::Impl::Repair(DirectoryScan* scan) {
  const uint64_t start_ns = env_->MonotonicNs();
  StatusOr<CommitterStart> start = Recover(env_, paths_, scan, committer_->parts());
  if (!start.ok()) return start.status();
  RETURN_IF_ERROR(committer_->Start(std::move(*start)));
  const LogStats stats = committer_->Stats();
  report_.tail_segment = stats.tail_segment;
  report_.tail_offset = stats.tail_offset;
  report_.segments = stats.segments;
  FillReport(scan, &report_);
  report_.repair_ns = env_->MonotonicNs() - start_ns;
  return Status::Ok();
}

// Whatever keeps the record from being written, a full disk most of all, is no reason to do without
// the log.
bool Log::Impl::NoteBoot(const Status& damage) const {
  const BootRecord record = {identity_, opened_ms_, damage};
  return WriteBootRecord(env_, paths_, record, report_).ok();
}

StatusOr<DirectoryScan> Log::Impl::Scan(const LogIdentity& identity) const {
  const ScanOptions options = ScanOptionsOf(options_);
  StatusOr<DirectoryScan> scan = ScanDirectory(env_, paths_, identity, options);
  if (!scan.ok() || !scan->verdict.ok()) return scan;
  if (scan->ledger && !CheckLedgerCodec(*scan->ledger).ok()) return scan;
  const StatusOr<bool> restored = RestoreFromCopy(env_, paths_, *scan);
  if (!restored.ok()) return restored.status();
  return *restored ? ScanDirectory(env_, paths_, identity, options) : std::move(scan);
}

Status Log::Impl::CheckLedgerCodec(const LedgerScan& ledger) const {
  if (ledger.codec == options_.ledger_codec) return Status::Ok();
  StatusDetails details;
  details.path = paths_.Ledger();
  details.message = "the ledger " + details.path + " is in the " + LedgerCodecName(ledger.codec) +
                    " codec, this log is set to " + LedgerCodecName(options_.ledger_codec) +
                    ". Nothing was changed.";
  return Status(StatusCode::kCodecMismatch, std::move(details));
}

void Log::Impl::ScheduleMaintenance() {
  if (committer_->WantsMaintenance()) pool_->ScheduleMaintenance(committer_.get());
}

uint64_t Log::Impl::Submit(Write write) {
  // Held until the log is scheduled: Close must not take it from the pool in between.
  const MutexLock hold(&submit_mutex_);
  const uint64_t sequence = committer_->queue()->Push(std::move(write), env_->MonotonicNs());
  if (sequence == 0 || pool_ == nullptr) return sequence;
  pool_->Schedule(committer_.get());
  ScheduleMaintenance();
  return sequence;
}

uint64_t Log::Impl::SubmitQuietly(Write write) {
  return committer_->queue()->Push(std::move(write), env_->MonotonicNs());
}

void Log::Impl::CommitThrough(uint64_t sequence) {
  while (committer_->completed_through() < sequence) {
    if (pool_ == nullptr) {
      committer_->Step();
    } else {
      pool_->RunHere(committer_.get());
    }
  }
  if (pool_ != nullptr) ScheduleMaintenance();
}

StatusOr<FrameRead> Log::Impl::Read(uint64_t first_index, uint64_t last_index, uint64_t bytes_max,
                                    std::span<std::byte> memory) {
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  return reader_->Read(first_index, last_index, bytes_max, memory);
}

StatusOr<EntryProof> Log::Impl::Prove(uint64_t index, std::optional<uint64_t> leaf_count) const {
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  return ProveEntry(env_, paths_, *committer_->catalog(), committer_->keys(), index, leaf_count);
}

StatusOr<SegmentRoot> Log::Impl::MerkleRoot(uint64_t segment_seq,
                                            std::optional<uint64_t> leaf_count) const {
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  return RootOfSegment(env_, paths_, *committer_->catalog(), committer_->keys(), segment_seq,
                       leaf_count);
}

Status Log::Impl::TruncatePrefix(uint64_t before, uint64_t keep_from_segment) {
  const MutexLock hold(&close_mutex_);
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  return committer_->TruncatePrefix(before, keep_from_segment);
}

Status Log::Impl::ReleaseUnused(uint64_t kept_bytes) {
  const MutexLock hold(&close_mutex_);
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  return committer_->ReleaseUnused(kept_bytes);
}

StatusOr<ScrubStep> Log::Impl::Scrub(ScrubCursor* cursor, uint64_t bytes_max) {
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  const LogStats stats = Stats();
  const ScrubTarget target = {env_,
                              &paths_,
                              committer_->catalog(),
                              committer_->keys(),
                              stats.tail_segment,
                              stats.tail_offset,
                              stats.durable_checksum};
  StatusOr<ScrubStep> step = ScrubNext(target, bytes_max, cursor);
  if (step.ok()) committer_->CountScrubbed(step->bytes);
  if (step.status().code() == StatusCode::kLogCorrupt) Quarantine(step.status());
  return step;
}

void Log::Impl::Quarantine(const Status& damage) {
  const MutexLock hold(&close_mutex_);
  if (!open_.load(std::memory_order_acquire)) return;
  StatusDetails details = damage.details();
  details.message = "the log is quarantined and takes no writes: " + details.message +
                    "; what verifies can be read";
  if (committer_->Quarantine(Status(StatusCode::kLogQuarantined, std::move(details)))) {
    // As at open: that the record cannot be written changes nothing.
    NoteBoot(damage);
  }
}

Status Log::Impl::SetKeys(std::shared_ptr<const KeyRing> keys) {
  const MutexLock hold(&close_mutex_);
  if (!open_.load(std::memory_order_acquire)) {
    return Status(StatusCode::kClosed, "the log is closed");
  }
  return committer_->SetKeys(std::move(keys));
}

Status Log::Impl::Close() {
  const MutexLock hold(&close_mutex_);
  if (committer_ == nullptr) return Status::Ok();
  if (open_.load(std::memory_order_acquire)) {
    {
      const MutexLock stop(&submit_mutex_);
      committer_->queue()->Close();
    }
    committer_->CancelMaintenance();
    if (pool_ != nullptr) pool_->Remove(committer_.get());
    // The pool lets go of the log before this thread commits what is left.
    while (committer_->Step()) {
    }
    if (trims_on_close_.load(std::memory_order_relaxed)) committer_->Trim();
    committer_->Finish();
    open_.store(false, std::memory_order_release);
    reader_->Close();
    committer_->ForgetKeys();
    guard_.EndWatches();
    lock_.reset();
  }
  return committer_->Stats().poison;
}

bool Log::Impl::Pump() {
  const bool was_empty = committer_->queue()->IsEmpty();
  committer_->Step();
  if (committer_->RunMaintenanceStep() || !was_empty) return true;
  return committer_->ConfirmNow();
}

Log::Log(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Log::~Log() {
  const Status closed = impl_->Close();
  // Whoever wants to know why a log was poisoned calls Close.
  if (!closed.ok()) return;
}

StatusOr<std::unique_ptr<Log>> Log::Open(Env* env, LogOptions options, CommitterPool* pool,
                                         CompletionSink* sink) {
  RETURN_IF_ERROR(CheckOptions(options));
  LogPaths paths = PathsOf(options.directory, options.wal_directory);
  auto impl = std::make_unique<Impl>(env, std::move(options), std::move(paths), pool, sink);
  RETURN_IF_ERROR(impl->Open());
  return std::unique_ptr<Log>(new Log(std::move(impl)));
}

const RecoveryReport& Log::recovery() const { return *impl_->report(); }

void Log::ReleaseRecoveredEntries() {
  FrameRange* entries = &impl_->report()->entries;
  entries->runs = {};
  entries->byte_lengths = {};
}

uint64_t Log::Submit(Write write) { return impl_->Submit(std::move(write)); }

uint64_t Log::SubmitQuietly(Write write) { return impl_->SubmitQuietly(std::move(write)); }

void Log::CommitThrough(uint64_t sequence) { impl_->CommitThrough(sequence); }

StatusOr<FrameRead> Log::Read(uint64_t first_index, uint64_t last_index, uint64_t bytes_max,
                              std::span<std::byte> memory) {
  return impl_->Read(first_index, last_index, bytes_max, memory);
}

std::optional<FrameRead> Log::ReadIfCached(uint64_t index) {
  return impl_->reader().ReadIfCached(index);
}

uint64_t Log::EstimateReadBytes(uint64_t entry_count, uint64_t bytes_max) const {
  return impl_->reader().EstimateBytes(entry_count, bytes_max);
}

void Log::WithQueuedFrames(uint64_t sequence,
                           const std::function<void(std::span<const std::byte>)>& use) const {
  impl_->queue().WithFrames(sequence, use);
}

StatusOr<EntryProof> Log::Prove(uint64_t index, std::optional<uint64_t> leaf_count) {
  return impl_->Prove(index, leaf_count);
}

StatusOr<SegmentRoot> Log::MerkleRoot(uint64_t segment_seq, std::optional<uint64_t> leaf_count) {
  return impl_->MerkleRoot(segment_seq, leaf_count);
}

Status Log::TruncatePrefix(uint64_t before, uint64_t keep_from_segment) {
  return impl_->TruncatePrefix(before, keep_from_segment);
}

Status Log::ReleaseUnused(uint64_t kept_bytes) { return impl_->ReleaseUnused(kept_bytes); }

StatusOr<ScrubStep> Log::Scrub(ScrubCursor* cursor, uint64_t bytes_max) {
  return impl_->Scrub(cursor, bytes_max);
}

void Log::Quarantine(const Status& damage) { impl_->Quarantine(damage); }

Status Log::SetKeys(std::shared_ptr<const KeyRing> keys) { return impl_->SetKeys(std::move(keys)); }

void Log::SetDurability(Durability durability) { impl_->SetDurability(durability); }

Status Log::GiveUp(const std::vector<NonceRange>& ranges) { return impl_->GiveUp(ranges); }

LogStats Log::Stats() const { return impl_->Stats(); }

void Log::Economize(std::optional<uint64_t> kept_free_bytes) { impl_->Economize(kept_free_bytes); }

void Log::TrimOnClose() { impl_->TrimOnClose(); }

void Log::EndSegment() { impl_->EndSegment(); }

Status Log::Close() { return impl_->Close(); }

bool Log::Pump() { return impl_->Pump(); }

}  // namespace clustor
