/** Connects the log and state machine of a partition to the rest of the node. */
import { randomBytes } from 'node:crypto'

import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { SeededRandom } from '../../base/random.js'
import type { NodeConfig } from '../../config/node-config.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { MembershipConfiguration } from '../../raft/membership.js'
import type { ReplicaDisk } from '../../replica/replica-options.js'
import type { RestoredSnapshot } from '../../replica/replica-start.js'
import { Replica } from '../../replica/replica.js'
import { WriteTimes } from '../../replica/snapshots/write-times.js'
import type { TickDriver } from '../../replica/ticks.js'
import { formatIdentity, sessionOwnerOf } from '../../security/identity.js'
import { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { PeerRegister } from '../members/peer-register.js'
import { retainOptions } from '../common/option-groups.js'
import type { Retain } from '../common/option-groups.js'
import type { DatabaseHost } from './database-host.js'
import type { PartitionHostPorts } from './host-ports.js'
import { isInternal, partitionSettings } from '../common/partition-settings.js'
import type { PartitionStorage } from '../replicas/partition-storage.js'
import type { WriteBarrier } from '../replicas/write-barrier.js'
import type { StateBudget } from './state-budget.js'
import type { HistoryBudget } from './history-budget.js'

interface PartitionIdentity {
  readonly name: string
  readonly created: number
  readonly isTenant: boolean
  readonly founders: readonly ReplicaId[]
}

interface PartitionParts<Machine extends StateMachine> {
  readonly retain: Retain | undefined
  readonly stored: PartitionStorage & {
    readonly restored: RestoredSnapshot | undefined
    readonly abstainBefore: LogIndex | undefined
    readonly termMin: number | undefined
  }
  readonly register: PeerRegister
  readonly machine: Machine
  readonly barrier: WriteBarrier | null
  readonly onStopped: (error: ClustorError) => void
}

/** What the replicas of a node share. */
export interface ReplicaHost {
  readonly ports: PartitionHostPorts
  readonly stateBudget: StateBudget
  readonly historyBudget: HistoryBudget
  readonly databases: DatabaseHost
  readonly disk: ReplicaDisk
  readonly ticks: TickDriver
  readonly keys: () => KeyRing | undefined
}

/** Makes the replica, which takes part in its partition from then on. */
export function createReplica<Machine extends StateMachine>(
  { name, created, isTenant, founders }: PartitionIdentity,
  { stored, register, machine, barrier, retain, onStopped }: PartitionParts<Machine>,
  host: ReplicaHost,
): Replica<Machine> {
  const { config, members, transport, events, observerOf } = host.ports
  const id = `${config.cluster}/${name}${created > 0 ? `/${created}` : ''}`
  const start = stored.restored?.description
  const membershipRestored = (found: MembershipConfiguration, index: LogIndex): void => {
    register.noteMembership(found, index)
    events.emit('membershipRestored', found)
  }
  if (start !== undefined) membershipRestored(start.configuration, start.index)
  const replica: Replica<Machine> = new Replica({
    name,
    stateRoom: host.stateBudget.roomOf(machine),
    id: members.self,
    voters: founders,
    history: () => ({ clusterId: members.clusterId, created, epoch: register.epoch }),
    showsGroupEnds: () => machine instanceof TypedMachine && machine.database?.isLegacy === true,
    usesHistories: () => host.ports.mayUse('histories'),
    usesMachineStorage: () => host.ports.mayUse('machine-storage'),
    ...stored,
    backup: backupOf({ name, created }, register, host, () =>
      replica.read(() => undefined, { readGate: 'quorum' }),
    ),
    writeTimes: config.backupTo === null ? undefined : new WriteTimes(config.options.backupLagMs),
    verdictIndex: () =>
      machine instanceof TypedMachine ? machine.metadata.dispute.verdictIndex : 0,
    ...reportsOf(name, host),
    // A tenant that sleeps may never be open for a whole `snapshotIntervalMs`.
    createdMs:
      isTenant && config.options.sleepAfterMs > 0 ? stored.log.recovered.incarnation : undefined,
    beforeCut: () => register.save(),
    hasUnsavedPeers: () => !register.isSaved,
    clientAccess: host.ports.clientAccess,
    disk: host.disk,
    membershipRestored,
    pullSnapshot: (peer, contentHash) =>
      transport.pull(peer, { partition: name, replica: members.self, contentHash }),
    machine,
    random: new SeededRandom(randomBytes(4).readUInt32LE()),
    ticks: host.ticks,
    settings: {
      ...partitionSettings(config.options, { name, isTenant }),
      ...retainOptions(retain),
    },
    tenants: new Map(Object.entries(config.tenants)),
    observer: observerOf(name),
    readGate: isInternal(name) ? undefined : host.ports.readGateOf(name),
    connect: (receive, unreachable) => {
      const link = transport.attach({ name, id }, receive, unreachable, register)
      register.onReadmission((peer) => link.reopen(peer))
      return link
    },
    forward: (payload, options) => host.ports.forwarder.client.propose(name, payload, options),
    addressOf: (peer) => members.addressOf(peer),
    sessionOwner: (asked) => {
      const isKnown = config.tls !== null && host.ports.mayUse('session-owners')
      return isKnown ? (asked ?? ownerAt(config)) : null
    },
    membershipApplied: (configuration, index, change) => {
      register.noteMembership(configuration, index)
      events.emit('membershipApplied', change)
    },
    ...(barrier && { writeRefusal: () => barrier.check(replica) }),
    onStopped,
  })
  return replica
}

const reportsOf = (
  name: string,
  { ports: { onProblem } }: ReplicaHost,
): Record<
  'onBackupFailed' | 'onBackupLeftOut' | 'onSnapshotFailed',
  (error: ClustorError) => void
> => ({
  onBackupFailed: (error) => onProblem(backupFailed(name, error)),
  onBackupLeftOut: (error) => onProblem(error),
  onSnapshotFailed: (error) => onProblem(error),
})

function backupOf(
  { name: partition, created }: Pick<PartitionIdentity, 'name' | 'created'>,
  at: PeerRegister,
  { ports, keys }: ReplicaHost,
  confirmLeadership: () => Promise<void>,
): PartitionBackup | undefined {
  const { archive, config, members, mayUse } = ports
  if (archive === null) return undefined
  const line = () => ({ created, epoch: at.epoch })
  const writers = () => [...members.directories, ...at.logs]
  const owner = { cluster: config.cluster, partition }
  const isBound = () => mayUse('bound-backups')
  const usesControlBackups = () => mayUse('control-backups')
  const marksLateUploads = () => members.hasControl && mayUse('guarded-rollbacks')
  return new PartitionBackup({
    archive,
    owner,
    keys,
    line,
    writers,
    isBound,
    usesControlBackups,
    marksLateUploads,
    confirmLeadership,
    recordsEntryTimes: () => mayUse('exact-recovery'),
    recordsOrigins: () => mayUse('data-origins'),
    usesExactBackups: () => mayUse('exact-backups'),
    recordsClockSteps: () => mayUse('release-0-8'),
    machine: () =>
      members.belonging?.partitions.find(
        (each) => each.name === partition && each.created === created,
      )?.machine,
  })
}

/** What this process opens, for itself or for its owner, belongs to the name of its node. */
const ownerAt = ({ cluster, nodeId: name }: NodeConfig): string =>
  sessionOwnerOf(formatIdentity({ cluster, kind: 'node', name, tenant: null }))

function backupFailed(partition: string, cause: ClustorError): ClustorError {
  const message = `the backup of partition ${partition} failed and will be retried: ${cause.message}`
  return new ClustorError(cause.code, message, { cause, fields: { partition } })
}
