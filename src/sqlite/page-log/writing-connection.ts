import { messageOf } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { activities, guardModes, uncleanActivities } from '../../native/sqlite.js'
import type { NativeConnection } from '../../native/sqlite.js'
import type { BackgroundConnection, BackgroundOptions } from '../../machine/storage/background.js'
import { newestRules } from '../../machine/storage/rules.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { StorageFault } from '../../machine/storage/storage.js'
import type { DriverStatement } from '../driver/compiled-statement.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { closeConnection, handleOf } from '../driver/extension.js'
import { setSwitch } from '../driver/switches.js'
import { liftSizeLimit } from '../driver/size-limit.js'
import { asFault, outcomeOf, own, resultCodeOf } from '../driver/sql-errors.js'
import { ThreadConnection } from '../driver/thread-connection.js'
import { withWatchdog } from '../driver/watchdog.js'
import { Authorizer } from '../guard/authorizer.js'
import { ClockChecks } from '../guard/clock-checks.js'
import { deferredKeyError, findDeferredKey } from '../guard/deferred-keys.js'
import type { KeyMode } from '../guard/foreign-keys.js'
import { GuardedDatabase } from '../guard/guarded-database.js'
import { MigrationSession } from '../guard/migration-session.js'
import type { SqlWriteScope } from '../guard/write-scope.js'

/** How a caller's SQL runs. */
export type CallerScope = Pick<SqlWriteScope, 'observer' | 'timeoutMs' | 'ownsTransactions'>

/** Opens connections with the user's `connect`. */
export interface ConnectionSource {
  /** To the page store. */
  connect(): SqliteConnection
  /** To an empty database in memory. */
  connectToMemory(): SqliteConnection
}

/** Its journal serves only rollbacks, so there is nothing to sync. */
const setUp = `
  PRAGMA busy_timeout = 0;
  PRAGMA synchronous = OFF;
  PRAGMA foreign_keys = ON;
  PRAGMA trusted_schema = ON`

/** Such a table may hold changes back until the commit, and need not support savepoints. */
const findVirtualTable = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND rootpage = 0"

/** SQLite's own clock and random source are used. */
const noContext = { now: 0, random: Math.random }

/** SQLite reports a cold page as "database is locked". A command that retries on that text would never end, since a fault is final. */
const rehearsalFault = (cause: unknown): StorageFault =>
  outcomeOf(cause) === 'locked'
    ? new StorageFault('failure', 'this rehearsal has ended at an uncached page; do not retry')
    : asFault(cause)

/** A connection that runs the writes of a page log, with SQLite's own transactions. Its methods throw a StorageFault for any failure
 *  of the engine's statements. */
export class WritingConnection {
  /** Whether a caller's SQL has left something on it, such as a temporary table. It must not run another call then. */
  isSpent = false
  /** Whether the current call is a savepoint of a SharedTransaction. Its `begin` and `commit` then run no SQL. */
  isShared = false
  readonly #native = loadAddon().sqlite
  readonly #connection: SqliteConnection
  readonly #handle: NativeConnection
  readonly #callers: GuardedDatabase
  readonly #clockChecks: ClockChecks
  readonly #statements = new Map<string, DriverStatement>()
  #thread: BackgroundConnection | null = null
  #nowMs = 0
  /** The `activities` of the current call. */
  #activity = 0
  #isGuarded = false
  #areKeysOn = true
  #hasLastRowId = false
  #hasDeferredKeys: boolean | null = null
  #needsOwnCommits: boolean | null = null

  /** @param commits whether its commits are kept, as layers. Otherwise the store discards them. For `rehearsed`, see Rehearser. */
  constructor(source: ConnectionSource, commits: 'ahead' | 'discarded' | 'rehearsed') {
    const connection = source.connect()
    const clockChecks = new ClockChecks({
      writer: connection,
      openCalendar: () => source.connectToMemory(),
      nowMs: () => this.#nowMs,
      asEngine: (run) => this.#asEngine(run),
    })
    this.#clockChecks = clockChecks
    this.#connection = connection
    this.#handle = handleOf(connection) as NativeConnection
    try {
      if (commits === 'ahead' && !this.#native.readAhead(this.#handle)) throw leftOpen()
      connection.exec(setUp)
      liftSizeLimit(connection)
      clockChecks.load()
      const authorizer = Authorizer.of(connection)
      const faultOf = commits === 'rehearsed' ? rehearsalFault : asFault
      this.#callers = new GuardedDatabase(connection, { authorizer, clockChecks, faultOf })
      if (commits === 'rehearsed') {
        connection.exec('PRAGMA cache_spill = OFF')
        if (!this.#native.markRehearsal(this.#handle)) throw leftOpen()
      }
      // What `connect` has done belongs to no call.
      this.#native.takeActivity(this.#handle)
    } catch (error) {
      clockChecks.close()
      connection.close()
      throw error
    }
  }

  get isInTransaction(): boolean {
    return this.#native.isInTransaction(this.#handle)
  }

  /** Whether the current call had taken SQLite's write lock when its last `call` ended. Shared calls have one lock. */
  get hasWritten(): boolean {
    return (this.#activity & activities.wrote) !== 0
  }

  /** Whether an open statement or transaction has made a statement of the current call fail, even if the call has caught that. */
  get wasBlocked(): boolean {
    return this.#callers.wasBlocked
  }

  /** Whether a fault has ended a commit, and not a statement. */
  get hasFailedCommit(): boolean {
    return this.#callers.hasFailedCommit
  }

  get hasDeferredKeys(): boolean {
    if (this.#callers.hasChangedSchema) this.#hasDeferredKeys = null
    return (this.#hasDeferredKeys ??= this.get(findDeferredKey) !== undefined)
  }

  /** Whether a savepoint would isolate the next call as a transaction does. */
  get mayShareCommit(): boolean {
    if (this.isSpent || this.#callers.hasChangedSchema) return false
    try {
      this.#needsOwnCommits ??= this.hasDeferredKeys || this.get(findVirtualTable) !== undefined
    } catch {
      // The call meets the fault too, and reports it.
      return false
    }
    return !this.#needsOwnCommits
  }

  get bytes(): number {
    const row = this.get(
      'SELECT page_count * page_size AS bytes FROM pragma_page_count, pragma_page_size',
    )
    return Number(row?.['bytes'])
  }

  /** Call it outside a transaction. */
  beginCall(nowMs: number, { areKeysOff }: { readonly areKeysOff: boolean }): void {
    this.#activity = 0
    this.isShared = false
    this.#resetCaller(nowMs)
    this.#setKeys(!areKeysOff)
  }

  /** Begins a call of a SharedTransaction. */
  beginSavepoint(nowMs: number): void {
    this.begin()
    this.isShared = true
    this.#resetCaller(nowMs)
    this.run('SAVEPOINT _clustor_call')
  }

  releaseSavepoint(): void {
    this.run('RELEASE _clustor_call')
  }

  rollbackToSavepoint(): void {
    this.run('ROLLBACK TO _clustor_call')
  }

  /** @throws as `commit`. */
  commitShared(): void {
    this.isShared = false
    this.commit()
  }

  /** Only the first id of a call counts. SQLite knows the later ones itself. */
  setLastRowId(id: bigint): void {
    if (!this.#hasLastRowId) this.#native.setLastRowId(this.#handle, id)
    this.#hasLastRowId = true
  }

  totalChanges(): number {
    return this.#native.totalChanges(this.#handle)
  }

  takeFetchCount(): number {
    return this.#native.takeFetchCount(this.#handle)
  }

  /** Sets a pragma of a caller until the call ends. */
  setSwitch(name: string, isOn: boolean): void {
    if (this.#asEngine(() => setSwitch(this.#connection, name, isOn))) this.isSpent = true
  }

  /** Runs SQL within `call` that must not write, not even through a function. */
  withoutWrites<Value>(read: () => Value): Value {
    this.setSwitch('query_only', true)
    try {
      return read()
    } finally {
      this.#asEngine(() => this.#allowWrites())
    }
  }

  /** Call it when no transaction is open any more. @returns whether the call may have changed the schema. */
  endCall(): boolean {
    this.#takeActivity()
    const hasChangedSchema =
      this.#callers.hasChangedSchema || (this.#activity & activities.changedSchemaCookie) !== 0
    this.#callers.hasChangedSchema = false
    if (hasChangedSchema && this.#clockChecks.hasReplacements) this.isSpent = true
    if (hasChangedSchema) this.#hasDeferredKeys = this.#needsOwnCommits = null
    return hasChangedSchema
  }

  /** Its statements write no temporary file, and no page before their commit. */
  workInMemory(): void {
    this.#clockChecks.releaseSchema()
    this.exec('PRAGMA temp_store = MEMORY; PRAGMA cache_spill = OFF')
    this.isSpent = true
  }

  /** Runs a caller's function with its `db`. @throws what it throws; StorageFault */
  call<Value>(
    callback: (database: SqlDatabase) => Value,
    { observer, timeoutMs, ownsTransactions = false }: CallerScope,
    migration: MigrationSession | null = null,
  ): Value {
    const scope = {
      context: noContext,
      rules: newestRules,
      runsOnce: true,
      ownsTransactions,
      observer,
    } as const
    let value: Value
    this.#setGuard(true)
    try {
      value = withWatchdog(this.#connection, timeoutMs, () =>
        this.#callers.withConnection(callback, scope, migration),
      )
    } catch (error) {
      throw isBlockedByOwnWrite(error) ? unfinishedWrite() : error
    } finally {
      this.#setGuard(false)
      this.#takeActivity()
      // The engine's own writes follow.
      if (this.isSpent) this.#allowWrites()
    }
    if ((this.#activity & activities.leftWriting) !== 0) throw unfinishedWrite()
    return value
  }

  /** Runs a migration or a part of an import, in a transaction of its own. @throws as `call` and `commit`. */
  migrate(mode: KeyMode, migrate: (database: SqlDatabase) => unknown, timeoutMs?: number): void {
    const session = new MigrationSession(this.#connection, mode)
    this.#setKeys(mode === 'ON')
    try {
      this.begin()
      own(() => session.begin(newestRules))
      this.call(migrate, timeoutMs === undefined ? {} : { timeoutMs }, session)
      session.finish()
      if (!session.keys.wantsOff) this.commit()
    } catch (error) {
      if (!session.keys.wantsOff) throw error
    } finally {
      own(() => session.end())
    }
    if (!session.keys.wantsOff) return
    this.rollback()
    this.migrate('OFF', migrate, timeoutMs)
  }

  /** A connection on a thread that sees and commits what this one does, which must not be used meanwhile. Null if there can be none. */
  openThread(assertWanted: BackgroundOptions['assertWanted']): BackgroundConnection | null {
    this.#clockChecks.releaseSchema()
    // The thread takes over the clock of the last call.
    this.#setGuard(true)
    this.#setGuard(false)
    this.#thread?.close()
    this.#thread = ThreadConnection.open(this.#connection, { access: 'write', assertWanted })
    this.#callers.hasChangedSchema = true
    this.isSpent = true
    return this.#thread
  }

  /** Rewrites the file on the event loop. @param vacuum gets the driver's connection. */
  rewrite(vacuum: (connection: SqliteConnection) => void): void {
    this.#callers.hasChangedSchema = true
    this.isSpent = true
    vacuum(this.#connection)
  }

  begin(): void {
    if (!this.isShared) this.run('BEGIN')
  }

  /** @throws an error of the caller if its SQL has ended the transaction. */
  assertInTransaction(): void {
    if (this.isInTransaction) return
    throw new TypeError(
      'the command went on after OR ROLLBACK or RAISE(ROLLBACK) had ended its transaction; do not catch that error, or use ABORT',
    )
  }

  /** @throws an error of the caller if a deferred key is violated; as `assertInTransaction`. */
  commit(): void {
    if (this.isShared) return
    try {
      this.#prepared('COMMIT').run()
    } catch (error) {
      const code = resultCodeOf(error)
      if (code === 'SQLITE_CONSTRAINT') throw deferredKeyError()
      // No other connection can hold a lock of the page store.
      if (code === 'SQLITE_BUSY') throw unfinishedWrite()
      if (code === 'SQLITE_ERROR' && outcomeOf(error) === 'rejection') this.assertInTransaction()
      this.isSpent = this.#callers.hasFailedCommit = true
      throw asFault(error)
    }
  }

  rollback(): void {
    if (this.isInTransaction) this.run('ROLLBACK')
  }

  /** Runs a statement of the engine, also within `call`. */
  run(sql: string, ...values: unknown[]): void {
    this.#asEngine(() => this.#prepared(sql).run(...values))
  }

  /** As `run`. An integer may be a BigInt. */
  get(sql: string, ...values: unknown[]): Record<string, unknown> | undefined {
    return this.#asEngine(() => this.#prepared(sql).get(...values) as Record<string, unknown>)
  }

  exec(sql: string): void {
    this.#asEngine(() => this.#connection.exec(sql))
  }

  close(): void {
    this.#thread?.close()
    closeConnection(this.#connection)
    this.#clockChecks.close()
  }

  #resetCaller(nowMs: number): void {
    this.#nowMs = nowMs
    this.#native.setLastRowId(this.#handle, 0n)
    this.#hasLastRowId = false
    this.#callers.wasBlocked = this.#callers.hasFailedCommit = false
  }

  #takeActivity(): void {
    this.#activity |= this.#native.takeActivity(this.#handle)
    if ((this.#activity & uncleanActivities) !== 0 || this.#clockChecks.isOutdated)
      this.isSpent = true
  }

  #prepared(sql: string): DriverStatement {
    const statement = this.#statements.get(sql) ?? prepareOwn(this.#connection, sql)
    if (!this.#statements.has(sql)) this.#statements.set(sql, statement)
    return statement
  }

  #asEngine<Value>(use: () => Value): Value {
    if (!this.#isGuarded) return own(use)
    this.#setGuard(false)
    try {
      return own(use)
    } finally {
      this.#setGuard(true)
    }
  }

  #setGuard(isOn: boolean): void {
    const mode = isOn ? guardModes.write : guardModes.off
    this.#isGuarded = isOn
    if (this.#native.setGuard(this.#handle, mode, isOn ? this.#nowMs : 0)) this.isSpent = true
  }

  #allowWrites(): void {
    try {
      this.#connection.exec('PRAGMA query_only = OFF')
    } catch {
      // After an interrupt nothing more is written, and the next statement reports any other fault.
    }
  }

  #setKeys(areOn: boolean): void {
    if (areOn !== this.#areKeysOn) this.exec(`PRAGMA foreign_keys = ${areOn ? 'ON' : 'OFF'}`)
    this.#areKeysOn = areOn
  }
}

/** SQLite refuses a commit or savepoint during a write with SQLITE_BUSY. Only the message tells that from a lock, which may pass. */
const isBlockedByOwnWrite = (error: unknown): boolean =>
  error instanceof StorageFault && messageOf(error).endsWith('SQL statements in progress')

const leftOpen = (): TypeError =>
  new TypeError('connect has left a transaction or a statement open')

const unfinishedWrite = (): TypeError =>
  new TypeError(
    'a SQL function or extension has left a writing statement unfinished, so nothing was changed; read all rows of that statement, or reset it',
  )
