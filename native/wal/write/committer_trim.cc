// Trimming: a log that will stay closed gives its preallocated space back to the file system
// (docs/reference/wal-segments.md, "Trimmed logs").
//
// No block is touched. Each step leaves a state that a full disk can leave too, so a crash between
// two of them loses nothing, and every release opens the log. The missing headroom tells the next
// open that the tail may have a hole.
#include "wal/write/committer.h"

namespace clustor {

namespace {

// Of the tail: for a vote, the entry of a new term, and a small write.
constexpr uint64_t kKeptBytes = 32 << 10;
// With less free space, a trimmed log preallocates nothing. Thousands of them may be opened on a
// full disk, and would take what was freed for their writes.
constexpr uint64_t kAmpleBytes = 4 << 20;

}  // namespace

// A step that fails only keeps its space, unless it poisons the log.
void Committer::Trim() {
  const MutexLock lock(&commit_mutex_);
  if (!starts_small_ || !poison_.ok() || !quarantine_.ok()) return;
  // The next writes need another segment, and so the spare or the headroom.
  if (!tail_.HasCurrentKeys()) return;
  if (!HasRoomWithoutSuccessor(kKeptBytes)) {
    if (MayPreallocate()) spares_.Prepare(nullptr);
    return;
  }
  if (!Confirm().ok()) return;
  if (MayPreallocate()) {
    if (!PoisonUnlessShortage(ledger_.Trim()).ok()) return;
    tail_.Fill(kKeptBytes);
  }
  while (spares_.GiveUpFile()) {
  }
  if (spares_.HasSuccessor()) return;
  [[maybe_unused]] const Status released = tail_.ReleaseEnd(kKeptBytes);
}

void Committer::DetectTrim() {
  if (!starts_small_ || spares_.HasSuccessor() || !HasRoomWithoutSuccessor(kKeptBytes)) return;
  is_trimmed_.store(true, std::memory_order_relaxed);
  tail_.ExpectHole(kKeptBytes);
}

bool Committer::MayPreallocate() {
  if (!is_trimmed_.load(std::memory_order_relaxed)) return true;
  const StatusOr<uint64_t> free_bytes = env_->FreeBytes(paths_.wal);
  if (free_bytes.ok() && *free_bytes < kAmpleBytes) return false;
  is_trimmed_.store(false, std::memory_order_relaxed);
  return true;
}

}  // namespace clustor
