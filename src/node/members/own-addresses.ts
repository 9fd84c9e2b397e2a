/** The addresses that a node advertises, which are not always those that it binds. */
import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'

import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readRecord, readWord, readWords } from '../../control-plane/known-member.js'
import { formatAddress, isAddress, parseAddress } from '../../transport/sockets.js'

interface Addresses {
  readonly listen: string
  readonly clientListen: string
}

/** Where a node says that it listens. */
export interface Announcement extends Addresses {
  /** Its earlier peer addresses: a members table that names one of them is out of date. */
  readonly former: readonly string[]
}

/** @throws ERR_PROTOCOL */
export function readAnnouncement(value: unknown): Announcement {
  const map = readRecord(value)
  const listen = readWord(map, 'listen')
  if (!isAddress(listen))
    throw new ClustorError('ERR_PROTOCOL', 'a peer announced an invalid address')
  return { listen, clientListen: readWord(map, 'clientListen'), former: readWords(map, 'former') }
}

/** Whether an address means all interfaces, and so cannot be dialled from another machine. */
export const isWildcard = (address: string): boolean => /^(0\.0\.0\.0|\[[0:]+\]):\d+$/.test(address)

/** Replaces port 0 by the port that the system chose, and a wildcard host by one that the peers can reach. */
export class OwnAddresses {
  readonly #configured: Addresses
  #listening: Addresses = { listen: '', clientListen: '' }
  #host: string | undefined
  #isRouted = false

  /** @param last the peer address that was advertised before this start. */
  constructor(config: NodeConfig, last: string | undefined) {
    this.#configured = config.members.find(({ name }) => name === config.nodeId) ?? config
    this.#host = last === undefined ? undefined : parseAddress(last).host
  }

  /** An address is empty while its port is not known. */
  get advertised(): Addresses {
    return { listen: this.#resolve('listen'), clientListen: this.#resolve('clientListen') }
  }

  noteListening(addresses: Addresses): void {
    this.#listening = addresses
  }

  /** Takes the host from the interface through which the first routable peer is reached. No packet is sent to it. */
  async routeTo(peers: readonly string[]): Promise<void> {
    const { listen, clientListen } = this.#configured
    if (!isWildcard(listen) && !isWildcard(clientListen)) return
    for (const peer of peers.filter((each) => isAddress(each) && !isWildcard(each))) {
      if (this.#isRouted) return
      const host = await localHostTowards(peer, listen.startsWith('[') ? 0 : 4).catch(() => null)
      if (host === null) continue
      this.#host = host
      this.#isRouted = true
    }
  }

  #resolve(kind: keyof Addresses): string {
    const configured = this.#configured[kind]
    const bound = configured.endsWith(':0') ? this.#listening[kind] : configured
    if (this.#host === undefined || !isWildcard(bound)) return bound
    return formatAddress({ host: this.#host, port: parseAddress(bound).port })
  }
}

async function localHostTowards(peer: string, wantedFamily: 0 | 4): Promise<string> {
  const { host, port } = parseAddress(peer)
  const { address, family } = await lookup(host, { family: wantedFamily })
  const socket = createSocket(family === 6 ? 'udp6' : 'udp4')
  try {
    await new Promise<void>((resolve, reject) => {
      socket.once('error', reject).once('connect', resolve).connect(port, address)
    })
    return socket.address().address
  } finally {
    socket.close()
  }
}
