// What recovery borrows from the committer of a log, and what it hands back.
#pragma once

#include <cstdint>

#include "wal/format/format.h"
#include "wal/store/catalog.h"
#include "wal/store/ledger.h"
#include "wal/store/segment_index.h"
#include "wal/store/spare.h"
#include "wal/write/group_plan.h"
#include "wal/write/segment_tail.h"

namespace clustor {

// The parts that recovery fills from a scan. They may be used only before Committer::Start.
struct LogParts {
  Ledger* ledger;
  SegmentTail* tail;
  Catalog* catalog;
  SpareStore* spares;
  SegmentIndexer* indexer;
};

// Where the log stands when the committer takes over from recovery.
struct CommitterStart {
  LogEnd end;
  ChainEnd chain;
  uint64_t end_segment = 0;   // Segment of the newest block, 0 when there is none.
  uint64_t next_counter = 0;  // Behind the crypto counters of the tail's blocks.
};

}  // namespace clustor
