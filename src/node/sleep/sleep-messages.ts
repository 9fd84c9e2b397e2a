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
  | { readonly kind: 'wake' }
  | ({ readonly kind: 'ask' | 'agree' } & Position)
  | ({ readonly kind: 'sleep'; readonly checkedMs: number } & Position)
)

export interface SleepChannelPorts {
  readonly members: ClusterMembers
  readonly channel: (name: string, listener: ChannelListener) => NodeChannel
}

export class SleepChannel {
  readonly #members: ClusterMembers
  readonly #channel: NodeChannel

  constructor(
    { members, channel }: SleepChannelPorts,
    receive: (from: ReplicaId, message: SleepMessage) => void,
  ) {
    this.#members = members
    this.#channel = channel('_sleep', {
      receive: (node, payload) => {
        const [from, message] = [members.peers.find((peer) => peer.node === node), decode(payload)]
        if (from !== undefined && message !== null) receive(from.replica, message)
      },
    })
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
  if (kind === 'wake') return { kind, partition }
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
