import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import type { Node } from 'clustor'
import type { Credentials } from 'clustor/security'
import { bareHost, hostOf, portOf } from '../address.js'
import { messageOf } from '../errors.js'

/** The SPIFFE name in a certificate; null when it has none. */
export const spiffeOf = ({ subjectAltName = '' }: X509Certificate): string | null =>
  subjectAltName
    .split(', ')
    .find((name) => name.startsWith('URI:spiffe://'))
    ?.slice('URI:'.length) ?? null

/** The node that a name of clustor's own form, `spiffe://CLUSTER/node/NAME`, stands for; null for a name from elsewhere. */
export const nodeOf = (spiffe: string | null): string | null =>
  /^spiffe:\/\/[^/]+\/node\/([^/]+)$/.exec(spiffe ?? '')?.[1] ?? null

/** Lets nodes work together whose SPIFFE names come from elsewhere, and do not say that they are nodes. Founders have no `_control` to ask:
 *  a node trusts its own name, and that of whoever shows a valid certificate for the host of a configured peer at its address. */
export class NodeNames {
  readonly #node: Node
  readonly #identity: Credentials
  readonly #unmet: Set<string>
  #isEntered = false

  /** @param peers Raft addresses of the other nodes. */
  constructor(node: Node, identity: Credentials, peers: readonly string[]) {
    this.#node = node
    this.#identity = identity
    this.#unmet = new Set(peers)
    const name = spiffeOf(identity.certificate)
    if (name !== null) node.trustNode(name)
  }

  async meetPeers(): Promise<void> {
    await Promise.all([...this.#unmet].map((address) => this.#meet(address)))
  }

  /** Gives this node's name the role `node`, for those who come later. */
  async enterOwn(): Promise<void> {
    const name = spiffeOf(this.#identity.certificate)
    if (this.#isEntered || name === null || !this.#node.control.hasBegun) return
    const roles = await this.#node.cluster.roles()
    if (roles[`URI:${name}`] !== 'node') await this.#node.cluster.setRole({ name, role: 'node' })
    this.#isEntered = true
  }

  async #meet(address: string): Promise<void> {
    const place = { host: bareHost(hostOf(address)), port: portOf(address) }
    const socket = connect({ ...this.#identity.clientOptions(), ...place })
    try {
      await once(socket, 'secureConnect', { signal: AbortSignal.timeout(2_000) })
      const name = spiffeOf(new X509Certificate(socket.getPeerCertificate().raw))
      if (name !== null) this.#node.trustNode(name)
      this.#unmet.delete(address)
    } catch (cause) {
      // That a peer does not listen yet is told by the engine.
      if (!/cert/i.test(messageOf(cause))) return
      throw new Error(`${address} of CEPTRA_PEER_RAFT_ADDRS is not trusted: ${messageOf(cause)}`, {
        cause,
      })
    } finally {
      socket.destroy()
    }
  }
}
