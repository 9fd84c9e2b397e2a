import { formatBytes } from '../config/units.js'
import type { Reason } from './explanations.js'
import { throttleReasons } from '../flow/throttle.js'
import { controlReasons } from './control-reasons.js'
import { copyReasons } from './copy-reasons.js'
import { divergenceReasons } from './divergence-reasons.js'
import { overrideReasons } from './override-reasons.js'
import type { Facts, LagFacts, SlowWriteFacts } from './facts.js'
import { peerReasons } from './peer-reasons.js'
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
  ...copyReasons,
  ...divergenceReasons,
  starting: row({
    meaning: 'The node has not found its cluster, or not opened its partitions yet.',
    check: 'lifecycle',
    errors: [],
    find: ({ startWaitsFor, opening, node }) =>
      when(startWaitsFor !== null && opening.length === 0, node, { startWaitsFor }),
    sentence: ({ startWaitsFor }, node) => `${node} has not started: ${startWaitsFor}`,
    help: 'A new cluster needs all its founders running at once; check with `clustor status`. A node waiting for an invitation needs `clustor nodes add`.',
  }),
  stopping: row({
    meaning: 'The node is shutting down.',
    check: 'lifecycle',
    errors: ['ERR_CLOSED'],
    find: ({ isStopping, node }) => when(isStopping, node, {}),
    sentence: (_, node) => `${node} is stopping and transferring leadership`,
    help: 'Send traffic to another node: `clustor status` shows who leads now.',
  }),
  'partition-opening': row({
    meaning: 'A partition is being opened.',
    check: 'partitions',
    errors: ['ERR_PARTITION_UNKNOWN'],
    find: ({ opening }) => opening.map((subject) => ({ subject, evidence: { subject } })),
    sentence: ({ subject }, node) =>
      `${node} is opening ${subject}: contacting its peers and reading the log`,
    help: 'Wait. If it persists, check that the other members are running: `clustor status`.',
  }),
  ...peerReasons,
  'partition-repairing': row({
    meaning:
      'A corrupt, missing or outdated replica is being replaced with a copy from the others.',
    check: null,
    errors: ['ERR_LOG_QUARANTINED', 'ERR_LOG_CORRUPT', 'ERR_SNAPSHOT_CORRUPT'],
    find: ({ repairing }) =>
      repairing.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, damage, obstacle }, node) =>
      `${node} is repairing its replica of ${partition} (${damage})${obstacle === null ? '' : `, but is blocked: ${obstacle}`}`,
    help: "The repair is automatic; follow it with `clustor repair`. If the replica was corrupt, check that machine's disk.",
    helpOf: ({ obstacle }) =>
      obstacle === null
        ? null
        : 'Delete nothing. If you moved or replaced the directory, put it back and restart the node. If the partition has other replicas, start their nodes; if too few are intact, `clustor why` names the copy to continue from. Otherwise stop the node and continue from an old or salvaged copy with `clustor recover force DATA_DIR/PARTITION`, or restore a backup: `--as replace`, or `--as clone` for `_control`.',
  }),
  'apply-failed': row({
    meaning: 'A replica has stopped because its state machine threw an error.',
    check: 'disks',
    errors: ['ERR_APPLY_FAULT'],
    find: inPartitions(({ stopped, isApplyFault }) => (isApplyFault === true ? stopped : null)),
    sentence: ({ partition, value }, node) => `${partition} stopped on ${node}: ${value}`,
    help: 'Deploy a fixed `apply` on every node and restart them with their data. Do not wipe any data directory: the log is intact, and every replica would fail on the same entry. `clustor log dump DATA_DIR/PARTITION` shows the entry.',
  }),
  'partition-stopped': row({
    meaning: 'A replica has stopped because its log failed.',
    check: 'disks',
    errors: ['ERR_LOG_POISONED'],
    find: inPartitions(({ stopped, isApplyFault }) => (isApplyFault === true ? null : stopped)),
    sentence: ({ partition, value }, node) => `${partition} stopped on ${node}: ${value}`,
    help: 'Fix the cause, check the log with `clustor log verify DATA_DIR`, and restart the node with its data. Delete nothing: this may be the last copy, and a corrupt one is replaced automatically if the others can supply it.',
  }),
  'no-leader': row({
    meaning: 'A partition has no known leader.',
    check: 'partitions',
    errors: ['ERR_NOT_LEADER', 'ERR_PROPOSAL_LOST', 'ERR_UNAVAILABLE'],
    find: inPartitions(({ leader, stopped, term }) => ((leader ?? stopped) === null ? term : null)),
    sentence: ({ partition, value }, node) =>
      `${node} knows no leader of ${partition} in term ${value}`,
    help: 'Check that a majority of the members is running: `clustor status`. Keep every data directory. If the majority is lost for good, start with `clustor recover compare`.',
  }),
  'disk-full': row({
    meaning: 'A log rejects writes because the disk is full.',
    check: 'disks',
    errors: ['ERR_DISK_FULL', 'ERR_QUOTA_EXCEEDED', 'ERR_TOO_MANY_FILES'],
    find: inPartitions(({ diskFull }) => diskFull),
    sentence: ({ partition, value }, node) => `${partition} takes no writes on ${node}: ${value}`,
    help: 'Free some space; writes resume automatically. `clustor log compact --partition PARTITION` removes log data that a snapshot covers.',
  }),
  'disk-stalled': row({
    meaning: 'A sync has not completed within `syncStallMs`.',
    check: null,
    errors: [],
    find: inPartitions(({ stalledMs }) => (stalledMs > 0 ? Math.round(stalledMs) : null)),
    sentence: ({ partition, value }, node) =>
      `${partition} waits for the disk of ${node}, which has not answered for ${value} ms`,
    help: "Check that machine's disk (`dmesg`, `iostat`). `clustor status` shows whether another node has taken over.",
  }),
  'disk-space': row({
    canWait: true,
    meaning: 'Free space is below both 1 GiB and 5 % of the disk.',
    check: null,
    errors: [],
    find: ({ disk, node }) =>
      when(disk !== null && disk.freeBytes < Math.min(freeBytesMin, disk.totalBytes / 20), node, {
        freeBytes: disk?.freeBytes ?? 0,
      }),
    sentence: ({ freeBytes }, node) =>
      `${node} has ${formatBytes(Math.floor(freeBytes / mib) * mib)} left for its data`,
    help: 'Free some space before writes are refused. `clustor log compact` removes log data that a snapshot covers.',
  }),
  'disk-slow': row({
    meaning: 'Log syncs take more than 20 ms on average.',
    check: null,
    errors: [],
    find: ({ syncMs, node }) => when(syncMs > syncMsMax, node, { syncMs }),
    sentence: ({ syncMs }, node) => `The disk of ${node} takes ${syncMs} ms for a sync on average`,
    help: 'Measure the disk with `clustor bench fsync`, and move `walDir` to a faster one.',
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
    meaning: 'A leader rejected writes because of overload within the last minute.',
    check: null,
    errors: ['ERR_BUSY'],
    find: ({ refusedWrites }) =>
      refusedWrites
        .filter(({ reason }) => reason !== 'TenantQuota')
        .map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, count, reason, entriesPerSecond, pidShare }, node) =>
      `${partition} refused ${count} writes on ${node}: ${entriesPerSecond} per second complete, limited by ${throttleReasons[reason]}${pidShare === undefined ? '' : `; the PID loop leaves ${Math.round(100 * pidShare)} % of the queue`}`,
    help: 'Clients should retry after `retryAfterMs`. If it persists, spread the writes over more partitions (`clustor partitions create NAME`), or use faster hardware.',
  }),
  'tenant-over-rate': row({
    meaning: 'A tenant exceeded its rate limit within the last minute.',
    check: null,
    errors: [],
    find: ({ refusedWrites }) =>
      refusedWrites
        .filter(({ reason }) => reason === 'TenantQuota')
        .map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, count, tenant }) =>
      `${tenant ?? 'A tenant'} has exceeded its rate limit on ${partition}: ${count} writes were refused`,
    help: "Reduce the tenant's load, or raise its `perSecondMax`: check the file with `clustor start --config FILE --validate`, and restart the nodes one at a time.",
  }),
  ...controlReasons,
  ...overrideReasons,
  'state-machine-behind': row({
    meaning: 'A state machine is at least 10,000 committed entries behind.',
    check: null,
    errors: [],
    find: inPartitions(({ unapplied }) => (unapplied >= unappliedMax ? unapplied : null)),
    sentence: ({ partition, value }, node) =>
      `The state machine of ${partition} on ${node} has ${value} committed entries left to apply`,
    help: 'After a restart, wait while `clustor status` shows progress. Otherwise `apply` is too slow; see its stage in `clustor_proposal_stage_ms`.',
  }),
  'node-unreachable': row({
    meaning: 'There is no connection to another node.',
    check: null,
    errors: ['ERR_CONNECTION_LOST'],
    find: ({ unreachable }) =>
      unreachable.map((evidence) => ({ subject: evidence.node, evidence })),
    sentence: ({ node: other, address, error }, node) =>
      `${node} cannot reach ${other} at ${address}: ${error}`,
    help: 'Start that node (`clustor start --config FILE`), or check the network and firewall.',
  }),
  'replica-silent': row({
    meaning: 'A replica does not respond to its leader.',
    check: null,
    errors: [],
    find: inPartitions(({ silent }) => (silent.length > 0 ? silent.join(' and ') : null)),
    sentence: ({ partition, value }, node) =>
      `The leader of ${partition}, ${node}, gets no answer from ${value}`,
    help: 'Start it again (`clustor start --config FILE`). Until then the partition tolerates fewer failures.',
  }),
  'replica-behind': row({
    meaning:
      'A replica is at least 10,000 entries behind. The lag is `Structural` if it exceeds 64 MiB or needs a snapshot, otherwise `Transient`.',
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
      `${node} is ${entries} entries behind in ${partition} (lag class ${lagClass})`,
    help: "Wait while `clustor status` shows progress. Otherwise check that node's disk and network.",
  }),
  'snapshot-failed': row({
    canWait: true,
    meaning: 'The last snapshot of a partition failed.',
    check: null,
    errors: [],
    find: inPartitions(({ snapshotError }) => snapshotError),
    sentence: ({ partition, value }, node) =>
      `No snapshot of ${partition} could be taken on ${node}, so its log keeps growing: ${value}`,
    help: 'Fix the cause, then retry with `clustor snapshot create --partition PARTITION`.',
  }),
  'snapshots-paused': row({
    meaning: 'Automatic snapshots of a partition are paused on this node.',
    check: null,
    errors: [],
    find: inPartitions(({ snapshotsPaused }) => snapshotsPaused),
    sentence: ({ partition, value }, node) =>
      `Snapshots of ${partition} are paused on ${node}, so its log keeps growing: ${value}`,
    help: 'Enable them at `/admin/snapshot-throttle`, or take one with `clustor snapshot create --partition PARTITION`.',
  }),
  'backup-failed': row({
    meaning:
      'The last backup upload of a partition failed, or the leader is repairing a gap in the backup.',
    check: null,
    errors: ['ERR_BACKUP_FOREIGN', 'ERR_BACKUP_UNAVAILABLE'],
    find: inPartitions(({ backupError }) => backupError),
    sentence: ({ partition, value }, node) => `${node} cannot back up ${partition}: ${value}`,
    help: 'Fix the cause, then retry with `clustor backup create --partition PARTITION`. The leader repairs a gap by itself; find out what deleted the objects.',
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
    meaning: "The node's certificate expires within 7 days.",
    check: 'certificate',
    errors: [],
    find: ({ certificateMs, node }) =>
      when(certificateMs !== null && certificateMs < 7 * dayMs, node, {
        leftMs: certificateMs ?? 0,
      }),
    sentence: ({ leftMs }, node) =>
      leftMs <= 0
        ? `The certificate of ${node} has expired`
        : `The certificate of ${node} expires in ${Math.floor(leftMs / dayMs)} days`,
    help: 'Renew it with `clustor security issue --ca CA_DIR --as node/NODE --out IDENTITY_DIR`. The node reloads it without a restart.',
  }),
  'no-certificates': row({
    canWait: true,
    meaning: '`insecure` is set.',
    check: null,
    errors: [],
    find: ({ isInsecure, node }) => when(isInsecure, node, {}),
    sentence: (_, node) => `${node} accepts connections without authentication: insecure is set`,
    help: 'Give it certificates: `clustor security init-ca --cluster NAME --out ca`, then `clustor security issue`.',
  }),
  'risky-options': row({
    canWait: true,
    meaning: 'An option is set that can lose acknowledged writes.',
    check: null,
    errors: [],
    find: ({ riskyOptions, node }) =>
      when(riskyOptions.length > 0, node, { options: riskyOptions.join(' and ') }),
    sentence: ({ options }, node) =>
      `${node} may lose acknowledged writes when the power fails: ${options} is set`,
    help: 'Unless the data is disposable, remove the option, check the file with `clustor start --config FILE --validate`, and restart the node.',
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
  // A halted node has closed its replicas, which the other rows would report as failures.
  const codes: readonly ReasonCode[] =
    typeof facts.halted === 'string' ? ['node-halted'] : reasonCodes
  return codes.flatMap((code) => reasonsOf(code, reasonTable[code] as ReasonRow<object>, facts))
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
