import type { FileKind } from '../../machine/storage/file-host.js'
import { loadAddon } from '../../native/addon.js'
import { activities, guardModes, uncleanActivities } from '../../native/sqlite.js'
import type { NativeConnection } from '../../native/sqlite.js'
import type { DriverStatement } from '../driver/compiled-statement.js'
import type { SqliteConnection } from '../driver/connection.js'
import { closeConnection, handleOf } from '../driver/extension.js'
import { prepareOwn } from '../driver/own-statement.js'
import { lacksFiles, own } from '../driver/sql-errors.js'
import { withWatchdog } from '../driver/watchdog.js'
import { Authorizer } from '../guard/authorizer.js'
import { GuardedDatabase } from '../guard/guarded-database.js'
import { reloadSchemaSql } from '../guard/writer-state.js'

/** A connection notices a new schema when it runs a statement, not when it prepares one. */
export const readSchema = 'SELECT count(*) FROM sqlite_schema'

/** The read-only connection that the queries of a replica share. */
export class QueryConnection {
  readonly connection: SqliteConnection
  /** Whether a query has left something open or was interrupted. Later ones would read old rows or fail, so it must be replaced. */
  isSpent = false
  /** Whether a statement of the last query has tried to write. */
  hasTriedToWrite = false
  readonly #native = loadAddon().sqlite
  readonly #handle: NativeConnection | undefined
  readonly #isAuthorized: boolean
  readonly #queries: GuardedDatabase
  readonly #ownQueries = new Map<string, DriverStatement>()
  #hasOldSchema = false

  /** @param connection is closed if this throws. @throws what the driver throws. */
  constructor(connection: SqliteConnection, kind: FileKind) {
    try {
      connection.exec('PRAGMA busy_timeout = 0; PRAGMA query_only = ON')
      // SQLite opens `state.db-wal` at a connection's first read. Reading now opens the file that the writer uses.
      // If that file were deleted before the first query, this connection would create an empty one, and miss commits.
      connection.exec(readSchema)
    } catch (error) {
      connection.close()
      throw error
    }
    const authorizer = kind === 'database' ? Authorizer.of(connection) : null
    this.connection = connection
    this.#handle = handleOf(connection)
    this.#isAuthorized = authorizer !== null
    this.#queries = new GuardedDatabase(connection, { authorizer })
    if (this.#handle !== undefined) this.#native.watchWriteAttempts(this.#handle)
  }

  /** @throws what the query throws; StorageFault */
  read<Value>(query: (database: unknown) => Value, timeoutMs: number | undefined): Value {
    if (this.#hasOldSchema) {
      own(() => this.connection.exec(`${reloadSchemaSql}; ${readSchema}`))
      this.#queries.forgetStatements()
      this.#hasOldSchema = false
    }
    try {
      return this.#run(query, timeoutMs)
    } catch (error) {
      if (!lacksFiles(error)) throw error
      this.connection.exec('PRAGMA temp_store = MEMORY')
      return this.#run(query, timeoutMs)
    }
  }

  /** A query of the engine. An integer in its rows may be a BigInt. */
  ownQuery(sql: string): DriverStatement {
    const statement = this.#ownQueries.get(sql) ?? prepareOwn(this.connection, sql)
    this.#ownQueries.set(sql, statement)
    return statement
  }

  /** Another connection has changed the schema or the planner's statistics. */
  forgetSchema(): void {
    this.#hasOldSchema = true
  }

  close(): void {
    closeConnection(this.connection)
  }

  #run<Value>(query: (database: unknown) => Value, timeoutMs: number | undefined): Value {
    const handle = this.#handle
    const run = (): Value => this.#queries.withConnection(query, null)
    if (handle === undefined) return run()
    if (this.#isAuthorized) this.#native.setGuard(handle, guardModes.query, 0)
    try {
      return withWatchdog(this.connection, timeoutMs, run)
    } finally {
      if (this.#isAuthorized) this.#native.setGuard(handle, guardModes.off, 0)
      const activity = this.#native.takeActivity(handle)
      this.hasTriedToWrite = (activity & activities.triedToWrite) !== 0
      this.isSpent ||= (activity & uncleanActivities) !== 0 || this.#native.isInTransaction(handle)
    }
  }
}
