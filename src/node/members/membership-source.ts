import type { ReplicaId } from '../../base/ids.js'
import type { WantedMembers } from '../../control-plane/membership-plan.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'

/** What the steward of a node goes by. */
export interface StewardSource {
  /** Who is to belong to a partition that this node leads; null: whoever does. */
  wanted(status: PartitionStatus): WantedMembers | null
  /** Changes whenever `wanted` has to be asked again for a partition in which nothing happened; undefined: always. */
  revisionOf?(partition: string): number | undefined
  /** Changes whenever `revisionOf` may have changed for any partition. */
  generation?(): string
  /** What travels with the entry that adds a replica. */
  contextOf?(replica: ReplicaId): Uint8Array | undefined
  /** Replicas that are to lead nothing. */
  idle(): readonly ReplicaId[]
  /** A learner becomes a voter when this has resolved. */
  beforePromotion?(status: PartitionStatus): Promise<void>
}
