import { freePorts } from './free-ports.js'
import type { Hosts } from './layout.js'

/** Free ports as `host:port`. */
export const freeAddresses = async (count: number): Promise<readonly string[]> =>
  (await freePorts(count)).map((port) => `127.0.0.1:${port}`)

/** Nodes that reach each other directly, on free ports of this machine. */
export class Loopback implements Hosts {
  readonly #addresses: string[]

  static async open(nodeCount: number): Promise<Loopback> {
    return new Loopback(await freeAddresses(2 * nodeCount))
  }

  private constructor(addresses: readonly string[]) {
    this.#addresses = [...addresses]
  }

  peerAddress(node: number): string {
    return this.#addresses[2 * node] ?? ''
  }

  clientAddress(node: number): string {
    return this.#addresses[2 * node + 1] ?? ''
  }

  launcher(): ReturnType<Hosts['launcher']> {
    return { program: process.execPath, before: [] }
  }

  /** Gives a node other ports. */
  async move(node: number): Promise<void> {
    this.#addresses.splice(2 * node, 2, ...(await freeAddresses(2)))
  }
}
