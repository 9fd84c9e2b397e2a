/** Decides which members a leader may take for gone. Silence alone is not enough: a new leader has heard nobody yet, a replica may still
 *  be opening, and a node that has just started has no connections. */
import type { ReplicaId } from '../../base/ids.js'
import type { LeaderView } from '../../control-plane/membership-plan.js'

/** How long a member may be silent although its node is connected, and how long a starting node waits for its connections. */
const graceMs = 5_000

/** Belongs to one leadership of one partition, and must be asked regularly. */
export class Absences {
  readonly term: number
  readonly #nodeStartMs: number
  readonly #isConnected: (replica: ReplicaId) => boolean
  #silentSinceMs = new Map<ReplicaId, number>()

  constructor(term: number, nodeStartMs: number, isConnected: (replica: ReplicaId) => boolean) {
    this.term = term
    this.#nodeStartMs = nodeStartMs
    this.#isConnected = isConnected
  }

  /** Notes who is silent now. @returns those of them that are absent. */
  update({ self, peers }: LeaderView, nowMs: number): ReplicaId[] {
    const silent = peers.filter(({ replica, isActive }) => !isActive && replica !== self)
    this.#silentSinceMs = new Map(
      silent.map(({ replica }) => [replica, this.#silentSinceMs.get(replica) ?? nowMs]),
    )
    return [...this.#silentSinceMs].flatMap(([replica, silentSinceMs]) => {
      const sinceMs = this.#isConnected(replica) ? silentSinceMs : this.#nodeStartMs
      return nowMs - sinceMs >= graceMs ? replica : []
    })
  }
}
