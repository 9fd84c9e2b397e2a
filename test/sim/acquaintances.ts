import type { LogIndex, ReplicaId } from '../../src/base/ids.js'
import { memberIds } from '../../src/raft/membership.js'
import type { MembershipConfiguration } from '../../src/raft/membership.js'

interface Peer {
  readonly id: ReplicaId
  readonly incarnation: number
  readonly isRepaired: boolean
}

interface Known {
  readonly incarnation: number
  readonly sinceIndex: LogIndex
}

/** Which logs a node's peers have: the rule of src/node/members/peer-register.ts without its file. It survives processes, not the disk. */
export class Acquaintances {
  readonly #peers = new Map<ReplicaId, Known>()
  readonly #released = new Set<ReplicaId>()
  #membershipIndex = 0 as LogIndex

  /** Whether this node hears and talks to a peer that has this log. */
  admits({ id: peer, incarnation, isRepaired }: Peer): boolean {
    const known = this.#peers.get(peer)
    if (known?.incarnation === incarnation) return true
    const mayBeNew = isRepaired || this.#released.has(peer)
    if (known !== undefined && !(mayBeNew && incarnation > known.incarnation)) {
      return false
    }
    this.#peers.set(peer, { incarnation, sinceIndex: this.#membershipIndex })
    this.#released.delete(peer)
    return true
  }

  /** A configuration is in force from an index on. Who is not in it may come back with another log. */
  noteMembership(configuration: MembershipConfiguration, index: LogIndex): void {
    this.#membershipIndex = index
    const members = memberIds(configuration)
    for (const [peer, { sinceIndex }] of this.#peers) {
      if (!members.includes(peer) && index > sinceIndex) this.#released.add(peer)
    }
  }
}
