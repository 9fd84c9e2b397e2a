// The values that the parts of the log exchange with each other and with its caller.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/slab.h"
#include "base/status.h"

namespace clustor {

// The part of Raft's state that must be durable before a message rests on it.
struct HardState {
  uint64_t term = 0;
  uint64_t vote = 0;  // Replica id, 0: none.
  uint64_t commit_index = 0;
  friend bool operator==(const HardState&, const HardState&) = default;
};

// Where a log begins exactly, and the values of its owner.
struct LogMetadata {
  uint64_t first_index = 1;       // Entries below are gone, even where a segment still holds them.
  uint64_t previous_term = 0;     // Of the entry before first_index; 0: unknown.
  std::vector<std::byte> values;  // Not interpreted here.
  friend bool operator==(const LogMetadata&, const LogMetadata&) = default;
};

// A run of neighbouring entries of one term and one kind.
struct EntryRun {
  uint64_t term = 0;
  uint8_t kind = 0;
  uint64_t count = 0;
  friend bool operator==(const EntryRun&, const EntryRun&) = default;
};

// Contiguous entries without their bytes, as columns. Empty when last_index + 1 == first_index.
struct FrameRange {
  uint64_t first_index = 0;
  uint64_t last_index = 0;
  std::vector<EntryRun> runs;          // Counts add up to byte_lengths.size().
  std::vector<uint32_t> byte_lengths;  // Whole frame bytes per entry, in index order.
};

// Entries to append: frames back to back, as EncodeFrame made them or ParseFrames accepted them.
// The log does not check their CRCs again.
struct FrameBatch {
  Slab bytes;
  std::vector<uint32_t> byte_lengths;  // Per frame; adds up to bytes.bytes().
  uint64_t first_index = 0;
  uint64_t last_index = 0;  // first_index + byte_lengths.size() - 1.
  uint64_t last_term = 0;   // Term of the last entry.
};

// One atomic write; its parts apply in this order.
struct Write {
  std::optional<HardState> hard_state;
  std::optional<uint64_t>
      truncate_from;                 // Entries at and above go (truncateSuffix). Must lie above
                                     // the durable commit index and not above last index + 1.
  std::optional<FrameBatch> frames;  // First index = last index + 1 after the truncation.
  // Replaces the log's metadata. Its first index is at most the last index + 1 after this write.
  std::optional<LogMetadata> metadata;
  // Drops all entries and keeps the hard state; the next entry gets this index, which must lie
  // above the commit index. Such a write has no other part than metadata that begins there, which
  // it must have if the log has any.
  std::optional<uint64_t> reset_to;
  // Completion::shortages of the newest completion that the submitter had heard of. One that is
  // on its way is about a write that this one was built on: then this one fails with it.
  uint64_t shortages_heard = UINT64_MAX;
};

// The outcome of a range of writes: those after the previous completion, up to through_sequence.
struct Completion {
  uint64_t through_sequence = 0;
  Status status;
  uint64_t durable_index = 0;  // Last durable entry after these writes.
  uint64_t durable_term = 0;   // Its term.
  uint64_t shortages = 0;      // How many times writes have failed for want of space, so far.
};

class CompletionSink {
 public:
  virtual ~CompletionSink() = default;
  // Called once per commit group that succeeded and once per run of failures, in sequence order,
  // from the thread that commits (or the one in Pump or Close), with no lock held. Must not call
  // Close.
  virtual void OnComplete(Completion completion) = 0;
};

// What recovery found and did.
struct RecoveryReport {
  HardState hard_state;
  std::optional<LogMetadata> metadata;
  // All readable entries; first_index > last_index when none. Without LogOptions::recover_entries
  // it has no lengths.
  FrameRange entries;
  uint64_t valid_block = 0;         // v: number of the last block of the valid chain.
  uint64_t proven_block = 0;        // d: number of the newest block that the ledger proves.
  uint64_t proven_index = 0;        // Index in the newest entry record of the ledger.
  uint64_t torn_bytes_dropped = 0;  // Bytes after the valid tail that were zeroed.
  uint64_t unproven_blocks = 0;     // Valid blocks past d: made durable and proven.
  uint64_t ledger_records = 0;
  uint64_t ledger_records_bad = 0;  // Records that do not verify (a torn last one, or rot).
  uint64_t segments = 0;
  uint64_t segments_removed = 0;  // Half-made segments, and ones below the recorded prefix.
  uint64_t bytes_scanned = 0;
  uint64_t tail_segment = 0;
  uint64_t tail_offset = 0;
  uint64_t incarnation = 0;          // From identity.json.
  bool created = false;              // The directory held no log before.
  uint64_t scan_ns = 0;              // Reading and verifying.
  uint64_t repair_ns = 0;            // Dropping the torn tail, proving, making files.
  bool boot_record_written = false;  // boot_record.json says all this; false: it could not be.
};

// Verified frames read back, back to back.
struct FrameRead {
  FrameRange range;
  std::span<const std::byte> frames;  // In the memory that the caller has given, or else `bytes`.
  Slab bytes;
};

// What wants room in the tail and in the ledger. The last room of both is for writes without
// entries: on a full disk a replica can still vote, and cut its log.
enum class RoomFor : uint8_t { kEntries, kState };

// The status of a failure after which the log promises nothing any more, whatever its errno: a sync
// that failed, or a write that could not be taken back.
inline Status Poisoned(const Status& why) {
  if (why.code() == StatusCode::kLogPoisoned) return why;
  // As final, and its own code says more: the kernel gave the file system up.
  if (why.code() == StatusCode::kReadOnlyFilesystem) return why;
  if (why.code() == StatusCode::kDirectoryLost) return why;
  StatusDetails details = why.details();
  details.message = "the log takes no more writes: " + details.message;
  return Status(StatusCode::kLogPoisoned, std::move(details));
}

}  // namespace clustor
