import { feedsOf, judgeBarrier } from '../../control-plane/apply-feeds.js'
import type { StandingFacts } from '../../telemetry/facts.js'
import type { Authority } from '../control/authority.js'
import type { Membership } from '../control/membership.js'
import type { Reconciler } from '../control/reconciler.js'
import type { ClusterMembers } from '../members/cluster-members.js'

/** How this node stands in its cluster. */
export function standingOf(
  { halted, contact }: Membership,
  authority: Authority,
  { control, startWaitsFor }: Reconciler,
  { self, knownGates, version, awaitsAdoption }: ClusterMembers,
): Omit<StandingFacts, 'keyProblem'> {
  const { state } = authority
  return {
    halted: halted?.message ?? null,
    startWaitsFor,
    state: state.nodes.find(({ replica }) => replica === self)?.state ?? 'active',
    isRemoved: contact.isRemoved,
    closedGates: version === 0 ? [] : knownGates.filter((gate) => !authority.mayUse(gate)),
    awaitsAdoption,
    barriers: feedsOf(state)
      .barriers.map((barrier) => judgeBarrier(state, barrier, Date.now()))
      .filter((barrier) => barrier.state === 'Pending' || barrier.state === 'Expired'),
    proofs: control?.proofs.facts() ?? [],
  }
}
