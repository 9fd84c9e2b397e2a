// The part of the tamper matrix that changes a large block of an open log after its first read.
#pragma once

#include "tamper.h"

namespace clustor::test {

// Here *refused* means that a read of one entry fails with kLogCorrupt, and *harmless* that none
// does. In both cases every other read returns the true entry.
void TamperWithOpenLogs(TamperResult* result);

}  // namespace clustor::test
