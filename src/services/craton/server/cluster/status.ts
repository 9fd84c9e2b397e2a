import type { Services } from '../services.js'

/** What the guide calls the status response, and what its commands look for in it. */
export interface NodeStatus {
  readonly node_id: number
  readonly state: string
  readonly view: number
  readonly commit_index: number
  readonly applied_index: number
  readonly leader: number
  readonly position: number
  /** Erasures up to this position have left nothing here. */
  readonly erased: number
  readonly sync_mode: string
  readonly sync_state: string
  readonly cluster: { readonly name: string; readonly peers: readonly PeerState[] }
}

interface PeerState {
  readonly id: number
  readonly address: string
  readonly state: string
  readonly last_seen: string | null
}

/** The sync state of a node that came with an empty disk, and does not count for a majority yet. */
export const joining = 'joining'

export function nodeStatus({ config, eraser, members, replica }: Services): NodeStatus {
  const status = replica.status()
  const { role, term, commitIndex, appliedIndex, leader, peers } = status
  const behind = commitIndex - appliedIndex
  const isVoting = status.voters.includes(status.replica) && !status.abstains
  return {
    node_id: members.self.id,
    state: role,
    view: term,
    commit_index: commitIndex,
    applied_index: appliedIndex,
    leader: members.byName(leader)?.id ?? 0,
    position: replica.log.size - 1,
    erased: eraser.position,
    sync_mode: config.storage.sync_mode,
    sync_state: !isVoting
      ? joining
      : behind === 0
        ? 'in-sync'
        : `syncing, ${behind} entries behind`,
    cluster: {
      name: config.server.cluster_name,
      peers: members.all
        .filter(({ id }) => id !== members.self.id)
        .map(({ id, clusterAddress: address, name }) => {
          const progress = peers.find(({ replica: peer }) => Number(peer) === id)
          const isLeader = leader === name
          const isSeen = isLeader || progress?.recentActive === true
          return {
            id,
            address,
            state: isLeader ? 'leader' : isSeen ? 'follower' : 'unknown',
            last_seen: isSeen ? new Date().toISOString() : null,
          }
        }),
    },
  }
}
