import type { EventEmitter } from 'node:events'

import type { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Client } from '../../client/client.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Gate } from '../../control-plane/gates.js'
import type { MembershipChange, MembershipConfiguration } from '../../raft/membership.js'
import type { ReplicaObserver } from '../../replica/proposal-times.js'
import type { ReadGate } from '../../replica/read-gate.js'
import type { Partition } from '../../replica/replica.js'
import type { Archive } from '../../snapshot/backup/archive.js'
import type { PeerTransport } from '../../transport/peer/transport.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { FoundLog } from '../members/anchor-exchange.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { LogRepairPorts } from '../recovery/log-repairs.js'

/** What a host announces. Listeners run synchronously, in the order in which they subscribed. */
export type PartitionEvents = EventEmitter<{
  opened: [partition: Partition]
  /** A partition was closed, deleted or moved away, while the node goes on. */
  closed: [name: string]
  membershipApplied: [change: MembershipChange]
  /** A configuration came with a snapshot. */
  membershipRestored: [configuration: MembershipConfiguration]
}>

/** What a host needs from its node. */
export interface PartitionHostPorts {
  readonly events: PartitionEvents
  readonly config: NodeConfig
  readonly keys: KeyRing | undefined
  readonly members: ClusterMembers
  readonly transport: PeerTransport
  /** Where partitions are backed up; null: nowhere. */
  readonly archive: Archive | null
  /** Nothing may be voted or stored before it is known whose votes count. */
  readonly found: () => Promise<void>
  /** Whether every node can read what is behind a gate. */
  readonly mayUse: (gate: Gate) => boolean
  /** The peers that have not told this process that they know a gate. */
  readonly peersWithout: (gate: Gate) => readonly string[]
  /** @throws ERR_LOG_ROLLED_BACK when an older copy of the log was put back. */
  readonly assertNewest: (log: FoundLog) => void
  /** Whether the peers know of a log that this replica had for that creation of a partition. */
  readonly isAnchored: (partition: string, created: number) => boolean
  /** Resolves once it is known whether no other node has entries of a partition. */
  readonly isAbsentEverywhere: (partition: string, signal: AbortSignal) => Promise<boolean>
  readonly hasControl: () => boolean
  /** Whether an out-of-date log is replaced on its own; otherwise the node is left behind as a whole. */
  readonly replacesStaleLogs: () => boolean
  readonly isConnected: (replica: ReplicaId) => boolean
  /** Stops the node's partitions until it is restarted. */
  readonly halt: (reason: ClustorError) => void
  /** The client that carries this node's own requests to leaders. */
  readonly forwarder: { readonly client: Client }
  readonly readGateOf: (partition: string) => ReadGate | undefined
  readonly observerOf: (partition: string) => ReplicaObserver
  readonly release: LogRepairPorts['release']
  readonly onProblem: (error: ClustorError) => void
}
