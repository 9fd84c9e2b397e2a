import { ClustorError } from '../base/errors.js'
import type { PartitionHistory } from '../base/history.js'
import type { QueryOptions } from '../transport/wire/call-options.js'
import { hasCode, historyOf } from './calls.js'
import type { PartitionCalls } from './calls.js'
import { decodeAnswer, encodeQuery, scanRowsMax } from './codec.js'
import type { KeyRange, KeyValueAnswer, KeyValueRow } from './codec.js'
import { decodePage, encodeExtendedQuery, isRefusal, olderLeader } from './extended-queries.js'
import type { PageQuery, RowPage } from './extended-queries.js'
import { viewIdleMs, viewsMax } from './views.js'

/** How far a scan goes. */
export interface ScanOptions extends QueryOptions {
  /** Most rows; default all. */
  readonly limit?: number | undefined
  /** True: fail with ERR_SCAN_INTERRUPTED when the node cannot show the same moment any more. By default the scan goes on in the
   *  current state, and its `version` becomes undefined. */
  readonly consistent?: boolean | undefined
}

/** The rows of a scan. */
export interface Scan extends AsyncGenerator<KeyValueRow, void> {
  /** The moment that all rows so far show, to watch after. Undefined before the first page, and when they show several moments. */
  readonly version: number | undefined
}

/** The rows of a range at one moment. Pass it to `watch` as `after` to get every later change. */
export interface Listing {
  /** In ascending key order, at most `limit` of them. */
  readonly rows: readonly KeyValueRow[]
  /** The version of the store at which all rows were read. */
  readonly version: number
  /** The partition history in which `version` is valid; undefined if the node reports none. */
  readonly history: PartitionHistory | undefined
}

/** A listing begins again when the leader changes under it. */
const listAttemptsMax = 5

export function scan(calls: PartitionCalls, range: KeyRange, options: ScanOptions): Scan {
  const moment: Moment = { version: undefined }
  const rows = scanRows(calls, range, options, moment)
  return Object.defineProperty(rows, 'version', { get: () => moment.version }) as Scan
}

export async function list(
  calls: PartitionCalls,
  range: KeyRange,
  options: Omit<ScanOptions, 'consistent'>,
): Promise<Listing> {
  const history = await historyOf(calls, options)
  for (let attempt = 1; ; attempt++) {
    const found = scan(calls, range, { ...options, history, consistent: true })
    const rows: KeyValueRow[] = []
    try {
      for await (const row of found) rows.push(row)
      return { rows, version: found.version ?? 0, history }
    } catch (error) {
      if (attempt === listAttemptsMax || !hasCode(error, 'ERR_SCAN_INTERRUPTED')) throw error
    }
  }
}

interface Moment {
  version: number | undefined
}

async function* scanRows(
  calls: PartitionCalls,
  range: KeyRange,
  options: ScanOptions,
  moment: Moment,
): AsyncGenerator<KeyValueRow, void> {
  const limit = Math.max(0, Math.min(options.limit ?? Infinity, Number.MAX_SAFE_INTEGER))
  let query: PageQuery = { kind: 'page', range, limit, view: 0 }
  let isOneMoment = true
  try {
    for (let isOver = false; !isOver;) {
      const page: RowPage = await fetchPage(calls, query, options, { isOneMoment })
      const last = page.rows.at(-1)
      const left = query.limit - page.rows.length
      isOver = !page.more || last === undefined || left === 0
      isOneMoment = page.version !== null && (isOver || page.view !== 0)
      if (!isOneMoment && options.consistent === true) throw interrupted(page)
      moment.version = page.version ?? undefined
      const rest = { ...range, from: `${last?.key ?? ''}\0` }
      query = { kind: 'page', range: rest, limit: left, view: page.view }
      yield* page.rows
    }
  } finally {
    // A caller that leaves early does not wait for this; the node drops an idle view anyway.
    if (query.view !== 0) release(calls, query, options).catch(() => undefined)
  }
}

async function fetchPage(
  calls: PartitionCalls,
  query: PageQuery,
  options: ScanOptions,
  { isOneMoment }: { readonly isOneMoment: boolean },
): Promise<RowPage> {
  if (isOneMoment) {
    const bytes = await calls.query(encodeExtendedQuery(query), options)
    if (!isRefusal(bytes)) return decodePage(bytes)
  }
  const limit = Math.min(query.limit, scanRowsMax)
  const request = encodeQuery({ kind: 'scan', range: query.range, limit })
  const answer = decodeAnswer(await calls.query(request, options))
  if (answer.kind !== 'scan') throw unexpected(answer)
  if (options.consistent === true) throw olderLeader()
  return { version: null, view: 0, rows: answer.rows, more: answer.more }
}

async function release(
  calls: PartitionCalls,
  query: PageQuery,
  options: QueryOptions,
): Promise<void> {
  await calls.query(encodeExtendedQuery({ ...query, limit: 0 }), { ...options, signal: undefined })
}

const interrupted = ({ version }: RowPage): ClustorError =>
  version === null
    ? new ClustorError(
        'ERR_SCAN_INTERRUPTED',
        `the node no longer holds the moment of this scan: the leader changed, or no page was read for ${viewIdleMs / 1000} s; scan again`,
      )
    : new ClustorError(
        'ERR_BUSY',
        `the partition already serves ${viewsMax} scans of several pages; try again later`,
      )

export function unexpected(answer: KeyValueAnswer): ClustorError {
  if (answer.kind === 'refused') {
    return new ClustorError('ERR_INVALID_ARGUMENT', `the node refused the query: ${answer.reason}`)
  }
  return new ClustorError(
    'ERR_PROTOCOL',
    `the node sent a result of kind ${answer.kind}, which does not fit the query`,
  )
}
