/** Erasures and revocations, which no recovery may undo. */
import { logNameOf } from './origin.js'
import type { Founding } from './command.js'
import { textHash } from './record.js'
import type { Entry, Tenant } from './state.js'
import { erasedMark, keys } from './state.js'

export interface Removals {
  /** The keys in the state of the erased streams: `key/TENANT/PSEUDONYM`, and the marks of erased tenants. */
  readonly erased: readonly string[]
  /** The serial number of each revoked certificate, and when it ends anyway, in ms since 1970. */
  readonly revoked: Readonly<Record<string, number>>
}

export const noRemovals: Removals = { erased: [], revoked: {} }

/** Revocations stand among the keys of a backup, and not in the replicated state. */
export const revokedPrefix = 'revoked/'

export const mergeRemovals = (...all: readonly Removals[]): Removals => ({
  erased: [...new Set(all.flatMap(({ erased }) => erased))],
  revoked: Object.fromEntries(all.flatMap(({ revoked }) => Object.entries(revoked))),
})

/** What `all` has and `known` lacks. */
export function removalsBeyond(all: Removals, known: Removals): Removals {
  const erased = new Set(known.erased)
  const revoked = Object.entries(all.revoked).filter(([serial]) => !(serial in known.revoked))
  return {
    erased: all.erased.filter((key) => !erased.has(key)),
    revoked: Object.fromEntries(revoked),
  }
}

export const countRemovals = ({ erased, revoked }: Removals): number =>
  erased.length + Object.keys(revoked).length

/** The removals that a state, or the keys of a backup, record. */
export function removalsIn(entries: readonly Entry[]): Removals {
  const revoked = entries
    .filter(([key]) => key.startsWith(revokedPrefix))
    .map(([key, untilMs]) => [key.slice(revokedPrefix.length), Number(untilMs)] as const)
  return {
    erased: entries.filter(([, value]) => value === erasedMark).map(([key]) => key),
    revoked: Object.fromEntries(revoked),
  }
}

/** The reverse of `removalsIn`. */
export const entriesOf = ({ erased, revoked }: Removals): Entry[] => [
  ...erased.map((key): Entry => [key, erasedMark]),
  ...Object.entries(revoked).map(([serial, untilMs]): Entry => [
    revokedPrefix + serial,
    String(untilMs),
  ]),
]

/** Tells which entries of one pass, in the order of their keys, the removals take the place of. */
export function removedBy(removals: Removals): (entry: Entry) => boolean {
  const names = new Set(entriesOf(removals).map(([key]) => key))
  const tenants = erasedTenants(removals)
  const byOwnStream = new Map(
    tenants.map(({ id, pseudonym }) => [keys.streamKeys(id, pseudonym), id]),
  )
  const keyHashes = new Set(tenants.map(({ keyHash }) => keyHash))
  return ([key, value]) => {
    const id = byOwnStream.get(key)
    if (id !== undefined) names.add(keys.tenant(id))
    return (
      names.has(key) ||
      (key.startsWith('tenant/') && keyHashes.has(keyHashOf(JSON.parse(value) as Tenant)))
    )
  }
}

/** After a restore, another tenant can have the same id. So a mark identifies the key that was destroyed. */
export interface ErasedTenant {
  readonly mark: string
  readonly id: number
  /** Of its stream `$tenants`. Unlike the wrapped key, it outlives a rotation of the master key. */
  readonly pseudonym: string
  /** Of the wrapped key, for a backup from before the tenant's first event. */
  readonly keyHash: string
}

const tenantMarkPrefix = 'tenant-erased/'

const keyHashOf = ({ key }: Tenant): string =>
  Buffer.from(textHash(key), 'base64').toString('hex', 0, 16)

export const tenantMark = (tenant: Tenant, pseudonym: string): string =>
  `${tenantMarkPrefix}${tenant.id}/${pseudonym}/${keyHashOf(tenant)}`

export function erasedTenants({ erased }: Pick<Removals, 'erased'>): ErasedTenant[] {
  return erased
    .filter((key) => key.startsWith(tenantMarkPrefix))
    .map((mark) => {
      const [, id, pseudonym = '', keyHash = ''] = mark.split('/')
      return { mark, id: Number(id), pseudonym, keyHash }
    })
}

/** The log that entries belong to, in whichever of its histories; null without a founding. */
export function logNameIn(entries: readonly Entry[]): string | null {
  const text = entries.find(([key]) => key === keys.founding)?.[1]
  return text === undefined ? null : logNameOf((JSON.parse(text) as Founding).origin)
}

/** The pseudonyms of the erased streams, by tenant. */
export function erasedByTenant({ erased }: Removals): Map<number, string[]> {
  const found = new Map<number, string[]>()
  for (const key of erased.filter((each) => !each.startsWith(tenantMarkPrefix))) {
    const [, tenant, pseudonym = ''] = key.split('/')
    const pseudonyms = found.get(Number(tenant)) ?? []
    pseudonyms.push(pseudonym)
    found.set(Number(tenant), pseudonyms)
  }
  return found
}
