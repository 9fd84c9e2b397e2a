/** SQLite renumbers the rows of a table without any index, and a full-text index may refer to them. So during a vacuum each table without
 *  a primary key has an empty index. */
import { messageOf } from '../../base/errors.js'
import type { BackgroundConnection } from '../../machine/storage/background.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { asFault, isUnsupported, lacksFiles, outcomeOf } from '../driver/sql-errors.js'
import { quoteName } from '../driver/sql-statements.js'

const tablesSql = `
  SELECT name FROM pragma_table_list AS t WHERE schema = 'main' AND type = 'table' AND name NOT GLOB 'sqlite_*'
    AND NOT EXISTS (SELECT 1 FROM pragma_table_info(t.name, 'main') WHERE pk)`
const indexesSql =
  "SELECT name FROM sqlite_schema WHERE type = 'index' AND name GLOB '_clustor_vacuum_*'"

export interface VacuumOptions {
  /** Gives the file `auto_vacuum = INCREMENTAL`. */
  readonly enablesIncremental?: boolean
  /** Gives it `auto_vacuum = FULL`. */
  readonly enablesFull?: boolean
}

function setUpSql({ enablesIncremental = false, enablesFull = false }: VacuumOptions): string {
  if (enablesFull) return 'PRAGMA auto_vacuum = FULL;'
  return enablesIncremental ? 'PRAGMA auto_vacuum = INCREMENTAL;' : ''
}

const createIndex = (table: string): string =>
  `CREATE INDEX IF NOT EXISTS ${quoteName(`_clustor_vacuum_${table}`)} ON ${quoteName(table)} (0) WHERE 0`

const namesOf = (connection: SqliteConnection, sql: string): string[] =>
  (prepareOwn(connection, sql).all() as { name: string }[]).map(({ name }) => name)

export function vacuumKeepingRowids(
  connection: SqliteConnection,
  options: VacuumOptions = {},
): void {
  try {
    for (const table of namesOf(connection, tablesSql)) connection.exec(createIndex(table))
    connection.exec(`${setUpSql(options)} VACUUM`)
  } finally {
    dropVacuumIndexes(connection)
  }
}

export const vacuumNeedsSpace =
  'it needs free disk space of three times the data, and a temporary directory'

/** SQLite's error with its remedy. Null for a fault of the replica, such as damage. */
export function vacuumFailureOf(error: unknown): string | null {
  const failure = `the vacuum has failed (${messageOf(error)})`
  if (lacksFiles(asFault(error))) return `${failure}; ${vacuumNeedsSpace}`
  if (outcomeOf(error) !== 'rejection') return null
  if (!isUnsupported(error)) return failure
  return `${failure}; give the node's connect the functions and extensions of the schema, or run VACUUM in a mounted application that has them`
}

/** If it throws, indexes may be left, and the connection must be closed. */
export async function vacuumInBackground(
  connection: BackgroundConnection,
  options: VacuumOptions = {},
): Promise<void> {
  const select = async (sql: string): Promise<string[]> =>
    (await connection.run(sql, Number.MAX_SAFE_INTEGER)).rows.map(([name]) => name as string)
  // Even an empty index reads its whole table.
  for (const table of await select(tablesSql)) await connection.run(createIndex(table))
  // On a page store, that saves a temporary copy of every page. A plain file ignores the pragma.
  await connection.run(`${setUpSql(options)} PRAGMA _clustor_omit_journal; VACUUM`)
  for (const index of await select(indexesSql))
    await connection.run(`DROP INDEX ${quoteName(index)}`)
  await connection.run('PRAGMA wal_checkpoint(TRUNCATE)')
}

/** Call it also when a database is opened, because a vacuum may have been cut short. */
export function dropVacuumIndexes(connection: SqliteConnection): void {
  for (const index of namesOf(connection, indexesSql))
    connection.exec(`DROP INDEX ${quoteName(index)}`)
}
