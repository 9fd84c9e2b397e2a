import type { ClustorError } from 'clustor'
import { shellWord } from 'clustor/service'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { withClusterPort } from '../config/discovery.js'
import type { Members } from '../config/members.js'
import type { NodeRecord } from '../state/types.js'
import type { Job, JobRow } from './job.js'
import { failedStep, waitUntil } from './job.js'
import { runsOn } from '../state/key-placement.js'
import { changeMember, excludeIsolated } from './raft-member.js'
import { verifyCluster } from './verify.js'

const moveTimeoutMs = 60_000
const joinTimeoutMs = 120_000

const agentsOn = (host: Host, node: string): number =>
  host.machine.agents().filter((agent) => runsOn(agent, node)).length

async function fence(host: Host, node: string, to: NodeRecord['fence']): Promise<void> {
  await host.proposals.settle({ kind: 'fence', at: Date.now(), node, fence: to })
}

/** @throws when the cluster does not know the node. */
export function assertKnown(host: Host, node: string): void {
  const known = host.nodes().map(({ id }) => id)
  if (known.includes(node)) return
  throw new CaxtonError(
    'ERR_NO_NODE',
    404,
    `there is no node ${node}; known are ${known.join(', ')}`,
  )
}

/** Takes all agents from a node, and waits until it has none. */
export async function drain(host: Host, node: string, to: NodeRecord['fence']): Promise<JobRow> {
  const count = agentsOn(host, node)
  await fence(host, node, to)
  const isDone = await waitUntil(() => agentsOn(host, node) === 0, moveTimeoutMs)
  const step = 'move agents'
  if (isDone) return { node, step, result: `${count} agents moved` }
  return failedStep(node, step, `${agentsOn(host, node)} agents are left`)
}

/** Invites a waiting node, and sees it through until it has a vote. */
export async function* addNode(host: Host, address: string): Job {
  const { node } = await invite(host, withClusterPort(address))
  yield { node, step: 'invite', result: 'accepted' }
  const isThere = await waitUntil(
    () =>
      host.machine.nodes.has(node) &&
      host.gossip
        .members()
        .some(({ id, status, meta }) => id === node && status === 'alive' && meta !== null),
    joinTimeoutMs,
  )
  if (host.node.hasControl) await excludeIsolated(host)
  yield isThere
    ? { node, step: 'join', result: 'joined' }
    : failedStep(node, 'join', 'not seen yet; see its log')
}

/** Who belongs to the cluster, for a node of an earlier release that is to find it. */
export function membersOf({ machine }: Host): Members {
  return Object.fromEntries(
    [...machine.nodes].map(([id, { api, cluster }]) => [
      id,
      { cluster, api: api.replace(/^https?:\/\//, '') },
    ]),
  )
}

function invite(host: Host, address: string): Promise<{ readonly node: string }> {
  return host.node.cluster.addNode({ address }).catch((error: unknown) => {
    const { code, message } = error as ClustorError
    if (code !== 'ERR_NODE_UNKNOWN') throw error
    const cause = ((error as Error).cause as Error | undefined)?.message ?? message
    throw new CaxtonError(
      'ERR_NOT_INVITED',
      503,
      `no node is waiting for an invitation at ${address}: ${cause}`,
      {
        help: `on ${address}, start a node with an empty directory: caxton server start`,
      },
    )
  })
}

export async function* removeNode(host: Host, node: string, { force }: { force: boolean }): Job {
  assertKnown(host, node)
  if (node === host.id)
    throw new CaxtonError('ERR_OWN_NODE', 409, `${node} cannot see its own removal through`, {
      help: 'run this on another node, or name one with --server',
    })
  if (!force) {
    yield await drain(host, node, 'draining')
    yield await emptyOutbox(host, node)
  }
  const replicas = (await host.node.cluster.nodes())
    .filter((row) => row.node === node)
    .map(({ replica }) => replica)
  yield { node, step: 'leave Raft group', result: await changeMember(host, node, 'remove') }
  // While it is still known; one that does not answer has nothing to stop.
  await host.peers.call(node, 'stand-by', {}).catch(() => undefined)
  await host.proposals.settle({ kind: 'fence', at: Date.now(), node, fence: 'gone', replicas })
  yield { node, step: 'forget', result: 'removed' }
  // The agents of a dead node move when its lease has run out; what the operator does next should find them running.
  if (force) yield await drain(host, node, 'draining')
}

/** What a node has queued is on no other disk. */
async function emptyOutbox(host: Host, node: string): Promise<JobRow> {
  const { silent } = await host.reports.gather(
    'replay-outbox',
    {},
    { only: node, timeoutMs: moveTimeoutMs },
  )
  if (silent[0] === undefined) return { node, step: 'replay its outbox', result: 'empty' }
  throw new CaxtonError(
    'ERR_UNREACHABLE',
    503,
    `${node} may hold queued messages: ${silent[0].reason}`,
    { help: 'bring it back first, or give them up with --force' },
  )
}

/** Fences a node: no agents, no vote. It works when the node does not answer, too. */
export async function* isolateNode(host: Host, node: string): Job {
  assertKnown(host, node)
  yield await drain(host, node, 'isolated')
  yield { node, step: 'demote', result: await changeMember(host, node, 'demote') }
}

/** Puts the node's files aside and lets it fetch everything from the others. */
export async function* rebuildNode(host: Host, node: string): Job {
  assertKnown(host, node)
  if (host.machine.nodes.get(node)?.fence !== 'isolated') {
    throw new CaxtonError('ERR_NOT_ISOLATED', 409, `${node} is not isolated`, {
      help: `caxton cluster isolate --node ${shellWord(node)}`,
    })
  }
  const startedAt = host.machine.nodes.get(node)?.startedAt ?? 0
  const { kept } = await host.peers.call<{ kept: string }>(
    node,
    'rebuild',
    {},
    { timeoutMs: 60_000 },
  )
  yield { node, step: 'put files aside', result: kept }
  const isNew = (): boolean => (host.machine.nodes.get(node)?.startedAt ?? 0) > startedAt
  const isBack = await waitUntil(
    async () => isNew() && (await statusOf(host, node)) === 'OK',
    joinTimeoutMs,
  )
  const step = 'fetch from peers'
  yield isBack
    ? { node, step, result: 'matches the others' }
    : failedStep(node, step, 'still behind')
}

export async function* rejoinNode(host: Host, node: string): Job {
  assertKnown(host, node)
  const status = await statusOf(host, node)
  yield { node, step: 'verify', result: status }
  if (status !== 'OK') {
    throw new CaxtonError('ERR_NOT_SOUND', 409, `${node} is not equal to the others`, {
      help: `caxton cluster rebuild --node ${shellWord(node)} --from-peers`,
    })
  }
  yield { node, step: 'promote', result: await changeMember(host, node, 'promote') }
  await fence(host, node, 'none')
  yield { node, step: 'accept agents', result: 'enabled' }
}

async function statusOf(host: Host, node: string): Promise<string> {
  const { rows } = (await verifyCluster(host, { node }).catch(() => ({ rows: [] }))) as {
    rows: { status: string }[]
  }
  return rows[0]?.status ?? 'does not answer'
}
