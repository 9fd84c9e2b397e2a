import { feedsOf, judgeBarrier } from '../../control-plane/apply-feeds.js'
import type { StandingFacts } from '../../telemetry/facts.js'
import type { ControlPlane } from '../control/control-plane.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { Membership } from '../members/membership.js'

/** How this node stands in its cluster. */
export function standingOf(
  { control, progress, contact }: Membership,
  members: ClusterMembers,
): Omit<StandingFacts, 'keyProblem'> {
  const { self, knownGates, version, awaitsAdoption } = members
  return {
    ...progress,
    state: control?.state.nodes.find(({ replica }) => replica === self)?.state ?? 'active',
    isRemoved: contact.isRemoved,
    closedGates:
      version === 0 ? [] : knownGates.filter((gate) => control?.gates.includes(gate) === false),
    awaitsAdoption,
    barriers: barriersOf(control),
    proofs: control?.proofs.facts() ?? [],
  }
}

const barriersOf = (control: ControlPlane | null): StandingFacts['barriers'] =>
  control === null
    ? []
    : feedsOf(control.state)
        .barriers.map((barrier) => judgeBarrier(control.state, barrier, Date.now()))
        .filter(({ state }) => state === 'Pending' || state === 'Expired')
