import { loadAddon } from '../../native/addon.js'
import type { MountFailure } from '../../native/mounts.js'
import { LostTransactions } from './lost-transactions.js'
import { withoutEngineTables } from './visible-tables.js'

type Method = (this: object, ...values: unknown[]) => unknown
type Authorizer = (...action: unknown[]) => number

/** The methods of statements, iterators and tag stores that run SQL. */
const runningMethods = ['run', 'get', 'all', 'iterate', 'next', 'return']
/** Those of a connection, besides `prepare` and `exec`. Closing ends the open statements. */
const connectionMethods = ['close', 'applyChangeset', 'serialize', 'loadExtension', Symbol.dispose]
/** What each method returns for a `ROLLBACK`. */
const rollbackResults: Readonly<Record<string, () => unknown>> = {
  run: () => ({ changes: 0, lastInsertRowid: 0 }),
  all: () => [],
}
const sqliteOk = 0

/** Wraps the methods of one driver, so that each throws what a mount has met during it (native/sqlite/mount/driver_call.h). Other
 *  connections behave as before. */
export class DriverGuard {
  readonly #native = loadAddon().mounts
  readonly #errorOf: (failure: MountFailure) => Error
  readonly #lost = new LostTransactions()
  /** Only those of mounted connections. */
  readonly #statements = new WeakMap<
    object,
    { readonly connection: object; readonly sql: string }
  >()
  /** Of the last call. */
  #outcome: MountFailure | boolean = false

  /** @param errorOf makes an error of the driver's own kind. */
  constructor(errorOf: (failure: MountFailure) => Error) {
    this.#errorOf = errorOf
  }

  guardConnections(prototype: object): void {
    const { prepare } = prototype as { readonly prepare: Method }
    this.guardMethods(prototype, connectionMethods)
    wrap(prototype, 'prepare', (method, connection, values) =>
      this.#prepare(method, connection, values),
    )
    wrap(prototype, 'exec', (method, connection, values) =>
      this.#lost.run(connection, values[0], () => this.#call(method, connection, values)),
    )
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

  guardStatements(prototype: object): void {
    for (const name of runningMethods) {
      wrap(prototype, name, (method, statement, values) => {
        const known = this.#lost.hasAny ? this.#statements.get(statement) : undefined
        if (known === undefined) return this.#call(method, statement, values)
        const result = this.#lost.run(known.connection, known.sql, () =>
          this.#call(method, statement, values),
        )
        return result === undefined ? rollbackResults[name]?.() : result
      })
    }
  }

  guardMethods(object: object, names: readonly PropertyKey[] = runningMethods): void {
    for (const name of names)
      wrap(object, name, (method, self, values) => this.#call(method, self, values))
  }

  /** Guards each object that a method returns. */
  guardResults(prototype: object, name: string): void {
    wrap(prototype, name, (method, self, values) => {
      const result = method.apply(self, values) as object
      this.guardMethods(result)
      return result
    })
  }

  #prepare(method: Method, connection: object, values: unknown[]): unknown {
    let statement = this.#call(method, connection, values) as object
    if (this.#outcome !== true) return statement
    const sql = String(values[0])
    const visible = withoutEngineTables(sql)
    if (visible !== sql)
      statement = this.#call(method, connection, values.with(0, visible)) as object
    this.#statements.set(statement, { connection, sql })
    return statement
  }

  #call(method: Method, self: object, values: unknown[]): unknown {
    let result: unknown
    this.#native.enterCall()
    try {
      result = method.apply(self, values)
    } catch (error) {
      this.#check(this.#native.leaveFailedCall(), self)
      throw error
    }
    this.#check(this.#native.leaveCall(), self)
    return result
  }

  #check(outcome: MountFailure | boolean, self: object): void {
    this.#outcome = outcome
    if (typeof outcome === 'boolean') return
    const error = this.#errorOf(outcome)
    this.#lost.note(this.#statements.get(self)?.connection ?? self, error)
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
