/** What the replicas of a partition tell each other about sleep: docs/reference/peer-protocol.md, "Sleep". Any of it may be lost. */
import type { ReplicaId } from '../../base/ids.js'
import type { ChannelListener, NodeChannel } from '../../transport/peer/datagrams.js'
import {
  decodeControl,
  encodePlain,
  readInteger,
  readText,
} from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from '../members/cluster-members.js'

/** Where the sender's log ends. */
export interface Position {
  readonly created: number
  readonly term: number
  readonly index: number
}

export type SleepMessage = { readonly partition: string } & (
  | { readonly kind: 'wake'; readonly canWait?: true }
  | { readonly kind: 'evict'; readonly idleMs: number; readonly lacksLeader: boolean }
  | { readonly kind: 'needed' | 'unused' }
  | { readonly kind: 'evicted'; readonly created: number }
  | ({ readonly kind: 'ask' | 'agree' } & Position)
  | ({ readonly kind: 'sleep'; readonly checkedMs: number } & Position)
)

export interface SleepChannelPorts {
  readonly members: ClusterMembers
  readonly channel: (name: string, listener: ChannelListener) => NodeChannel
}

type Listener = (from: ReplicaId, message: SleepMessage) => void

export class SleepChannel {
  readonly #members: ClusterMembers
  readonly #channel: NodeChannel
  readonly #listeners: Listener[] = []

  constructor({ members, channel }: SleepChannelPorts) {
    this.#members = members
    this.#channel = channel('_sleep', {
      receive: (node, payload) => {
        const [from, message] = [members.peers.find((peer) => peer.node === node), decode(payload)]
        if (from === undefined || message === null) return
        for (const listener of this.#listeners) listener(from.replica, message)
      },
    })
  }

  listen(listener: Listener): void {
    this.#listeners.push(listener)
  }

  /** @param to this node may be among them. */
  send(to: readonly ReplicaId[], message: SleepMessage): void {
    const payload = encodePlain(message)
    for (const { replica, node } of this.#members.peers)
      if (to.includes(replica)) this.#channel.send(node, payload)
  }
}

/** Null for a kind of a later version. @throws ERR_PROTOCOL */
function decode(payload: Buffer): SleepMessage | null {
  const map = decodeControl(payload, 0)
  const [kind, partition] = [readText(map, 'kind'), readText(map, 'partition')]
  if (kind === 'wake') return { kind, partition, ...(map['canWait'] === true && { canWait: true }) }
  if (kind === 'evict')
    return {
      kind,
      partition,
      idleMs: readInteger(map, 'idleMs'),
      lacksLeader: map['lacksLeader'] === true,
    }
  if (kind === 'needed' || kind === 'unused') return { kind, partition }
  if (kind === 'evicted') return { kind, partition, created: readInteger(map, 'created') }
  if (kind !== 'ask' && kind !== 'agree' && kind !== 'sleep') return null
  const at = {
    partition,
    created: readInteger(map, 'created'),
    term: readInteger(map, 'term'),
    index: readInteger(map, 'index'),
  }
  return kind === 'sleep'
    ? { kind, ...at, checkedMs: readInteger(map, 'checkedMs') }
    : { kind, ...at }
}
