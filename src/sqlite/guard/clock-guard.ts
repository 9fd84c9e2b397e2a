/** Rejects a write that reads the clock for an index or a generated column, as plain SQLite does. Such an entry could never be
 *  found again, and its index would count as damaged.
 *
 *  The writer's date functions are replacements, and SQLite does not tell those where they are called from. So each table that may
 *  be affected has temporary triggers. If the clock was read while a row was written, they insert that row into an empty copy of
 *  the table, on a connection with the built-in functions, and SQLite decides there. */
import { messageOf } from '../../base/errors.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { quoteName } from '../driver/sql-statements.js'

interface GuardedTable {
  readonly name: string
  /** Creates the table and its indexes. */
  readonly sql: string
  /** The quoted names of the columns that are not generated. */
  readonly columns: readonly string[]
}

/** What may be the call of a date function. A false match only costs time. */
const dateCall =
  /\b(date|time|datetime|julianday|unixepoch|strftime|timediff)["`\]]?\s*(\(|\/\*|--)/i

const candidatesSql = `
  SELECT tbl_name AS name, sql FROM main.sqlite_schema AS object
  WHERE type = 'index' AND sql NOT NULL
    OR type = 'table' AND rootpage > 0 AND (sql LIKE '%date%(%' OR sql LIKE '%time%(%' OR sql LIKE '%julianday%' OR sql LIKE '%unixepoch%')
      AND EXISTS (SELECT 1 FROM pragma_table_xinfo(object.name, 'main') WHERE hidden > 1)`
const definitionSql = `
  SELECT sql FROM main.sqlite_schema
  WHERE tbl_name = ? AND type IN ('table', 'index') AND sql NOT NULL ORDER BY type DESC`
const triggersSql = "SELECT name, sql FROM temp.sqlite_schema WHERE name GLOB '_clustor_clock*'"

const clockInSchemaMessage =
  'non-deterministic use of the clock in an index or a generated column; store the time in an ordinary column'

export class ClockGuard {
  /** Set while an index is being created, when every use of the clock is an error. */
  isIndexing = false
  readonly #writer: SqliteConnection
  readonly #calendar: SqliteConnection
  #tables: readonly GuardedTable[] = []
  /** The positions in `#tables` for which no row has been checked since the clock was read. */
  readonly #unchecked = new Set<number>()
  /** Looking for triggers opens the temporary database, which most connections never need. */
  #hasHadTriggers = false

  /** @param calendar a connection to an empty database, which keeps the built-in functions. */
  constructor(writer: SqliteConnection, calendar: SqliteConnection) {
    this.#writer = writer
    this.#calendar = calendar
    const options = { deterministic: false, varargs: true }
    writer.function('_clustor_unchecked', options, (table: unknown) =>
      Number(this.#unchecked.delete(Number(table))),
    )
    writer.function('_clustor_reads_clock', options, (table: unknown, values: string) =>
      Number(this.#readsClock(this.#tables[Number(table)], values)),
    )
    calendar.exec(
      'PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON; PRAGMA trusted_schema = ON',
    )
  }

  beginStatement(): void {
    this.isIndexing = false
    if (this.#unchecked.size > 0) this.#unchecked.clear()
  }

  /** The planner may read the clock for a statement that follows the creation of an index. */
  whilePlanning<Value>(compile: () => Value): Value {
    const { isIndexing } = this
    this.isIndexing = false
    try {
      return compile()
    } finally {
      this.isIndexing = isIndexing
    }
  }

  /** Call it when a date function reads the clock. @throws TypeError while an index is being created. */
  noteRead(): void {
    if (this.isIndexing) throw new TypeError(clockInSchemaMessage)
    for (const position of this.#tables.keys()) this.#unchecked.add(position)
  }

  /** Creates the triggers for the current schema. @returns whether any trigger has changed, which a rollback would undo. */
  install(): boolean {
    const candidates = this.#rows(candidatesSql).filter(({ sql }) => dateCall.test(sql))
    const tables = [...new Set(candidates.map(({ name }) => name))].map((name) =>
      this.#describe(name),
    )
    if (JSON.stringify(tables) !== JSON.stringify(this.#tables)) this.#copyTables(tables)
    const wanted = tables.flatMap(triggersOf)
    const existing = this.#triggers().map(({ sql }) => sql.replace('CREATE TRIGGER ', ''))
    if (wanted.join() === existing.join()) return false
    this.remove()
    this.#hasHadTriggers = true
    for (const trigger of wanted) this.#writer.exec(`CREATE TEMP TRIGGER ${trigger}`)
    return true
  }

  /** Drops the triggers, which would keep a column from being dropped. */
  remove(): void {
    for (const { name } of this.#triggers()) this.#writer.exec(`DROP TRIGGER temp.${name}`)
  }

  #triggers(): SchemaRow[] {
    return this.#hasHadTriggers ? this.#rows(triggersSql) : []
  }

  #describe(name: string): GuardedTable {
    const statements = this.#rows(definitionSql, name).map(({ sql }) => sql)
    const columns = this.#rows("SELECT name FROM pragma_table_info(?, 'main')", name)
    // A statement may end with a comment.
    return {
      name,
      sql: statements.join('\n;'),
      columns: columns.map((each) => quoteName(each.name)),
    }
  }

  #copyTables(tables: readonly GuardedTable[]): void {
    for (const { name } of [...this.#tables, ...tables]) {
      this.#calendar.exec(`DROP TABLE IF EXISTS ${quoteName(name)}`)
    }
    this.#tables = tables
    for (const { sql } of tables) this.#calendar.exec(sql)
  }

  /** @param values the row, as literals that SQLite's `quote` has written. */
  #readsClock(table: GuardedTable | undefined, values: string): boolean {
    if (table === undefined) return false
    const name = quoteName(table.name)
    try {
      this.#calendar.exec(`INSERT INTO ${name} VALUES (${values}); DELETE FROM ${name}`)
      return false
    } catch (error) {
      return messageOf(error).startsWith('non-deterministic use of')
    }
  }

  #rows(sql: string, ...parameters: string[]): SchemaRow[] {
    return prepareOwn(this.#writer, sql).all(...parameters) as SchemaRow[]
  }
}

interface SchemaRow {
  readonly name: string
  readonly sql: string
}

function triggersOf({ name, columns }: GuardedTable, position: number): string[] {
  const values = columns.map((column) => `(quote(new.${column}))`).join()
  const message = `${name}: ${clockInSchemaMessage}`.replaceAll("'", "''")
  return ['INSERT', 'UPDATE'].map(
    (event) => `_clustor_clock_${event}_${position} AFTER ${event} ON main.${quoteName(name)}
      WHEN _clustor_unchecked(${position}) BEGIN
        SELECT RAISE(ABORT, '${message}')
        WHERE _clustor_reads_clock(${position}, (SELECT group_concat(column1) FROM (VALUES ${values})));
      END`,
  )
}
