import type { Services } from '../services.js'
import { listCopies } from '../../store/aside.js'
import type { Member } from './members.js'

/** What the guide calls the status response, and what its commands look for in it. */
export interface NodeStatus {
  readonly node_id: number
  readonly state: string
  readonly view: number
  readonly commit_index: number
  readonly applied_index: number
  readonly leader: number
  readonly position: number
  /** Of the tree up to that position, base64; absent while the log is being replaced. */
  readonly root?: string
  /** Erasures up to this position have left nothing here. */
  readonly erased: number
  /** Erasures up to this position have left no key here; absent from a node of an earlier release. */
  readonly keys_erased?: number
  /** What keeps a later erasure from being done. */
  readonly erasure_problem?: string
  /** Folders with an earlier log of this node; absent when there is none. */
  readonly set_aside?: readonly string[]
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
const silenceMsMax = 3000

export function nodeStatus({ config, eraser, members, replica }: Services): NodeStatus {
  const status = replica.status()
  const { role, term, commitIndex, appliedIndex, leader } = status
  const aside = listCopies(config.storage.data_dir)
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
    ...(replica.log.durable.index > 0 ? { root: replica.log.root().toString('base64') } : {}),
    erased: eraser.position,
    keys_erased: eraser.keysPosition,
    ...(eraser.problem !== null && { erasure_problem: eraser.problem }),
    ...(aside.length > 0 ? { set_aside: aside } : {}),
    sync_mode: config.storage.sync_mode,
    sync_state: !isVoting
      ? joining
      : behind === 0
        ? 'in-sync'
        : `syncing, ${behind} entries behind`,
    cluster: {
      name: config.server.cluster_name,
      peers: members.others.map((member) => peerState(member, leader)),
    },
  }
}

function peerState(
  { id, clusterAddress: address, name, seenMs }: Member,
  leader: string | null,
): PeerState {
  const isThere = seenMs !== null && Date.now() - seenMs < silenceMsMax
  const state = leader === name ? 'leader' : isThere ? 'follower' : 'unreachable'
  return { id, address, state, last_seen: seenMs === null ? null : new Date(seenMs).toISOString() }
}
