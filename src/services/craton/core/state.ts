import type { Founding } from './command.js'
import { CratonError } from './errors.js'
import type { RecordLabel } from './record.js'

/** The replicated state beside the log: text by key. Every key is made here. */
export interface State {
  get(key: string): string | undefined
  put(key: string, value: string): void
  remove(key: string): void
}

/** A key of the replicated state, and its value. */
export type Entry = readonly [key: string, value: string]

/** The log that a command appends to. */
export interface Log {
  readonly size: number
  /** The time of the last record, '' before the first. */
  readonly lastTime: string
  /** @returns the record's leaf hash, in base64. */
  append(head: string, stored: string, time: string, label: RecordLabel): string
  /** Ends a segment, unless that has happened. */
  seal(segment: number): void
}

/** A stream's last record. */
export interface StreamHead {
  readonly version: number
  readonly position: number
  readonly leaf: string
}

export interface Tenant {
  readonly id: number
  readonly name: string
  /** Wrapped by the master key. */
  readonly key: string
  readonly position: number
}

/** Where an event with an id went. */
export interface KnownEvent {
  readonly position: number
  readonly version: number
}

/** What a restored directory begins with, until its log has said so. */
export const restoredKey = 'restored'

/** The position of the last erasure. */
export const lastErasureKey = 'erasure'
/** The same of one tenant. */
export const erasureKey = (tenant: number): string => `erasure/${tenant}`
/** The position at which a whole tenant was erased. Its id is never used again, since its records stay. */
export const tenantErasureKey = (tenant: number): string => `erasure/tenant/${tenant}`

/** The size of the log from which on the journal is complete. It lets a backup find the state of an earlier position. */
export const journalKey = 'journal'
const journalPrefix = 'undo/'
const sizeDigits = 16

/** What a stream's keys are replaced by when it is erased. */
export const erasedMark = 'erased'

export const keys = {
  founding: 'founding',
  tenants: 'tenants',
  tenant: (id: number): string => `tenant/${id}`,
  streamCount: (tenant: number): string => `streams/${tenant}`,
  head: (tenant: number, stream: string): string => `head/${tenant}/${stream}`,
  version: (tenant: number, stream: string, version: number): string =>
    `at/${tenant}/${stream}/${version}`,
  streamKeys: (tenant: number, stream: string): string => `key/${tenant}/${stream}`,
  allStreamKeys: { from: 'key/', to: 'key0' },
  /** Tenants with their keys, and the marks of erased ones. */
  allTenants: { from: 'tenant-', to: 'tenant0' },
  cursor: (tenant: number, name: string): string => `cursor/${tenant}/${name}`,
  event: (day: number, tenant: number, id: string): string => `id/${day}/${tenant}/${id}`,
  part: (day: number, id: string, order: number): string => `part/${day}/${id}/${order}`,
  /** The journal's entry for a command that left the log with `size` records. Its value is what `key` was before, '' for nothing;
   *  without a key, the size before an append of several events. */
  journal: (size: number, key = ''): string =>
    `${journalPrefix}${String(size).padStart(sizeDigits, '0')}${key}`,
  /** The ranges of what is kept for a day or two, before `day`. */
  before: (day: number): readonly { readonly from: string; readonly to: string }[] =>
    ['id', 'part'].map((name) => ({ from: `${name}/`, to: `${name}/${day}/` })),
}

/** The range of the keys that begin with `name/`. */
export const keysBelow = (name: string): { readonly from: string; readonly to: string } => ({
  from: `${name}/`,
  to: `${name}0`,
})

/** The reverse of `keys.journal`; null for any other key. */
export function parseJournalKey(
  name: string,
): { readonly size: number; readonly key: string | null } | null {
  if (!name.startsWith(journalPrefix)) return null
  const end = journalPrefix.length + sizeDigits
  const key = name.length > end ? name.slice(end) : null
  return { size: Number(name.slice(journalPrefix.length, end)), key }
}

const dayMs = 86_400_000

/** Days of log time since 1970, as ids are kept by: an id is known for at least 24 hours and at most 48. */
export const dayOf = (time: string): number => Math.floor(Date.parse(time) / dayMs)

/** Equal to `JSON.stringify`, at a fraction of its cost. */
export const formatStreamHead = ({ version, position, leaf }: StreamHead): string =>
  `{"version":${version},"position":${position},"leaf":"${leaf}"}`

/** Equal to `JSON.stringify`, at a fraction of its cost. */
export const formatKnownEvent = ({ position, version }: KnownEvent): string =>
  `{"position":${position},"version":${version}}`

export const readHead = (state: State, tenant: number, stream: string): StreamHead | null =>
  read(state, keys.head(tenant, stream)) as StreamHead | null

export const readTenant = (state: State, id: number): Tenant | null =>
  read(state, keys.tenant(id)) as Tenant | null

export const isTenantErased = (state: State, id: number): boolean =>
  state.get(tenantErasureKey(id)) !== undefined

export const readTenantIds = (state: State): readonly number[] =>
  (read(state, keys.tenants) as number[] | null) ?? []

export const readFounding = (state: State): Founding | null =>
  read(state, keys.founding) as Founding | null

/** @throws unavailable while the state is being replaced. */
export function originOf(state: State): string {
  const origin = readFounding(state)?.origin
  if (origin !== undefined) return origin
  throw new CratonError('unavailable', 'this node is receiving the log; ask another one')
}

/** See `Command.recovery`; undefined unless this release has restored the directory, and its log has not begun. */
export const readRestoredDigest = (state: State): string | undefined =>
  (read(state, restoredKey) as { readonly digest?: string } | null)?.digest

export const readCursor = (state: State, tenant: number, name: string): number =>
  Number(state.get(keys.cursor(tenant, name)) ?? -1)

export const readKnownEvent = (state: State, key: string): KnownEvent | null =>
  read(state, key) as KnownEvent | null

/** The JSON of a key; null when there is none. */
export function read(state: State, key: string): unknown {
  const text = state.get(key)
  return text === undefined ? null : JSON.parse(text)
}
