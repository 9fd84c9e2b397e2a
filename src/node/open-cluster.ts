/** Builds the parts that act on a node's partitions for its cluster, in dependency order. */
import type { ClusterFacts } from '../console/facts.js'
import type { RollbackRequest } from '../control-plane/administration.js'
import type { ClusterRules } from '../control-plane/control-state.js'
import { readWords } from '../control-plane/known-member.js'
import type { Replica } from '../replica/replica.js'
import type { PeerCalls } from './common/peer-calls.js'
import { Adoption } from './control/adoption.js'
import type { Authority } from './control/authority.js'
import { rebalanceAutomatically } from './control/automatic-rebalance.js'
import { BalanceSurvey } from './control/balance-survey.js'
import { ClusterKeys } from './control/cluster-keys.js'
import { ClusterOperations } from './control/cluster-operations.js'
import { ControlPlane } from './control/control-plane.js'
import { CopyCensus } from './control/copy-census.js'
import { LeaderCalls } from './control/leader-calls.js'
import { leaderHandlers } from './control/leader-handlers.js'
import type { Membership } from './control/membership.js'
import { noControl } from './control/no-control.js'
import { NodeOverrides } from './control/node-overrides.js'
import { PlacementViews } from './control/placement-views.js'
import { Reconciler } from './control/reconciler.js'
import { SleepingPartitions } from './control/sleeping-partitions.js'
import { Upgrades } from './control/upgrades.js'
import type { Foundation } from './foundation.js'
import type { PeerNetwork } from './members/peer-network.js'
import type { PartitionEvents } from './partitions/host-ports.js'
import type { PartitionHost } from './partitions/partition-host.js'
import { Comparisons } from './recovery/comparisons.js'
import { rebuildHandlers } from './recovery/rebuild.js'
import { Rollbacks } from './recovery/rollback.js'
import { CopyGuard } from './replicas/copy-guard.js'
import { PacedQuestions } from './replicas/paced-questions.js'
import { UnusedCopies } from './replicas/unused-copies.js'

export interface ClusterPorts extends Foundation, PeerNetwork {
  readonly authority: Authority
  readonly membership: Membership
  readonly host: PartitionHost
  readonly events: PartitionEvents
  readonly calls: PeerCalls
  /** The databases that this node mounts. */
  readonly mounted: () => ReadonlySet<string>
  /** What every node says of itself. */
  readonly facts: () => Promise<ClusterFacts>
}

export interface ClusterParts {
  readonly reconciler: Reconciler
  /** What people ask of the cluster. */
  readonly operations: ClusterOperations
  readonly overrides: NodeOverrides
  readonly comparisons: Comparisons
  readonly copies: UnusedCopies
}

/** Time for an election. */
const confirmTimeoutMs = 3_000

export function openCluster(given: ClusterPorts): ClusterParts {
  const { config, members, authority, membership, host, calls, machines, signal } = given
  const partitions = (): Replica[] => host.all()
  const leaderCalls = new LeaderCalls(given)
  const ports = {
    ...given,
    dataDir: config.dataDir,
    halt: membership.halt,
    partitions,
    leaderCalls,
  }

  const sleeping = new SleepingPartitions(ports)
  const copies = openCopies(ports, sleeping)
  const obey = (rules: ClusterRules): void => {
    given.credentials?.obey(rules)
    given.keys.follow(rules.keyEpoch)
    members.keepRules(rules).catch(given.onProblem)
  }
  const plane = machines ? new ControlPlane({ ...ports, machines, obey, copies }) : null
  const [machine = ''] = Object.keys(machines ?? {})
  const adoption = members.canAdopt ? new Adoption({ ...ports, machine }) : null
  const reconciler = new Reconciler({ ...ports, plane, adoption })

  const control = (): ControlPlane | null => reconciler.control
  // Older versions ignore a comparison.
  const comparisons = new Comparisons({ ...ports, mayUse: (gate) => authority.mayUse(gate) })
  const parts = {
    views: new PlacementViews({
      ...ports,
      whyNotSettled: (name) => reconciler.whyNotSettled(name),
    }),
    survey: new BalanceSurvey(ports),
    keys: new ClusterKeys(ports),
    sleeping,
    census: new CopyCensus(ports),
    overrides: new NodeOverrides({ ...ports, control }),
    rollbacks: new Rollbacks(ports),
  }
  const upgrades = new Upgrades({ ...ports, ...parts })
  const operations = new ClusterOperations({ ...ports, ...parts, control, upgrades, adoption })
  rebalanceAutomatically({ ...ports, ...parts, control })

  leaderCalls.serve({
    ...leaderHandlers(
      () => reconciler.wishes.idle(),
      (name) => host.historyOf(name),
    ),
    compare: async ({ name }, { chosen }) => ({
      ...(await comparisons.compare(name, typeof chosen === 'string' ? chosen : undefined)),
    }),
    decide: (partition, request) =>
      control()?.decideHere(partition, request) ?? Promise.reject(noControl(members)),
  })
  for (const part of [comparisons, ...Object.values(parts)]) calls.add(part.peerHandlers())
  calls.add({
    ...rebuildHandlers(host, signal),
    'roll-back': async ({ request }) => ({
      ...(await operations.rollBackPartition(request as RollbackRequest)),
    }),
    'admit-gates': (request) => members.admitGates(readWords(request, 'gates')).then(() => ({})),
  })
  return { reconciler, operations, overrides: parts.overrides, comparisons, copies }
}

function openCopies(
  {
    config,
    members,
    authority,
    host,
    leaderCalls,
    signal,
  }: ClusterPorts & { readonly leaderCalls: LeaderCalls },
  sleeping: SleepingPartitions,
): UnusedCopies {
  const paced = new PacedQuestions({ isOpen: (name) => host.get(name) !== undefined, signal })
  const confirm = (partition: string): ReturnType<LeaderCalls['run']> =>
    leaderCalls.run(partition, { call: 'confirm' }, confirmTimeoutMs)
  const guard = new CopyGuard({
    clusterId: () => members.clusterId,
    state: () => authority.currentState,
    confirm: host.sleepers.isEnabled ? (name) => paced.ask(name, () => confirm(name)) : confirm,
    keys: () => host.keys,
  })
  const isRepairing = (name: string): boolean => host.supervisor.pendingRepair(name) !== undefined
  const findAsleep = host.sleepers.isEnabled ? () => sleeping.findClosed() : null
  return new UnusedCopies({ dataDir: config.dataDir, guard, isRepairing, findAsleep })
}
