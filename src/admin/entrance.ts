import { ClustorError } from '../base/errors.js'
import type { CallGuard, GuardedCall } from '../security/call-guard.js'
import { anybody } from '../security/gate.js'
import type { Gate } from '../security/gate.js'
import type { Caller } from '../security/identity.js'
import { mayDo } from '../security/identity.js'
import type { AdminRequest, AdminRole } from './http.js'
import { bodyOf, idempotencyKeyOf } from './request-body.js'

/** Says who calls, for example by an API key; null leaves it to the connection. */
export type Authenticate = (request: AdminRequest) => Caller | null | Promise<Caller | null>

/** What an address serves: everything, nothing that administers the node, or probes and metrics alone. */
export const serveKinds = ['all', 'product', 'probes'] as const
export type Serve = (typeof serveKinds)[number]

export const probePath = /^\/(health|healthz|livez|activez|ready|readyz|metrics)(?=[/?]|$)/

/** What a route says of itself. */
export interface RouteConfig {
  readonly role?: AdminRole
  /** Calls with a name are decided about when their body is known, since it is written down with them. */
  readonly call?: string
  /** False: the audit log gets only the path's parameters, since the body is large or secret. */
  readonly auditsBody?: boolean
  /** Whether it is clustor's, not the product's. */
  readonly isOwn?: boolean
}

export interface EntranceOptions {
  readonly authenticate: Authenticate
  readonly gate: Gate
  readonly guard: CallGuard
}

const callers = new WeakMap<object, Caller>()
const roles = new WeakMap<object, Caller['role']>()

/** The role of a request's caller, for a route that shows more to some than to others. Undefined on a route that needs no role. */
export const callerRoleOf = (request: AdminRequest): Caller['role'] | undefined =>
  roles.get(request.raw)

/** The name of whoever made an audited call. */
export const authorOf = (request: AdminRequest): string =>
  callers.get(request.raw)?.name ?? 'unknown'

/** The one way to all routes. */
export class Entrance {
  readonly #options: EntranceOptions
  /** Requests that came by an address which does not serve everything. */
  readonly #narrow = new WeakMap<object, Serve>()

  constructor(options: EntranceOptions) {
    this.#options = options
  }

  cameBy(request: object, serve: Serve): void {
    if (serve !== 'all') this.#narrow.set(request, serve)
  }

  /** Before the body is read. @throws ERR_FORBIDDEN, ERR_CERTIFICATE; ERR_NOT_FOUND for what the address does not serve */
  async arrive(request: AdminRequest, config: RouteConfig): Promise<void> {
    const { role = 'admin', call, auditsBody = true } = config
    if (!isServed(this.#narrow.get(request.raw) ?? 'all', request, config)) throw unserved(request)
    if (role === 'none') return
    const { authenticate, gate, guard } = this.#options
    const caller = (await authenticate(request)) ?? gate.identify(request.raw)
    roles.set(request.raw, caller.role)
    // Operators need the status of a node that cannot join.
    if (config.isOwn === true && role === 'observer' && mayDo(caller.role, role)) return
    if (call === undefined) {
      gate.authorize(caller, { call: routeOf(request), needed: role, arguments: {} })
    } else if (caller === anybody || !auditsBody) {
      await gate.authorizeAudited(caller, guarded(request, call, role))
    } else {
      guard.assertVerified(caller)
      callers.set(request.raw, caller)
    }
  }

  /** Behind it. @throws ERR_FORBIDDEN */
  async pass(request: AdminRequest, { role = 'admin', call }: RouteConfig): Promise<void> {
    const caller = callers.get(request.raw)
    if (caller === undefined || call === undefined) return
    await this.#options.gate.authorizeAudited(caller, guarded(request, call, role))
  }
}

function isServed(serve: Serve, { url }: AdminRequest, { role, isOwn }: RouteConfig): boolean {
  if (serve === 'all') return true
  const isProbe = role === 'none' && probePath.test(url)
  return isProbe || (serve === 'product' && isOwn !== true)
}

const unserved = ({ method, url }: AdminRequest): ClustorError =>
  new ClustorError(
    'ERR_NOT_FOUND',
    `there is no ${method} ${url} at this address; without HTTPS, a node with certificates serves only probes and metrics`,
  )

/** The arguments are those that the handler acts on: a body cannot name another node than the path, nor claim to be a repetition. */
function guarded(request: AdminRequest, call: string, needed: AdminRole): GuardedCall {
  const { idempotencyKey: _, ...body } = bodyOf(request)
  const idempotencyKey = idempotencyKeyOf(request)
  const key = idempotencyKey === null ? {} : { idempotencyKey }
  return { call, needed, arguments: { ...body, ...(request.params as object), ...key } }
}

/** The route's pattern: a path or query may hold personal data, which does not belong in the audit log. */
function routeOf(request: AdminRequest): string {
  const { routeOptions } = request as { readonly routeOptions?: { readonly url?: string } }
  return `${request.method} ${routeOptions?.url ?? request.url}`
}
