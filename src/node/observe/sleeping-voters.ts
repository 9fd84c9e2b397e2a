import { isTenant } from '../../control-plane/control-state.js'
import type { ControlState } from '../../control-plane/control-state.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { PartitionVoters } from './facts.js'

/** The voters of the tenants that have no open replica here. A sleep note knows them. For a tenant of other nodes, its placement does. */
export function sleepingVoters(
  { sleepers, supervisor }: Pick<PartitionHost, 'sleepers' | 'supervisor'>,
  { partitions }: ControlState,
): PartitionVoters[] {
  if (!sleepers.isEnabled) return []
  return partitions.filter(isTenant).flatMap(({ name, replicas, holders }) => {
    const isElsewhere = replicas !== null && supervisor.get(name) === undefined
    const voters = isElsewhere ? holders.replicas : sleepers.noteOf(name)?.voters
    return voters === undefined ? [] : { partition: name, voterSets: [voters] }
  })
}
