import { shellWord } from '../base/shell-word.js'
import { foreignFile } from '../base/errors.js'
import { throttleReasons } from '../flow/throttle.js'
import { callReasons } from './call-reasons.js'
import { certificateReasons } from './certificate-reasons.js'
import { controlReasons } from './control-reasons.js'
import { copyReasons } from './copy-reasons.js'
import { sleepReasons } from './sleep-reasons.js'
import { divergenceReasons } from './divergence-reasons.js'
import { diskReasons } from './disk-reasons.js'
import { eventReasons, harmfulDelayMs } from './event-reasons.js'
import type { Reason } from './explanations.js'
import type { Facts, LagFacts, SlowWriteFacts } from './facts.js'
import { applicationReasons } from './application-reasons.js'
import { mountReasons } from './mount-reasons.js'
import { nodeReasons } from './node-reasons.js'
import { clearCommand, overrideReasons } from './override-reasons.js'
import { outcomeReasons, settingReasons } from './outcome-reasons.js'
import { machineReasons } from './machine-reasons.js'
import { peerReasons } from './peer-reasons.js'
import { inPartitions, row, when } from './reason-row.js'
import type { ReasonRow } from './reason-row.js'
import { forceCommand, formatSpan, logCommand, reopeningHelp } from './remedies.js'
import { resourceReasons } from './resources.js'

const mib = 1024 * 1024
/** A replica or a state machine may be this far behind. */
const lagMsMax = 10_000
/** A replica that lacks more than this needs help, or a snapshot; one that lacks less catches up. */
const transientLagBytesMax = 64 * mib

const fixApply =
  'Deploy a fixed `apply` on every node and restart them with their data. Do not wipe any data directory: the log is intact, and every replica would fail on the same entry.'
const keepLog =
  'and restart the node with its data. Delete nothing: this may be the last copy, and a corrupt one is replaced automatically if the others can supply it.'

const foreignFileHelp = `Stop the node, move that file away, put the replica's own file back if you have it, and start the node. Without its file, the replica is rebuilt from the other replicas or from its log; if \`clustor why\` then reports that neither is possible, restore a backup. To serve the rows of the foreign file, run \`clustor sql import NEW_PARTITION FILE\`.`

function stoppedHelp(partition: string, error: string, facts: Facts): string {
  if (error.includes(foreignFile)) return foreignFileHelp
  const verify = logCommand('verify', facts.site, partition)
  return (
    reopeningHelp(facts, partition) ??
    `Fix the cause, check the log on ${facts.node} with \`${verify}\`, ${keepLog}`
  )
}

/** Every reason of the engine: its condition, its text and its remedy. Status, readiness, `clustor why`, the help of
 *  refusals and docs/reference/reasons.md all read this table. */
export const reasonTable = {
  ...mountReasons,
  ...applicationReasons,
  ...copyReasons,
  ...sleepReasons,
  ...divergenceReasons,
  ...nodeReasons,
  starting: row({
    rank: 'outage',
    meaning: 'The node has not found its cluster, or not opened its partitions yet.',
    check: 'lifecycle',
    errors: [],
    find: ({ startWaitsFor, opening, node }) =>
      when(startWaitsFor !== null && opening.length === 0, node, { startWaitsFor }),
    sentence: ({ startWaitsFor }, node) => `${node} has not started: ${startWaitsFor}`,
    help: 'A new cluster needs all its founders running at once; check with `clustor status`. A node that waits for an invitation needs `clustor nodes add` with its peer address.',
    helpOf: (_, facts) => {
      const [failed] = facts.failedReplicas ?? []
      return failed === undefined ? null : stoppedHelp(failed.partition, failed.error, facts)
    },
  }),
  stopping: row({
    rank: 'outage',
    meaning: 'The node is shutting down.',
    check: 'lifecycle',
    errors: ['ERR_CLOSED'],
    find: ({ isStopping, node }) => when(isStopping, node, {}),
    sentence: (_, node) => `${node} is stopping and transferring leadership`,
    help: 'Send traffic to another node: `clustor status` shows the current leader.',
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
  ...machineReasons,
  'partition-repairing': row({
    rank: 'fault',
    meaning:
      'A corrupt, missing or outdated replica is being replaced with a copy from the others.',
    check: null,
    errors: ['ERR_LOG_QUARANTINED', 'ERR_LOG_CORRUPT', 'ERR_SNAPSHOT_CORRUPT'],
    find: ({ repairing }) =>
      repairing.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, damage, obstacle }, node) =>
      `${node} is repairing its replica of ${partition} (${damage})${obstacle === null ? '' : `, but is blocked: ${obstacle}`}`,
    help: "The repair is automatic; follow it with `clustor repair --wait`. If the replica was corrupt, check that machine's disk.",
    helpOf: ({ obstacle, partition, damage }, { site }) =>
      obstacle === null
        ? null
        : damage.includes(foreignFile)
          ? foreignFileHelp
          : `Delete nothing. If a rollback was interrupted, repeat it. If you moved or replaced the directory, put it back and restart the node. If the partition has other replicas, start their nodes; if too few are intact, \`clustor why\` names the copy to continue from. Otherwise stop the node and continue from an old or salvaged copy with \`${forceCommand(site, partition)}\`, or restore a backup: \`--as replace\`, or \`--as clone\` for \`_control\`.`,
  }),
  'catching-up': row({
    rank: 'note',
    canWait: true,
    meaning:
      'A replica has not caught up since the node started, or does not vote yet. The node is not ready until it does.',
    check: 'partitions',
    errors: [],
    find: ({ catchingUp = [] }) =>
      catchingUp.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, lag }, node) =>
      `The replica of ${partition} on ${node} has not caught up since the start: ${lag}`,
    help: 'Do not stop another node or replace its disk until `clustor wait --ready` succeeds on this one.',
  }),
  'apply-failed': row({
    rank: 'data',
    meaning: 'A replica has stopped because its state machine threw an error.',
    check: 'disks',
    errors: ['ERR_APPLY_FAULT'],
    find: inPartitions(({ stopped, isApplyFault }) => (isApplyFault === true ? stopped : null)),
    sentence: ({ partition, value }, node) => `${partition} stopped on ${node}: ${value}`,
    help: `${fixApply} \`clustor log dump DATA_DIR/PARTITION\` shows the entry.`,
    helpOf: ({ partition }, { node, site }) =>
      `${fixApply} On ${node}, \`${logCommand('dump', site, partition)}\` shows the entry.`,
  }),
  'partition-stopped': row({
    rank: 'fault',
    meaning: 'A replica has stopped because its log or its database failed.',
    check: 'disks',
    errors: ['ERR_LOG_POISONED'],
    find: (facts) => [
      ...inPartitions(({ stopped, isApplyFault }) => (isApplyFault === true ? null : stopped))(
        facts,
      ),
      ...(facts.failedReplicas ?? []).flatMap(({ partition, error: value, isLoss }) =>
        when(!isLoss, partition, { partition, value }),
      ),
    ],
    sentence: ({ partition, value }, node) => `${partition} stopped on ${node}: ${value}`,
    help: `After a disk error, the node reopens the replica by itself. Otherwise fix the cause, check the log with \`clustor log verify DATA_DIR/PARTITION\`, ${keepLog}`,
    helpOf: ({ partition, value }, facts) => stoppedHelp(partition, String(value), facts),
  }),
  'handle-ended': row({
    rank: 'fault',
    meaning:
      'The program keeps calling a `Partition` whose replica has ended, although the node has a new one.',
    check: 'partitions',
    errors: [],
    find: ({ deadHandles = [] }) =>
      deadHandles.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, cause }, node) =>
      `The program on ${node} calls a handle of ${partition} whose replica has ended: ${cause}`,
    help: 'Restart the program; no acknowledged write was lost. To go on without a restart, a program gets the new handle from `node.whenOpen` when a call fails, or uses `node.keyValue` or `node.replicate`, whose handles follow their replica. `clustor status` shows the new replica.',
  }),
  'replica-reopened': row({
    rank: 'note',
    meaning:
      'A disk error has stopped a replica within the last minute, and its node has reopened it.',
    check: null,
    errors: [],
    find: ({ reopenings = [] }) =>
      reopenings.flatMap(({ partition, error, count, isRunning }) =>
        when(isRunning, partition, { partition, error, count }),
      ),
    sentence: ({ partition, error, count }, node) =>
      `${node} has reopened ${partition} after ${count === 1 ? 'a failure' : `${count} failures in a row`}: ${error}`,
    help: "No acknowledged write was lost. Check the disk and the kernel's log. If this recurs, move the node's leaderships away with `clustor nodes drain NODE`, and replace the disk.",
  }),
  'no-leader': row({
    meaning: 'A partition has no known leader.',
    check: 'partitions',
    errors: ['ERR_NOT_LEADER', 'ERR_PROPOSAL_LOST', 'ERR_UNAVAILABLE'],
    find: inPartitions(({ leader, stopped, term }) => ((leader ?? stopped) === null ? term : null)),
    sentence: ({ partition, value }, node) =>
      `${node} has no leader for ${partition} in term ${value}`,
    help: 'An election normally ends within seconds. If this persists, check that a majority of the members is running: `clustor status --partition PARTITION`. Keep every data directory.',
  }),
  ...resourceReasons,
  ...callReasons,
  ...eventReasons,
  ...diskReasons,
  ...settingReasons,
  'slow-writes': row<SlowWriteFacts>({
    rank: ({ durationMs }) => (durationMs < harmfulDelayMs ? 'note' : 'symptom'),
    meaning:
      'Writes took longer than `slowMs` in three or more different seconds, most recently within the last 10 s. It is a note below 1 s. For a database, it names what held the write queue.',
    check: null,
    errors: ['ERR_TIMEOUT'],
    find: ({ slowWrites }) =>
      slowWrites.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: (write) => `${slowSentence(write)}; other recent writes were slow too`,
    help: 'Check the disk, network and load of that node. `clustor status --partition PARTITION` shows which replica lags, and the metric `clustor_proposal_stage_ms` which stage is slow.',
    helpOf: ({ stage, holders }) => slowWriteHelp[holders?.[0]?.kind ?? stage] ?? null,
  }),
  overloaded: row({
    meaning: 'A leader rejected writes because of overload within the last 10 s.',
    check: null,
    errors: ['ERR_BUSY'],
    find: ({ refusedWrites }) =>
      refusedWrites
        .filter(({ reason }) => reason !== 'TenantQuota')
        .map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, count, reason, entriesPerSecond, pidShare }, node) =>
      `${partition} refused ${count} writes on ${node}: ${entriesPerSecond} per second are completing, limited by ${throttleReasons[reason]}${pidShare === undefined ? '' : `; the PID loop leaves ${Math.round(100 * pidShare)} % of the queue`}`,
    help: 'Clients should retry after `retryAfterMs`. If it persists, combine small writes, or use faster hardware; `clustor status --partition PARTITION` shows whether a replica lags.',
  }),
  'tenant-over-rate': row({
    meaning: 'A tenant exceeded its rate limit within the last 10 s.',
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
    meaning: 'A state machine has not applied an entry that was committed at least 10 s ago.',
    check: null,
    errors: [],
    find: (facts) =>
      inPartitions(({ partition, unapplied, applyLagMs }) =>
        applyLagMs >= lagMsMax && !hasStoppedApplying(partition, facts) ? unapplied : null,
      )(facts),
    sentence: ({ partition, value }, node) =>
      `The state machine of ${partition} on ${node} has ${value} committed ${value === 1 ? 'entry' : 'entries'} left to apply`,
    help: 'After a restart, wait while `clustor status` shows progress. Otherwise `apply` is too slow; see its stage in `clustor_proposal_stage_ms`.',
  }),
  'replica-behind': row({
    meaning:
      'A replica is at least 10 s behind its leader. The lag is `Structural` if it exceeds 64 MiB or needs a snapshot, otherwise `Transient`.',
    check: null,
    errors: [],
    find: ({ partitions }) =>
      partitions.flatMap(({ partition, behind }) =>
        behind
          .filter(({ lagMs }) => lagMs >= lagMsMax)
          .map((lag) => ({
            subject: partition,
            evidence: { ...lag, partition, lagClass: lagClassOf(lag) },
          })),
      ),
    sentence: ({ node, entries, lagMs, partition, lagClass }) =>
      `${node} is ${formatSpan(lagMs)} and ${entries} entries behind in ${partition} (lag class ${lagClass})`,
    help: "Wait while `clustor status --partition PARTITION` shows progress. Otherwise check that node's disk and network.",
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
    help: 'Clear the override that `clustor override list` shows, or take a snapshot with `clustor snapshot create --partition PARTITION`.',
    helpOf: ({ partition, value }, { overrides = [] }) => {
      const override = overrides.find(
        (each) =>
          each.name === 'snapshots' &&
          each.value === 'paused' &&
          each.reason === value &&
          [null, partition].includes(each.partition),
      )
      return override === undefined ? null : `To resume them: \`${clearCommand(override)}\`.`
    },
  }),
  'backup-shared': row({
    rank: 'degraded',
    canWait: true,
    meaning:
      "Another copy of the cluster, such as one that was started from a copy of its disks, [backs up to the same place](backups.md#two-writers). A restore may give that copy's data.",
    check: null,
    errors: [],
    find: inPartitions(({ backupSharedUntilMs: ms }) =>
      ms === undefined ? null : new Date(ms).toISOString(),
    ),
    sentence: ({ partition, value }) =>
      `The backup of ${partition} has had two writers since ${value}: another copy of this cluster backs up to the same place`,
    help: 'Stop the other copy, or remove its `backupTo`. Then give this cluster a new `backupTo`, and run `clustor backup create --partition PARTITION`. Restore the old backup only with `--at` and that time.',
  }),
  'backup-ahead': row({
    rank: 'note',
    meaning:
      "The times in a partition's backup are ahead of its leader's clock, because [a clock has stepped](backups.md#clock-steps) or is wrong.",
    check: null,
    errors: [],
    find: inPartitions(({ backupAheadMs: ms }) => (ms === undefined ? null : formatSpan(ms))),
    sentence: ({ partition, value }, node) =>
      `The times in the backup of ${partition} are ${value} ahead of the clock of ${node}`,
    help: 'Check the clocks of all nodes. Nothing is lost, but a restore to a time may leave out earlier writes, and then names them. If the difference is long, give the cluster a new `backupTo`, and run `clustor backup create`.',
  }),
  'backup-failed': row({
    meaning:
      'The last backup upload of a partition failed, or the leader is repairing a gap in the backup.',
    check: null,
    errors: ['ERR_BACKUP_FOREIGN', 'ERR_BACKUP_UNAVAILABLE'],
    find: inPartitions(({ backupError }) => backupError),
    sentence: ({ partition, value }, node) => `${node} cannot back up ${partition}: ${value}`,
    help: 'Fix the cause, then retry with `clustor backup create --partition PARTITION`. The leader repairs a gap by itself; find out what deleted the objects.',
    helpOf: ({ partition }, { partitions }) =>
      partitions.some(
        (each) => each.partition === partition && each.backupSharedUntilMs !== undefined,
      )
        ? 'Stop the other copy of this cluster, give this one a new `backupTo`, and run `clustor backup create`.'
        : null,
  }),
  'task-failing': row({
    canWait: true,
    meaning:
      'A background task of the node has failed at least three times in a row, for at least 10 s.',
    check: null,
    errors: [],
    find: ({ failingTasks = [], node }) =>
      failingTasks.map((evidence) => ({ subject: node, evidence })),
    sentence: ({ task, count, error }, node) =>
      `${node} cannot ${task} (${count} attempts): ${error}`,
    help: 'Fix the cause; the task is retried automatically. `clustor why NODE` shows whether it has recovered.',
  }),
  ...outcomeReasons,
  ...certificateReasons,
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

/** The current reasons of one node, in the order of the table. */
export function explain(facts: Facts): readonly NodeReason[] {
  return codesFor(facts).flatMap((code) =>
    reasonsOf(code, reasonTable[code] as ReasonRow<object>, facts),
  )
}

/** A halted or removed node is out of its cluster. The other rows would report that as failures, with remedies that do harm. */
function codesFor({ halted, isRemoved }: Facts): readonly ReasonCode[] {
  if (typeof halted === 'string') return ['node-halted']
  return isRemoved === true ? ['node-removed'] : reasonCodes
}

/** Of a refusal: what helps; null for those that say it themselves. */
export function helpFor(code: string): string | null {
  const rows: readonly Pick<ReasonRow<object>, 'errors' | 'help'>[] = Object.values(reasonTable)
  return rows.find(({ errors }) => errors.some((error) => error === code))?.help ?? null
}

const reasonsOf = (
  code: ReasonCode,
  { find, sentence, help, helpOf, canWait, rank }: ReasonRow<object>,
  facts: Facts,
): readonly NodeReason[] =>
  find(facts).map(({ subject, evidence }) => ({
    code,
    subject,
    sentence: asSentence(sentence(evidence, facts.node)),
    help: helpOf?.(evidence, facts) ?? withValues(help, subject, facts),
    ...(canWait && { canWait }),
    ...(rank !== undefined && { rank: typeof rank === 'string' ? rank : rank(evidence) }),
    evidence: { ...evidence },
  }))

function withValues(help: string, subject: string, { node, site }: Facts): string {
  const values = { NODE: node, PARTITION: subject, DATA_DIR: site.dataDir }
  return help.replace(/\b(NODE|PARTITION|DATA_DIR)\b/g, (word) =>
    shellWord(values[word as keyof typeof values]),
  )
}

/** `progress-overdue` reports that. */
const hasStoppedApplying = (name: string, { progress = [] }: Facts): boolean =>
  progress.some(
    ({ partition, activity, isOverdue }) => isOverdue && activity === 'apply' && partition === name,
  )

const lagClassOf = ({ bytes, needsSnapshot }: LagFacts): 'Transient' | 'Structural' =>
  bytes <= transientLagBytesMax && !needsSnapshot ? 'Transient' : 'Structural'

const asSentence = (text: string): string => (text.endsWith('.') ? text : `${text}.`)

/** By the kind of the write queue's main holder, or else by the slowest stage. */
const slowWriteHelp: Readonly<Partial<Record<string, string>>> = {
  apply:
    'Make the commands cheaper: all partitions of a node share one thread. `clustor why --since 1h` names the slowest calls.',
  call: 'Make that call cheaper, or let it change fewer rows at a time. `clustor why --since 1h` names the slowest calls.',
  transaction:
    'All writers wait for a transaction, and for its round trips to the leader. Make those transactions shorter, or send them as batches. If their node is distant, run them nearer to the leader, which `clustor status` names.',
  task: 'Writes go on when that task ends. Run large ones when the load is low; `clustor why --since 1h` shows earlier ones.',
}

/** `A write to orders took 412 ms, including 398 ms waiting for the disk of n2`. */
export function slowSentence({
  partition,
  durationMs,
  stageMs,
  node,
  holders = [],
  ...write
}: SlowWriteFacts): string {
  const shares = holders
    .slice(0, 3)
    .map(({ name, share }) => `${name} (${Math.round(100 * share)} %)`)
  const held = shares.length === 0 ? '' : `, which was held by ${shares.join(', ')}`
  return `A write to ${partition} took ${durationMs} ms, including ${stageMs} ms waiting for ${awaited(write)} of ${node}${held}`
}

function awaited({ stage, isDisk }: Pick<SlowWriteFacts, 'stage' | 'isDisk'>): string {
  if (isDisk) return 'the disk'
  if (stage === 'quorum') return 'the response'
  return stage === 'queue' ? 'the write queue' : 'the state machine'
}
