import { noFence } from '../../apply/fence.js'
import type { StateMachine } from '../../apply/state-machine.js'
import type { ClustorError } from '../../base/errors.js'
import { asIndex, asTerm, noReplica } from '../../base/ids.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { LogStatus, StageHistogram } from '../../wal/log-report.js'

/** The status of a partition that has no log and no replica id yet: an empty follower. */
export function pendingStatus(
  partition: string,
  machine: StateMachine,
  leaderlessMs: number,
  stopError: ClustorError | null,
): PartitionStatus {
  const troubles = stopError === null ? [] : [`stopped: ${stopError.code}: ${stopError.message}`]
  return {
    partition,
    machine: machine.kind ?? null,
    stateBytes: machine.stateBytes ?? null,
    replica: noReplica,
    role: stopError === null ? 'follower' : 'stopped',
    term: asTerm(0),
    leader: null,
    leaderlessMs,
    commitIndex: asIndex(0),
    appliedIndex: asIndex(0),
    durableIndex: asIndex(0),
    firstIndex: asIndex(1),
    lastIndex: asIndex(0),
    anchor: { index: asIndex(0), term: asTerm(0) },
    voters: [],
    configuration: { incoming: [], outgoing: [], learners: [], learnersNext: [], autoLeave: false },
    transferTarget: null,
    abstains: false,
    quiesced: false,
    leaseHeld: false,
    highRoundTrip: false,
    highRoundTripCount: 0,
    widenedTimeoutCount: 0,
    peers: [],
    pending: { waitingProposals: 0, inFlightProposals: 0, reads: 0, writes: 0 },
    flow: null,
    sessions: 0,
    fence: noFence,
    stalls: 0,
    log: emptyLogStatus(),
    diskFull: null,
    snapshots: null,
    why: stopError === null ? ['is waiting for its node to found or join the cluster'] : troubles,
    troubles,
  }
}

function emptyLogStatus(): LogStatus {
  const none: StageHistogram = { count: 0, totalUs: 0, maxUs: 0, p50Us: 0, p99Us: 0 }
  return {
    firstIndex: asIndex(1),
    lastIndex: asIndex(0),
    durableIndex: asIndex(0),
    segmentCount: 0,
    diskBytes: 0,
    pendingWrites: 0,
    pendingBytes: 0,
    cachedBytes: 0,
    blockCount: 0,
    entryCount: 0,
    segmentSyncs: 0,
    ledgerSyncs: 0,
    bytesWritten: 0,
    rotations: 0,
    lateSpares: 0,
    recycledSegments: 0,
    shortages: 0,
    syncInFlightMs: 0,
    stalledMs: 0,
    stalls: 0,
    scrub: { paused: false, coverageAgeMs: 0, verifiedBytes: 0, passes: 0, failures: 0 },
    quarantined: null,
    poisoned: null,
    anchor: null,
    stages: { queue: none, encode: none, write: none, sync: none, ledger: none },
  }
}
