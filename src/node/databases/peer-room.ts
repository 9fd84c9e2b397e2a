/** What a node knows about the room that the other voters of a database have for small writes. */
import type { ReplicaId } from '../../base/ids.js'
import type { Replica } from '../../replica/replica.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { Authority } from '../control/authority.js'
import type { PeerNetwork } from '../members/peer-network.js'
import { creditShare } from './write-need.js'

export interface PeerRoomPorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly authority: Pick<Authority, 'mayUse'>
}

interface Peer {
  /** What unmeasured pages may still take; null if its last answer is missing. */
  creditBytes: number | null
  /** It is asked again when its credit falls below this, or at that time. */
  renewBelowBytes: number
  renewAtMs: number
  isAsked: boolean
}

const renewMs = 1_000
const answerTimeoutMs = 1_000

/** It asks in the background while writes come, so that no write waits for an answer. */
export class PeerRoom {
  readonly #replica: Replica
  readonly #ports: PeerRoomPorts
  #peers = new Map<ReplicaId, Peer>()
  #isVoter = true
  #votersUntilMs = -Infinity

  constructor(replica: Replica, ports: PeerRoomPorts) {
    this.#replica = replica
    this.#ports = ports
  }

  /** Counts a write. @returns true if a majority is known to have room for it, or no voter is known to be short. */
  takesSmallWrite(pageBytes: number, { hasOwnRoom }: { readonly hasOwnRoom: boolean }): boolean {
    const nowMs = performance.now()
    if (nowMs >= this.#votersUntilMs) this.#readVoters(nowMs)
    let roomCount = Number(this.#isVoter && hasOwnRoom)
    let isAnyShort = this.#isVoter && !hasOwnRoom
    for (const [id, peer] of this.#peers) {
      if (peer.creditBytes !== null) {
        peer.creditBytes -= pageBytes
        if (peer.creditBytes >= 0) roomCount += 1
        else isAnyShort = true
      }
      const isLow = peer.creditBytes !== null && peer.creditBytes < peer.renewBelowBytes
      if (!peer.isAsked && (isLow || nowMs >= peer.renewAtMs)) this.#ask(id, peer)
    }
    return !isAnyShort || roomCount > (this.#peers.size + Number(this.#isVoter)) / 2
  }

  /** A status is too expensive for each write. */
  #readVoters(nowMs: number): void {
    const { voters, replica: self } = this.#replica.status()
    const others = voters.filter((id) => id !== self)
    this.#isVoter = voters.includes(self)
    this.#peers = new Map(others.map((id) => [id, this.#peers.get(id) ?? unknownPeer()]))
    this.#votersUntilMs = nowMs + renewMs
  }

  #ask(id: ReplicaId, peer: Peer): void {
    peer.renewAtMs = performance.now() + renewMs
    if (!this.#ports.authority.mayUse('disk-reserve')) return
    const note = (roomBytes: number | null): void => {
      peer.creditBytes = roomBytes === null ? null : creditShare * roomBytes
      peer.renewBelowBytes = (peer.creditBytes ?? 0) / 2
      peer.isAsked = false
    }
    peer.isAsked = true
    this.#ports
      .callReplica(id, { call: 'write-room', partition: this.#replica.name }, answerTimeoutMs)
      .then((reply) => readInteger(reply, 'roomBytes'))
      .then(note, () => note(null))
  }
}

const unknownPeer = (): Peer => ({
  creditBytes: null,
  renewBelowBytes: 0,
  renewAtMs: -Infinity,
  isAsked: false,
})
