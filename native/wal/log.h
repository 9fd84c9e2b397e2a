// Log: the durable log of one partition. The only header the binding needs.
//
// Threads: every method may be called from any thread, unless it says otherwise. Submit, Stats,
// ReadIfCached and hard_state never wait for the disk. Open, Read, TruncatePrefix and Close do.
// Order: writes become durable, and complete, in the order of Submit.
// Promise: a write that completed OK is on stable storage: its block was synced in its segment,
// then its proof was synced in the ledger (docs/reference/wal-ledger.md, "Write order"). A write
// that failed with ERR_DISK_FULL, ERR_QUOTA_EXCEEDED, ERR_TOO_MANY_FILES, ERR_TOO_LARGE,
// ERR_INVALID_ARGUMENT or ERR_CLOSED left nothing behind. One that failed with any other code may
// or may not be found when the log is opened again.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/slab.h"
#include "base/status.h"
#include "os/env.h"
#include "wal/format/frame.h"
#include "wal/options.h"
#include "wal/read/prove.h"
#include "wal/read/scrub.h"
#include "wal/stats.h"
#include "wal/store/nonce_plan.h"
#include "wal/types.h"
#include "wal/write/committer_pool.h"

namespace clustor {

class Log {
 public:
  // Opens or creates the log and recovers it. Blocks for as long as the log takes to read.
  // env, pool and sink outlive the log. pool may be null: then nothing runs by itself and the
  // caller drives the log with Pump (tests, simulation). Errors: kLocked (owner_pid),
  // kIdentityMismatch, kNotWritable (path, errno), kUnsafeFileSystem (path), kFormatNewer,
  // kCodecMismatch, kLogCorrupt (segment, offset, index range; nothing was changed),
  // kInvalidArgument (options), kDiskFull and other codes of failed system calls.
  static StatusOr<std::unique_ptr<Log>> Open(Env* env, LogOptions options, CommitterPool* pool,
                                             CompletionSink* sink);
  // Closes when Close was not called; see there.
  ~Log();
  Log(const Log&) = delete;
  Log& operator=(const Log&) = delete;

  // What Open found. Constant; ReleaseRecoveredEntries frees the columns once they were taken over.
  const RecoveryReport& recovery() const;
  void ReleaseRecoveredEntries();

  // Queues a write and returns its sequence number: 1, 2, 3, ... Returns 0, and completes nothing,
  // when the log was closed. The queue is not bounded here: the caller bounds what it has in
  // flight. Completes with kTooLarge (a frame over payload_bytes_max, or a write that no segment
  // can hold), kInvalidArgument (not contiguous, truncation of committed entries), kDiskFull and
  // the other shortages: this write and all that were submitted before its failure was heard of
  // (Write::shortages_heard) fail, the log continues after its last good entry; kLogPoisoned: an
  // earlier write or sync failed for good; kReadOnlyFilesystem: likewise, for the file system takes
  // no more writes; kDirectoryLost: likewise, for the log's files were removed or replaced.
  uint64_t Submit(Write write);
  // As Submit, but nobody is woken for it: CommitThrough follows.
  uint64_t SubmitQuietly(Write write);
  // Returns when the write of this sequence number, and with it every earlier one, has completed
  // and the sink has heard of it. Commits on the calling thread as far as no other is at it; so it
  // blocks for as long as the disk takes. REQUIRES: the write was submitted, no Close before it
  // returns.
  void CommitThrough(uint64_t sequence);

  // Reads entries first_index .. last_index from disk, verified, whole frames, at most bytes_max of
  // them but always at least one entry. Only durable entries can be read. A read that begins where
  // another has stopped may get bytes that the other has fetched and verified. The frames are put
  // into `memory` if they fit.
  // Errors: kIndexCompacted below first_index(), kIndexOutOfRange above the last durable entry,
  // kLogCorrupt (segment, offset) when the bytes no longer verify.
  StatusOr<FrameRead> Read(uint64_t first_index, uint64_t last_index, uint64_t bytes_max,
                           std::span<std::byte> memory = {});
  // Reads one entry as Read does, if that is quick and needs no wait for the disk. Otherwise, and
  // after any failure, it returns nothing: Read then gives the entry or the error, and keeps the
  // segment open for the next call of this method.
  std::optional<FrameRead> ReadIfCached(uint64_t index);
  // A guess at the bytes that a read of so many entries returns. Never waits.
  uint64_t EstimateReadBytes(uint64_t entry_count, uint64_t bytes_max) const;

  // Calls `use` with the frames of a submitted write, unless it has completed. Submit waits
  // meanwhile, and the frames are valid for that call only.
  void WithQueuedFrames(uint64_t sequence,
                        const std::function<void(std::span<const std::byte>)>& use) const;

  // Proves that the entry is part of its segment: with the leaf, path and root of the tree over the
  // entries of that segment that are live and durable at this moment. Reads the whole segment.
  // With leaf_count, the tree covers only so many of them, from the first on.
  // Errors: as Read, and kCryptoUnavailable.
  StatusOr<EntryProof> Prove(uint64_t index, std::optional<uint64_t> leaf_count = {});
  // The root of that tree for any segment; that of a sealed segment only changes when a truncation
  // reaches into it. Errors: kIndexOutOfRange when the log has no such segment, kLogCorrupt,
  // kCryptoUnavailable.
  StatusOr<SegmentRoot> MerkleRoot(uint64_t segment_seq, std::optional<uint64_t> leaf_count = {});

  // Removes whole segments whose entries all lie below `before`; durable on return. Entries of a
  // segment that is only partly below stay readable, and so do all from keep_from_segment on. A log
  // with metadata keeps the entries from its first index on, and the segment of the newest record.
  Status TruncatePrefix(uint64_t before, uint64_t keep_from_segment = UINT64_MAX);

  // Gives preallocated space back to the file system: most of a long ledger, and then the unused
  // end of the newest segment, except for `kept_bytes`. Later writes there need free space. A
  // system without holes fails the second step, which changes nothing.
  Status ReleaseUnused(uint64_t kept_bytes);

  // Verifies about bytes_max bytes of what the disk holds of the durable log, at least one block,
  // and moves the cursor, which starts as ScrubCursor(). Segments that are removed meanwhile are
  // passed over. Blocks for as long as reading takes; one call at a time per cursor. Errors:
  // kLogCorrupt (segment, offset, indexes) for damage, which also quarantines the log: the cursor
  // then goes on behind the segment. kIo and its kin for failed reads, which do not.
  StatusOr<ScrubStep> Scrub(ScrubCursor* cursor, uint64_t bytes_max);

  // Takes the log out of use for writing, for damage that was found in it: writes and
  // TruncatePrefix fail with kLogQuarantined and the place of the damage; reads of what verifies go
  // on. Until the log is closed: the next Open judges for itself. The first call counts.
  void Quarantine(const Status& damage);

  // Rotates the keys while the log runs: the next write begins a segment under the active epochs of
  // this ring, unless they are those of the tail; segments that are there keep theirs and are read
  // with the ring. Null, or a ring whose active dek is 0, ends encryption. The log holds no other
  // ring afterwards. On failure nothing changes. Errors: kKeyUnknownEpoch (an epoch that a segment
  // needs is not in the ring), kKeyWrong (the tail was written with another key of its epoch),
  // kCryptoUnavailable, kLogPoisoned, kLogQuarantined, kClosed.
  Status SetKeys(std::shared_ptr<const KeyRing> keys);

  // Changes whether queued writes share a sync. Recovery does not depend on the mode, so the ledger
  // keeps the one that the log was opened with.
  void SetDurability(Durability durability);

  // Records that nobody will use these crypto counters of other segments: durable on return, for
  // people and tools; nothing reads it back. Errors: kLogPoisoned, and the shortages.
  Status GiveUp(const std::vector<NonceRange>& ranges);

  // A snapshot; counters of one call belong together as far as one group is concerned.
  LogStats Stats() const;

  // For a disk that is short of space: removes the spares, and makes short segments as long as they
  // leave so many bytes free. An empty value ends that. REQUIRES: the log has not been closed.
  void Economize(std::optional<uint64_t> kept_free_bytes);
  // Close then leaves a log that starts small with little more than its blocks: see
  // wal/write/committer_trim.cc. REQUIRES: the log has not been closed.
  void TrimOnClose();
  // The next write with entries begins a new segment if there is space for one, so that a prefix
  // truncation can remove the present tail. REQUIRES: the log has not been closed.
  void EndSegment();

  // Commits what is queued, stops, releases the lock. Writes that cannot be committed complete with
  // kClosed or their own failure before Close returns. Idempotent. Returns the poison, if any.
  // Not to be called from OnComplete.
  Status Close();

  // Runs at most one commit group and one background job on the calling thread; true when there was
  // something to do. REQUIRES: opened without a pool.
  bool Pump();

 private:
  class Impl;
  explicit Log(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace clustor
