import type { Cutover } from 'clustor/control'
import { controlPartition, reachesMajority } from '../cluster/recovery.js'
import type { PartitionView } from '../partition/queries.js'
import type { Plan } from './maintenance.js'
import { readinessOf } from './readiness.js'
import type { Services } from './services.js'

/** A node as it describes itself. */
export interface NodeState {
  readonly cluster: string
  readonly node: string
  readonly url: string
  readonly ready: boolean
  readonly reasons: readonly string[]
  /** Why this node could not deliver to a sink: files that are missing or invalid. */
  readonly secretProblems: readonly string[]
  /** Where the nodes of the cluster answer HTTP. */
  readonly nodes: Readonly<Record<string, string>>
  readonly control: ControlState
  /** When each job is looked at next. */
  readonly maintenance: Plan
  /** Those that are open here. */
  readonly partitions: readonly PartitionState[]
}

/** `_control` as this node sees it. */
interface ControlState extends Cutover {
  readonly hasMajority: boolean
  readonly leader: string | null
  readonly voters: readonly string[]
  readonly partitions: readonly string[]
}

interface PartitionState extends PartitionView {
  readonly name: string
  readonly role: string
  readonly leader: string | null
  readonly leaderUrl: string | null
  readonly voters: readonly string[]
  readonly term: number
  readonly eventsPerSecond: number
  readonly commitIndex: number
  /** Unlike `appliedIndex`, this counts Raft's own entries too. Nodes of version 0.1.0 omit it. */
  readonly logAppliedIndex?: number
  readonly why: readonly string[]
}

export async function stateOf(services: Services): Promise<NodeState> {
  const { node, url, peers } = services
  const open = await services.partitions.forReading(services.partitions.open)
  const members = await node.cluster.nodes()
  const namesOf = (replicas: readonly number[] = []): string[] =>
    members.filter(({ replica }) => replicas.includes(replica)).map((member) => member.node)
  const partitions = open.map(({ name, status, view, rate }) => {
    const { role, leader, term, commitIndex, why } = status
    const voters = namesOf(status.voters)
    return {
      name,
      role,
      leader,
      leaderUrl: peers.urlOf(leader),
      voters,
      term,
      commitIndex,
      logAppliedIndex: status.appliedIndex,
      why,
      eventsPerSecond: rate.perSecond,
      ...view,
    }
  })
  const status = node.partition(controlPartition)?.status()
  const control = {
    ...node.control.cutover(),
    hasMajority: reachesMajority(node),
    leader: status?.leader ?? null,
    voters: namesOf(status?.voters),
    partitions: node.control.routing().map(({ partition }) => partition),
  }
  const { ready, reasons } = readinessOf(services)
  const names = { cluster: node.status().cluster, node: node.nodeId, url }
  return {
    ...names,
    ready,
    reasons,
    secretProblems: services.secrets.problems,
    nodes: node.control.urls(),
    control,
    maintenance: services.maintenance.plan,
    partitions,
  }
}
