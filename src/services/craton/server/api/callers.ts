import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import type { Node } from 'clustor'
import { ClustorError } from 'clustor'
import type { CallerRole, Caller as GateCaller, Identity } from 'clustor/security'
import { mayDo } from 'clustor/security'
import type { GuardedCall } from 'clustor/service'
import { anybody, Gate, LegacyAccess } from 'clustor/service'
import type { Founding } from '../../core/command.js'
import { CratonError } from '../../core/errors.js'
import type { Config } from '../config/config.js'
import { trustsLoopback } from '../config/config.js'
import { credentialsOf } from '../config/credentials.js'
import type { Metrics } from '../telemetry/metrics.js'
import type { Access, ApiKey } from './api-keys.js'

/** What a route requires. Only certificates have the level `operate`. */
export type RouteAccess = Access | 'operate'

export const roleOfAccess: Readonly<Record<RouteAccess, CallerRole>> = {
  public: 'none',
  read: 'observer',
  write: 'client',
  operate: 'operator',
  admin: 'admin',
}

/** Who calls. */
export interface Caller extends GateCaller {
  /** The API key that it presented. */
  readonly key?: ApiKey
  /** Another node, which has admitted its own caller already. */
  readonly isNode?: true
}

export interface CallersParts {
  readonly config: Config
  readonly keys: ReadonlyMap<string, ApiKey>
  readonly metrics: Metrics
  readonly node: Node
  readonly founding: Founding
}

/** Adds craton's API keys to the engine's gate. */
export class Callers {
  readonly #gate: Gate
  readonly #keys: ReadonlyMap<string, ApiKey>
  readonly #metrics: Metrics
  #nodeToken: string | null = null

  constructor({ config, keys, metrics, node, founding }: CallersParts) {
    const { auth, security } = config
    this.#keys = keys
    this.#metrics = metrics
    const legacy = new LegacyAccess({
      setting: 'auth.rules',
      value: auth.rules,
      isUpgraded: () => founding.accessRules === undefined,
      roleOf: legacyRole,
    })
    this.#gate = new Gate({
      credentials: credentialsOf(config),
      guard: node.guard,
      localRole: trustsLoopback(config) ? 'admin' : 'none',
      anonymousRole: auth.mode === 'none' ? 'admin' : 'none',
      isCertificateOptional: true,
      legacy,
    })
    // Otherwise both sets of rules admit the same callers.
    if (security.tls_ca !== '' || auth.mode === 'none') {
      node.why.add('access', () => legacy.reasons(node.nodeId))
    }
  }

  /** Nodes know each other by what only they can derive from the cluster's signing key. */
  trustNodes(signingKey: Buffer): string {
    this.#nodeToken = createHmac('sha256', signingKey).update('calls between nodes').digest('hex')
    return this.#nodeToken
  }

  /** @throws unauthenticated for an unknown key; as `Gate.identify`. */
  callerOf(socket: Socket, headers: IncomingHttpHeaders): Caller {
    const [scheme = '', secret = ''] = (headers.authorization ?? '').split(' ')
    if (scheme === 'Node' && this.#nodeToken !== null && isEqual(secret, this.#nodeToken)) {
      return { name: 'node', role: 'admin', isNode: true }
    }
    return secret === '' ? this.#byConnection(socket, headers) : this.#byKey(secret)
  }

  /** A PostgreSQL client presents an API key as its password. @returns null when it must be asked for one. */
  callerOfSql(socket: Socket, password: string | null): Caller | null {
    const hasKeys = this.#keys.size > 0
    if (password !== null && hasKeys) return this.#byKey(password)
    try {
      const caller = this.callerOf(socket, {})
      return caller === anybody ? null : caller
    } catch (error) {
      // As over HTTP, a certificate without a role does not exclude an API key.
      if (hasKeys && isCertificateError(error) && error.fields['check'] === 'identity') return null
      throw error
    }
  }

  /** Checks the caller's role, and audits a refusal. @throws unauthenticated, forbidden; as `Gate.authorize`. */
  authorize(caller: Caller, access: RouteAccess, call: string): void {
    if (caller === anybody) {
      const message =
        'say who you are: an API key as Authorization: Bearer KEY, or a client certificate'
      throw new CratonError('unauthenticated', message)
    }
    const needed = roleOfAccess[access]
    try {
      this.#gate.authorize(caller, { call, needed, arguments: {} })
    } catch (error) {
      if (caller.key === undefined || mayDo(caller.role, needed)) throw error
      const level = access === 'operate' ? 'admin' : access
      throw new CratonError(
        'forbidden',
        `${caller.name} may ${caller.key.access}; this needs ${level}`,
      )
    }
  }

  /** Audits a call beyond the caller's tenants. @returns the error to throw. */
  refuse(caller: Caller, access: RouteAccess, call: string, message: string): CratonError {
    this.#gate.auditRefusal(caller, { call, needed: roleOfAccess[access], arguments: {} })
    return new CratonError('forbidden', message)
  }

  /** Resolves when the audit log has an administrative call. */
  audit(caller: Caller, call: GuardedCall): Promise<void> {
    return this.#gate.authorizeAudited(caller, call)
  }

  #byConnection(socket: Socket, headers: IncomingHttpHeaders): Caller {
    try {
      const caller = this.#gate.identify({ socket, headers })
      if (caller.name === anybody.name) return caller
      const method = caller.name === 'local' ? 'local' : 'certificate'
      this.#metrics.authAttempts.inc({ method, result: 'success' })
      return caller
    } catch (error) {
      if (isCertificateError(error)) {
        this.#metrics.authAttempts.inc({ method: 'certificate', result: 'failure' })
      }
      throw error
    }
  }

  #byKey(secret: string): Caller {
    const key = this.#keys.get(createHash('sha256').update(secret).digest('hex'))
    const result = key === undefined ? 'failure' : 'success'
    this.#metrics.authAttempts.inc({ method: 'api-key', result })
    if (key !== undefined) return { name: key.name, role: roleOfAccess[key.access], key }
    const message = 'this API key is not known; craton-admin keys api makes one'
    throw new CratonError('unauthenticated', message)
  }
}

/** Earlier releases went by the role in any cluster's SPIFFE name, and let every other certificate write. */
function legacyRole(identity: Identity | null): CallerRole {
  const kind = identity?.kind ?? 'client'
  return kind === 'observer' || kind === 'client' ? kind : 'admin'
}

const isCertificateError = (error: unknown): error is ClustorError =>
  error instanceof ClustorError && error.code === 'ERR_CERTIFICATE'

const isEqual = (one: string, other: string): boolean =>
  Buffer.byteLength(one) === Buffer.byteLength(other) &&
  timingSafeEqual(Buffer.from(one), Buffer.from(other))
