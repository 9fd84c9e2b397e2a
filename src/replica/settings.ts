import { envelopeBytesMax } from '../apply/command.js'
import type { Options } from '../config/options.js'
import { tickCounts } from '../config/tick-counts.js'
import type { Timing } from '../config/tick-counts.js'
import type { CoreOptions } from '../raft/core-options.js'
import { storablePayloadBytes } from '../wal/storable-payload.js'
import type { BatchWindowLimits } from './proposals/batch-window.js'
import type { ProposalLimits } from './proposals/proposals.js'

/** The options that a replica reads. All of them have a row in src/config/options.ts. */
export type ReplicaSettings = Pick<
  Options,
  | keyof Timing
  | 'preVote'
  | 'checkQuorum'
  | 'loopStallMsMax'
  | 'syncStallMs'
  | 'diskLagMsMax'
  | 'promotionLagEntriesMax'
  | 'promotionRounds'
  | 'inflightMessagesMax'
  | 'inflightBytesMax'
  | 'appendBytesMax'
  | 'appendEntriesMax'
  | 'uncommittedBytesMax'
  | 'applyBytesMax'
  | 'segmentBytes'
  | 'encoding'
  | 'merkleLeaves'
  | 'payloadBytesMax'
  | 'proposalBytesMax'
  | 'proposalQueueMax'
  | 'admissionMs'
  | 'flowControl'
  | 'profile'
  | 'requestTimeoutMs'
  | 'sessionsMax'
  | 'sessionResultsMax'
  | 'snapshotLogBytes'
  | 'snapshotIntervalMs'
  | 'logKeepBytes'
  | 'snapshotStallMs'
  | 'snapshotBytesPerSecondMax'
  | 'retainLogMs'
  | 'retainLogBytes'
  | 'backupLagMs'
>

/** Most proposals in one batch. */
const batchCountMax = 16_384
/** Ticks between two looks at deadlines: a deadline is kept to within this. */
export const deadlineTicks = 5
/** Ticks between two attempts to write again what a full disk refused. */
export const diskRetryTicks = 10

/** How long open transactions may delay a planned transfer. Waiting writes keep most of their default timeout. */
export const graceMsDefault = 2_500

/** How old a leadership is, at least, when it is handed over on request. */
const leadershipMsMin = 750

/** The next run may take up to twice as long, but at most this much longer. */
const stallMarginMsMax = 10_000
const stallMemoryMs = 60_000

/** How much longer a follower waits after its leader has announced a stall, and for how long it does so. */
export const stallTicks = (
  durationMs: number,
  { tickMs }: Pick<ReplicaSettings, 'tickMs'>,
): [ticks: number, forTicks: number] => [
  Math.ceil((durationMs + Math.min(durationMs, stallMarginMsMax)) / tickMs),
  Math.ceil((durationMs + stallMemoryMs) / tickMs),
]

/** Largest proposal, bytes: with its envelope it must fit into an entry. */
export function proposalLimitBytes(
  settings: Pick<ReplicaSettings, 'payloadBytesMax' | 'proposalBytesMax'>,
): number {
  return Math.min(settings.proposalBytesMax, settings.payloadBytesMax - envelopeBytesMax)
}

/** Largest payload that executing a proposal may produce. It fits into any segment. */
export const executedLimitBytes = (settings: ReplicaSettings): number =>
  Math.min(proposalLimitBytes(settings), storablePayloadBytes(settings) - envelopeBytesMax)

/** How many proposals may wait. */
export const proposalLimits = (settings: ReplicaSettings): ProposalLimits => ({
  countMax: settings.proposalQueueMax,
  bytesMax: settings.uncommittedBytesMax,
  batchBytesMax: settings.appendBytesMax,
  batchCountMax,
})

type CoreTiming = Omit<CoreOptions, 'id' | 'voters' | 'random' | 'recovered'>

/** How many batches of proposals may be uncommitted. So few bytes that the core refuses none for being too many. */
export function batchWindowLimits(settings: ReplicaSettings): BatchWindowLimits {
  const { inflightMessagesMax, inflightBytesMax, uncommittedBytesMax } = settings
  const bytesMax = Math.min(inflightBytesMax, uncommittedBytesMax / 2)
  return { batchesMax: inflightMessagesMax, bytesMax }
}

/** The core's options from those of the configuration; durations become ticks, rounded up. */
export function coreOptions(settings: ReplicaSettings): CoreTiming {
  return {
    ...tickCounts(settings),
    preVote: settings.preVote,
    checkQuorum: settings.checkQuorum,
    promotionLagEntriesMax: settings.promotionLagEntriesMax,
    promotionRounds: settings.promotionRounds,
    appendBytesMax: settings.appendBytesMax,
    appendEntriesMax: settings.appendEntriesMax,
    inflightMessagesMax: settings.inflightMessagesMax,
    inflightBytesMax: settings.inflightBytesMax,
    uncommittedBytesMax: settings.uncommittedBytesMax,
    committedBytesMax: settings.applyBytesMax,
    leaderTicksMin: Math.ceil(leadershipMsMin / settings.tickMs),
    applyingBytesMax: 4 * settings.applyBytesMax,
  }
}
