import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { createSecureContext } from 'node:tls'
import type { SecureContext } from 'node:tls'
import { CaxtonError } from '../base/errors.js'
import type { Settings } from '../config/settings.js'
import { createRequest, expiryOf, signRequest } from './certificates.js'

/** The certificate with which a node is a server and a client to the others; it can change while the node runs. */
export class Credentials {
  readonly #files: { readonly ca: string; readonly cert: string; readonly key: string }
  #certificate: string
  #key: string
  readonly #authority: string
  #context: SecureContext

  private constructor(files: { ca: string; cert: string; key: string }) {
    this.#files = files
    this.#authority = readFileSync(files.ca, 'utf8')
    this.#certificate = readFileSync(files.cert, 'utf8')
    this.#key = readFileSync(files.key, 'utf8')
    this.#context = this.#makeContext()
  }

  /** @returns null when the configuration wants none. Without a certificate of its own the node gets one from the authority's
   *  key, if that lies beside its certificate. */
  static async open(settings: Settings): Promise<Credentials | null> {
    if (!settings['security.cluster.mtls.enabled']) return null
    const ca = settings['security.cluster.mtls.ca_cert']
    if (ca === null) throw missing('security.cluster.mtls.ca_cert is not set')
    const folder = path.join(path.resolve(settings['node.data_dir']), 'identity')
    const cert = settings['security.cluster.mtls.node_cert'] ?? path.join(folder, 'node.crt')
    const key = settings['security.cluster.mtls.node_key'] ?? path.join(folder, 'node.key')
    const isThere = await readFile(cert).then(
      () => true,
      () => false,
    )
    if (!isThere) await makeIdentity(settings, { ca, cert, key })
    return new Credentials({ ca, cert, key })
  }

  get expiresAt(): number {
    return expiryOf(this.#certificate)
  }

  /** For the listeners of the log, which read them again when they change. */
  get files(): { certFile: string; keyFile: string; caFile: string } {
    const { ca: caFile, cert: certFile, key: keyFile } = this.#files
    return { caFile, certFile, keyFile }
  }

  get context(): SecureContext {
    return this.#context
  }

  /** For connections to other nodes. */
  get client(): { ca: string; cert: string; key: string } {
    return { ca: this.#authority, cert: this.#certificate, key: this.#key }
  }

  /** Makes the next key. It lies beside the current one until its certificate comes. */
  async request(node: string): Promise<string> {
    const { request, key } = await createRequest(node)
    await writeFile(`${this.#files.key}.new`, key, { mode: 0o600, flush: true })
    return request
  }

  /** Takes the certificate of the next key; connections from now on use it. */
  async install(certificate: string): Promise<void> {
    const trusted =
      this.#authority.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
    if (
      !trusted.some((pem) =>
        new X509Certificate(certificate).verify(new X509Certificate(pem).publicKey),
      )
    )
      throw new CaxtonError(
        'ERR_CERTIFICATE',
        409,
        `the certificate is not signed by the authority in ${this.#files.ca}`,
      )
    const key = await readFile(`${this.#files.key}.new`, 'utf8')
    createSecureContext({ cert: certificate, key, ca: this.#authority })
    await writeFile(this.#files.cert, certificate, { flush: true })
    await rename(`${this.#files.key}.new`, this.#files.key)
    this.#certificate = certificate
    this.#key = key
    this.#context = this.#makeContext()
  }

  #makeContext(): SecureContext {
    // Without a context for sessions a client that resumes one is turned away.
    return createSecureContext({
      ...this.client,
      minVersion: 'TLSv1.3',
      sessionIdContext: 'caxton',
    })
  }
}

async function makeIdentity(
  settings: Settings,
  files: { ca: string; cert: string; key: string },
): Promise<void> {
  const caKey = path.join(path.dirname(files.ca), 'ca.key')
  const signing = await readFile(caKey, 'utf8').catch(() => {
    throw missing(`there is no certificate ${files.cert}, and no ${caKey} to make one with`)
  })
  const node = settings['node.id']
  const authority = { certificate: await readFile(files.ca, 'utf8'), key: signing }
  const { request, key } = await createRequest(node)
  const certificate = await signRequest(authority, request, {
    cluster: settings['coordination.cluster.name'],
    node,
    hosts: hostsOf(settings),
  })
  await mkdir(path.dirname(files.cert), { recursive: true })
  await writeFile(files.key, key, { mode: 0o600 })
  await writeFile(files.cert, certificate)
}

/** The names by which others call this node. */
export function hostsOf(settings: Settings): string[] {
  const addresses = [
    settings['coordination.cluster.advertise_addr'],
    settings['coordination.cluster.bind_addr'],
    settings['api.listen'],
  ]
  const hosts = addresses.flatMap((address) => address?.replace(/:\d+$/, '') ?? [])
  return [...new Set(hosts)].filter((host) => host !== '0.0.0.0')
}

const missing = (message: string): CaxtonError =>
  new CaxtonError('ERR_NO_CERTIFICATE', 500, message, {
    help: 'make one with `caxton security gen-cert`, and name it in the configuration',
  })
