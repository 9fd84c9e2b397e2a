/** What keeps one replica open, whether it leads or not, as one table. A replica that stays open keeps the others of its partition
 *  open too, unless a node evicts its own. */
import type { StateMachine } from '../../apply/state-machine.js'
import { databaseOf } from '../../database/runtime/database.js'
import { usageOf } from '../../key-value/host.js'
import type { KeyValueMachine } from '../../key-value/machine.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Authority } from '../control/authority.js'
import type { Reconciler } from '../control/reconciler.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { RunningPartition } from '../partitions/running-partition.js'
import type { Comparisons } from '../recovery/comparisons.js'
import type { Duty } from '../replicas/sleep-note.js'
import { storingSteps } from './closing-steps.js'

export interface ObstaclePorts {
  readonly config: NodeConfig
  readonly host: PartitionHost
  readonly authority: Authority
  readonly reconciler: Pick<Reconciler, 'expected' | 'control'>
  readonly comparisons: Pick<Comparisons, 'compare' | 'hasDivergence'>
}

interface Subject extends RunningPartition {
  readonly status: PartitionStatus
  /** A timer that is due before this time of the wall clock is waited for. */
  readonly horizonMs: number
}

/** What an obstacle means for an eviction. `needed`: a caller needs the partition on all its nodes. `busy`: this replica stays open.
 *  A duty is left undone, and is resumed later. */
type Verdict = 'needed' | 'busy' | Duty

/** The phrase completes "kept awake by …". */
type Obstacle<Of> = readonly [
  phrase: string,
  verdict: Verdict,
  holds: (subject: Of, ports: ObstaclePorts) => boolean,
]

/** An eviction would delay a timer that is due within this time, or has been due for less. */
const timerMarginMs = 3_000
/** A call without a leader is refused and repeated. It keeps the replica open for this long, which is less than other calls wait for
 *  room. */
const electionMsMax = 4_000
/** Once there is a leader, a caller that was refused has this long to return. It may be served by another node instead. */
const returnMsMax = 2_000
/** A wake verifies all of these bytes, and a key-value store loads them. */
const bytesMax = 128 * 1024 * 1024

/** The causes that last come first, so that a passing one does not hide them. */
const ofReplica: readonly Obstacle<Subject>[] = [
  ['the error that has stopped it', 'busy', ({ status }) => status.role === 'stopped'],
  ['a failing or full disk', 'replication', ({ status }) => status.troubles.length > 0],
  [
    'a repair',
    'busy',
    ({ status }, { host }) =>
      status.abstains || host.supervisor.pendingRepair(status.partition) !== undefined,
  ],
  ['the wait for its first entry', 'busy', ({ status }) => status.lastIndex === 0],
  [
    'replicas that differ',
    'busy',
    ({ replica }, { comparisons }) => comparisons.hasDivergence(replica),
  ],
  ['a rollback', 'busy', ({ barrier, replica }) => (barrier?.check(replica) ?? null) !== null],
  ['a subscription', 'needed', ({ replica }) => replica.subscriptions.openCount > 0],
  ['a key rotation', 'busy', (_, { host }) => host.isRotatingKeys],
  [
    'a copy of _control that is not current',
    'busy',
    ({ status, created }, { authority }) =>
      authority.currentState === null || authority.partition(status.partition)?.created !== created,
  ],
  ['a change of members', 'busy', ({ status }) => status.configuration.outgoing.length > 0],
  [
    'a change of members',
    'members',
    ({ status }, ports) => status.role === 'leader' && !hasWantedMembers(status, ports),
  ],
]

const ofStore: readonly Obstacle<KeyValueMachine>[] = [
  ['a watch', 'needed', (store) => store[usageOf]().watchCount > 0],
  ['a lease', 'needed', (store) => store[usageOf]().leaseBytes > 0],
]

const ofDatabase: readonly Obstacle<Subject & { readonly machine: TypedMachine }>[] = [
  ['a dispute', 'busy', ({ machine: { checks } }) => checks.isDisputed || checks.hasOpenDispute],
  ['a database file that is not open', 'busy', ({ machine }) => machine.state.file === null],
  ['a live query or a feed', 'needed', ({ machine }) => machine.readerCount > 0],
  [
    'a timer',
    'busy',
    ({ machine }) => Math.abs(machine.timers.nextDueMs - Date.now()) < timerMarginMs,
  ],
  ['a timer', 'timer', ({ machine, horizonMs }) => machine.timers.nextDueMs < horizonMs],
  [
    'the re-encryption of its file',
    'rewrite',
    ({ machine }, { host }) => {
      const keyEpoch = machine.state.file?.keyEpoch ?? 0
      return keyEpoch > 0 && keyEpoch < host.databaseKeyEpoch
    },
  ],
  [
    'the conversion of its file',
    'rewrite',
    ({ machine: { state } }) => state.file?.format !== state.file?.wantedFormat,
  ],
  [
    'a transaction, a migration, an import or an export',
    'needed',
    ({ machine }) => databaseOf(machine)?.hasOpenWork === true,
  ],
  [
    'a migration or an import that is not finished',
    'migration',
    ({ machine }) => databaseOf(machine)?.isSettled !== true,
  ],
]

const ofMoment: readonly Obstacle<Subject>[] = [
  [
    'a call in progress',
    'needed',
    ({ status: { pending }, service }) =>
      pending.waitingProposals + pending.inFlightProposals + pending.reads > 0 ||
      service.isOperating,
  ],
  [
    'a call that waits for an election',
    'needed',
    ({ status, service }) =>
      status.leader === null &&
      status.leaderlessMs < electionMsMax &&
      performance.now() < Math.max(service.usedMs, service.awaitedMs) + electionMsMax,
  ],
  [
    'a call that is about to be repeated',
    'needed',
    ({ status, service }) =>
      status.leader !== null && performance.now() < service.awaitedMs + returnMsMax,
  ],
  [
    'entries that are not stored or applied yet',
    'replication',
    ({ status: { pending, anchor, appliedIndex, lastIndex } }) =>
      pending.writes > 0 || anchor.index !== lastIndex || appliedIndex !== lastIndex,
  ],
  ['a transfer of leadership', 'busy', ({ replica }) => replica.isTransferring],
  ['a snapshot or an upload', 'busy', ({ replica }) => replica.snapshots.isWorking],
  [
    'its own wake',
    'busy',
    ({ status }, { host }) => (host.supervisor.get(status.partition)?.sleeper ?? null) !== null,
  ],
]

type Found = Generator<readonly [phrase: string, verdict: Verdict], undefined>

function* present<Of>(obstacles: readonly Obstacle<Of>[], of: Of, ports: ObstaclePorts): Found {
  for (const [phrase, verdict, holds] of obstacles) if (holds(of, ports)) yield [phrase, verdict]
}

function* lastingObstaclesOf(subject: Subject, ports: ObstaclePorts): Found {
  const { machine, status } = subject
  yield* present(ofReplica, subject, ports)
  const holder = ports.host.sleepers.pinOf(status.partition)
  if (holder !== undefined) yield [holder, 'needed']
  if (machine instanceof TypedMachine) yield* present(ofDatabase, { ...subject, machine }, ports)
  else yield* present(ofStore, machine as KeyValueMachine, ports)
}

/** The obstacles of a replica for which `canSleep` holds. It reads no file, because each status asks. */
function* obstaclesOf(subject: Subject, ports: ObstaclePorts): Found {
  yield* lastingObstaclesOf(subject, ports)
  yield* present(ofMoment, subject, ports)
}

/** Whether a caller holds the partition for longer than one call, as a subscription does. */
export const hasLastingCaller = (subject: Subject, ports: ObstaclePorts): boolean =>
  Array.from(lastingObstaclesOf(subject, ports)).some(([, verdict]) => verdict === 'needed')

/** The phrase of the first obstacle; null if there is none. */
export const obstacleOf = (subject: Subject, ports: ObstaclePorts): string | null =>
  obstaclesOf(subject, ports).next().value?.[0] ?? null

/** The strictest verdict of all obstacles, or else the duties that closing the replica now would leave undone. */
export function evictionVerdictOf(
  subject: Subject,
  ports: ObstaclePorts,
): 'needed' | 'busy' | Duty[] {
  const verdicts = new Set(Array.from(obstaclesOf(subject, ports), ([, verdict]) => verdict))
  if (verdicts.has('needed')) return 'needed'
  if (verdicts.has('busy')) return 'busy'
  const { role, leader, peers, lastIndex } = subject.status
  // A member that lags finds that out from the anchors, but with `answerBeforeSync` there are none.
  const isAnyBehind = peers.some(({ matchIndex }) => matchIndex < lastIndex)
  if (leader === null || (isAnyBehind && ports.config.options.answerBeforeSync))
    verdicts.add('replication')
  const steps = role === 'leader' ? storingSteps(subject, ports) : []
  for (const { duty, isDue } of steps) if (isDue) verdicts.add(duty)
  return [...verdicts] as Duty[]
}

/** The obstacles that only a look at its files shows. @throws what the file system or SQLite says. */
export function obstacleInFiles(
  { machine }: RunningPartition,
  status: PartitionStatus,
): string | null {
  if (status.log.diskBytes + stateBytesOf(machine) > bytesMax)
    return 'more than 128 MiB of log and state'
  return machine instanceof TypedMachine && machine.state.inspect() !== null
    ? 'a damaged file'
    : null
}

function hasWantedMembers(status: PartitionStatus, ports: ObstaclePorts): boolean {
  const { reconciler, authority } = ports
  const { partition, configuration } = status
  const wanted = reconciler.expected(status)
  const isPlaced = authority.partition(partition)?.replicas !== null
  return (
    wanted !== null &&
    isSameSet(wanted.voters, configuration.incoming) &&
    isSameSet(wanted.learners, configuration.learners) &&
    (!isPlaced || authority.isSettled(partition))
  )
}

const isSameSet = <Item>(a: readonly Item[], b: readonly Item[]): boolean =>
  a.length === b.length && a.every((item) => b.includes(item))

const stateBytesOf = (machine: StateMachine): number =>
  (machine instanceof TypedMachine ? machine.state.file?.bytes : machine.stateBytes) ?? 0
