import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import type { MemberAddresses } from 'clustor'
import type { Config } from '../config/config.js'
import { ConfigError } from '../config/config-keys.js'
import { writeDurably } from '../../store/durable.js'

export interface Member {
  readonly id: number
  /** What the engine calls it. */
  readonly name: string
  readonly clusterAddress: string
  /** Where its API is. Until it has told, one port below the one for nodes is the guess. */
  apiAddress: string
  /** When it was last heard. */
  seenMs: number | null
}

/** The nodes of a cluster, by craton's numbers and with the addresses of their APIs. */
export class Members {
  readonly self: Member
  readonly #configured: readonly Member[]
  #all: readonly Member[]
  /** Keeps what the others told, since a node asks them about a forced recovery before it connects. */
  readonly #file: string

  /** The k-th peer has the k-th id that is not this node's.
   *  @throws ConfigError when an id cannot be one of so many nodes. */
  constructor({ server, storage }: Config) {
    this.#file = path.join(storage.data_dir, 'meta', 'peers.json')
    const told = readTold(this.#file)
    const { node_id: own, cluster_peers: peers } = server
    const ids = Array.from({ length: peers.length + 1 }, (_, index) => index + 1)
    if (peers.length > 0 && !ids.includes(own)) {
      throw new ConfigError([
        `server.node_id is ${own}; in a cluster of ${ids.length} nodes it must be 1 to ${ids.length}`,
      ])
    }
    const wrong = peers.find(
      (peer) => !/^[^/\s]+:\d{1,5}$/.test(peer) || peer === server.cluster_address,
    )
    if (wrong !== undefined) {
      throw new ConfigError([
        `server.cluster_peers has ${wrong}; it must list the other nodes, each as HOST:PORT`,
      ])
    }
    const others = ids.filter((id) => id !== own)
    this.self = member(own, server.cluster_address, server.bind_address)
    const rest = peers.map((address, order) => member(others[order] ?? 0, address, told[address]))
    this.#configured = [this.self, ...rest].sort(byId)
    this.#all = this.#configured
  }

  get all(): readonly Member[] {
    return this.#all
  }

  /** Adds the engine's peers that the configuration lacks, such as a node that has joined since this one started. */
  follow(peers: readonly { readonly node: string; readonly address: string }[]): void {
    const added = peers
      .filter(({ node }) => /^n\d+$/.test(node))
      .filter(({ node }) => !this.#configured.some(({ name }) => name === node))
      .map(({ node, address }) => this.byName(node) ?? member(Number(node.slice(1)), address))
    this.#all = [...this.#configured, ...added].sort(byId)
  }

  get others(): readonly Member[] {
    return this.all.filter(({ id }) => id !== this.self.id)
  }

  byName(name: string | null): Member | undefined {
    return this.all.find((one) => one.name === name)
  }

  /** Notes where a node says that its API listens. */
  hear(name: string, bound: string): void {
    const other = this.byName(name)
    if (other === undefined) return
    other.seenMs = Date.now()
    // These hosts mean nothing on another machine.
    const address = bound.replace(
      /^(0\.0\.0\.0|127\.0\.0\.1|localhost|\[?::\]?)(?=:\d+$)/,
      other.clusterAddress.replace(/:\d+$/, ''),
    )
    if (address === other.apiAddress) return
    other.apiAddress = address
    const told = this.others.map(({ clusterAddress, apiAddress }) => [clusterAddress, apiAddress])
    mkdirSync(path.dirname(this.#file), { recursive: true })
    writeDurably(this.#file, JSON.stringify(Object.fromEntries(told)))
  }

  forEngine(): Record<string, MemberAddresses> {
    return Object.fromEntries(
      this.#configured.map(({ id, name, clusterAddress }) => [
        name,
        { listen: clusterAddress, replica: id },
      ]),
    )
  }
}

function member(id: number, clusterAddress: string, apiAddress?: string): Member {
  return {
    id,
    name: `n${id}`,
    clusterAddress,
    apiAddress: apiAddress ?? portBelow(clusterAddress),
    seenMs: null,
  }
}

const byId = (one: Member, other: Member): number => one.id - other.id

function portBelow(address: string): string {
  const colon = address.lastIndexOf(':')
  return `${address.slice(0, colon)}:${Number(address.slice(colon + 1)) - 1}`
}

const readTold = (file: string): Record<string, string> =>
  existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Record<string, string>) : {}
