import { isDeepStrictEqual } from 'node:util'
import type { ErasureReport, RowChange, TableChanges } from '../../core/erasure-report.js'
import { CratonError } from '../../core/errors.js'
import type { BucketRow, Digests } from '../../sql/messages.js'
import type { Database } from './database.js'

const examplesMax = 20
const parkedMax = 100
/** Rows of one request, which other queries wait for. */
const pageRows = 20_000
const bucketCount = 4096

export interface Comparison {
  readonly before: Database
  readonly after: Database
  /** Both databases have the events up to here. */
  readonly position: number
  /** Whether the event at a position belongs to an erased stream. */
  readonly isErased: (position: number) => boolean
}

/** Compares the tables with and without the erased streams. @throws unavailable when a migration comes between. */
export async function compareTables(comparison: Comparison): Promise<ErasureReport> {
  const { before, after, position } = comparison
  const [old, next] = await Promise.all([
    before.ask({ kind: 'digests' }),
    after.ask({ kind: 'digests' }),
  ])
  if ([...old.migrations, ...next.migrations].some((one) => Number(one.position) > position))
    throw new CratonError('unavailable', 'a migration came while tables were compared; try again')
  const tables: TableChanges[] = []
  for (const table of old.tables) {
    const changes = await compareTable(
      comparison,
      table,
      next.tables.find(({ name }) => name === table.name),
    )
    if (changes.changed + changes.removed + changes.added + changes.erased > 0) tables.push(changes)
  }
  const known = new Set(old.parked.map((event) => `${event.position} ${event.table}`))
  const parked = next.parked.filter((event) => !known.has(`${event.position} ${event.table}`))
  const failed = next.migrations.flatMap(({ name, position: at, error }) =>
    error !== null && old.migrations.some((one) => one.position === at && one.error === null)
      ? [{ name, error }]
      : [],
  )
  return {
    tables,
    parked_count: parked.length,
    parked: parked.slice(0, parkedMax),
    failed_migrations: failed,
  }
}

/** A report that outlives the erasure must hold nothing of the old tables. */
export const withoutOldRows = (report: ErasureReport): ErasureReport => ({
  ...report,
  tables: report.tables.map((table) => ({
    ...table,
    rows: table.rows
      .filter(({ change }) => change !== 'erased')
      .map(({ change, position, key, after }) =>
        after === undefined ? { change, position } : { change, position, key, after },
      ),
  })),
})

async function compareTable(
  { before, after, position, isErased }: Comparison,
  old: Digests['tables'][number],
  next: Digests['tables'][number] | undefined,
): Promise<TableChanges> {
  const table = old.name
  const differing = Object.keys({ ...old.buckets, ...next?.buckets })
    .map(Number)
    .filter((bucket) => old.buckets[bucket] !== next?.buckets[bucket])
  const pageBuckets = Math.ceil((bucketCount * pageRows) / Math.max(old.rowCount, pageRows))
  const counts = { changed: 0, removed: 0, added: 0, erased: 0 }
  const rows: RowChange[] = []
  while (differing.length > 0) {
    const buckets = differing.splice(0, pageBuckets)
    const request = { kind: 'buckets', table, position, buckets } as const
    const sides = await Promise.all([before.ask(request), after.ask(request)])
    for (const row of compareRows(sides, old.key, isErased))
      if (++counts[row.change] <= examplesMax) rows.push(row)
  }
  rows.sort((one, other) => Number(one.position) - Number(other.position))
  return { table, ...counts, rows }
}

/** A row counts as the erased stream's own if one of its events inserted it. Without a key, equal rows share an identity. */
function* compareRows(
  [before, after]: readonly [readonly BucketRow[], readonly BucketRow[]],
  key: readonly string[],
  isErased: (position: number) => boolean,
): Generator<RowChange> {
  const describe = ({ row, position }: BucketRow): Pick<RowChange, 'position' | 'key'> => ({
    position: String(position),
    key: Object.fromEntries(key.map((name) => [name, row[name] ?? null])),
  })
  const unmatched = new Map<string, BucketRow[]>()
  for (const row of after) {
    const equal = unmatched.get(row.identity)
    if (equal === undefined) unmatched.set(row.identity, [row])
    else equal.push(row)
  }
  const own = new Set(before.filter(({ position }) => isErased(position)))
  for (const old of [...before.filter((row) => !own.has(row)), ...own]) {
    const next = unmatched.get(old.identity)?.pop()
    if (next === undefined)
      yield { change: own.has(old) ? 'erased' : 'removed', ...describe(old), before: old.row }
    else if (!isDeepStrictEqual(old.row, next.row))
      yield { change: 'changed', ...describe(next), before: old.row, after: next.row }
  }
  for (const next of [...unmatched.values()].flat())
    if (!isErased(next.position)) yield { change: 'added', ...describe(next), after: next.row }
}
