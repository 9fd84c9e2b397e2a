import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { HttpError } from './http-error.js'
import type { CallerRole } from '../security/identity.js'

/** What a caller may do; each role may do what the one before it may. A route says which it needs. */
export type AdminRole = CallerRole

/** The part of fastify's request that routes of clustor use. */
export interface AdminRequest {
  /** The HTTP method in upper case, such as `GET`. */
  readonly method: string
  /** The requested path, including the query string. */
  readonly url: string
  /** The values of the path's `:name` parameters, by name. */
  readonly params: unknown
  /** The parsed query string, as an object. */
  readonly query: unknown
  /** The parsed request body; undefined if there is none. */
  readonly body: unknown
  /** The request headers, with lower-case names. */
  readonly headers: IncomingHttpHeaders
  /** The underlying Node.js request, which gives access to the socket. */
  readonly raw: IncomingMessage
}

/** The part of fastify's reply that routes of clustor use. */
export interface AdminReply {
  /** The underlying Node.js response; call `hijack` before writing to it. */
  readonly raw: ServerResponse
  /** The HTTP status of the reply; 200 unless it was changed. */
  readonly statusCode: number
  /** Sets the HTTP status, and returns the reply for chaining. */
  code(status: number): AdminReply
  /** Sets a response header, and returns the reply for chaining. */
  header(name: string, value: string | number): AdminReply
  /** Sets the `Content-Type` header, and returns the reply for chaining. */
  type(contentType: string): AdminReply
  /** Sends the response; a plain object is serialized as JSON. */
  send(payload?: unknown): AdminReply
  /** Stops fastify from sending a response, so that the handler can write to `raw`. */
  hijack(): AdminReply
}

/** Makes the body of a refusal from what all routes would say. */
export type Refusal = (error: HttpError['body']['error']) => object | null

/** What a route says of itself besides its path. */
export interface AdminRouteOptions {
  /** The largest body, in bytes; 1 MiB by default. */
  readonly bodyLimit?: number
  /** The route's required role, auditing and error body. Default: role `admin`. */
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
  /** Registers a route with the default options, so it requires the role `admin`. */
  (path: string, handler: AdminHandler): unknown
  /** Registers a route with its own role, audit name or body limit. */
  (path: string, options: AdminRouteOptions, handler: AdminHandler): unknown
}

/** The part of a fastify instance that routes of clustor use. With fastify's own types, use `FastifyInstance`. */
export interface AdminApp {
  /** Registers a GET route; it requires the role `admin` unless `config.role` sets another. */
  readonly get: AddRoute
  /** Registers a POST route; it requires the role `admin` unless `config.role` sets another. */
  readonly post: AddRoute
  /** Registers a PUT route; it requires the role `admin` unless `config.role` sets another. */
  readonly put: AddRoute
  /** Registers a DELETE route; it requires the role `admin` unless `config.role` sets another. */
  readonly delete: AddRoute
  /** Whether a route is already registered for this method and path pattern. */
  hasRoute(route: { readonly method: string; readonly url: string }): boolean
}

/** Adds routes: a fastify plugin. Declared as a method, so that `async (app: FastifyInstance) => …` is one, too. */
export type AdminRoutes = { add(app: AdminApp): Promise<void> | void }['add']
