import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { HttpError } from './http-error.js'
import type { CallerRole } from '../security/identity.js'

/** What a caller may do; each role may do what the one before it may. A route says which it needs. */
export type AdminRole = CallerRole

/** The part of fastify's request that routes of clustor use. */
export interface AdminRequest {
  readonly method: string
  readonly url: string
  readonly params: unknown
  readonly query: unknown
  readonly body: unknown
  readonly headers: IncomingHttpHeaders
  readonly raw: IncomingMessage
}

/** The part of fastify's reply that routes of clustor use. */
export interface AdminReply {
  readonly raw: ServerResponse
  readonly statusCode: number
  code(status: number): AdminReply
  header(name: string, value: string | number): AdminReply
  type(contentType: string): AdminReply
  send(payload?: unknown): AdminReply
  hijack(): AdminReply
}

/** Makes the body of a refusal from what all routes would say. */
export type Refusal = (error: HttpError['body']['error']) => object | null

/** What a route says of itself besides its path. */
export interface AdminRouteOptions {
  /** The largest body, in bytes; 1 MiB by default. */
  readonly bodyLimit?: number
  readonly config?: {
    /** Who may call it; `admin` unless said. `none`: everybody, without a certificate. */
    readonly role?: AdminRole
    /** Its name in the audit log; without one, only refusals are recorded. */
    readonly call?: string
    /** False: the audit log gets only the path's parameters, since the body is large or secret. */
    readonly auditsBody?: boolean
    /** The body of a refusal, where it is another than that of all routes; null for one that is not. */
    readonly refusal?: Refusal | undefined
  }
}

export type AdminHandler = (request: AdminRequest, reply: AdminReply) => unknown

interface AddRoute {
  (path: string, handler: AdminHandler): unknown
  (path: string, options: AdminRouteOptions, handler: AdminHandler): unknown
}

/** The part of a fastify instance that routes of clustor use. Whoever has fastify's own types uses `FastifyInstance`. */
export interface AdminApp {
  readonly get: AddRoute
  readonly post: AddRoute
  readonly put: AddRoute
  readonly delete: AddRoute
  hasRoute(route: { readonly method: string; readonly url: string }): boolean
}

/** Adds routes: a fastify plugin. Declared as a method, so that `async (app: FastifyInstance) => …` is one, too. */
export type AdminRoutes = { add(app: AdminApp): Promise<void> | void }['add']
