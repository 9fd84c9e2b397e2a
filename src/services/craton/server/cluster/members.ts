import type { MemberAddresses } from 'clustor'
import type { Config } from '../config/config.js'
import { ConfigError } from '../config/config-keys.js'

export interface Member {
  readonly id: number
  /** What the engine calls it. */
  readonly name: string
  readonly clusterAddress: string
  /** Where its API is: one port below the one for nodes. */
  readonly apiAddress: string
}

/** The nodes of a cluster as the configuration of one of them tells. */
export class Members {
  readonly self: Member
  readonly all: readonly Member[]

  /** The k-th peer has the k-th id that is not this node's.
   *  @throws ConfigError when an id cannot be one of so many nodes. */
  constructor({ server }: Config) {
    const { node_id: own, cluster_peers: peers } = server
    const ids = Array.from({ length: peers.length + 1 }, (_, index) => index + 1)
    if (peers.length > 0 && !ids.includes(own)) {
      throw new ConfigError([
        `server.node_id is ${own}; in a cluster of ${ids.length} nodes it must be 1 to ${ids.length}`,
      ])
    }
    const others = ids.filter((id) => id !== own)
    this.self = member(own, server.cluster_address, server.bind_address)
    const rest = peers.map((address, order) => member(others[order] ?? 0, address))
    this.all = [this.self, ...rest].sort((one, other) => one.id - other.id)
  }

  get others(): readonly Member[] {
    return this.all.filter(({ id }) => id !== this.self.id)
  }

  byName(name: string | null): Member | undefined {
    return this.all.find((one) => one.name === name)
  }

  /** The engine's own clients are not used, so its port for them is any free one of this machine. */
  forEngine(): Record<string, MemberAddresses> {
    return Object.fromEntries(
      this.all.map(({ id, name, clusterAddress }) => [
        name,
        { listen: clusterAddress, clientListen: '127.0.0.1:0', replica: id },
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
  }
}

function portBelow(address: string): string {
  const colon = address.lastIndexOf(':')
  return `${address.slice(0, colon)}:${Number(address.slice(colon + 1)) - 1}`
}
