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

  firstPort(node: number): number {
    return this.#firstPorts[node] ?? 0
  }

  clientAddress(node: number): string {
    return `127.0.0.1:${this.firstPort(node)}`
  }

  peerAddress(node: number): string {
    return `127.0.0.1:${this.firstPort(node) + 1}`
  }

  launcher(): ReturnType<Hosts['launcher']> {
    return { program: process.execPath, before: [] }
  }

  async move(node: number): Promise<void> {
    this.#firstPorts[node] = await freePortRange(portsPerNode)
  }
}
