import type { AdminHandler, AdminRequest, AdminRole, Refusal } from './http.js'

/** A route of clustor itself. What it is for is said here once: the OpenAPI document and docs/reference/routes.md repeat it. */
export interface Route {
  readonly method: 'get' | 'post' | 'delete'
  /** With parameters as `/partitions/:partition`. */
  readonly path: string
  readonly role: AdminRole
  /** The call that it makes, under the name that an audit log shows; absent for one that only reads. */
  readonly call?: string
  readonly summary: string
  /** The body of a refusal, where it is another than everywhere; null for those that are as everywhere. */
  readonly refusal?: Refusal
  /** Concurrent requests to a GET route, where the default does not fit. */
  readonly requestsMax?: number
  /** Its return value is the answer. */
  readonly handle: AdminHandler
}

/** A parameter of the path. */
export const parameter = (request: AdminRequest, name: string): string | undefined =>
  (request.params as Readonly<Record<string, string | undefined>>)[name]

/** A GET that every observer may call. */
export const readRoute = (path: string, summary: string, handle: Route['handle']): Route => ({
  method: 'get',
  path,
  role: 'observer',
  summary,
  handle,
})
