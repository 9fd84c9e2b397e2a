/** What keeps one replica open, whether it leads or not, as one table. A replica that stays open keeps the others of its partition
 *  open too. */
import { reopenable } from '../../apply/state-machine.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { databaseOf } from '../../database/runtime/database.js'
import { usageOf } from '../../key-value/host.js'
import { KeyValueMachine } from '../../key-value/machine.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Authority } from '../control/authority.js'
import type { Reconciler } from '../control/reconciler.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { RunningPartition } from '../partitions/running-partition.js'
import type { Comparisons } from '../recovery/comparisons.js'

export interface ObstaclePorts {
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

/** The phrase completes "kept awake by …". */
type Obstacle<Of> = readonly [phrase: string, holds: (subject: Of, ports: ObstaclePorts) => boolean]

/** A wake verifies all of these bytes, and a key-value store loads them. */
const bytesMax = 128 * 1024 * 1024

/** Only the built-in machines are known to lose nothing when they are closed and opened again. */
export function canSleep({ isTenant, machine }: RunningPartition): boolean {
  const isStore = machine instanceof KeyValueMachine && machine[reopenable]
  return isTenant && (isStore || (machine instanceof TypedMachine && machine.database !== null))
}

/** The causes that last come first, so that a passing one does not hide them. */
const ofReplica: readonly Obstacle<Subject>[] = [
  ['the error that has stopped it', ({ status }) => status.role === 'stopped'],
  ['a failing or full disk', ({ status }) => status.troubles.length > 0],
  [
    'a repair',
    ({ status }, { host }) =>
      status.abstains || host.supervisor.pendingRepair(status.partition) !== undefined,
  ],
  ['replicas that differ', ({ replica }, { comparisons }) => comparisons.hasDivergence(replica)],
  ['a rollback', ({ barrier, replica }) => (barrier?.check(replica) ?? null) !== null],
  ['a subscription', ({ replica }) => replica.subscriptions.openCount > 0],
  ['a key rotation', (_, { host }) => host.isRotatingKeys],
  [
    'a copy of _control that is not current',
    ({ status, created }, { authority }) =>
      authority.currentState === null || authority.partition(status.partition)?.created !== created,
  ],
  [
    'a change of members',
    ({ status }, ports) =>
      status.configuration.outgoing.length > 0 ||
      (status.role === 'leader' && !hasWantedMembers(status, ports)),
  ],
]

const ofStore: readonly Obstacle<KeyValueMachine>[] = [
  ['a watch', (store) => store[usageOf]().watchCount > 0],
  ['a lease', (store) => store[usageOf]().leaseBytes > 0],
]

const ofDatabase: readonly Obstacle<Subject & { readonly machine: TypedMachine }>[] = [
  ['a dispute', ({ machine: { checks } }) => checks.isDisputed || checks.hasOpenDispute],
  ['a database file that is not open', ({ machine }) => machine.state.file === null],
  ['a live query or a feed', ({ machine }) => machine.readerCount > 0],
  ['a timer', ({ machine, horizonMs }) => machine.timers.nextDueMs < horizonMs],
  [
    'the re-encryption of its file',
    ({ machine }, { host }) => {
      const keyEpoch = machine.state.file?.keyEpoch ?? 0
      return keyEpoch > 0 && keyEpoch < host.databaseKeyEpoch
    },
  ],
  [
    'the conversion of its file',
    ({ machine: { state } }) => state.file?.format !== state.file?.wantedFormat,
  ],
  [
    'a transaction, a migration, an import or an export',
    ({ machine }) => databaseOf(machine)?.isAtRest !== true,
  ],
]

const ofMoment: readonly Obstacle<Subject>[] = [
  [
    'a call in progress',
    ({ status, service }) => Object.values(status.pending).some(Boolean) || service.isOperating,
  ],
  [
    'entries that are not stored or applied yet',
    ({ status: { anchor, appliedIndex, lastIndex } }) =>
      anchor.index !== lastIndex || appliedIndex !== lastIndex,
  ],
  ['a transfer of leadership', ({ replica }) => replica.isTransferring],
  ['a snapshot or an upload', ({ replica }) => replica.snapshots.isWorking],
  [
    'its own wake',
    ({ status }, { host }) => (host.supervisor.get(status.partition)?.sleeper ?? null) !== null,
  ],
]

/** The first obstacle of a replica for which `canSleep` holds; null if it has none. It reads no file, because each status asks. */
export function obstacleOf(subject: Subject, ports: ObstaclePorts): string | null {
  const first = <Of>(obstacles: readonly Obstacle<Of>[], of: Of): string | undefined =>
    obstacles.find(([, holds]) => holds(of, ports))?.[0]
  const { machine, status } = subject
  return (
    first(ofReplica, subject) ??
    ports.host.sleepers.pinOf(status.partition) ??
    (machine instanceof TypedMachine
      ? first(ofDatabase, { ...subject, machine })
      : first(ofStore, machine as KeyValueMachine)) ??
    first(ofMoment, subject) ??
    null
  )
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
