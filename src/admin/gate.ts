import { isIP } from 'node:net'
import { ClustorError } from '../base/errors.js'
import { forbidden } from '../security/call-guard.js'
import type { Caller } from '../security/identity.js'
import { mayDo } from '../security/identity.js'
import type { AdminRequest, AdminRole } from './http.js'

/** Says who calls, for example by an API key; null leaves it to the connection. */
export type Authenticate = (request: AdminRequest) => Caller | null | Promise<Caller | null>

/** How callers without a certificate get a role. */
export interface Trust {
  readonly authenticate: Authenticate
  readonly localRole: AdminRole
}

/** What is known of the connection that a request came by. */
export interface Door {
  /** Only processes of this machine reach it. */
  readonly local: boolean
  /** Who showed a certificate; null on a plain connection. @throws ERR_CERTIFICATE */
  certified(): Caller | null
}

/** Who shows nothing and comes by an address that other machines reach. */
export const anybody: Caller = { name: 'anybody', role: 'none' }

/** Says who makes a request. @throws ERR_CERTIFICATE; ERR_FORBIDDEN for a page of another site */
export async function callerOf(
  request: AdminRequest,
  door: Door,
  { authenticate, localRole }: Trust,
): Promise<Caller> {
  const known = await authenticate(request)
  if (known) return known
  const certified = door.certified()
  if (certified === null) return door.local ? localCaller(request, localRole) : anybody
  // A browser shows its certificate whichever page makes the request.
  assertOwnOrigin(request, 'https')
  return certified
}

/** Lets a request pass that its caller may make.
 *  @param needed the role that the route asks for.
 *  @throws ERR_FORBIDDEN saying which role is missing, or why the connection gives none. */
export function assertRole(caller: Caller, needed: AdminRole, request: AdminRequest): void {
  if (mayDo(caller.role, needed)) return
  const call = `${request.method} ${request.url}`
  if (caller !== anybody) throw forbidden(caller, { call, needed })
  const message = `${call} needs the role ${needed}, but this address does not use TLS: use the node's loopback address, or give the node certificates`
  throw new ClustorError('ERR_FORBIDDEN', message, { fields: { role: caller.role, needed } })
}

/** Whoever has an account on the machine has this role, but not through the browser of somebody who visits a foreign
 *  page: that one sends the page's name as Origin, or its own name for this address as Host. */
function localCaller(request: AdminRequest, role: AdminRole): Caller {
  const { host = '' } = request.headers
  if (!isLocalName(hostNameOf(host))) throw foreign('Host', host)
  assertOwnOrigin(request, 'http')
  return { name: 'local', role }
}

function assertOwnOrigin({ headers: { host = '', origin } }: AdminRequest, scheme: string): void {
  if (origin !== undefined && origin !== `${scheme}://${host}`) throw foreign('Origin', origin)
}

const hostNameOf = (host: string): string => host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')

const isLocalName = (name: string): boolean =>
  name === '' || name === 'localhost' || name.endsWith('.localhost') || isIP(name) !== 0

function foreign(header: string, value: string): ClustorError {
  const message = `the ${header} header names ${value}, which is not this node`
  return new ClustorError('ERR_FORBIDDEN', message, { fields: { header, value } })
}
