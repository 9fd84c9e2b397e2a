/** Copies the readable rows of one table from the attached database `zeros` to the main one.
 *
 *  SQLite notices a lost page of a tree, but takes the last page of a long value as it is. So the attached database `ones` has the same
 *  pages, except that the lost ones have other bytes, and a row counts only if it is equal in both. */
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { outcomeOf } from '../../sqlite/driver/sql-errors.js'
import { quoteName } from '../../sqlite/driver/sql-statements.js'
import { columnOf, prepareExact } from './sqlite-file.js'

export interface TableReport {
  readonly table: string
  readonly rows: number
  /** Each completes "the table lacks …". */
  readonly lost: readonly string[]
}

type Direction = 'ASC' | 'DESC'

interface Scan {
  /** Of the rows that are equal in both databases. */
  readonly count: number
  /** The key of the last row that was read; null without one. */
  readonly lastKey: readonly unknown[] | null
  readonly isComplete: boolean
}

interface KeyColumn {
  /** Quoted, like the collation. */
  readonly name: string
  readonly collation: string
  readonly isDescending: boolean
}

const [rowidMin, rowidMax] = [-(2n ** 63n), 2n ** 63n - 1n]
/** So many places between two damaged pages are tried for an intact one. */
const probeCount = 2048n

export class TableSalvage {
  readonly #connection: SqliteConnection
  readonly #table: string
  /** Quoted. Without generated ones. */
  readonly #columns: readonly string[]
  /** A name of the rowid; null if the table has none, or if columns hide it. */
  readonly #rowid: string | null
  readonly #key: readonly KeyColumn[]
  readonly #lost: string[] = []
  #rowCount = 0

  /** @param table exists in all three databases. */
  constructor(connection: SqliteConnection, table: string) {
    const select = (clause: string): string[] =>
      columnOf(connection, `SELECT name FROM pragma_table_xinfo(?, 'main') ${clause}`, table).map(
        String,
      )
    const listSql = "SELECT wr FROM pragma_table_list(?) WHERE schema = 'main'"
    const hasRowid = Number(columnOf(connection, listSql, table)[0]) === 0
    const taken = select('').map((name) => name.toLowerCase())
    this.#connection = connection
    this.#table = table
    this.#columns = select('WHERE NOT hidden').map(quoteName)
    this.#rowid =
      ['rowid', '_rowid_', 'oid'].find((name) => hasRowid && !taken.includes(name)) ?? null
    if (hasRowid && this.#rowid === null) throw new Error('its columns hide its rowid')
    this.#key =
      this.#rowid === null
        ? primaryKeyOf(connection, table)
        : [{ name: this.#rowid, collation: 'BINARY', isDescending: false }]
  }

  run(): TableReport {
    if (this.#rowid === null) this.#copyFromBothEnds()
    else this.#copyRange(rowidMin, rowidMax)
    return { table: this.#table, rows: this.#rowCount, lost: this.#lost }
  }

  #copyFromBothEnds(): void {
    const forward = this.#copy('ASC', '1')
    if (forward.isComplete) return
    const backward = this.#copy('DESC', '1')
    const describe = ({ lastKey }: Scan, end: string): string =>
      lastKey === null ? `the ${end}` : `the key ${describeKey(lastKey)}`
    this.#lost.push(
      `the rows between ${describe(forward, 'start')} and ${describe(backward, 'end')}`,
    )
  }

  #copyRange(first: bigint, last: bigint): void {
    const within = (low: bigint, high: bigint): string =>
      `x.${this.#rowid} BETWEEN ${low} AND ${high}`
    const pending: (readonly [bigint, bigint])[] = [[first, last]]
    for (let range = pending.pop(); range !== undefined; range = pending.pop()) {
      let [low, high] = range
      const forward = this.#copy('ASC', within(low, high))
      if (forward.lastKey !== null) low = (forward.lastKey[0] as bigint) + 1n
      if (forward.isComplete || low > high) continue
      const backward = this.#copy('DESC', within(low, high))
      if (backward.lastKey !== null) high = (backward.lastKey[0] as bigint) - 1n
      if (backward.isComplete || low > high) continue
      const found = this.#probe(low, high)
      if (found === null) this.#lost.push(describeRowids(low, high))
      else pending.push([found, high], [low, found - 1n])
    }
  }

  /** The rowid of a readable row above `low`, if a probe finds one. */
  #probe(low: bigint, high: bigint): bigint | null {
    const rowid = `x.${this.#rowid}`
    const sql = `SELECT ${rowid}, ${this.#isEqual} ${this.#from} WHERE ${rowid} BETWEEN ? AND ? LIMIT 1`
    const statement = prepareExact(this.#connection, sql)
    for (const start of probesWithin(low, high)) {
      const [found] = (unlessDamaged(() => statement.get(start, high)) ?? []) as bigint[]
      if (found !== undefined) return found
    }
    return null
  }

  /** Copies rows until the first that cannot be read. */
  #copy(direction: Direction, condition: string): Scan {
    // In any other order than the stored one, SQLite would read all rows before it returns the first.
    const terms = this.#key.map(({ name, collation, isDescending }) => {
      const isReversed = isDescending !== (direction === 'DESC')
      return `x.${name} COLLATE ${collation} ${isReversed ? 'DESC' : 'ASC'}`
    })
    const order = `ORDER BY ${terms.join()}`
    const scan = this.#scan(`${this.#from} WHERE ${condition} ${order}`)
    if (scan.count === 0) return scan
    const names = this.#rowid === null ? this.#columns : [this.#rowid, ...this.#columns]
    // The limit keeps SQLite from stepping on to the damaged page.
    this.#connection.exec(`
      INSERT INTO main.${quoteName(this.#table)} (${names.join()})
      SELECT ${names.map((name) => `x.${name}`).join()} ${this.#from}
      WHERE ${condition} AND ${this.#isEqual} ${order} LIMIT ${scan.count}`)
    this.#rowCount += scan.count
    return scan
  }

  #scan(clauses: string): Scan {
    const key = this.#key.map(({ name }) => `x.${name}`).join()
    const statement = prepareExact(this.#connection, `SELECT ${this.#isEqual}, ${key} ${clauses}`)
    let count = 0
    let lastKey: unknown[] | null = null
    const isComplete = unlessDamaged(() => {
      for (const row of statement.iterate() as Iterable<unknown[]>) {
        lastKey = row.slice(1)
        if (row[0] === 1n) count += 1
        else this.#lost.push(`the row with the ${this.#rowid ?? 'key'} ${describeKey(lastKey)}`)
      }
      return true
    })
    return { count, lastKey, isComplete: isComplete === true }
  }

  get #from(): string {
    const table = quoteName(this.#table)
    const same = this.#key
      .map(({ name, collation }) => `y.${name} = x.${name} COLLATE ${collation}`)
      .join(' AND ')
    // An index may be damaged too. A table without rowids is its own index, and takes no such clause.
    const hint = this.#rowid === null ? '' : 'NOT INDEXED'
    return `FROM zeros.${table} AS x ${hint} LEFT JOIN ones.${table} AS y ${hint} ON ${same}`
  }

  /** Row values have no limit on their depth, unlike a chain of ANDs. */
  get #isEqual(): string {
    const row = (alias: string): string =>
      this.#columns.map((name) => `+${alias}.${name} COLLATE BINARY`).join()
    return `((${row('x')}) IS (${row('y')}))`
  }
}

/** Of a table without rowids. */
function primaryKeyOf(connection: SqliteConnection, table: string): KeyColumn[] {
  const sql = `SELECT name, coll, "desc" FROM pragma_index_xinfo(?, 'main') WHERE key ORDER BY seqno`
  const rows = prepareExact(connection, sql).all(table) as [string, string, bigint][]
  return rows.map(([name, collation, isDescending]) => ({
    name: quoteName(name),
    collation: quoteName(collation),
    isDescending: isDescending === 1n,
  }))
}

/** Evenly spaced, and then at slowly growing distances from the lower end: most tables use only the first of all possible rowids. */
function* probesWithin(low: bigint, high: bigint): Generator<bigint> {
  const step = (high - low) / probeCount + 1n
  for (let start = low + 1n; start <= high; start += step) yield start
  if (step === 1n) return
  const origin = low < 0n && high > 0n ? 0n : low
  for (let distance = 1n; origin + distance <= high; distance += distance / 128n + 1n)
    yield origin + distance
}

/** @returns undefined if SQLite finds damage. */
export function unlessDamaged<Value>(read: () => Value): Value | undefined {
  try {
    return read()
  } catch (error) {
    if (outcomeOf(error) === 'damaged') return undefined
    throw error
  }
}

function describeRowids(low: bigint, high: bigint): string {
  if (low === rowidMin && high === rowidMax) return 'all rows'
  if (low === rowidMin) return `the rows with a rowid up to ${high}`
  if (high === rowidMax) return `the rows with a rowid from ${low} on`
  return low === high
    ? `the row with the rowid ${low}`
    : `the rows with a rowid from ${low} to ${high}`
}

const describeKey = (key: readonly unknown[]): string =>
  key
    .map((value) =>
      value instanceof Uint8Array ? Buffer.from(value).toString('hex') : String(value),
    )
    .join(', ')
    .slice(0, 100)
