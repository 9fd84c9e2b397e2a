/** Knex's `trx.commit()` resolves even if `COMMIT` fails, and rejects only `trx.executionPromise`. Strapi and many other programs await
 *  only the former, so they would acknowledge a transaction that an election has aborted. */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'

interface KnexTransaction {
  commit?: (this: KnexTransaction, ...values: unknown[]) => Promise<unknown>
  /** Rejects `executionPromise`. */
  _rejecter: (error: Error) => void
}

const transactionModule = /[\\/]knex[\\/]lib[\\/]execution[\\/]transaction\.js$/
const knexBegin = 'BEGIN;'

/** Makes `trx.commit()` reject with a failure of a mount. Other errors and other databases behave as before. */
export class KnexCommits {
  readonly #failures = new WeakSet<Error>()
  readonly #connections = new WeakSet<object>()
  readonly #guarded = new WeakSet<KnexTransaction>()

  /** Call it when a mounted connection prepares SQL. Its copy of Knex, if it has one, is loaded by then. */
  notePrepared(connection: object, sql: string): void {
    if (sql !== knexBegin || this.#connections.has(connection)) return
    this.#connections.add(connection)
    for (const [file, module] of Object.entries(createRequire(resolve('package.json')).cache)) {
      if (!transactionModule.test(file)) continue
      const { prototype } = module?.exports as { readonly prototype?: KnexTransaction }
      if (prototype !== undefined) this.#guard(prototype)
    }
  }

  noteFailure(error: Error): void {
    this.#failures.add(error)
  }

  #guard(prototype: KnexTransaction): void {
    const { commit } = prototype
    if (commit === undefined || this.#guarded.has(prototype)) return
    this.#guarded.add(prototype)
    const failures = this.#failures
    prototype.commit = function (...values) {
      const outcome = new Promise((onCommit, reject) => {
        const rejectExecution = this._rejecter
        this._rejecter = (error) => {
          rejectExecution(error)
          if (failures.has(error)) reject(error)
        }
        commit.apply(this, values).then(onCommit, reject)
      })
      // A program that awaits `executionPromise` may ignore this promise.
      outcome.catch(() => undefined)
      return outcome
    }
  }
}
