import { freePortRange } from './free-ports.js'
import type { Hosts } from './layout.js'

/** Enough for a node of any of the products, some of which derive ports from their first one. */
const portsPerNode = 12

/** Nodes on loopback, each with a range of free ports: the first for clients, the second for other nodes, and ten more. */
export class PortRanges implements Hosts {
  readonly #firstPorts: number[]

  static async draw(nodeCount: number): Promise<PortRanges> {
    const drawn = Array.from({ length: nodeCount }, () => freePortRange(portsPerNode))
    return new PortRanges(await Promise.all(drawn))
  }

  private constructor(firstPorts: number[]) {
    this.#firstPorts = firstPorts
  }

  /** The first of a node's twelve ports. Nodes count from 0; an unknown node gives 0. */
  firstPort(node: number): number {
    return this.#firstPorts[node] ?? 0
  }

  /** The loopback address with the node's first port, as `host:port`. */
  clientAddress(node: number): string {
    return `127.0.0.1:${this.firstPort(node)}`
  }

  /** The loopback address with the node's second port, as `host:port`. */
  peerAddress(node: number): string {
    return `127.0.0.1:${this.firstPort(node) + 1}`
  }

  /** The current Node.js executable, with no extra arguments. */
  launcher(): ReturnType<Hosts['launcher']> {
    return { program: process.execPath, before: [] }
  }

  /** Assigns the node a new range of free ports. */
  async move(node: number): Promise<void> {
    this.#firstPorts[node] = await freePortRange(portsPerNode)
  }
}
