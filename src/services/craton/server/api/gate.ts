import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { FastifyRequest } from 'fastify'
import { CratonError } from '../../core/errors.js'
import type { Config } from '../config/config.js'
import { ConfigError } from '../config/config-keys.js'
import type { Metrics } from '../telemetry/metrics.js'

/** From least to most. */
export const accessLevels = ['public', 'read', 'write', 'admin'] as const
export type Access = (typeof accessLevels)[number]

/** Who calls, and what he may do. */
export interface Caller {
  readonly name: string
  readonly access: Access
  /** The tenants that he may see; null: all. */
  readonly tenants: readonly number[] | null
  readonly isNode?: true
  /** The cluster that its certificate names, if that is not this one. */
  readonly foreignCluster?: string
}

/** A line of the file of API keys. Only the hash of a key is kept. */
export interface ApiKey extends Caller {
  readonly sha256: string
}

const nobody: Caller = { name: 'nobody', access: 'public', tenants: [] }

/** Decides who a caller is: by API key, by certificate, or by being on this machine. */
export class Gate {
  readonly #isOpen: boolean
  /** A key or a certificate, also on loopback, where a proxy may speak for anybody. */
  readonly #needsKey: boolean
  readonly #keys: ReadonlyMap<string, ApiKey>
  readonly #metrics: Metrics
  readonly #cluster: string
  #nodeToken: string | null = null

  /** @throws ConfigError when others could reach the API without showing who they are. */
  constructor(config: Config, metrics: Metrics) {
    const { auth } = config
    this.#isOpen = auth.mode === 'none'
    this.#keys = checkAccess(config)
    this.#metrics = metrics
    this.#cluster = config.server.cluster_name
    this.#needsKey = auth.mode === 'api-key' || config.security.require_client_cert
  }

  /** Nodes know each other by what only they can derive from the cluster's signing key. */
  trustNodes(signingKey: Buffer): string {
    this.#nodeToken = createHmac('sha256', signingKey).update('calls between nodes').digest('hex')
    return this.#nodeToken
  }

  /** @throws unauthenticated for a key that is none, forbidden for a page of another site. */
  callerOf(socket: Socket, headers: FastifyRequest['headers']): Caller {
    const [scheme = '', secret = ''] = (headers.authorization ?? '').split(' ')
    if (scheme === 'Node' && this.#nodeToken !== null && isEqual(secret, this.#nodeToken)) {
      return { name: 'node', access: 'admin', tenants: null, isNode: true }
    }
    if (secret !== '') return this.#byKey(secret)
    // A browser presents its certificate whichever page makes the request.
    refuseForeignOrigin(headers)
    if (socket instanceof TLSSocket && socket.authorized) {
      return this.#known('certificate', byCertificate(socket, this.#cluster))
    }
    if (this.#isOpen) return { name: 'anybody', access: 'admin', tenants: null }
    if (!isLocal(socket) || (this.#needsKey && socket.localAddress !== undefined)) return nobody
    refuseForeignPages(headers)
    return this.#known('local', { name: 'local', access: 'admin', tenants: null })
  }

  /** A client of PostgreSQL shows an API key as its password. @returns null when it must be asked for one. */
  callerOfSql(socket: Socket, password: string | null): Caller | null {
    if (password !== null && this.#keys.size > 0) return this.#byKey(password)
    const caller = this.callerOf(socket, {})
    return caller === nobody ? null : caller
  }

  #byKey(secret: string): Caller {
    const known = this.#keys.get(createHash('sha256').update(secret).digest('hex'))
    if (known !== undefined) return this.#known('api-key', known)
    this.#metrics.authAttempts.inc({ method: 'api-key', result: 'failure' })
    throw new CratonError(
      'unauthenticated',
      'this API key is not known; craton-admin keys api makes one',
    )
  }

  #known(method: string, caller: Caller): Caller {
    this.#metrics.authAttempts.inc({ method, result: 'success' })
    return caller
  }
}

/** What the roles in certificates may do; one that names no role writes and reads. */
const accessOfRole: Readonly<Record<string, Access>> = {
  observer: 'read',
  client: 'write',
  operator: 'admin',
  admin: 'admin',
  node: 'admin',
}

function byCertificate(socket: TLSSocket, ownCluster: string): Caller {
  const { subject, subjectaltname: names = '' } = socket.getPeerCertificate()
  const [, cluster, role = '', name] = /URI:spiffe:\/\/([^/]+)\/(\w+)\/([^,]+)/.exec(names) ?? []
  const access = accessOfRole[role] ?? 'write'
  const foreign = cluster === undefined || cluster === ownCluster ? {} : { foreignCluster: cluster }
  return { name: name ?? String(subject.CN), access, tenants: null, ...foreign }
}

/** Clusters may share a CA, but not their keys. @throws forbidden. */
export function refuseForeignCluster({ name, foreignCluster }: Caller): void {
  if (foreignCluster === undefined) return
  const message = `the certificate of ${name} is for the cluster ${foreignCluster}; the master key needs one for this cluster`
  throw new CratonError('forbidden', message)
}

/** @throws unauthenticated, forbidden. */
export function admit(caller: Caller, needed: Access): void {
  if (accessLevels.indexOf(caller.access) < accessLevels.indexOf(needed)) {
    if (caller === nobody) {
      const message =
        'say who you are: an API key as Authorization: Bearer KEY, or a client certificate'
      throw new CratonError('unauthenticated', message)
    }
    throw new CratonError('forbidden', `${caller.name} may ${caller.access}; this needs ${needed}`)
  }
}

/** @returns the API keys. @throws ConfigError when others could reach the API without showing who they are. */
export function checkAccess({ auth, server, security }: Config): ReadonlyMap<string, ApiKey> {
  const keys = readKeys(auth.api_keys_file)
  const isSafe = isLoopbackAddress(server.bind_address) && isLoopbackAddress(server.http_address)
  const asksWho = auth.mode === 'none' || keys.size > 0 || security.require_client_cert
  if (!isSafe && !asksWho) {
    throw new ConfigError([
      'other machines can reach this node, and nothing says who they are: set security.require_client_cert with tls_cert, tls_key and tls_ca, or auth.api_keys_file, or auth.mode = "none" to let everybody in',
    ])
  }
  return keys
}

function readKeys(file: string): ReadonlyMap<string, ApiKey> {
  if (file === '') return new Map()
  try {
    const lines = readFileSync(file, 'utf8')
      .split('\n')
      .filter((line) => line !== '')
    return new Map(
      lines.map((line) => {
        const key = JSON.parse(line) as ApiKey
        return [key.sha256, key]
      }),
    )
  } catch (error) {
    throw new ConfigError([
      `auth.api_keys_file ${file} cannot be read: ${(error as Error).message}`,
    ])
  }
}

const isEqual = (one: string, other: string): boolean =>
  Buffer.byteLength(one) === Buffer.byteLength(other) &&
  timingSafeEqual(Buffer.from(one), Buffer.from(other))

/** A socket of the file system has no address. */
const isLocal = ({ localAddress = '127.' }: Socket): boolean =>
  /^(::1|(::ffff:)?127\..*)$/.test(localAddress)

const isLoopbackAddress = (address: string): boolean => /^(127\.|localhost:|\[::1\])/.test(address)

function refuseForeignOrigin({ host = '', origin }: FastifyRequest['headers']): void {
  if (origin === undefined || origin === `http://${host}` || origin === `https://${host}`) return
  throw new CratonError('forbidden', `a page of ${origin} may not call this node`)
}

/** A browser names the page that makes it call, and the name that it looked up for this address. */
function refuseForeignPages({ host = '', origin }: FastifyRequest['headers']): void {
  const name = host.replace(/:\d+$/, '')
  const isOurs = name === '' || name === 'localhost' || /^[\d.]+$|^\[.*\]$/.test(name)
  if (isOurs && (origin === undefined || origin === `http://${host}`)) return
  throw new CratonError('forbidden', `a page of ${origin ?? host} may not call this node`)
}
