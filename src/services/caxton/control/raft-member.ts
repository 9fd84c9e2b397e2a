import type { ReplicaId } from 'clustor'
import { noLeader } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { waitUntil } from './job.js'

const electionMs = 15_000

export const memberActions = ['remove', 'demote', 'promote'] as const
export type MemberAction = (typeof memberActions)[number]

/** Changes the part that a node has in the replicated log. Only the leader can. */
export async function changeMember(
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
  if (replica === null) return 'is no member'
  const { configuration } = host.partition.status()
  const isVoter = configuration.incoming.includes(replica)
  if (action === 'demote' && (!isVoter || configuration.incoming.length <= 2)) {
    return isVoter ? 'stays voter: too few others' : 'is a learner'
  }
  if (action === 'promote' && isVoter) return 'is a voter'
  const kind = { remove: 'remove', demote: 'add-learner', promote: 'add-voter' } as const
  await host.partition.changeMembership({
    transition: 'auto',
    changes: [{ kind: kind[action], id: replica }],
  })
  return { remove: 'removed', demote: 'is a learner', promote: 'is a voter' }[action]
}

function replicaOf(host: Host, node: string): ReplicaId | null {
  const { replica, peers } = host.partition.status()
  if (node === host.id) return replica
  return peers.find((peer) => peer.node === node)?.replica ?? null
}
