import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { ConnectionOptions } from 'node:tls'
import { connect, createSecureContext } from 'node:tls'
import type { Node, NodeOptions } from 'clustor'
import { bareHost, hostOf, portOf } from '../address.js'
import { messageOf } from '../errors.js'

type TlsFiles = NonNullable<NodeOptions['tls']>

interface Material {
  readonly tls: ConnectionOptions
  readonly certificate: X509Certificate
  readonly authorities: readonly X509Certificate[]
}

/** The SPIFFE name in a certificate; null when it has none. */
export const spiffeOf = ({ subjectAltName = '' }: X509Certificate): string | null =>
  subjectAltName
    .split(', ')
    .find((name) => name.startsWith('URI:spiffe://'))
    ?.slice('URI:'.length) ?? null

/** The node that a name of clustor's own form, `spiffe://CLUSTER/node/NAME`, stands for; null for a name from elsewhere. */
export const nodeOf = (spiffe: string | null): string | null =>
  /^spiffe:\/\/[^/]+\/node\/([^/]+)$/.exec(spiffe ?? '')?.[1] ?? null

/** The certificate of this node, for its own requests. */
export class Identity {
  readonly #files: TlsFiles
  #material: Material

  constructor(files: TlsFiles) {
    this.#files = files
    this.#material = readMaterial(files)
  }

  get tls(): ConnectionOptions {
    return this.#material.tls
  }

  get authorities(): readonly X509Certificate[] {
    return this.#material.authorities
  }

  get spiffe(): string | null {
    return spiffeOf(this.#material.certificate)
  }

  get expiresAtMs(): number {
    return Date.parse(this.#material.certificate.validTo)
  }

  /** Takes a renewed certificate. @throws when the files do not belong together; those read before stay. */
  renew(): void {
    this.#material = readMaterial(this.#files)
  }
}

/** Lets nodes work together whose SPIFFE names come from elsewhere, and do not say that they are nodes. Founders have no `_control` to ask:
 *  a node trusts its own name, and that of whoever shows a valid certificate for the host of a configured peer at its address. */
export class NodeNames {
  readonly #node: Node
  readonly #identity: Identity
  readonly #unmet: Set<string>
  #isEntered = false

  /** @param peers Raft addresses of the other nodes. */
  constructor(node: Node, identity: Identity, peers: readonly string[]) {
    this.#node = node
    this.#identity = identity
    this.#unmet = new Set(peers)
    if (identity.spiffe !== null) node.trustNode(identity.spiffe)
  }

  async meetPeers(): Promise<void> {
    await Promise.all([...this.#unmet].map((address) => this.#meet(address)))
  }

  /** Gives this node's name the role `node`, for those who come later. */
  async enterOwn(): Promise<void> {
    const { spiffe: name } = this.#identity
    if (this.#isEntered || name === null || !this.#node.control.hasBegun) return
    const roles = await this.#node.cluster.roles()
    if (roles[`URI:${name}`] !== 'node') await this.#node.cluster.setRole({ name, role: 'node' })
    this.#isEntered = true
  }

  async #meet(address: string): Promise<void> {
    const place = { host: bareHost(hostOf(address)), port: portOf(address) }
    const socket = connect({ ...this.#identity.tls, ...place })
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

function readMaterial({ certFile, keyFile, caFile }: TlsFiles): Material {
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile), ca: readFileSync(caFile) }
  // This refuses a key that is not the certificate's, as while the files are being replaced.
  createSecureContext(tls)
  return { tls, certificate: new X509Certificate(tls.cert), authorities: certificatesIn(tls.ca) }
}

export function certificatesIn(pem: Buffer): X509Certificate[] {
  const blocks = pem.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g)
  return (blocks ?? [pem]).map((block) => new X509Certificate(block))
}
