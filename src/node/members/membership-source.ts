import type { ReplicaId } from '../../base/ids.js'
import type { WantedMembers } from '../../control-plane/membership-plan.js'
import type { MembershipChange, MembershipConfiguration } from '../../raft/membership.js'
import type { PeerHandlers } from '../peer-calls.js'
import type { Belonging } from './node-file.js'
import type { PartitionStatus } from '../../replica/partition-status.js'
import type { Partition } from '../../replica/replica.js'

/** What the steward of a node goes by. */
export interface StewardSource {
  /** Who is to belong to a partition that this node leads; null: whoever does. */
  wanted(status: PartitionStatus): WantedMembers | null
  /** Changes whenever `wanted` has to be asked again for a partition in which nothing happened; absent: always. */
  revisionOf?(partition: string): number
  /** What travels with the entry that adds a replica. */
  contextOf?(replica: ReplicaId): Uint8Array | undefined
  /** Replicas that are to lead nothing. */
  idle(): readonly ReplicaId[]
  /** A learner becomes a voter when this has resolved. */
  beforePromotion?(status: PartitionStatus): Promise<void>
}

/** Who decides about members: the leaders of partitions when they are asked, or `_control`. */
export interface MembershipSource {
  /** Gets this node into a cluster that exists.
   *  @param found addresses at which members of it may have answered. */
  enter(cluster: Belonging, found: readonly string[]): Promise<Belonging>
  peerHandlers(): PeerHandlers
  /** A partition runs here. */
  opened(partition: Partition): Promise<void>
  /** A change of a partition's configuration is in force. */
  applied(change: MembershipChange): void
  /** A configuration came with a snapshot, without the changes that led to it. */
  restored(configuration: MembershipConfiguration): Promise<void>
}
