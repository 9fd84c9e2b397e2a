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
  /** What resets each open socket, and the machine that has it. */
  readonly sockets = new Map<() => void, Machine>()
  /** Ports to which other machines cannot make a new connection. */
  readonly filteredPorts = new Set<number | string>()
  latencyMsMax = 0.55
  readonly #world: World
  readonly #cuts = new Set<{ readonly from: Machine; readonly to: Machine }>()
  readonly #waiting: (() => void)[] = []
  #lastPort = 20_000

  constructor(world: World) {
    this.#world = world
  }

  nextPort(): number {
    return ++this.#lastPort
  }

  /** Drops every packet in one direction. TCP delivers them afterwards, if the connection is still open.
   *  @returns what ends this cut alone. */
  cut(from: Machine, to: Machine): () => void {
    const cut = { from, to }
    this.#cuts.add(cut)
    return () => {
      this.#cuts.delete(cut)
      this.#retransmit()
    }
  }

  heal(): void {
    this.#cuts.clear()
    this.#retransmit()
  }

  /** Ends the connections of a machine. The packets that are on their way are lost. */
  resetConnections(machine: Machine): void {
    for (const [reset, owner] of this.sockets) if (owner === machine) reset()
  }

  passes(from: Machine, to: Machine): boolean {
    for (const cut of this.#cuts) if (cut.from === from && cut.to === to) return false
    return true
  }

  whenHealed(retransmit: () => void): void {
    this.#waiting.push(retransmit)
  }

  /** One packet in 500 is lost once, and arrives after a retransmission. */
  drawLatencyMs(): number {
    const share = this.#world.between(0, 1)
    return share < 1 / 500 ? 200 : 0.05 + share * (this.latencyMsMax - 0.05)
  }

  /** How long TCP takes to get a packet through a lossy network. */
  drawLossMs(from: Machine, to: Machine): number {
    const share = from === to ? 0 : Math.max(from.lossShare, to.lossShare)
    let delayMs = 0
    while (share > 0 && this.#world.between(0, 1) < share) delayMs = 2 * delayMs + 200
    return delayMs
  }

  #retransmit(): void {
    for (const retransmit of this.#waiting.splice(0)) retransmit()
  }
}
