import { loadAddon } from '../../native/addon.js'
import type { MountFailure } from '../../native/mounts.js'
import { KnexCommits } from './knex-commits.js'
import { LostTransactions } from './lost-transactions.js'
import { withoutEngineTables } from './visible-tables.js'

type Method = (this: object, ...values: unknown[]) => unknown
type Authorizer = (...action: unknown[]) => number

/** What a statement or an iterator runs, and on which connection. */
interface Source {
  readonly transactions: LostTransactions
  readonly sql: string
}

/** The methods of statements and tag stores that run SQL. */
const runningMethods = ['run', 'get', 'all', 'iterate']
const iteratorMethods = ['next', 'return']
/** Those of a connection, besides `prepare` and `exec`. Closing ends the open statements. */
const connectionMethods = ['close', 'applyChangeset', 'serialize', 'loadExtension', Symbol.dispose]
const sqliteOk = 0

/** Wraps the methods of one driver, so that each throws what a mount has met during it (native/sqlite/mount/driver_call.h). Other
 *  connections behave as before. */
export class DriverGuard {
  readonly #native = loadAddon().mounts
  readonly #errorOf: (failure: MountFailure) => Error
  readonly #knex = new KnexCommits()
  /** Of the statements and iterators that may use a mount. */
  readonly #sources = new WeakMap<object, Source>()
  /** Of the last call. */
  #outcome: MountFailure | boolean = false

  /** @param errorOf makes an error of the driver's own kind. */
  constructor(errorOf: (failure: MountFailure) => Error) {
    this.#errorOf = errorOf
  }

  guardConnections(prototype: object): void {
    const { prepare, exec } = prototype as Readonly<Record<'prepare' | 'exec', Method>>
    const known = new WeakMap<object, LostTransactions>()
    const sourceOf = (connection: object, sql: unknown): Source => {
      const transactions =
        known.get(connection) ?? new LostTransactions(connection, exec.bind(connection))
      known.set(connection, transactions)
      return { transactions, sql: typeof sql === 'string' ? sql : '' }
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
    this.#guardAuthorizer(prototype, prepare)
  }

  guardStatements(prototype: object): void {
    this.#guardRuns(prototype, (statement) => this.#sources.get(statement))
  }

  /** @param object an iterator, or the prototype of all. */
  guardIterators(object: object): void {
    for (const name of iteratorMethods)
      wrap(object, name, (method, iterator, values) =>
        this.#call(method, iterator, values, this.#sources.get(iterator)),
      )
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

  #guardAuthorizer(prototype: object, prepare: Method): void {
    const isMounted = new WeakMap<object, boolean>()
    wrap(prototype, 'setAuthorizer', (method, connection, [authorizer]) => {
      if (!isMounted.has(connection)) {
        this.#call(prepare, connection, ['SELECT 1'])
        isMounted.set(connection, this.#outcome === true)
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
    if (this.#outcome !== true) return statement
    this.#knex.notePrepared(connection, source.sql)
    const visible = withoutEngineTables(source.sql)
    if (visible !== source.sql)
      statement = this.#call(method, connection, values.with(0, visible), source) as object
    this.#sources.set(statement, source)
    return statement
  }

  /** Makes a call that starts the SQL of its source. */
  #run(method: Method, self: object, values: unknown[], source?: Source): unknown {
    return this.#call(method, self, values, source, source?.transactions.admit(source.sql))
  }

  #call(
    method: Method,
    self: object,
    values: unknown[],
    source?: Source,
    wasInTransaction = source?.transactions.isInTransaction ?? false,
  ): unknown {
    let result: unknown
    this.#native.enterCall()
    try {
      result = method.apply(self, values)
    } catch (error) {
      this.#check(this.#native.leaveFailedCall(), source, wasInTransaction)
      throw error
    }
    this.#check(this.#native.leaveCall(), source, wasInTransaction)
    return result
  }

  #check(
    outcome: MountFailure | boolean,
    source: Source | undefined,
    wasInTransaction: boolean,
  ): void {
    this.#outcome = outcome
    if (typeof outcome === 'boolean') return
    const error = this.#errorOf(outcome)
    this.#knex.noteFailure(error)
    source?.transactions.note(error, { sql: source.sql, wasInTransaction })
    throw error
  }

  /** A program's own authorizer replaces the mount's, so it asks that one first. */
  #protecting(authorizer: Authorizer | null): Authorizer {
    return (...action) => {
      const verdict = this.#native.authorize(...action)
      return verdict === sqliteOk && authorizer !== null ? authorizer(...action) : verdict
    }
  }
}

/** Replaces a method, if the object has it. */
function wrap(
  object: object,
  name: PropertyKey,
  around: (method: Method, self: object, values: unknown[]) => unknown,
): void {
  const method = Reflect.get(object, name) as Method | undefined
  if (method === undefined) return
  const wrapper: Method = function (...values) {
    return around(method, this, values)
  }
  Object.defineProperty(wrapper, 'name', { value: method.name })
  Object.defineProperty(object, name, { value: wrapper, writable: true, configurable: true })
}
