import { sign, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { Duplex } from 'node:stream'
import tls from 'node:tls'
import { ClustorError, messageOf } from '../base/errors.js'
import { withLastingPaths, withOrdinaryPaths, withPaths } from '../os/absolute-paths.js'
import { PathPins, readablePaths } from '../os/pinned-paths.js'
import type { TlsSettings } from '../config/tls-settings.js'
import type { Admitted, AdmissionRules, LegacyRules } from './admission.js'
import { admitCertificate, admitSocket, callerOf } from './admission.js'
import { certificateName, identityOf, namesOf, plainSerial } from './certificate.js'
import { findMisfit } from './certificate-misfit.js'
import type { CertificateMisfit } from './certificate-misfit.js'
import type { CallerRole, Identity } from './identity.js'
import { completeRenewal } from './next-key.js'
import { certificatesIn, chainExpiryMs, isChainTrusted, withTrustAnchors } from './trust-anchors.js'

/** The files in a directory that `clustor security issue` made. */
export const filesIn = (directory: string): TlsSettings => ({
  certFile: path.join(directory, 'cert.pem'),
  keyFile: path.join(directory, 'key.pem'),
  caFile: path.join(directory, 'ca.pem'),
})

/** A server that asks for no client certificates has no CA file; its own requests trust the system's CAs. */
export type CredentialFiles = Omit<TlsSettings, 'caFile'> & { readonly caFile?: string }

/** Where a program's listener differs from the engine's, which require TLS 1.3 and finish every handshake. */
export type ListenerTls = Pick<tls.TlsOptions, 'minVersion' | 'rejectUnauthorized'>

/** How often the files are looked at. */
const lookMs = 10_000
/** A handshake that stalls takes a connection's place and delays closing; Node.js would allow it two minutes. */
const handshakeMsMax = 10_000
const timerMsMax = 2 ** 31 - 1

interface Material {
  /** Shared by all that a node dials: an open console makes it call every peer once a second. */
  readonly secureContext: tls.SecureContext
  readonly cert: Buffer
  readonly key: Buffer
  readonly ca: Buffer | undefined
  readonly revoked: ReadonlySet<string>
  readonly certificate: X509Certificate
  readonly expiresAtMs: number
  readonly isTrusted: boolean
}

/** A connection that lasts no longer than the certificate of the other side counts. */
interface WatchedConnection {
  readonly serial: string
  readonly end: () => void
  readonly socket: Duplex
  readonly names: readonly string[]
}

/** A node's certificate, key and trusted authorities, read again when their files change: what listens and what dials takes the
 *  newest, without a restart. */
export class Credentials {
  static readonly #open = new Set<Credentials>()
  /** The name of the cluster whose certificates are accepted. */
  readonly cluster: string
  #files: CredentialFiles
  readonly #pins: PathPins
  readonly #onProblem: (error: ClustorError) => void
  readonly #renewed = new Set<() => void>()
  readonly #watched = new Set<WatchedConnection>()
  /** Names of other nodes that are none of the cluster's own. */
  readonly #nodes: Set<string>
  readonly #timer: NodeJS.Timeout
  #material: Material
  #owners = 1
  /** Roles of names that are no SPIFFE names of the cluster. */
  #roles: ReadonlyMap<string, CallerRole | 'node'> = new Map()
  /** Serial numbers that the cluster revoked, beside those of the file. */
  #revoked: ReadonlySet<string> = new Set()

  /** @throws ERR_CERTIFICATE_FILES when a file cannot be read or the three do not belong together. */
  static async open(
    files: CredentialFiles,
    cluster: string,
    onProblem: (error: ClustorError) => void = () => undefined,
  ): Promise<Credentials> {
    return await Promise.resolve(Credentials.openSync(files, cluster, onProblem))
  }

  /** @throws as `open` */
  static openSync(
    given: CredentialFiles,
    cluster: string,
    onProblem: (error: ClustorError) => void,
  ): Credentials {
    const pins = new PathPins()
    try {
      const files = withLastingPaths(given, pins)
      completeRenewal(files)
      return new Credentials({ files, pins }, cluster, onProblem, readMaterial(files))
    } catch (error) {
      pins.release()
      throw error
    }
  }

  /** Reads the files of all open credentials of this process again. @returns whether any changed. */
  static refreshAll(): boolean {
    return [...Credentials.#open].map((each) => each.refresh()).includes(true)
  }

  private constructor(
    { files, pins }: { readonly files: CredentialFiles; readonly pins: PathPins },
    cluster: string,
    onProblem: (error: ClustorError) => void,
    material: Material,
  ) {
    this.#files = files
    this.#pins = pins
    this.#nodes = nodeNames(files)
    this.cluster = cluster
    this.#onProblem = onProblem
    this.#material = material
    this.#timer = setInterval(() => {
      this.refresh()
    }, lookMs)
    this.#timer.unref()
    Credentials.#open.add(this)
  }

  /** The paths from which the certificate, key and CAs are read and reloaded. */
  get files(): CredentialFiles {
    return withOrdinaryPaths(this.#files)
  }

  /** The certificate currently in use; it changes when a renewed one is loaded. */
  get certificate(): X509Certificate {
    return this.#material.certificate
  }

  /** The certificates of the CA file. */
  get authorities(): readonly X509Certificate[] {
    return certificatesIn(this.#material.ca ?? '')
  }

  /** Who this is; null when the certificate has no SPIFFE name of clustor's form. */
  get identity(): Identity | null {
    return identityOf(this.certificate)
  }

  /** When the first certificate of the chain expires, the CA included. */
  get expiresAtMs(): number {
    return this.#material.expiresAtMs
  }

  /** Adds this node's certificates to a document, and a signature in hex over the JSON of both. */
  signed(document: object): object {
    const { cert, key, certificate } = this.#material
    // The file may hold the private key, too.
    const certificates = cert
      .toString()
      .match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g)
    const whole = { ...document, certificates }
    const hash =
      certificate.publicKey.asymmetricKeyType?.startsWith('ed') === true ? null : 'sha256'
    return {
      ...whole,
      signature: sign(hash, Buffer.from(JSON.stringify(whole)), key).toString('hex'),
    }
  }

  /** Takes what the cluster has decided: roles by name, and revoked certificates by serial number. */
  obey(rules: {
    readonly roles: Readonly<Record<string, CallerRole | 'node'>>
    readonly revoked: object
  }): void {
    this.setRoles(new Map(Object.entries(rules.roles)))
    this.#revoked = new Set(Object.keys(rules.revoked).map(plainSerial))
    this.#endRevoked()
  }

  /** Takes the roles of names that are none of the cluster's own. */
  setRoles(roles: ReadonlyMap<string, CallerRole | 'node'>): void {
    const before = this.#roles
    this.#roles = roles
    // A connection keeps the role with which it came, so its owner has to connect again.
    const hasChanged = (name: string): boolean =>
      before.has(name) && before.get(name) !== roles.get(name)
    for (const { names, socket } of this.#watched) if (names.some(hasChanged)) socket.destroy()
  }

  /** Takes one more name for that of a node. */
  addNode(name: string): void {
    this.#nodes.add(certificateName(name))
  }

  /** Ends a connection as soon as the certificate of the other side is revoked, or its role changes. */
  watch(socket: tls.TLSSocket, end: () => void = () => socket.destroy()): void {
    const certificate = socket.getPeerX509Certificate()
    if (certificate !== undefined) this.watchCertificate(certificate, socket, end)
  }

  /** @internal The same for a connection that was admitted with this certificate without TLS. */
  watchCertificate(certificate: X509Certificate, socket: Duplex, end: () => void): void {
    const watched = {
      serial: plainSerial(certificate.serialNumber),
      names: namesOf(certificate),
      socket,
      end,
    }
    this.#watched.add(watched)
    socket.once('close', () => this.#watched.delete(watched))
  }

  /** Reads the files again. What cannot be used is reported, and the material at hand stays.
   *  @returns whether something changed. */
  refresh(): boolean {
    const found = this.#read()
    if (isSame(found, this.#material)) return false
    this.#material = found
    for (const run of this.#renewed) run()
    this.#endRevoked()
    return true
  }

  /** Options of a listener. Everybody's handshake is finished, so that who is refused hears why from the gate. */
  listenOptions(overrides: ListenerTls = {}): tls.TlsOptions {
    const { cert, key, ca } = this.#material
    const callers = {
      requestCert: ca !== undefined,
      rejectUnauthorized: false,
      handshakeTimeout: handshakeMsMax,
    }
    return { cert, key, ca, minVersion: 'TLSv1.3', ...callers, ...overrides }
  }

  /** Keeps a listener's certificate the newest, for as long as it listens. */
  follow(server: tls.Server, overrides?: ListenerTls): void {
    const renew = (): void => server.setSecureContext(this.listenOptions(overrides))
    this.#renewed.add(renew)
    server.once('close', () => this.#renewed.delete(renew))
  }

  /** As `follow`, and closes each connection of the listener when its client certificate is revoked or expires. */
  serve(server: tls.Server, overrides?: ListenerTls): void {
    this.follow(server, overrides)
    server.on('secureConnection', (socket) => {
      this.watch(socket)
      const leftMs = Date.parse(socket.getPeerX509Certificate()?.validTo ?? '') - Date.now()
      if (leftMs > 0) closeAfter(socket, leftMs)
    })
  }

  /** Options of a connection to a server that is checked by its host name. */
  clientOptions(): tls.ConnectionOptions {
    const { cert, key, ca } = this.#material
    return { cert, key, ca }
  }

  /** Options of a connection to another node: names decide there, not host names.
   *  @param node the name that the other side must have; absent: any node of the cluster. */
  dialOptions(node?: string): tls.ConnectionOptions {
    const { cert, key, ca, secureContext } = this.#material
    const isRevoked = (serial: string): boolean => this.#isRevoked(serial)
    return {
      ...secureDial({ cluster: this.cluster, node, nodes: this.#nodes, isRevoked }),
      secureContext,
      cert,
      key,
      ca,
    }
  }

  /** Says who is at the other end of an accepted connection. @throws ERR_CERTIFICATE */
  admit(socket: tls.TLSSocket, legacy?: LegacyRules): Admitted {
    return admitSocket(socket, this.#rules(legacy))
  }

  /** @internal Says who this node is to its peers. @throws ERR_CERTIFICATE if they would refuse it. */
  admitSelf(): Admitted {
    return admitCertificate(this.certificate, this.#rules())
  }

  /** @internal The name by which its peers know this node, also when they refuse it; undefined if they know none. */
  ownName(): string | undefined {
    return callerOf(this.certificate, this.#rules())?.name
  }

  /** @internal Why this certificate would be rejected as that of `node`; null if it fits. */
  misfit(node: string, { isAlone } = { isAlone: false }): CertificateMisfit | null {
    const { certificate, expiresAtMs, isTrusted } = this.#material
    const isRevoked = this.#isRevoked(plainSerial(certificate.serialNumber))
    const own = { certificate, expiresAtMs, isTrusted, isRevoked, nodeNames: this.#nodes }
    return findMisfit(own, { cluster: this.cluster, node, isAlone }, Date.now())
  }

  /** Adds an owner. The files are watched until every owner has called `close`. */
  retain(): this {
    this.#owners += 1
    return this
  }

  /** Releases one owner's reference; the last one stops checking the files for changes. */
  close(): void {
    this.#owners -= 1
    if (this.#owners > 0) return
    clearInterval(this.#timer)
    this.#renewed.clear()
    Credentials.#open.delete(this)
    this.#files = withPaths(this.files, readablePaths)
    this.#pins.release()
  }

  #read(): Material {
    try {
      return readMaterial(this.#files)
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      this.#onProblem(error)
      return this.#material
    }
  }

  #isRevoked(serial: string): boolean {
    return this.#material.revoked.has(serial) || this.#revoked.has(serial)
  }

  #rules(legacy?: LegacyRules): AdmissionRules {
    return {
      cluster: this.cluster,
      own: this.certificate,
      nodes: this.#nodes,
      isRevoked: (serial) => this.#isRevoked(serial),
      roleOf: (name) => this.#roles.get(name) ?? null,
      legacy,
    }
  }

  #endRevoked(): void {
    for (const { serial, end } of [...this.#watched]) if (this.#isRevoked(serial)) end()
  }
}

function closeAfter(socket: tls.TLSSocket, leftMs: number): void {
  const next = (): void => {
    socket.off('close', cancel)
    if (leftMs > timerMsMax) closeAfter(socket, leftMs - timerMsMax)
    else socket.destroy()
  }
  const timer = setTimeout(next, Math.min(leftMs, timerMsMax)).unref()
  const cancel = (): void => clearTimeout(timer)
  socket.once('close', cancel)
}

const nodeNames = ({ nodes = [] }: CredentialFiles): Set<string> =>
  new Set(nodes.map(certificateName))

/** Whose certificate a connection to a node accepts. */
interface WantedNode {
  /** Null: any cluster's. */
  readonly cluster: string | null
  /** Absent: any node's. */
  readonly node?: string | undefined
  readonly nodes: ReadonlySet<string>
  readonly isRevoked: (serial: string) => boolean
}

/** What every connection to a node asks of the node's certificate. */
function secureDial({ cluster, node, nodes, isRevoked }: WantedNode): tls.ConnectionOptions {
  return {
    minVersion: 'TLSv1.3',
    checkServerIdentity: (host, peer) => {
      const certificate = new X509Certificate(peer.raw)
      const names = namesOf(certificate)
      const found = identityOf(certificate)
      if (isRevoked(plainSerial(certificate.serialNumber))) {
        const message = `${host} presented a revoked certificate`
        return new ClustorError('ERR_CERTIFICATE', message, { fields: { check: 'revoked', host } })
      }
      if (names.some((name) => nodes.has(name))) return undefined
      // A certificate without a name of ours, from a service mesh or a public authority, is judged by its host names.
      if (found === null) return tls.checkServerIdentity(host, peer)
      const isWanted =
        found.kind === 'node' &&
        (cluster === null || found.cluster === cluster) &&
        (node === undefined || found.name === node)
      if (isWanted) return undefined
      const wanted = `node ${node ?? 'of any name'} of cluster ${cluster ?? 'of any name'}`
      const message = `${host} presented a certificate for ${names.join(', ')}, not for ${wanted}`
      return new ClustorError('ERR_CERTIFICATE', message, { fields: { check: 'identity', host } })
    },
  }
}

/** Options of a client's connection, from the directory that `clustor security issue` made for it, or from files.
 *  @throws ERR_CERTIFICATE_FILES */
export async function clientTls(
  identity: string | TlsSettings,
  cluster: string | null = null,
): Promise<tls.ConnectionOptions> {
  return (await followIdentity(identity, cluster))()
}

/** The same for each connection anew: a certificate may be replaced while a client runs.
 *  @returns what to ask before each connection. @throws ERR_CERTIFICATE_FILES */
export async function followIdentity(
  identity: string | TlsSettings,
  cluster: string | null = null,
): Promise<() => tls.ConnectionOptions> {
  const files = typeof identity === 'string' ? filesIn(identity) : identity
  const dial = secureDial({ cluster, nodes: nodeNames(files), isRevoked: () => false })
  let material = await Promise.resolve(files).then(readMaterial)
  return () => {
    try {
      material = readMaterial(files)
    } catch {
      // They are just being replaced: what is at hand counts.
    }
    const { cert, key, ca } = material
    return { ...dial, cert, key, ca }
  }
}

/** They are small, and read seldom: nobody waits for that. */
function readMaterial(files: CredentialFiles): Material {
  const [cert, key] = [readPem(files.certFile), readPem(files.keyFile)]
  const ca = files.caFile === undefined ? undefined : readPem(files.caFile)
  const revoked = files.revokedFile === undefined ? '' : String(readPem(files.revokedFile))
  try {
    const material = { cert, key, ca: ca && withTrustAnchors(ca) }
    // Refuses a key that is not the certificate's, here instead of at the first handshake.
    const secureContext = tls.createSecureContext({ ...material, minVersion: 'TLSv1.3' })
    return {
      ...material,
      secureContext,
      certificate: new X509Certificate(material.cert),
      expiresAtMs: chainExpiryMs(cert, ca),
      isTrusted: ca === undefined || isChainTrusted(cert, ca),
      revoked: new Set(revoked.split(/\s+/).filter(Boolean).map(plainSerial)),
    }
  } catch (cause) {
    const reason = messageOf(cause)
    const message =
      files.caFile === undefined
        ? `${files.certFile} and ${files.keyFile} are not a usable certificate and key: ${reason}`
        : `${files.certFile}, ${files.keyFile} and ${files.caFile} are not a usable certificate, key and CA: ${reason}`
    throw new ClustorError('ERR_CERTIFICATE_FILES', message, { cause, fields: { ...files } })
  }
}

function readPem(file: string): Buffer {
  try {
    return readFileSync(file)
  } catch (cause) {
    const reason = messageOf(cause)
    const message = `the certificate file ${file} cannot be read: ${reason}`
    throw new ClustorError('ERR_CERTIFICATE_FILES', message, { cause, fields: { path: file } })
  }
}

const isSame = (left: Material, right: Material): boolean =>
  left.cert.equals(right.cert) &&
  left.key.equals(right.key) &&
  String(left.ca) === String(right.ca) &&
  [...left.revoked].join() === [...right.revoked].join()
