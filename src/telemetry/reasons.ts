import { formatBytes } from '../config/units.js'
import type { Reason } from './explanations.js'
import { throttleReasons } from '../flow/throttle.js'
import { controlReasons } from './control-reasons.js'
import type { Facts, LagFacts, SlowWriteFacts } from './facts.js'
import { inPartitions, row, when } from './reason-row.js'
import type { ReasonRow } from './reason-row.js'

const mib = 1024 * 1024
/** Free space below which a node is told to be short of it: a few segments, or a twentieth of a small disk. */
const freeBytesMin = 1024 * mib
const lagMsMax = 250
const syncMsMax = 20
const dayMs = 86_400_000
/** Committed entries that may wait for a state machine before it is worth a word. */
const unappliedMax = 10_000
/** A replica that lacks more than this needs help, or a snapshot; one that lacks less catches up. */
const transientLagBytesMax = 64 * mib

/** Every reason for which something is not as it should be: how it is found, said and mended. Status, readiness, `clustor why`, the help of
 *  refusals and docs/reference/reasons.md all read this table. */
export const reasonTable = {
  starting: row({
    meaning: 'The node has not found its cluster, or not opened its partitions yet.',
    check: 'lifecycle',
    errors: [],
    find: ({ startWaitsFor, opening, node }) =>
      when(startWaitsFor !== null && opening.length === 0, node, { startWaitsFor }),
    sentence: ({ startWaitsFor }, node) => `${node} has not started: ${startWaitsFor}`,
    help: 'A new cluster needs all its founders at once: `clustor status`. A node that waits for an invitation needs `clustor nodes add`.',
  }),
  stopping: row({
    meaning: 'The node was told to stop.',
    check: 'lifecycle',
    errors: ['ERR_CLOSED'],
    find: ({ isStopping, node }) => when(isStopping, node, {}),
    sentence: (_, node) => `${node} is stopping and hands over what it leads`,
    help: 'Send traffic to another node: `clustor status` shows who leads now.',
  }),
  'partition-opening': row({
    meaning: 'A partition is being opened.',
    check: 'partitions',
    errors: ['ERR_PARTITION_UNKNOWN'],
    find: ({ opening }) => opening.map((subject) => ({ subject, evidence: { subject } })),
    sentence: ({ subject }, node) =>
      `${node} opens ${subject}: it looks for the others and reads its log`,
    help: 'Wait; when it lasts, see that the other members run: `clustor status`.',
  }),
  'partition-repairing': row({
    meaning:
      'The log of a partition was damaged here, and is being replaced by a copy from the others.',
    check: null,
    errors: ['ERR_LOG_QUARANTINED', 'ERR_LOG_CORRUPT', 'ERR_SNAPSHOT_CORRUPT'],
    find: ({ repairing }) =>
      repairing.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, damage, obstacle }, node) =>
      `${node} replaces what it held of ${partition} (${damage})${obstacle === null ? '' : `, and waits: ${obstacle}`}`,
    help: 'Nothing, while the number of entries that it lacks falls: `clustor repair`. Look at the disk of that machine, which has lost what it had stored.',
  }),
  'partition-stopped': row({
    meaning: 'A partition takes part in nothing any more: its log or its state machine failed.',
    check: 'disks',
    errors: ['ERR_LOG_POISONED', 'ERR_APPLY_FAULT'],
    find: inPartitions((partition) => partition.stopped),
    sentence: ({ partition, value }, node) => `${partition} stopped on ${node}: ${value}`,
    help: 'Look at the log with `clustor log verify DATA_DIR`; the others go on, and a node that starts with an empty directory is filled by them.',
  }),
  'no-leader': row({
    meaning: 'A partition knows no leader.',
    check: 'partitions',
    errors: ['ERR_NOT_LEADER', 'ERR_PROPOSAL_LOST', 'ERR_UNAVAILABLE'],
    find: inPartitions(({ leader, stopped, term }) => ((leader ?? stopped) === null ? term : null)),
    sentence: ({ partition, value }, node) =>
      `${node} knows no leader of ${partition} in term ${value}`,
    help: 'See that a majority of the members runs: `clustor status`. When it is lost for good: `clustor recover compare`.',
  }),
  'disk-full': row({
    meaning: 'A log takes no writes for want of space.',
    check: 'disks',
    errors: ['ERR_DISK_FULL', 'ERR_QUOTA_EXCEEDED', 'ERR_TOO_MANY_FILES'],
    find: inPartitions(({ diskFull }) => diskFull),
    sentence: ({ partition, value }, node) => `${partition} takes no writes on ${node}: ${value}`,
    help: 'Make space; it goes on by itself. `clustor log compact --partition PARTITION` frees what a snapshot covers.',
  }),
  'disk-stalled': row({
    meaning: 'A sync has not ended within `syncStallMs`.',
    check: null,
    errors: [],
    find: inPartitions(({ stalledMs }) => (stalledMs > 0 ? Math.round(stalledMs) : null)),
    sentence: ({ partition, value }, node) =>
      `${partition} waits for the disk of ${node}, which has not answered for ${value} ms`,
    help: 'Look at the disk of that machine (`dmesg`, `iostat`); another node leads when it lasts: `clustor status`.',
  }),
  'disk-space': row({
    canWait: true,
    meaning: 'Less than 1 GiB, or a twentieth of a small disk, is free.',
    check: null,
    errors: [],
    find: ({ disk, node }) =>
      when(disk !== null && disk.freeBytes < Math.min(freeBytesMin, disk.totalBytes / 20), node, {
        freeBytes: disk?.freeBytes ?? 0,
      }),
    sentence: ({ freeBytes }, node) =>
      `${node} has ${formatBytes(Math.floor(freeBytes / mib) * mib)} left for its data`,
    help: 'Make space before writes are refused. `clustor log compact` frees what a snapshot covers.',
  }),
  'disk-slow': row({
    meaning: 'The syncs of the logs take more than 20 ms on average.',
    check: null,
    errors: [],
    find: ({ syncMs, node }) => when(syncMs > syncMsMax, node, { syncMs }),
    sentence: ({ syncMs }, node) => `The disk of ${node} takes ${syncMs} ms for a sync on average`,
    help: 'Measure it there with `clustor bench fsync`, and put `walDir` on a faster one.',
  }),
  'disk-unsafe': row({
    meaning: 'A file system of the node is mounted so that a sync does not reach the device.',
    check: null,
    errors: [],
    find: ({ unsafeMounts, node }) => unsafeMounts.map((evidence) => ({ subject: node, evidence })),
    sentence: ({ mountPoint, option }, node) =>
      `${node} may lose acknowledged writes when the power fails: ${mountPoint} is mounted with ${option}`,
    help: 'Mount it without that option and restart the node; `clustor bench fsync` shows what a real sync costs.',
  }),
  'slow-writes': row({
    meaning: 'A write of the last minute took longer than `slowMs`.',
    check: null,
    errors: ['ERR_TIMEOUT'],
    find: ({ slowWrites }) =>
      slowWrites.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: slowSentence,
    help: 'Compare the disks of the nodes with `clustor bench append`, and `clustor_proposal_stage_ms` by stage.',
    helpOf: ({ stage }) =>
      stage === 'apply'
        ? 'Make `apply` cheaper, or spread the writes over more partitions: `clustor partitions create NAME`.'
        : null,
  }),
  overloaded: row({
    meaning: 'A leader refused writes within the last minute, because they would have been late.',
    check: null,
    errors: ['ERR_BUSY'],
    find: ({ refusedWrites }) =>
      refusedWrites
        .filter(({ reason }) => reason !== 'TenantQuota')
        .map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, count, reason, entriesPerSecond, pidShare }, node) =>
      `${partition} refused ${count} writes on ${node}: ${entriesPerSecond} a second get done, and most of the time is that of ${throttleReasons[reason]}${pidShare === undefined ? '' : `; the PID loop leaves ${Math.round(100 * pidShare)} % of the queue`}`,
    help: 'Clients that wait for `retryAfterMs` come through. When it lasts, spread the writes over more partitions (`clustor partitions create NAME`), or give the slowest part a faster machine.',
  }),
  'tenant-over-rate': row({
    meaning:
      'Writes of a tenant were refused within the last minute, because it had used up its rate.',
    check: null,
    errors: [],
    find: ({ refusedWrites }) =>
      refusedWrites
        .filter(({ reason }) => reason === 'TenantQuota')
        .map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, count, tenant }) =>
      `${tenant ?? 'A tenant'} has used up its rate on ${partition}: ${count} writes were refused`,
    help: 'Let the tenant send less, or raise its `perSecondMax`: check the file with `clustor start --config FILE --validate`, and restart the nodes in turn.',
  }),
  ...controlReasons,
  'state-machine-behind': row({
    meaning: 'A state machine lacks 10,000 committed entries or more.',
    check: null,
    errors: [],
    find: inPartitions(({ unapplied }) => (unapplied >= unappliedMax ? unapplied : null)),
    sentence: ({ partition, value }, node) =>
      `The state machine of ${partition} on ${node} has ${value} committed entries before it`,
    help: 'Wait after a start, while `clustor status` shows that it catches up; else its `apply` takes too long: `clustor_proposal_stage_ms` of the stage apply says how long.',
  }),
  'node-unreachable': row({
    meaning: 'There is no connection to another node.',
    check: null,
    errors: ['ERR_CONNECTION_LOST'],
    find: ({ unreachable }) =>
      unreachable.map((evidence) => ({ subject: evidence.node, evidence })),
    sentence: ({ node: other, address, error }, node) =>
      `${node} does not reach ${other} at ${address}: ${error}`,
    help: 'Start that node (`clustor start --config FILE`), or let the address through.',
  }),
  'replica-silent': row({
    meaning: 'A leader hears nothing of a replica.',
    check: null,
    errors: [],
    find: inPartitions(({ silent }) => (silent.length > 0 ? silent.join(' and ') : null)),
    sentence: ({ partition, value }, node) =>
      `The leader of ${partition}, ${node}, hears nothing of ${value}`,
    help: 'Start it again (`clustor start --config FILE`); until then fewer further losses are survived.',
  }),
  'replica-behind': row({
    meaning:
      'A replica lacks 10,000 entries or more. Its lag is `Structural` when that is more than 64 MiB or takes a snapshot, else `Transient`.',
    check: null,
    errors: [],
    find: ({ partitions }) =>
      partitions.flatMap(({ partition, behind }) =>
        behind.map((lag) => ({
          subject: partition,
          evidence: { ...lag, partition, lagClass: lagClassOf(lag) },
        })),
      ),
    sentence: ({ node, entries, partition, lagClass }) =>
      `${node} lacks ${entries} entries of ${partition} (lag class ${lagClass})`,
    help: 'Wait while `clustor status` shows that it catches up; else look at the disk and the network of that node.',
  }),
  'snapshot-failed': row({
    canWait: true,
    meaning: 'The last snapshot of a partition failed.',
    check: null,
    errors: [],
    find: inPartitions(({ snapshotError }) => snapshotError),
    sentence: ({ partition, value }, node) =>
      `No snapshot of ${partition} could be taken on ${node}, and its log grows: ${value}`,
    help: 'Mend the cause, then take one with `clustor snapshot create --partition PARTITION`.',
  }),
  'snapshots-paused': row({
    meaning: 'Somebody has paused the snapshots of a partition on this node.',
    check: null,
    errors: [],
    find: inPartitions(({ snapshotsPaused }) => snapshotsPaused),
    sentence: ({ partition, value }, node) =>
      `Snapshots of ${partition} are paused on ${node}, and its log grows: ${value}`,
    help: 'Enable them at `/admin/snapshot-throttle`, or take one with `clustor snapshot create --partition PARTITION`.',
  }),
  'backup-failed': row({
    meaning: 'The last round of the backup of a partition failed.',
    check: null,
    errors: ['ERR_BACKUP_FOREIGN', 'ERR_BACKUP_UNAVAILABLE'],
    find: inPartitions(({ backupError }) => backupError),
    sentence: ({ partition, value }, node) => `${node} cannot back up ${partition}: ${value}`,
    help: 'Mend the cause, then try it with `clustor backup create --partition PARTITION`.',
  }),
  'event-loop-lag': row({
    meaning: 'The event loop was more than 250 ms late within the last minute.',
    check: null,
    errors: [],
    find: ({ eventLoopLagMs, node }) =>
      when(eventLoopLagMs > lagMsMax, node, { lagMs: eventLoopLagMs }),
    sentence: ({ lagMs }, node) =>
      `The event loop of ${node} was up to ${lagMs} ms late within the last minute`,
    help: 'Let others lead with `clustor nodes drain NODE`. Move heavy work to a worker thread, or give the node one of its own: docs/guide/threads.md.',
  }),
  'certificate-ends': row({
    meaning: "The node's certificate ends within 7 days.",
    check: 'certificate',
    errors: [],
    find: ({ certificateMs, node }) =>
      when(certificateMs !== null && certificateMs < 7 * dayMs, node, {
        leftMs: certificateMs ?? 0,
      }),
    sentence: ({ leftMs }, node) =>
      leftMs <= 0
        ? `The certificate of ${node} has ended`
        : `The certificate of ${node} ends in ${Math.floor(leftMs / dayMs)} days`,
    help: 'Issue another one in its place: `clustor security issue --ca CA_DIR --as node/NODE --out IDENTITY_DIR`. The node takes it without a restart.',
  }),
  'no-certificates': row({
    canWait: true,
    meaning: '`insecure` is set.',
    check: null,
    errors: [],
    find: ({ isInsecure, node }) => when(isInsecure, node, {}),
    sentence: (_, node) => `${node} lets everybody in who reaches its addresses: insecure is set`,
    help: 'Give it certificates: `clustor security init-ca --cluster NAME --out ca`, then `clustor security issue`.',
  }),
  'risky-options': row({
    canWait: true,
    meaning: 'An option is set by which an acknowledged write can be lost.',
    check: null,
    errors: [],
    find: ({ riskyOptions, node }) =>
      when(riskyOptions.length > 0, node, { options: riskyOptions.join(' and ') }),
    sentence: ({ options }, node) =>
      `${node} may lose acknowledged writes when the power fails: ${options} is set`,
    help: 'Unless the data can be had again, remove the option, check the file with `clustor start --config FILE --validate`, and restart the node.',
  }),
} as const

export type ReasonCode = keyof typeof reasonTable
export const reasonCodes = Object.keys(reasonTable) as ReasonCode[]

/** A reason of the table. */
export interface NodeReason extends Reason {
  readonly code: ReasonCode
}

/** Everything that is not as it should be. */
export function explain(facts: Facts): readonly NodeReason[] {
  return reasonCodes.flatMap((code) =>
    reasonsOf(code, reasonTable[code] as ReasonRow<object>, facts),
  )
}

/** Of a refusal: what helps; null for those that say it themselves. */
export function helpFor(code: string): string | null {
  const rows: readonly Pick<ReasonRow<object>, 'errors' | 'help'>[] = Object.values(reasonTable)
  return rows.find(({ errors }) => errors.some((error) => error === code))?.help ?? null
}

const reasonsOf = (
  code: ReasonCode,
  { find, sentence, help, helpOf, canWait }: ReasonRow<object>,
  facts: Facts,
): readonly NodeReason[] =>
  find(facts).map(({ subject, evidence }) => ({
    code,
    subject,
    sentence: asSentence(sentence(evidence, facts.node)),
    help: (helpOf?.(evidence) ?? help).replace(/NODE|PARTITION/g, (word) =>
      word === 'NODE' ? facts.node : subject,
    ),
    ...(canWait && { canWait }),
    evidence: { ...evidence },
  }))

const lagClassOf = ({ bytes, needsSnapshot }: LagFacts): 'Transient' | 'Structural' =>
  bytes <= transientLagBytesMax && !needsSnapshot ? 'Transient' : 'Structural'

const asSentence = (text: string): string => (text.endsWith('.') ? text : `${text}.`)

/** `A write to orders took 412 ms, 398 ms of them for the disk of n2`. */
export function slowSentence({
  partition,
  durationMs,
  stageMs,
  node,
  ...write
}: SlowWriteFacts): string {
  return `A write to ${partition} took ${durationMs} ms, ${stageMs} ms of them for ${awaited(write)} of ${node}`
}

function awaited({ stage, isDisk }: Pick<SlowWriteFacts, 'stage' | 'isDisk'>): string {
  if (isDisk) return 'the disk'
  if (stage === 'quorum') return 'the answer'
  return stage === 'queue' ? 'the full queue' : 'the state machine'
}
