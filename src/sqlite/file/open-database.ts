import type { BackgroundConnection, BackgroundOptions } from '../../machine/storage/background.js'
import type { FileKind } from '../../machine/storage/file-host.js'
import type { RecordChange, TableName } from '../../machine/storage/records.js'
import type { Rules } from '../../machine/storage/rules.js'
import { StorageFault } from '../../machine/storage/storage.js'
import type { SavedState } from '../../machine/storage/storage.js'
import { loadAddon } from '../../native/addon.js'
import { freeBytesBeside } from './checkpoints.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { assertEngineTables, isNewFile } from './file-identity.js'
import { QueryConnection, readSchema } from './query-connection.js'
import { deferredKeyError, DeferredKeys } from '../guard/deferred-keys.js'
import type { KeyMode } from '../guard/foreign-keys.js'
import { FunctionGuard } from '../guard/function-guard.js'
import { GuardedDatabase } from '../guard/guarded-database.js'
import { MigrationSession } from '../guard/migration-session.js'
import { RepeatedCalls } from '../guard/repeated-calls.js'
import type { Runner, SqlWriteScope } from '../guard/write-scope.js'
import type { DriverStatement } from '../driver/compiled-statement.js'
import { closeConnection } from '../driver/extension.js'
import { defaultPageCountMax, liftSizeLimit, numericPragma } from '../driver/size-limit.js'
import { asFault, idsExhausted, lacksFiles, outcomeOf, own } from '../driver/sql-errors.js'
import { quoteText } from '../driver/sql-statements.js'
import { ThreadConnection } from '../driver/thread-connection.js'
import { openWrappingFunctions } from '../driver/user-functions.js'
import { dropVacuumIndexes, vacuumFailureOf, vacuumKeepingRowids } from './vacuum.js'
import { withWatchdog } from '../driver/watchdog.js'
import { reloadSchemaSql, WriterState } from '../guard/writer-state.js'

/** A commit is not synced: the replica's log repeats what a power failure takes. A lock is never waited for, since that would block
 *  the event loop. The page store ignores the pragmas of the write-ahead log. */
const setUp = `
  PRAGMA busy_timeout = 0;
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  PRAGMA fullfsync = ON;
  PRAGMA journal_size_limit = ${32 * 1024 * 1024};
  PRAGMA wal_autocheckpoint = 4000;
  PRAGMA foreign_keys = ON;
  PRAGMA trusted_schema = ON;
  BEGIN;
  CREATE TABLE IF NOT EXISTS _clustor_header (id INTEGER PRIMARY KEY, value BLOB);
  CREATE TABLE IF NOT EXISTS _clustor_records (
    id INTEGER PRIMARY KEY, kind TEXT, key BLOB, value BLOB, UNIQUE (kind, key));
  COMMIT;`

const statements = {
  begin: 'BEGIN IMMEDIATE',
  commit: 'COMMIT',
  savepoint: 'SAVEPOINT command',
  release: 'RELEASE command',
  undo: 'ROLLBACK TO command',
  // last_insert_rowid() and changes() belong to the connection, and would otherwise depend on when the node was started.
  reset: 'REPLACE INTO _clustor_header VALUES (0, NULL)',
  setHeader: 'REPLACE INTO _clustor_header VALUES (1, ?)',
  header: 'SELECT value FROM _clustor_header WHERE id = 1',
  virtualTable: "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND NOT coalesce(rootpage, 0)",
  records: 'SELECT kind, key, value FROM _clustor_records ORDER BY id',
  add: 'INSERT INTO _clustor_records (kind, key, value) VALUES (?, ?, ?)',
  delete: 'DELETE FROM _clustor_records WHERE kind = ? AND key = ?',
}

const roomBytesMin = 1024 * 1024

type Statements = Record<keyof typeof statements, ReturnType<SqliteConnection['prepare']>>

interface RecordRow {
  readonly kind: TableName
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/** The connections to one database file, with the engine's tables in it. */
export class OpenDatabase {
  readonly engine: string
  readonly bytesMax: number
  readonly #connections: SqliteConnection[] = []
  readonly #connect: (path: string) => SqliteConnection
  readonly #file: string
  readonly #kind: FileKind
  readonly #writer: SqliteConnection
  readonly #writerState: WriterState
  readonly #statements: Statements
  readonly #functions: FunctionGuard
  readonly #commands: GuardedDatabase
  readonly #deferredKeys: DeferredKeys
  readonly #threads = new Set<BackgroundConnection>()
  /** The connection whose transaction `save` and `commit` continue, if it is not the writer. */
  #adopted: BackgroundConnection | null = null
  #scope: SqlWriteScope | null = null
  #migration: MigrationSession | null = null
  /** Whether statements write to no file until their transaction commits. */
  #isWorkingInMemory = false
  /** The page store's count of failed writes when such a transaction began. */
  #fullDiskCount = 0
  /** The SQL that resets the pragmas that were set for the current transaction alone. */
  #restoringPragmas = ''
  /** Null once it is closed. */
  #reader: QueryConnection | null = null
  /** Whether the committed schema has a virtual table; null until that is needed. */
  #hasVirtualTables: boolean | null = null

  /** @throws what the driver throws; nothing stays open then. */
  constructor(connect: (path: string) => SqliteConnection, file: string, kind: FileKind) {
    this.#connect = connect
    this.#kind = kind
    this.#file = file
    const open = (path: string): SqliteConnection => {
      const connection = connect(path)
      this.#connections.unshift(connection)
      return connection
    }
    try {
      const calendar = open(':memory:')
      const isNew = isNewFile(file)
      const calls = new RepeatedCalls((name, computed) => {
        const loggedResult = this.#scope?.loggedResult
        return loggedResult === undefined ? computed : loggedResult(name, computed)
      })
      const writer =
        kind === 'database'
          ? openWrappingFunctions(calendar, calls.wrap.bind(calls), () => open(file))
          : open(file)
      if (!isNew) assertEngineTables(writer, file)
      this.#writer = writer
      const state = new WriterState(writer, calendar, () => this.#currentScope())
      this.engine = engineOf(writer)
      this.bytesMax = liftSizeLimit(writer)
      writer.exec(setUp)
      dropVacuumIndexes(writer)
      const prepared = Object.entries(statements).map(([name, sql]) => [
        name,
        prepareOwn(writer, sql),
      ])
      this.#writerState = state
      this.#statements = Object.fromEntries(prepared) as Statements
      this.#functions = new FunctionGuard({
        writer,
        calls,
        prepareQuery: (sql) => this.ownQuery(sql),
        randomDrawCount: () => state.randomDrawCount,
      })
      this.#commands = new GuardedDatabase(writer, { writer: state, functions: this.#functions })
      this.#deferredKeys = new DeferredKeys(writer)
      this.#reader = new QueryConnection(connect(file), kind)
    } catch (error) {
      this.close()
      throw error
    }
  }

  readId(): string | undefined {
    const row = prepareOwn(this.#writer, 'SELECT value FROM _clustor_header WHERE id = 2').get()
    return (row as { value: string } | undefined)?.value
  }

  writeId(id: string): void {
    prepareOwn(this.#writer, 'REPLACE INTO _clustor_header VALUES (2, ?)').run(id)
  }

  load(): SavedState | null {
    const row = this.#statements.header.get() as { value: Uint8Array } | undefined
    if (row === undefined) return null
    const rows = this.#statements.records.all() as RecordRow[]
    const records = rows.map(({ kind, key, value }) => ({
      table: kind,
      key: Buffer.from(key).toString(),
      record: Buffer.from(value).toString('latin1'),
    }))
    return { header: Buffer.from(row.value), records }
  }

  read<Value>(query: (database: unknown) => Value, timeoutMs?: number): Value {
    return this.#cleanReader().read(query, timeoutMs)
  }

  get hasUserFunctions(): boolean {
    return this.#functions.hasUserFunctions
  }

  /** Whether a statement of the last query has tried to write. */
  get hasQueryTriedToWrite(): boolean {
    return this.#reader?.hasTriedToWrite === true
  }

  /** A query of the engine on the last commit. An integer in its rows may be a BigInt. */
  ownQuery(sql: string): DriverStatement {
    return this.#cleanReader().ownQuery(sql)
  }

  /** Pages from the log have changed the schema or the planner's statistics. */
  forgetSchema(): void {
    this.#reader?.forgetSchema()
  }

  begin(): void {
    own(() => {
      if (this.#isWorkingInMemory) {
        this.#fullDiskCount = loadAddon().sqlite.fullDiskCount()
        this.#setForTransaction('temp_store', 'MEMORY', this.#pragma('temp_store'))
        this.#setForTransaction('cache_spill', 'OFF', 'ON')
      }
      this.#deferredKeys.prepare()
      this.#statements.begin.run()
    })
  }

  /** @param onWritten is called when a connection that may have committed is closed. */
  openBackground(options: BackgroundOptions, onWritten: () => void): BackgroundConnection | null {
    const model = options.access === 'read' ? this.#cleanReader().connection : this.#writer
    if (model === this.#writer) own(() => this.#writerState.releaseSchema())
    const connection = ThreadConnection.open(model, options)
    if (connection === null) return null
    this.#threads.add(connection)
    connection.onClose = () => {
      if (this.#threads.delete(connection) && options.access === 'write') onWritten()
    }
    return connection
  }

  adopt(connection: BackgroundConnection): void {
    this.#adopted = connection
  }

  beginMigration(migrate: () => void, mode: KeyMode = 'ON'): void {
    const migration = (this.#migration = new MigrationSession(this.#writer, mode))
    const { keys } = migration
    try {
      own(() => this.#setForTransaction('foreign_keys', mode === 'ON' ? mode : 'OFF', 'ON'))
      this.begin()
      migrate()
      migration.finish()
      if (this.#violatesDeferredKeys(migration.rules)) throw deferredKeyError()
    } catch (error) {
      if (!keys.wantsOff) throw outcomeOf(error) === 'rejection' ? error : asFault(error)
    } finally {
      this.#migration = null
      own(() => migration.end())
    }
    if (!keys.wantsOff) return
    this.rollback()
    this.beginMigration(migrate, 'OFF')
  }

  write<Value>(command: (database: unknown) => Value, scope: SqlWriteScope): Value {
    const { reset, savepoint, release, undo } = this.#statements
    own(() => {
      this.#migration?.begin(scope.rules)
      if (scope.part === undefined || scope.part === 'first') reset.run()
      if (scope.hasNoUndo !== true) savepoint.run()
    })
    this.#scope = scope
    const { trial } = scope
    const run: typeof command =
      trial === undefined
        ? command
        : (database) => this.#functions.check(trial, () => command(database), scope.logResults)
    let value: Value
    try {
      value = withWatchdog(this.#writer, scope.timeoutMs, () =>
        this.#commands.withConnection(run, scope, this.#migration),
      )
      if (scope.part === 'first' || scope.part === 'next') return value
      if (this.#migration === null) this.#assertDeferredKeys(scope)
    } catch (error) {
      if (error instanceof StorageFault) throw this.#examine(error)
      if (scope.hasNoUndo === true) throw error
      own(() => {
        undo.run()
        release.run()
      })
      throw error
    } finally {
      this.#scope = null
    }
    own(() => {
      if (scope.hasNoUndo === true && !this.#mayHaveVirtualTables()) return
      // A savepoint makes a full-text index write what it holds back, which would otherwise alter changes() in the next command.
      if (scope.hasNoUndo === true) savepoint.run()
      release.run()
    })
    return value
  }

  /** Runs statements within the callback of `write`. */
  get runner(): Runner {
    return this.#commands
  }

  save({ table, key, record }: RecordChange): void {
    if (record === null) this.#run('delete', table, Buffer.from(key))
    else this.#run('add', table, Buffer.from(key), Buffer.from(record, 'latin1'))
  }

  commit(header: Uint8Array): void {
    this.#run('setHeader', header)
    this.#run('commit')
    if (this.#adopted !== null) this.#noteForeignSchema()
    if (this.#commands.hasChangedSchema) this.#hasVirtualTables = null
    if (this.#commands.hasChangedSchema) this.forgetSchema()
    this.#commands.hasChangedSchema = false
    this.#isWorkingInMemory = false
    this.#restorePragmas()
  }

  /** @returns false if the transaction stays open. Only closing the writing connection ends it then. */
  rollback(): boolean {
    this.#adopted?.close()
    this.#adopted = null
    if (this.#commands.hasChangedSchema) this.#commands.forgetStatements()
    this.#commands.hasChangedSchema = false
    try {
      this.#writer.exec('ROLLBACK')
    } catch (error) {
      // An interrupt stays in force while a statement is open, as the blob handle of an R*Tree is until its transaction ends.
      if (outcomeOf(error) === 'stopped') return false
      // There is no transaction: none has begun, or SQLite has rolled it back after a failure of the disk.
    }
    this.#restorePragmas()
    return true
  }

  /** A commit in the mode FULL syncs the write-ahead log, and with it all commits since the last checkpoint. */
  sync(header: Uint8Array): void {
    this.#writer.exec('PRAGMA synchronous = FULL')
    try {
      // SQLite skips a write that changes no byte, and then has nothing to sync.
      this.#writer.exec('BEGIN IMMEDIATE; DELETE FROM _clustor_header WHERE id < 2')
      this.commit(header)
    } finally {
      this.rollback()
      this.#writer.exec('PRAGMA synchronous = NORMAL')
    }
  }

  /** Moves all commits into the main file. @returns false if a reader is in the way. */
  checkpoint(): boolean {
    const row = prepareOwn(this.#writer, 'PRAGMA wal_checkpoint(TRUNCATE)').get() as {
      busy: number | bigint
    }
    // The user's connection may read integers as BigInts.
    return Number(row.busy) === 0
  }

  /** @returns why it has changed nothing; null after a success. */
  vacuum(): string | null {
    let failure: string | null = null
    try {
      vacuumKeepingRowids(this.#writer)
    } catch (error) {
      failure = vacuumFailureOf(error)
      if (failure === null) throw error
    }
    this.checkpoint()
    return failure
  }

  size(): { bytes: number; freeBytes: number } {
    const pageBytes = this.#pragma('page_size')
    return {
      bytes: pageBytes * this.#pragma('page_count'),
      freeBytes: pageBytes * this.#pragma('freelist_count'),
    }
  }

  /** Replaces all connections, which rolls back. The reader stays open meanwhile, so that SQLite keeps its write-ahead log.
   *  @throws what the driver throws. */
  reopen(): OpenDatabase {
    this.#connections.splice(this.#connections.indexOf(this.#writer), 1)
    closeConnection(this.#writer)
    try {
      return new OpenDatabase(this.#connect, this.#file, this.#kind)
    } finally {
      this.close()
    }
  }

  close(): void {
    for (const connection of this.#threads) connection.close()
    this.#reader?.close()
    this.#reader = null
    for (const connection of this.#connections.splice(0)) closeConnection(connection)
  }

  /** The old connection is closed last, so that it stays if no new one can be opened. @throws StorageFault */
  #cleanReader(): QueryConnection {
    const reader = this.#reader
    if (reader === null) throw new StorageFault('locked', 'its database is closed')
    if (!reader.isSpent) return reader
    this.#reader = own(() => new QueryConnection(this.#connect(this.#file), this.#kind))
    reader.close()
    return this.#reader
  }

  #run(name: keyof Statements, ...values: (string | Uint8Array)[]): void {
    if (this.#adopted === null) this.#statements[name].run(...values)
    else this.#adopted.exec(statements[name].replaceAll('?', () => literalOf(values.shift() ?? '')))
  }

  /** The adopted connection has committed a migration, which the writer has not seen. */
  #noteForeignSchema(): void {
    this.#adopted?.close()
    this.#adopted = null
    this.#writer.exec(`${reloadSchemaSql}; ${readSchema}`)
    this.#commands.forgetStatements()
    this.#commands.hasChangedSchema = true
    this.#deferredKeys.invalidate()
  }

  /** A statement may find no room on the data volume, none for a temporary file, or no row id. The next attempt works in memory,
   *  which cures the second, and moves the first to the commit or to the page store, which counts it. */
  #examine(fault: StorageFault): StorageFault {
    if (!lacksFiles(fault)) return fault
    const hadRoom =
      this.#isWorkingInMemory && this.#fullDiskCount === loadAddon().sqlite.fullDiskCount()
    if (hadRoom && this.#pragma('max_page_count') >= defaultPageCountMax) {
      return new StorageFault('ids-exhausted', idsExhausted, fault.cause)
    }
    // A transaction can be larger than memory, so it stays on a disk that is plainly full.
    this.#isWorkingInMemory = fault.kind !== 'full' || freeBytesBeside(this.#file) >= roomBytesMin
    return fault
  }

  #assertDeferredKeys({ rules, hasNoUndo, observer }: SqlWriteScope): void {
    if (!this.#violatesDeferredKeys(rules)) return
    const error = deferredKeyError()
    // A replayed write has passed this check on the leader, so this replica's rows differ. It could not commit them.
    const isReplay = hasNoUndo === true && observer === undefined
    throw isReplay ? new StorageFault('damaged', error.message, error) : error
  }

  #violatesDeferredKeys(rules: Rules): boolean {
    return (
      rules.checksDeferredKeys &&
      own(() => this.#deferredKeys.areViolated(this.#commands.hasChangedSchema))
    )
  }

  #mayHaveVirtualTables(): boolean {
    if (this.#commands.hasChangedSchema) return true
    return (this.#hasVirtualTables ??= this.#statements.virtualTable.get() !== undefined)
  }

  #setForTransaction(name: string, value: string, usual: string | number): void {
    this.#restoringPragmas += `PRAGMA ${name} = ${usual};`
    this.#setPragmas(`PRAGMA ${name} = ${value}`)
  }

  #restorePragmas(): void {
    if (this.#restoringPragmas !== '') this.#setPragmas(this.#restoringPragmas)
    this.#restoringPragmas = ''
  }

  #setPragmas(sql: string): void {
    this.#writer.exec(sql)
    // A change of `temp_store` discards the temporary schema.
    this.#commands.forgetStatements()
  }

  #pragma(name: string): number {
    return numericPragma(this.#writer, name)
  }

  #currentScope(): SqlWriteScope {
    if (this.#scope !== null) return this.#scope
    throw new TypeError('the clock and the random source of SQL exist only within a command')
  }
}

function engineOf(connection: SqliteConnection): string {
  const statement = prepareOwn(
    connection,
    "SELECT sqlite_version() AS version, iif(sqlite_compileoption_used('ENABLE_ICU'), ' with ICU', '') AS icu",
  )
  const { version, icu } = statement.get() as { version: string; icu: string }
  const driver = 'setReadBigInts' in statement ? 'node:sqlite' : 'better-sqlite3'
  return `SQLite ${version} of ${driver}${icu}`
}

const literalOf = (value: string | Uint8Array): string =>
  typeof value === 'string' ? quoteText(value) : `x'${Buffer.from(value).toString('hex')}'`
