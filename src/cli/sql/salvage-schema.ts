/** Builds a new SQLite file from the schema and the rows that can be read in a damaged one. */
import { messageOf } from '../../base/errors.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { outcomeOf } from '../../sqlite/driver/sql-errors.js'
import { keepOnlyHistory } from './file-history.js'
import { TableSalvage, unlessDamaged } from './salvage-table.js'
import type { TableReport } from './salvage-table.js'
import { columnOf, declareFunctionsOf, hasTable, loadDriver, prepareExact } from './sqlite-file.js'

export interface SalvageReport {
  readonly tables: readonly TableReport[]
  /** What else is missing or doubtful, as sentences. */
  readonly problems: readonly string[]
}

interface SchemaRow {
  readonly type: string
  readonly name: string
  readonly table: string
  readonly sql: string
}

const headerPragmas = ['auto_vacuum', 'user_version', 'application_id']
const schemaSql = `
  SELECT iif(type = 'table' AND NOT coalesce(rootpage, 0), 'virtual', type), name, tbl_name, sql
  FROM zeros.sqlite_schema WHERE sql NOT NULL AND name NOT GLOB 'sqlite_*'`

/** @param sources see salvage-table.ts. */
export function copyReadable(
  sources: Readonly<Record<'zeros' | 'ones', string>>,
  file: string,
): SalvageReport {
  const connection = new (loadDriver().Database)(file, { defensive: false })
  try {
    // With `writable_schema`, SQLite loads as much of a damaged schema as it can. better-sqlite3 allows that only in this mode.
    ;(connection as { unsafeMode?(): void }).unsafeMode?.()
    connection.exec(`
      PRAGMA writable_schema = ON; PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON;
      PRAGMA synchronous = OFF`)
    for (const [name, source] of Object.entries(sources))
      connection.prepare(`ATTACH ? AS ${name}`).run(source)
    return new SchemaSalvage(connection).run()
  } finally {
    connection.close()
  }
}

class SchemaSalvage {
  readonly #connection: SqliteConnection
  readonly #problems: string[] = []

  constructor(connection: SqliteConnection) {
    this.#connection = connection
  }

  run(): SalvageReport {
    const connection = this.#connection
    for (const name of headerPragmas) {
      const [value] = columnOf(connection, `PRAGMA zeros.${name}`)
      connection.exec(`PRAGMA main.${name} = ${Number(value)}`)
    }
    const schema = this.#readSchema()
    declareFunctionsOf(
      schema.map(({ sql }) => sql),
      connection,
    )
    const ofTypes = (...types: string[]): SchemaRow[] =>
      schema.filter(({ type }) => types.includes(type))
    const tables = ofTypes('table').flatMap((row) => this.#copyTable(row) ?? [])
    this.#copySequences()
    for (const row of ofTypes('index')) this.#attempt(row, () => connection.exec(row.sql))
    connection.exec('DETACH zeros; DETACH ones')
    if (hasTable(connection, '_clustor_records')) keepOnlyHistory(connection)
    // Neither an extension nor a function is needed to list these. The tables of a virtual table's data are there already.
    const list = connection.prepare('INSERT INTO sqlite_schema VALUES (?, ?, ?, 0, ?)')
    for (const { type, name, table, sql } of ofTypes('virtual', 'view', 'trigger'))
      list.run(type === 'virtual' ? 'table' : type, name, table, sql)
    return { tables: this.#withoutEngineTables(tables), problems: this.#problems }
  }

  #readSchema(): SchemaRow[] {
    const rows: SchemaRow[] = []
    const isComplete = unlessDamaged(() => {
      for (const row of prepareExact(this.#connection, schemaSql).iterate()) {
        const [type = '', name = '', table = '', sql = ''] = row as string[]
        rows.push({ type, name, table, sql })
      }
      return true
    })
    if (isComplete !== true)
      this.#problems.push(
        "The schema is damaged, so whole tables may be missing; try --raw, and .recover in SQLite's shell",
      )
    return rows
  }

  #copyTable(row: SchemaRow): TableReport | undefined {
    return this.#attempt(row, () => {
      this.#connection.exec(row.sql)
      return new TableSalvage(this.#connection, row.name).run()
    })
  }

  /** The inserts have raised each sequence to its highest row, but later rows may have been deleted or lost. */
  #copySequences(): void {
    if (!hasTable(this.#connection, 'sqlite_sequence')) return
    this.#attempt({ type: 'table', name: 'sqlite_sequence' }, () => {
      const rows = prepareExact(
        this.#connection,
        'SELECT name, seq FROM zeros.sqlite_sequence',
      ).all()
      for (const [name, last] of rows as unknown[][]) {
        this.#connection.prepare('DELETE FROM main.sqlite_sequence WHERE name = ?').run(name)
        this.#connection.prepare('INSERT INTO main.sqlite_sequence VALUES (?, ?)').run(name, last)
      }
    })
  }

  #withoutEngineTables(tables: readonly TableReport[]): TableReport[] {
    if (tables.some(({ table, lost }) => table === '_clustor_records' && lost.length > 0))
      this.#problems.push("The engine's history of migrations may be incomplete")
    return tables.filter(({ table }) => !table.startsWith('_clustor_'))
  }

  /** One object's failure leaves the others. That of the disk ends everything. */
  #attempt<Value>(
    { type, name }: Pick<SchemaRow, 'type' | 'name'>,
    copy: () => Value,
  ): Value | undefined {
    try {
      return copy()
    } catch (error) {
      if (outcomeOf(error) !== 'rejection' && outcomeOf(error) !== 'damaged') throw error
      this.#problems.push(`The ${type} ${name} could not be copied: ${messageOf(error)}`)
      return undefined
    }
  }
}
