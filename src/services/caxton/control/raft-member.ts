import type { ReplicaId } from 'clustor'
import { votersMax } from 'clustor/control'
import { CaxtonError, noLeader } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { waitUntil } from './job.js'

const electionMs = 15_000
/** The engine keeps at least so many voters. */
const dataVotersMin = 3

export const memberActions = ['remove', 'demote', 'promote'] as const
export type MemberAction = (typeof memberActions)[number]

/** Changes the part that a node has in the replicated log. */
export async function changeMember(
  host: Host,
  node: string,
  action: MemberAction,
): Promise<string> {
  if (!host.node.hasControl) return changeWithoutControl(host, node, action)
  const { cluster } = host.node
  if (!(await cluster.nodes()).some((row) => row.node === node)) return 'is not a member'
  if (action === 'remove') await cluster.removeNode({ node })
  else await (action === 'demote' ? cluster.drainNode({ node }) : cluster.resumeNode({ node }))
  const voters = await chooseVoters(host, action === 'promote' ? node : undefined)
  if (action === 'remove') return 'removed'
  const votes = async (): Promise<boolean> =>
    (await cluster.members({ partition: host.partition.name })).some(
      (row) => row.node === node && row.role !== 'learner',
    )
  if (action === 'demote' && voters === null) return 'stays voter: too few others'
  const shouldVote = voters?.includes(node) ?? true
  await waitUntil(async () => (await votes()) === shouldVote, electionMs)
  return (await votes()) ? 'is a voter' : 'is a learner'
}

/** Keeps isolated nodes from leading and voting, also those that were isolated before the cluster had a control plane. */
export async function excludeIsolated(host: Host): Promise<void> {
  const isolated = (await host.node.cluster.nodes()).filter(({ node }) => isIsolated(host, node))
  if (isolated.length === 0) return
  for (const { node, state } of isolated)
    if (state === 'active') await host.node.cluster.drainNode({ node })
  await chooseVoters(host)
}

const isIsolated = (host: Host, node: string): boolean =>
  host.machine.nodes.get(node)?.fence === 'isolated'

/** @param returning a node whose isolation is ending. @returns the chosen voters; null if every node votes. */
async function chooseVoters(host: Host, returning?: string): Promise<readonly string[] | null> {
  const rows = (await host.node.cluster.nodes()).filter(({ state }) => state !== 'leaving')
  const names = [...new Set(rows.map(({ node }) => node))]
  const healthy = names.filter((node) => node === returning || !isIsolated(host, node))
  const needsChoice = healthy.length < names.length && healthy.length >= dataVotersMin
  const voters = needsChoice ? healthy.slice(0, votersMax) : null
  await host.node.control.chooseVoters(voters ?? [])
  return voters
}

/** For a cluster of an earlier release, until `cluster upgrade finalize`. Only the leader can. */
async function changeWithoutControl(
  host: Host,
  node: string,
  action: MemberAction,
): Promise<string> {
  await waitUntil(() => host.partition.status().leader !== null, electionMs)
  const { leader } = host.partition.status()
  if (leader === null) throw noLeader(electionMs)
  if (leader !== host.id) {
    const { result } = await host.peers.call<{ result: string }>(
      leader,
      'member',
      { node, action },
      { timeoutMs: 30_000 },
    )
    return result
  }
  const replica = replicaOf(host, node)
  if (replica === null) return 'is not a member'
  const { configuration } = host.partition.status()
  const isVoter = configuration.incoming.includes(replica)
  if (action === 'demote' && (!isVoter || configuration.incoming.length <= 2)) {
    return isVoter ? 'stays voter: too few others' : 'is a learner'
  }
  if (action === 'promote' && isVoter) return 'is a voter'
  if (action !== 'promote' && isVoter) await assertMajorityWithout(host, node)
  const kind = { remove: 'remove', demote: 'add-learner', promote: 'add-voter' } as const
  await host.partition.changeMembership({
    transition: 'auto',
    changes: [{ kind: kind[action], id: replica }],
  })
  return { remove: 'removed', demote: 'is a learner', promote: 'is a voter' }[action]
}

/** With a control plane, the engine makes this check. Call it on the leader. */
async function assertMajorityWithout(host: Host, node: string): Promise<void> {
  const connected = (await host.node.cluster.nodes()).filter((row) => row.isConnected)
  const { voters, peers, quiesced } = host.partition.status()
  const absent = peers
    .filter((peer) => voters.includes(peer.replica) && ![node, host.id].includes(peer.node ?? ''))
    .filter(
      ({ replica, recentActive }) =>
        !(recentActive || quiesced) || !connected.some((row) => row.replica === replica),
    )
  const remaining = voters.length - 1
  if (remaining - absent.length > remaining / 2) return
  const cause = absent.map((peer) => `; ${peer.node ?? peer.replica} does not answer`).join('')
  throw new CaxtonError(
    'ERR_UNREACHABLE',
    503,
    `without ${node}, no majority of the voters would be reachable${cause}`,
    { help: 'start the nodes that do not answer, or remove them first with --force' },
  )
}

function replicaOf(host: Host, node: string): ReplicaId | null {
  const { replica, peers } = host.partition.status()
  if (node === host.id) return replica
  return peers.find((peer) => peer.node === node)?.replica ?? null
}
