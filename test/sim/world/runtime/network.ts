import type { Machine } from './machine.js'
import type { Server } from './node-net.js'
import type { World } from './world.js'

/** A port or a socket file. */
export interface Place {
  /** The machine that listened there last. */
  readonly machine: Machine
  server: Server | null
}

/** The links between machines. Ports are unique in a world, so host names play no part. */
export class Network {
  readonly places = new Map<number | string, Place>()
  readonly #world: World
  readonly #cuts = new Set<string>()
  #waiting: (() => void)[] = []
  #lastPort = 20_000

  constructor(world: World) {
    this.#world = world
  }

  nextPort(): number {
    return ++this.#lastPort
  }

  /** Drops every packet in one direction until `heal`. TCP delivers them afterwards, if the connection is still open. */
  cut(from: Machine, to: Machine): void {
    this.#cuts.add(`${from.name} ${to.name}`)
  }

  heal(): void {
    this.#cuts.clear()
    const waiting = this.#waiting
    this.#waiting = []
    for (const retransmit of waiting) retransmit()
  }

  passes(from: Machine, to: Machine): boolean {
    return this.#cuts.size === 0 || !this.#cuts.has(`${from.name} ${to.name}`)
  }

  whenHealed(retransmit: () => void): void {
    this.#waiting.push(retransmit)
  }

  /** One packet in 500 is lost once, and arrives after a retransmission. */
  drawLatencyMs(): number {
    const latencyMs = this.#world.between(0.05, 0.55)
    return latencyMs < 0.051 ? 200 : latencyMs
  }
}
