import type { Partition } from 'clustor'
import type { AgentMachine } from '../state/machine.js'
import type { Peers } from '../network/peers.js'

/** From the moment of asking a node may act for its agents so long; the leader gives them away only later than that. */
export const leaseMs = 10_000
export const takeoverMs = 12_000
const renewEveryMs = 1_000

/** The right of this node to act for its agents. The leader answers only after a majority has confirmed it, so a node that is cut
 *  off stops before anybody else begins. */
export class Lease {
  readonly #partition: Partition<AgentMachine>
  readonly #peers: Peers
  readonly #serve: (node: string) => Promise<void>
  readonly #onChange: () => void
  #heldUntil = 0
  #confirmedAt = performance.now()
  #timer: NodeJS.Timeout | null = null
  #closed = false

  constructor(ports: {
    partition: Partition<AgentMachine>
    peers: Peers
    /** Grants a lease when this node leads. */
    serve: (node: string) => Promise<void>
    onChange: () => void
  }) {
    this.#partition = ports.partition
    this.#peers = ports.peers
    this.#serve = ports.serve
    this.#onChange = ports.onChange
    this.#renew()
  }

  get held(): boolean {
    return performance.now() < this.#heldUntil
  }

  /** How long ago a leader with a majority has answered this node. */
  sinceConfirmedMs(): number {
    return performance.now() - this.#confirmedAt
  }

  isFresh(withinMs: number): boolean {
    return this.sinceConfirmedMs() < withinMs
  }

  close(): void {
    this.#closed = true
    if (this.#timer !== null) clearTimeout(this.#timer)
  }

  #renew(): void {
    const asked = performance.now()
    this.#ask()
      .then(
        () => {
          const wasHeld = this.held
          this.#heldUntil = asked + leaseMs
          this.#confirmedAt = asked
          if (!wasHeld) this.#onChange()
          return renewEveryMs
        },
        () => renewEveryMs / 5,
      )
      .then((pauseMs) => {
        if (!this.#closed) this.#timer = setTimeout(() => this.#renew(), pauseMs)
      })
      .catch(() => undefined)
  }

  async #ask(): Promise<void> {
    const { leader } = this.#partition.status()
    if (leader === null) throw new Error('no leader')
    if (leader === this.#peers.self) await this.#serve(this.#peers.self)
    else await this.#peers.call(leader, 'lease', { node: this.#peers.self }, { timeoutMs: 2_000 })
  }
}
