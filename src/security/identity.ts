/** Who somebody is to a node, and what that permits. */
import { createHash } from 'node:crypto'
import type { BreakGlass } from './break-glass.js'

/** What a caller may do; each role may do what the one before it may. Observers read, clients propose, operators move
 *  leaderships and take snapshots, administrators change members, keys and roles. */
export const callerRoles = ['none', 'observer', 'client', 'operator', 'admin'] as const
export type CallerRole = (typeof callerRoles)[number]

/** Who calls, by the name that audits and sessions know. */
export interface Caller {
  /** A name from its certificate, such as a SPIFFE URI; without one, for example `local`. */
  readonly name: string
  /** Determines which calls it may make; each role includes the rights of the lower ones. */
  readonly role: CallerRole
  /** What he may do besides, once. */
  readonly breakGlass?: BreakGlass
  /** The one tenant that its certificate is for. */
  readonly tenant?: string
  /** Only legacy access rules admit it; the engine's rules would refuse it. */
  readonly isForeign?: true
}

/** How a session knows whom it belongs to: 16 bytes in hex. By the name and not by the certificate, which is replaced. */
export const sessionOwnerOf = (name: string): string =>
  createHash('sha256').update(name).digest('hex').slice(0, 32)

/** Whether a role may do what needs another one. */
export const mayDo = (role: CallerRole, needed: CallerRole): boolean =>
  callerRoles.indexOf(role) >= callerRoles.indexOf(needed)

/** What a certificate can be issued for. A node's owner may do everything: a voter decides what the cluster holds. */
export const identityKinds = {
  node: 'admin',
  observer: 'observer',
  client: 'client',
  operator: 'operator',
  admin: 'admin',
} as const satisfies Record<string, CallerRole>
export type IdentityKind = keyof typeof identityKinds

/** The owner of a certificate, as its SPIFFE name says it: `spiffe://CLUSTER/KIND/NAME`, of a tenant `…/tenant/TENANT`. */
export interface Identity {
  /** The cluster's name, which is the SPIFFE trust domain. */
  readonly cluster: string
  /** Determines the owner's role; `node` has the role `admin`. */
  readonly kind: IdentityKind
  /** The name of the node, program or person; it cannot contain `/`. */
  readonly name: string
  /** The tenant that the owner's writes count against; null if the certificate names none. */
  readonly tenant: string | null
}

const spiffePattern = /^spiffe:\/\/([^/]+)\/([a-z]+)\/([^/]+)(?:\/tenant\/([^/]+))?$/

/** Reads a SPIFFE name; null for one of another form, such as those that a service mesh gives. */
export function parseIdentity(uri: string): Identity | null {
  const [, cluster = '', kind = '', name = '', tenant = null] = spiffePattern.exec(uri) ?? []
  return isKind(kind) ? { cluster, kind, name, tenant } : null
}

/** Returns the SPIFFE name of an identity; the inverse of `parseIdentity`. */
export function formatIdentity({ cluster, kind, name, tenant }: Identity): string {
  return `spiffe://${cluster}/${kind}/${name}${tenant === null ? '' : `/tenant/${tenant}`}`
}

/** Whether a string is a key of `identityKinds`; case-sensitive. */
export const isKind = (text: string): text is IdentityKind => Object.hasOwn(identityKinds, text)
