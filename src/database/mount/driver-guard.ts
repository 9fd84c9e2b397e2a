import { loadAddon } from '../../native/addon.js'
import type { NativeStatementName } from '../../native/mount-drivers.js'
import type { MountFailure } from '../../native/mounts.js'
import { KnexCommits } from './knex-commits.js'
import { LostTransactions } from './lost-transactions.js'
import { noShownError, shownErrorOf } from './statement-names.js'
import { StatementRecorder } from './statement-recorder.js'
import { withoutEngineTables } from './visible-tables.js'
import { wrap } from './wrap.js'
import type { Method } from './wrap.js'

type Authorizer = (...action: unknown[]) => number

interface Connection {
  readonly transactions: LostTransactions
  /** In the addon; 0 if it is not mounted, and null until it has compiled SQL. */
  number: number | null
}

/** What a statement or an iterator runs, and on which connection. */
interface Source {
  readonly connection: Connection
  readonly sql: string
  /** Whether `prepare` has accepted the SQL. */
  hasCompiled: boolean
  /** Under which it is recorded; set when it first runs. */
  name: NativeStatementName | undefined
}

/** The methods of statements and tag stores that run SQL. */
const runningMethods = ['run', 'get', 'all', 'iterate']
/** Closing a statement commits what its open iterator has written. */
const closingMethods = ['close', Symbol.dispose]
const iteratorMethods = ['next', 'return']
/** Those of a connection, besides `prepare` and `exec`. Closing ends the open statements. */
const connectionMethods = [
  ...closingMethods,
  'applyChangeset',
  'serialize',
  'deserialize',
  'loadExtension',
]
const sqliteOk = 0

/** Wraps the methods of one driver, so that each throws what a mount has met during it (native/sqlite/mount/driver_call.h), and
 *  its statement is recorded. Other connections behave as before. */
export class DriverGuard {
  readonly #native = loadAddon().mounts
  readonly #errorOf: (failure: MountFailure) => Error
  readonly #knex = new KnexCommits()
  readonly #recorder = new StatementRecorder()
  readonly #connections = new WeakMap<object, Connection>()
  /** Of the statements and iterators that may use a mount. */
  readonly #sources = new WeakMap<object, Source>()

  /** @param errorOf makes an error of the driver's own kind. */
  constructor(errorOf: (failure: MountFailure) => Error) {
    this.#errorOf = errorOf
  }

  guardConnections(prototype: object): void {
    const { exec } = prototype as Readonly<Record<'exec', Method>>
    const sourceOf = (self: object, sql: unknown): Source => {
      let connection = this.#connections.get(self)
      if (connection === undefined) {
        connection = { transactions: new LostTransactions(self, exec.bind(self)), number: null }
        this.#connections.set(self, connection)
      }
      const text = typeof sql === 'string' ? sql : ''
      return { connection, sql: text, hasCompiled: false, name: undefined }
    }
    for (const name of connectionMethods)
      wrap(prototype, name, (method, connection, values) =>
        this.#call(method, connection, values, sourceOf(connection, '')),
      )
    wrap(prototype, 'prepare', (method, connection, values) =>
      this.#prepare(method, connection, values, sourceOf(connection, values[0])),
    )
    wrap(prototype, 'exec', (method, connection, values) =>
      this.#run(method, connection, values, sourceOf(connection, values[0])),
    )
    wrap(prototype, 'createTagStore', (method, connection, values) => {
      const store = method.apply(connection, values) as object
      this.#guardRuns(store, (_, [parts]) =>
        sourceOf(connection, Array.isArray(parts) ? parts.join('?') : ''),
      )
      return store
    })
    this.#guardAuthorizer(prototype)
  }

  guardStatements(prototype: object): void {
    this.#guardRuns(prototype, (statement) => this.#sources.get(statement))
    for (const name of closingMethods)
      wrap(prototype, name, (method, statement, values) =>
        this.#call(method, statement, values, this.#sources.get(statement), undefined, true),
      )
  }

  /** @param object an iterator, or the prototype of all. */
  guardIterators(object: object): void {
    for (const name of iteratorMethods)
      wrap(object, name, (method, iterator, values) =>
        this.#call(method, iterator, values, this.#sources.get(iterator), undefined, true),
      )
  }

  /** @param database has the public `prepare` of that connection. @returns false for a closed one. */
  isMounted(connection: unknown, database: unknown): boolean {
    const pathOf = (): string | null =>
      loadAddon().mountDrivers.pathOf(this.#connections.get(connection as object)?.number ?? 0)
    try {
      if (pathOf() === null) probe(database)
    } catch {
      // It is closed, or no connection at all. The driver will say so.
    }
    return pathOf() !== null
  }

  #guardRuns(
    object: object,
    sourceOf: (self: object, values: unknown[]) => Source | undefined,
  ): void {
    for (const name of runningMethods) {
      wrap(object, name, (method, self, values) => {
        const source = sourceOf(self, values)
        const result = this.#run(method, self, values, source)
        if (name !== 'iterate') return result
        const iterator = result as object
        if (source !== undefined) this.#sources.set(iterator, source)
        // In early versions of `node:sqlite`, each iterator has methods of its own.
        if (Object.hasOwn(iterator, 'next')) this.guardIterators(iterator)
        return iterator
      })
    }
  }

  #guardAuthorizer(prototype: object): void {
    const isMounted = new WeakMap<object, boolean>()
    wrap(prototype, 'setAuthorizer', (method, connection, [authorizer]) => {
      if (!isMounted.has(connection)) {
        probe(connection)
        isMounted.set(connection, this.#connections.get(connection)?.number !== 0)
      }
      const isValid = authorizer === null || typeof authorizer === 'function'
      return method.call(
        connection,
        isValid && isMounted.get(connection) === true
          ? this.#protecting(authorizer as Authorizer | null)
          : authorizer,
      )
    })
  }

  #prepare(method: Method, connection: object, values: unknown[], source: Source): unknown {
    let statement = this.#call(method, connection, values, source) as object
    if ((source.connection.number ?? 0) === 0) return statement
    this.#knex.notePrepared(connection, source.sql)
    const visible = withoutEngineTables(source.sql)
    if (visible !== source.sql)
      statement = this.#call(method, connection, values.with(0, visible), source) as object
    source.hasCompiled = true
    this.#sources.set(statement, source)
    return statement
  }

  /** Makes a call that starts the SQL of its source. */
  #run(method: Method, self: object, values: unknown[], source: Source | undefined): unknown {
    const wasInTransaction = source?.connection.transactions.admit(source.sql)
    if (source !== undefined && source.connection.number !== 0)
      source.name ??= this.#recorder.nameOf(source)
    return this.#call(method, self, values, source, wasInTransaction)
  }

  /** @param isContinued whether it steps an iterator, whose statement has been counted. */
  #call(
    method: Method,
    self: object,
    values: unknown[],
    source: Source | undefined,
    wasInTransaction = source?.connection.transactions.isInTransaction ?? false,
    isContinued = false,
  ): unknown {
    let result: unknown
    const number = source?.connection.number ?? 0
    if (source?.name === undefined) this.#native.enterCall(number)
    else if (isContinued) this.#native.enterCall(number, source.name, true)
    else this.#native.enterCall(number, source.name)
    try {
      result = method.apply(self, values)
    } catch (error) {
      const outcome = this.#native.leaveFailedCall()
      if (typeof outcome !== 'number') throw this.#fail(outcome, source, wasInTransaction)
      if (outcome !== 0 && source !== undefined && source.sql !== '')
        this.#recorder.addFailed(source, shownErrorOf(error, source.sql))
      throw error
    }
    const outcome = this.#native.leaveCall()
    if (typeof outcome !== 'number') throw this.#fail(outcome, source, wasInTransaction)
    if (source !== undefined && source.sql !== '') source.connection.number = outcome
    return result
  }

  /** @returns the error for a failure of a mount. The node reports its cause, so it is counted without that. */
  #fail(failure: MountFailure, source: Source | undefined, wasInTransaction: boolean): Error {
    const error = this.#errorOf(failure)
    this.#knex.noteFailure(error)
    if (source === undefined) return error
    const { connection, sql } = source
    if (sql !== '') this.#recorder.addFailed(source, noShownError)
    connection.transactions.note(error, { sql, wasInTransaction })
    return error
  }

  /** A program's own authorizer replaces the mount's, so it asks that one first. */
  #protecting(authorizer: Authorizer | null): Authorizer {
    return (...action) => {
      const verdict = this.#native.authorize(...action)
      return verdict === sqliteOk && authorizer !== null ? authorizer(...action) : verdict
    }
  }
}

/** Compiles SQL, which shows the guard whether the connection is mounted. */
function probe(database: unknown): void {
  ;(database as { prepare(sql: string): unknown }).prepare('SELECT 1')
}
