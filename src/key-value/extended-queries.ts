/** The queries of watches, consistent scans and leases, and their answers (docs/reference/key-value-format.md). They change no
 *  replicated state, so they need no gate: an earlier release answers that it does not know them. */
import { ClustorError } from '../base/errors.js'
import { assertNever } from '../base/invariant.js'
import { isPosition } from '../base/values.js'
import {
  decodeRange,
  decodeRow,
  isKey,
  isValue,
  packArray,
  rangeFields,
  rowFields,
  unpackArray,
} from './codec.js'
import type { KeyRange, KeyValueRow } from './codec.js'
import { decodeList, isLeaseName } from './extended-commands.js'
import type { LeaseName } from './extended-commands.js'

export interface WatchQuery {
  readonly kind: 'watch'
  readonly range: KeyRange
  /** Null asks only for the current version. */
  readonly after: number | null
}

export interface PageQuery {
  readonly kind: 'page'
  readonly range: KeyRange
  /** The rows that the whole scan still wants; 0 ends it. */
  readonly limit: number
  /** From the previous page; 0 begins a scan. */
  readonly view: number
}

export type ExtendedQuery =
  WatchQuery | PageQuery | { readonly kind: 'lease'; readonly name: LeaseName }

/** A put, or a deletion with a null value. */
export type ChangeFields = readonly [key: string, version: number, value: Uint8Array | null]

export interface ChangePage {
  /** Every change of the range up to this version has been delivered. */
  readonly version: number
  readonly changes: readonly ChangeFields[]
}

export interface RowPage {
  /** The moment that the rows show; null when the node no longer holds the view, and shows its current state. */
  readonly version: number | null
  /** Names that moment in the next query; 0 when the node has not kept it. */
  readonly view: number
  readonly rows: readonly KeyValueRow[]
  readonly more: boolean
}

/** A lease, or the TTL of a key. */
export interface LeaseInfo {
  /** Null for a key with a TTL of its own. */
  readonly id: number | null
  /** The full time to live as granted, in milliseconds. */
  readonly ttlMs: number
  /** By the clock of the node that answered. A leader change can make it longer. */
  readonly remainingMs: number
  /** The keys that are deleted when it ends, sorted. */
  readonly keys: readonly string[]
}

const tags = { watch: 4, page: 5, lease: 6 } as const
const refusedTag = 0

export function encodeExtendedQuery(query: ExtendedQuery): Uint8Array {
  switch (query.kind) {
    case 'watch':
      return packArray([tags.watch, ...rangeFields(query.range), query.after])
    case 'page':
      return packArray([tags.page, ...rangeFields(query.range), query.limit, query.view])
    case 'lease':
      return packArray([tags.lease, query.name])
    default:
      return assertNever(query)
  }
}

/** @returns null when the bytes are no valid query. */
export function decodeExtendedQuery(bytes: Uint8Array): ExtendedQuery | null {
  const [tag, first, from, to, position, view] = unpackArray(bytes)
  if (tag === tags.lease) return isLeaseName(first) ? { kind: 'lease', name: first } : null
  const range = decodeRange(first, from, to)
  if (range === null) return null
  if (tag === tags.watch && (position === null || isPosition(position))) {
    return { kind: 'watch', range, after: position }
  }
  if (tag !== tags.page || !isPosition(position) || !isPosition(view)) return null
  return { kind: 'page', range, limit: position, view }
}

/** Whether the node answered that it does not know the query. */
export const isRefusal = (answer: Uint8Array): boolean => answer[1] === refusedTag

export const encodeChanges = ({ version, changes }: ChangePage): Uint8Array =>
  packArray([tags.watch, version, changes])

export function decodeChanges(bytes: Uint8Array): ChangePage {
  const [version, list] = fieldsOf(bytes, tags.watch)
  const changes = decodeList(list, decodeChange)
  if (!isPosition(version) || changes === null) throw invalidAnswer()
  return { version, changes }
}

export const decodeChange = ([key, version, value]: readonly unknown[]): ChangeFields | null =>
  isKey(key) && isPosition(version) && (value === null || isValue(value))
    ? [key, version, value]
    : null

export const encodePage = ({ version, view, rows, more }: RowPage): Uint8Array =>
  packArray([tags.page, version, view, rows.map(rowFields), more])

export function decodePage(bytes: Uint8Array): RowPage {
  const [version, view, rows, more] = fieldsOf(bytes, tags.page)
  if (!(version === null || isPosition(version)) || !isPosition(view) || !Array.isArray(rows)) {
    throw invalidAnswer()
  }
  return { version, view, rows: rows.map(decodeRow), more: more === true }
}

export const encodeLeaseInfo = (info: LeaseInfo | null): Uint8Array =>
  packArray(info ? [tags.lease, info.id, info.ttlMs, info.remainingMs, info.keys] : [tags.lease])

export function decodeLeaseInfo(bytes: Uint8Array): LeaseInfo | null {
  const [id, ttlMs, remainingMs, keys] = fieldsOf(bytes, tags.lease)
  if (id === undefined) return null
  if (!(id === null || isPosition(id)) || !isPosition(ttlMs) || !isPosition(remainingMs)) {
    throw invalidAnswer()
  }
  if (!Array.isArray(keys) || !keys.every(isKey)) throw invalidAnswer()
  return { id, ttlMs, remainingMs, keys }
}

/** @throws ERR_GATE_CLOSED when the node does not know the query; ERR_PROTOCOL for the answer to another one. */
function fieldsOf(bytes: Uint8Array, expectedTag: number): readonly unknown[] {
  const [tag, ...fields] = unpackArray(bytes)
  if (tag === expectedTag) return fields
  throw tag === refusedTag ? olderLeader() : invalidAnswer()
}

export const olderLeader = (cause?: unknown): ClustorError =>
  new ClustorError(
    'ERR_GATE_CLOSED',
    'the node runs a version without watches, consistent scans, transactions and leases: upgrade every node, then run clustor upgrade finalize',
    { cause },
  )

const invalidAnswer = (): ClustorError =>
  new ClustorError('ERR_PROTOCOL', 'invalid answer to a key-value query')
