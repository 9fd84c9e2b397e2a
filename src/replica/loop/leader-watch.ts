import { noReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodePulse } from '../../transport/peer/transport.js'

/** Lets a follower that has just fallen silent notice a hung leader. Any byte from the leader's node is a sign of life, so all
 *  partitions share the pings, and a connection that carries something else needs none. */
export class LeaderWatch {
  readonly #pulse: () => NodePulse | undefined
  readonly #pollTicks: number
  readonly #missesMax: number
  #leader: ReplicaId = noReplica
  #receivedBytes = 0
  #missCount = 0
  /** The end of the log when the leader was last suspected. */
  #suspectedIndex = -1

  /** @param ticks.pollTicks between two calls of `poll`. A ping may take the shortest election timeout. */
  constructor(
    pulse: () => NodePulse | undefined,
    ticks: { readonly pollTicks: number; readonly electionTicksMin: number },
  ) {
    this.#pulse = pulse
    this.#pollTicks = ticks.pollTicks
    this.#missesMax = 1 + Math.ceil(ticks.electionTicksMin / ticks.pollTicks)
  }

  /** The replica has fallen silent. @param leader none if it leads itself. */
  begin(leader: ReplicaId, lastIndex: number): void {
    // A leader whose pings always take too long would be woken for ever, so it is suspected once for each entry.
    this.#leader = lastIndex === this.#suspectedIndex ? noReplica : leader
    this.#missCount = 0
    if (this.#leader !== noReplica) this.#receivedBytes = this.#pulse()?.receivedBytes(leader) ?? 0
  }

  /** Counts calls and not time, so a stall of this process is not taken for the leader's.
   *  @returns for how many ticks the leader's node has been silent, once that is suspicious; otherwise 0. */
  poll(lastIndex: number): number {
    const pulse = this.#pulse()
    if (pulse === undefined || this.#leader === noReplica) return 0
    const receivedBytes = pulse.receivedBytes(this.#leader)
    this.#missCount = receivedBytes === this.#receivedBytes ? this.#missCount + 1 : 0
    this.#receivedBytes = receivedBytes
    if (this.#missCount === 1) pulse.ping(this.#leader)
    if (this.#missCount < this.#missesMax) return 0
    this.#suspectedIndex = lastIndex
    return this.#missCount * this.#pollTicks
  }
}
