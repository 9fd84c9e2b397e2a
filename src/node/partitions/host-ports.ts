import type { EventEmitter } from 'node:events'

import type { ClustorError } from '../../base/errors.js'
import type { Client } from '../../client/client.js'
import type { Gate } from '../../control-plane/gates.js'
import type { MembershipChange, MembershipConfiguration } from '../../raft/membership.js'
import type { ClientAccess } from '../../replica/loop/leader-replacement.js'
import type { ReplicaObserver } from '../../replica/proposals/proposal-times.js'
import type { ReadGate } from '../../replica/reads/read-gate.js'
import type { Partition, Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Archive } from '../../snapshot/backup/archive.js'
import type { PeerTransport } from '../../transport/peer/transport.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { NodeVolumes } from '../common/node-volumes.js'
import type { TaskGroup } from '../common/task-group.js'
import type { OpenerPorts } from '../replicas/replica-opener.js'
import type { RecentEvents } from '../../telemetry/recent-events.js'
import type { SqlServices } from './client-service.js'

/** What a host announces. Listeners run synchronously, in the order in which they subscribed. */
export type PartitionEvents = EventEmitter<{
  opened: [partition: Partition]
  /** The node has opened its partitions, except those that wait for a repair. */
  started: []
  /** A partition was closed, deleted or moved away, while the node goes on. */
  closed: [name: string]
  membershipApplied: [change: MembershipChange]
  /** A configuration came with a snapshot. */
  membershipRestored: [configuration: MembershipConfiguration]
}>

/** What a host needs from its node. */
export interface PartitionHostPorts extends Omit<
  OpenerPorts,
  'logs' | 'disk' | 'keys' | 'onOldDirectory'
> {
  readonly volumes: NodeVolumes
  /** Resolves when the node has founded or joined its cluster. */
  readonly found: Promise<void>
  readonly halt: (reason: ClustorError) => void
  readonly recentEvents: RecentEvents
  readonly events: PartitionEvents
  readonly tasks: TaskGroup
  readonly keys: KeyRing | undefined
  readonly transport: PeerTransport
  /** Where partitions are backed up; null: nowhere. */
  readonly archive: Archive | null
  /** Whether every node can read what is behind a gate. */
  readonly mayUse: (gate: Gate) => boolean
  /** The peers that have not told this process that they know a gate. */
  readonly peersWithout: (gate: Gate) => readonly string[]
  /** The client that carries this node's own requests to leaders. */
  readonly forwarder: { readonly client: Client }
  readonly clientAccess: ClientAccess
  readonly readGateOf: (partition: string) => ReadGate | undefined
  readonly observerOf: (partition: string) => ReplicaObserver
  /** The replica's status, with what only the node knows. */
  readonly statusOf: (replica: Replica) => PartitionStatus
  readonly sqlServicesOf: (replica: Replica) => SqlServices
}
