import type { ControlState } from '../../control-plane/control-state.js'
import { leaderUnderuse, replicaUnderuse } from '../../control-plane/underuse.js'
import type { Underuse } from '../../control-plane/underuse.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Authority } from '../control/authority.js'

/** Finds out whether `clustor rebalance` would give this node much more to do. */
export class UnderuseWatch {
  readonly #self: string
  readonly #authority: Authority
  readonly #mounted: ReadonlySet<string>
  #replicas: { readonly state: ControlState; readonly found: Underuse | null } | null = null

  constructor(self: string, authority: Authority, mounted: ReadonlySet<string>) {
    this.#self = self
    this.#authority = authority
    this.#mounted = mounted
  }

  find(statuses: readonly PartitionStatus[]): Underuse | null {
    const state = this.#authority.currentState
    const own = state?.nodes.findLast(({ node }) => node === this.#self)
    if (state === null || own?.state !== 'active' || !state.gates.includes('rebalancing'))
      return null
    if (this.#replicas?.state !== state)
      this.#replicas = { state, found: replicaUnderuse(state, this.#self) }
    const leaders = statuses.flatMap((each) => (this.#couldLead(each) ? (each.leader ?? []) : []))
    return this.#replicas.found ?? leaderUnderuse(leaders, this.#self)
  }

  #couldLead({ partition, replica, configuration, fence }: PartitionStatus): boolean {
    return (
      configuration.incoming.includes(replica) &&
      !fence.isFrozen &&
      !this.#mounted.has(partition) &&
      this.#authority.partition(partition) !== undefined
    )
  }
}
