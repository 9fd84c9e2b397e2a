// Recovery: makes a judged directory ready for writing (docs/reference/wal-recovery.md,
// "Cleanup").
#pragma once

#include "base/status.h"
#include "os/env.h"
#include "wal/recover/scan.h"
#include "wal/store/paths.h"
#include "wal/types.h"
#include "wal/write/handover.h"

namespace clustor {

// Acts on a scan whose verdict is OK: removes what is no part of the log, zeroes the torn tail,
// makes durable and proves what was not proven, makes the first ledger of a new log,
// and returns where the committer starts. Idempotent: a crash anywhere in it leaves a directory
// that recovers the same.
StatusOr<CommitterStart> Recover(Env* env, const LogPaths& paths, DirectoryScan* scan,
                                 const LogParts& parts);

// What a scan says in the terms of the report; moves the entry columns out of it.
void FillReport(DirectoryScan* scan, RecoveryReport* report);

}  // namespace clustor
