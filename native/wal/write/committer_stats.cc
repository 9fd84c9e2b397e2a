#include <algorithm>

#include "wal/write/committer.h"

namespace clustor {

void Committer::Count(const Group& group, const GroupPlan& plan, const BuiltBlock& block,
                      const StageTimes& times) {
  {
    const MutexLock lock(&stats_mutex_);
    StageHistograms* stages = &stats_.stages;
    for (const QueuedWrite& queued : group) {
      AddSample(&stages->queue_wait, times.start - std::min(times.start, queued.queued_ns));
    }
    AddSample(&stages->encode, times.encoded - times.start);
    AddSample(&stages->write, times.written - times.encoded);
    AddSample(&stages->sync, times.synced - times.written);
    AddSample(&stages->ledger, times.proven - times.synced);
    ++stats_.blocks;
    ++stats_.segment_syncs;
    if (writer_.SyncsLedger()) ++stats_.ledger_syncs;
    stats_.sync_stalls += (times.synced - times.written > stall_ns_ ? 1u : 0u) +
                          (times.proven - times.synced > stall_ns_ ? 1u : 0u);
    stats_.bytes_written += block.bytes.bytes();
    stats_.frame_bytes_written += plan.frame_bytes;
    stats_.entries_written += plan.entry_count;
  }
  NoteState();
}

void Committer::NoteState() {
  const MutexLock lock(&stats_mutex_);
  stats_.last_index = end_.last_index;
  stats_.durable_index = end_.last_index;
  stats_.durable_term = end_.last_term;
  stats_.durable_block = chain_.block;
  stats_.durable_checksum = chain_.checksum;
  stats_.tail_segment = tail_.segment_seq();
  stats_.tail_offset = tail_.offset();
  const bool takes_entries = tail_.HasRoom(0) && !tail_.is_headroom();
  stats_.tail_free_bytes = takes_entries ? tail_.AllocatedRoomBytes() : 0;
  stats_.ledger_bytes = ledger_.used_bytes();
  stats_.ledger_switches = ledger_.switches();
  stats_.ledger_syncs += writer_.confirms() - stats_.confirms;
  stats_.confirms = writer_.confirms();
  unconfirmed_since_ns_ = writer_.UnconfirmedSinceNs();
  stats_.poisoned = !poison_.ok();
  if (stats_.poisoned) stats_.poison = poison_;
  stats_.quarantined = !quarantine_.ok();
  if (stats_.quarantined) stats_.quarantine = quarantine_;
}

void Committer::CountScrubbed(uint64_t bytes) {
  const MutexLock lock(&stats_mutex_);
  stats_.scrubbed_bytes += bytes;
}

LogStats Committer::Stats() const {
  LogStats stats;
  uint64_t unconfirmed_since_ns = 0;
  {
    const MutexLock lock(&stats_mutex_);
    stats = stats_;
    unconfirmed_since_ns = unconfirmed_since_ns_;
  }
  const uint64_t now_ns = env_->MonotonicNs();
  if (unconfirmed_since_ns != 0 && now_ns > unconfirmed_since_ns) {
    stats.unconfirmed_ns = now_ns - unconfirmed_since_ns;
  }
  stats.sync_in_flight_ns = sync_watch_.AgeNs(now_ns);
  stats.first_index = catalog_.first_index();
  stats.segments = catalog_.segments();
  stats.segment_bytes = catalog_.file_bytes();
  queue_.Depth(&stats.queued_writes, &stats.queued_bytes);
  return stats;
}

}  // namespace clustor
