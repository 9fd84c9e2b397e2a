import path from 'node:path'
import type { ByteKey } from './block.js'
import { tableName } from './check.js'
import { lowerBound } from './lower-bound.js'
import type { BlockCache, ByteRange, Version } from './table-file.js'
import { TableFile } from './table-file.js'

/** Tables in the order of their keys, which do not overlap. */
type Run = readonly TableFile[]

/** The tables that a database had at one moment. They stay open until `release`. */
export class TableSet {
  /** The newest first. */
  readonly #runs: readonly Run[]

  constructor(runs: readonly Run[] = []) {
    this.#runs = runs
  }

  get tables(): TableFile[] {
    return this.#runs.flat()
  }

  /** Opens another set of the same database, which shares the tables that both have.
   *  @param listing LevelDB's property `leveldb.sstables`. @throws ENOENT if it is out of date; log_damaged. */
  successor(directory: string, listing: string, cache: BlockCache): TableSet {
    const known = new Map(this.tables.map((table) => [table.file, table]))
    const opened: TableFile[] = []
    const open = (number: number): TableFile => {
      const file = path.join(directory, tableName(number))
      const table = known.get(file)?.retain() ?? new TableFile(file, cache)
      opened.push(table)
      return table
    }
    try {
      return new TableSet(runsIn(listing).map((numbers) => numbers.map(open)))
    } catch (error) {
      for (const table of opened) table.release()
      throw error
    }
  }

  /** The same tables, which stay open until the copy is released too. */
  copy(): TableSet {
    return new TableSet(this.#runs.map((run) => run.map((table) => table.retain())))
  }

  release(): void {
    for (const table of this.tables) table.release()
  }

  /** @throws log_damaged. */
  get(key: ByteKey): string | undefined {
    for (const run of this.#runs) {
      const table = run[lowerBound(run, ({ largest }) => largest < key)]
      const value = table !== undefined && table.smallest <= key ? table.get(key) : undefined
      if (value !== undefined) return value ?? undefined
    }
    return undefined
  }

  /** The sources for `mergeVersions`. */
  scan(range: ByteRange): Iterable<Version>[] {
    return this.#runs.map((run) => scanRun(run, range))
  }
}

function* scanRun(run: Run, range: ByteRange): Generator<Version> {
  const tables = run.slice(
    lowerBound(run, ({ largest }) => largest < range.from),
    lowerBound(run, ({ smallest }) => smallest < range.to),
  )
  for (const table of range.isBackward ? tables.reverse() : tables) yield* table.scan(range)
}

/** The tables of level 0 overlap, and a higher number is newer. Each further level is one run, which is older than the one before. */
function runsIn(listing: string): number[][] {
  const [overlapping = [], ...levels] = listing
    .split(/^--- level \d+ ---$/m)
    .slice(1)
    .map((level) => Array.from(level.matchAll(/^ (\d+):/gm), (match) => Number(match[1])))
  if (levels.length === 0) throw new Error(`LevelDB lists its tables in an unknown way: ${listing}`)
  const newestFirst = overlapping.sort((a, b) => b - a).map((number) => [number])
  return [...newestFirst, ...levels.filter((level) => level.length > 0)]
}
