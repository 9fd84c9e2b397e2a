import { readFileSync } from 'node:fs'
import type { PeerCertificate } from 'node:tls'
import type { Answer, Call } from '../../client/transport.js'
import { Transport } from '../../client/transport.js'
import type { Config } from '../config/config.js'
import type { Member } from './members.js'

/** Calls the APIs of the other nodes, as this node. */
export class Peers {
  readonly #transport: Transport
  readonly #scheme: 'http' | 'https'

  constructor({ security }: Config) {
    const { tls_cert: cert, tls_key: key, tls_ca: ca } = security
    this.#scheme = cert === '' ? 'http' : 'https'
    this.#transport = new Transport({
      ...(cert === '' ? {} : { cert: readFileSync(cert), key: readFileSync(key) }),
      ...(ca === '' ? {} : { ca: readFileSync(ca) }),
      checkServerIdentity: isNode,
    })
  }

  /** Shows others that this is a node; known once the cluster's signing key is. */
  token: string | null = null

  /** @throws what the connection says. */
  call({ apiAddress }: Member, path: string, call: Call): Promise<Answer> {
    const headers = this.token === null ? {} : { authorization: `Node ${this.token}` }
    const url = `${this.#scheme}://${apiAddress}${path}`
    return this.#transport.call(url, { ...call, headers: { ...headers, ...call.headers } })
  }

  close(): void {
    this.#transport.close()
  }
}

/** Nodes know each other by the role in their certificates, not by host names. */
function isNode(host: string, { subjectaltname: names = '' }: PeerCertificate): Error | undefined {
  if (/URI:spiffe:\/\/[^/]+\/node\//.test(names)) return undefined
  return new Error(`${host} shows a certificate that is not a node's: it names ${names}`)
}
