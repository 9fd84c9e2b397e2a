import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Replica } from '../../replica/replica.js'

const known = new WeakMap<Replica, PartitionStatus['anchor']>()

/** The anchor of a replica; without the cost of a status while it rests at the one that it had. */
export function anchorOf(replica: Replica): PartitionStatus['anchor'] {
  const last = known.get(replica)
  const { appliedIndex } = replica.readLocal(() => null)
  if (replica.activity.rests && last?.index === appliedIndex) return last
  const { anchor } = replica.status()
  known.set(replica, anchor)
  return anchor
}
