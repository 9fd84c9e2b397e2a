/** Builds the parts through which a node takes part in its cluster, in dependency order. */
import { ClustorError } from '../base/errors.js'
import type { ClusterFacts } from '../console/facts.js'
import { readWords } from '../control-plane/known-member.js'
import type { Replica } from '../replica/replica.js'
import { Adoption } from './control/adoption.js'
import { ClusterOperations } from './control/cluster-operations.js'
import { ControlPlane } from './control/control-plane.js'
import { CopyCensus } from './control/copy-census.js'
import { LeaderCalls } from './control/leader-calls.js'
import { leaderHandlers } from './control/leader-handlers.js'
import { noControl } from './control/no-control.js'
import { NodeOverrides } from './control/node-overrides.js'
import { PlacementViews } from './control/placement-views.js'
import { Upgrades } from './control/upgrades.js'
import type { Foundation } from './foundation.js'
import { ClusterKeys } from './keys/cluster-keys.js'
import { Admission } from './members/admission.js'
import { AnchorExchange } from './members/anchor-exchange.js'
import { MembershipAuthority } from './members/membership-authority.js'
import { Membership } from './members/membership.js'
import type { PeerNetwork } from './members/peer-network.js'
import type { PartitionEvents } from './partitions/host-ports.js'
import type { PartitionHost } from './partitions/partition-host.js'
import type { PeerCalls } from './peer-calls.js'
import { Comparisons } from './recovery/comparisons.js'
import type { ComparisonPorts } from './recovery/comparisons.js'
import { CopyGuard } from './recovery/copy-guard.js'
import { rebuildHandlers } from './recovery/rebuild.js'
import { StaleLogs } from './recovery/stale-logs.js'
import { UnusedCopies } from './recovery/unused-copies.js'

export interface ClusterPorts extends Foundation, PeerNetwork {
  readonly host: PartitionHost
  readonly events: PartitionEvents
  readonly calls: PeerCalls
  /** What every node says of itself. */
  readonly facts: () => Promise<ClusterFacts>
  /** Called once, when the node is ready. */
  readonly onStarted: () => void
}

export interface ClusterParts {
  readonly membership: Membership
  /** What people ask of the cluster. */
  readonly operations: ClusterOperations
  readonly overrides: NodeOverrides
  readonly comparisons: Comparisons
  readonly anchors: AnchorExchange
  readonly census: CopyCensus
  readonly copies: UnusedCopies
  readonly staleLogs: StaleLogs
  /** Aborted when the node closes or halts. */
  readonly signal: AbortSignal
}

/** What most parts take. */
interface Common extends ClusterPorts {
  readonly dataDir: string
  readonly signal: AbortSignal
  readonly partitions: () => Replica[]
  readonly halt: (reason: ClustorError) => void
  readonly callReplica: ComparisonPorts['callReplica']
}

/** Time for an election. */
const confirmTimeoutMs = 3_000

export function openCluster(ports: ClusterPorts): ClusterParts {
  const { config, members, host, calls, leftBehind } = ports
  const ending = new AbortController()
  const { signal } = ending
  const halt = (reason: ClustorError): void => membership.halt(reason)
  const common: Common = {
    ...ports,
    dataDir: config.dataDir,
    signal,
    partitions: () => host.all(),
    halt,
    callReplica: replicaCaller(ports),
  }
  const census = new CopyCensus(common)
  // Without a control plane nobody can open a gate, and older versions ignore a comparison.
  const isInUse = (): boolean => authority.control?.gates.includes('comparisons') ?? true
  const comparisons = new Comparisons({ ...common, isInUse })
  const { leaderCalls, copies, adoption, authority } = openAuthority(common, comparisons)
  const anchors = new AnchorExchange(
    { ...common, anchors: () => host.anchors() },
    ports.anchorTable,
  )
  const membership: Membership = new Membership({
    ...common,
    authority,
    anchors,
    onForgotten: (reason) => leftBehind.declare(reason),
    end: () => ending.abort(),
  })
  const control = (): ControlPlane | null => authority.control
  const views = new PlacementViews({
    ...common,
    whyNotSettled: (name) => membership.whyNotSettled(name),
  })
  const upgrades = new Upgrades({ ...common, control, leaderCalls })
  const keys = new ClusterKeys(common)
  const overrides = new NodeOverrides({ ...common, control })
  const parts = { control, leaderCalls, views, upgrades, adoption, keys, census, overrides }
  const operations = new ClusterOperations({ ...common, ...parts })
  for (const part of [membership.contact, anchors, census, keys, views, leaderCalls, comparisons])
    calls.add(part.peerHandlers())
  calls.add({
    ...rebuildHandlers(host, signal),
    ...overrides.peerHandlers(),
    'admit-gates': (request) => members.admitGates(readWords(request, 'gates')).then(() => ({})),
  })
  const staleLogs = new StaleLogs({ ...common, anchors, leaderCalls })
  return {
    membership,
    operations,
    overrides,
    comparisons,
    anchors,
    census,
    copies,
    staleLogs,
    signal,
  }
}

function replicaCaller({ members, calls, call, isConnected }: ClusterPorts): Common['callReplica'] {
  return async (id, request, timeoutMs) => {
    if (id === members.self) return calls.answer(request)
    const peer = members.peers.find(({ replica }) => replica === id)
    if (peer !== undefined && isConnected(id)) return call(peer.address, request, timeoutMs)
    throw new ClustorError('ERR_UNAVAILABLE', `${peer?.node ?? `replica ${id}`} is unreachable`)
  }
}

/** `_control` reaches its leader through the leader calls, and these ask `_control` where partitions are. */
function openAuthority(
  common: Common,
  comparisons: Comparisons,
): {
  readonly leaderCalls: LeaderCalls
  readonly copies: UnusedCopies
  readonly adoption: Adoption | null
  readonly authority: MembershipAuthority
} {
  const { members, host, machines = {} } = common
  const leaderCalls = new LeaderCalls({
    ...common,
    partition: (name) => host.get(name),
    holdersOf: (name) => {
      const names = authority.control?.holdersOf(name).map(({ node }) => node) ?? []
      return members.peers.flatMap(({ node, address }) => (names.includes(node) ? [address] : []))
    },
    handlers: {
      ...leaderHandlers(
        () => authority.wishes.idle(),
        (name) => host.historyOf(name),
      ),
      compare: async ({ name }) => ({ comparison: await comparisons.compare(name) }),
      decide: (partition, request) =>
        authority.control?.decideHere(partition, request) ?? Promise.reject(noControl(members)),
    },
  })
  const guard = new CopyGuard({
    clusterId: () => members.clusterId,
    state: () => authority.control?.currentState ?? null,
    confirm: (partition) => leaderCalls.run(partition, { call: 'confirm' }, confirmTimeoutMs),
    keys: () => host.keys,
  })
  const isRepairing = (name: string): boolean =>
    host.repairs.list().some(({ partition, state }) => partition === name && state !== 'done')
  const copies = new UnusedCopies({ dataDir: common.dataDir, guard, isRepairing })
  const plane = openControl(common, leaderCalls, copies)
  const admission = new Admission(common)
  const [machine = ''] = Object.keys(machines)
  const adoption = members.canAdopt ? new Adoption({ ...common, leaderCalls, machine }) : null
  const authority: MembershipAuthority = new MembershipAuthority({
    ...common,
    plane,
    admission,
    adoption,
  })
  return { leaderCalls, copies, adoption, authority }
}

function openControl(
  common: Common,
  leaderCalls: LeaderCalls,
  copies: UnusedCopies,
): ControlPlane | null {
  const { machines, credentials, keys, members, onProblem } = common
  if (machines === undefined) return null
  return new ControlPlane({
    ...common,
    machines,
    leaderCalls,
    obey: (rules) => {
      credentials?.obey(rules)
      keys.follow(rules.keyEpoch)
      members.keepRules(rules).catch(onProblem)
    },
    emptyTrash: () => copies.emptyTrash(),
  })
}
