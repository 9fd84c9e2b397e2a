import { version } from '../../core/version.js'
import type { Member } from './members.js'
import type { Peers } from './peers.js'
import type { Services } from '../services.js'
import type { NodeStatus } from './status.js'
import { joining, nodeStatus } from './status.js'

const answerMs = 2000
/** Entries that a node in good health may be behind for a moment. */
const lagMax = 1000

export interface ClusterNode {
  readonly id: number
  readonly address: string
  readonly state: string
  readonly version: string | null
  readonly commit_index: number | null
  readonly applied_index: number | null
  readonly lag: number | null
  /** Erasures up to this position have left nothing on it. */
  readonly erased: number | null
  /** What keeps a later erasure from being done. */
  readonly erasure_problem?: string | undefined
  readonly set_aside: readonly string[]
  /** Why it does not answer. */
  readonly problem: string | null
}

export interface ClusterStatus {
  readonly cluster: string
  /** 0: nobody leads. */
  readonly leader: number
  readonly view: number
  readonly quorum: number
  readonly health: 'healthy' | 'degraded' | 'no-quorum'
  /** What is missing to be healthy. */
  readonly why: string
  readonly nodes: readonly ClusterNode[]
}

/** Asks all nodes. */
export async function clusterStatus(services: Services): Promise<ClusterStatus> {
  const { members, config, peers } = services
  const own = nodeStatus(services)
  const answers = await Promise.all(
    members.all.map((member) =>
      member.id === members.self.id ? Promise.resolve({ ...own, version }) : ask(peers, member),
    ),
  )
  const newest = Math.max(
    ...answers.map((answer) => ('problem' in answer ? 0 : answer.commit_index)),
  )
  const nodes = answers.map((answer, order) =>
    describe(members.all[order] as Member, answer, newest),
  )
  const quorum = Math.floor(nodes.length / 2) + 1
  const missing = nodes
    .filter(({ problem, lag }) => problem !== null || (lag ?? 0) > lagMax)
    .map(({ id, problem, lag }) => `node ${id} ${problem ?? `is ${lag ?? 0} entries behind`}`)
  missing.push(...answers.flatMap((answer) => divergence(services, answer)))
  const leaders = nodes.filter(({ state }) => state === 'leader').map(({ id }) => id)
  if (leaders.length > 1) missing.push(`nodes ${leaders.join(' and ')} lead two clusters`)
  const why = own.leader === 0 ? 'no node leads' : missing.join('; ')
  return {
    cluster: config.server.cluster_name,
    leader: own.leader,
    view: own.view,
    quorum,
    health: own.leader === 0 ? 'no-quorum' : why === '' ? 'healthy' : 'degraded',
    why,
    nodes,
  }
}

type Answer = (NodeStatus & { readonly version: string }) | { readonly problem: string }

/** Nodes must have the same records. One that is ahead of this node is compared when it is asked itself. */
function divergence({ members, replica: { log } }: Services, answer: Answer): string[] {
  if (
    'problem' in answer ||
    answer.root === undefined ||
    answer.position >= log.size ||
    log.durable.index === 0
  )
    return []
  if (log.root(answer.position + 1).toString('base64') === answer.root) return []
  return [
    `nodes ${members.self.id} and ${answer.node_id} have different records; replace the one that differs from the majority`,
  ]
}

async function ask(peers: Peers, member: Member): Promise<Answer> {
  try {
    const answer = await peers.call(member, '/v1/status', { method: 'GET', timeoutMs: answerMs })
    if (answer.status !== 200) return { problem: `answers ${answer.status}` }
    return JSON.parse(await answer.text()) as Answer
  } catch (error) {
    return { problem: `does not answer: ${(error as Error).message}` }
  }
}

function describe({ id, clusterAddress }: Member, answer: Answer, newest: number): ClusterNode {
  const nothing = {
    version: null,
    commit_index: null,
    applied_index: null,
    lag: null,
    erased: null,
    set_aside: [],
  }
  if ('problem' in answer) {
    return {
      id,
      address: clusterAddress,
      state: 'unreachable',
      ...nothing,
      problem: answer.problem,
    }
  }
  const { state, version: own, commit_index, applied_index, erased, sync_state } = answer
  const lag = newest - applied_index
  return {
    id,
    address: clusterAddress,
    state,
    version: own,
    commit_index,
    applied_index,
    lag,
    erased,
    erasure_problem: answer.erasure_problem,
    set_aside: answer.set_aside ?? [],
    problem:
      state === 'stopped'
        ? 'has stopped; its log says why'
        : sync_state === joining
          ? 'is joining, and does not vote yet'
          : null,
  }
}
