/** Knex's `trx.commit()` resolves even if `COMMIT` fails, and rejects only `trx.executionPromise`. Strapi and many other programs await
 *  only the former, so they would acknowledge a transaction that an election has aborted. */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'

import { warnOnce } from '../../options/check.js'

interface KnexTransaction {
  commit?: (this: KnexTransaction, ...values: unknown[]) => Promise<unknown>
  /** Rejects `executionPromise`. It is private to Knex, so another version may lack it. */
  _rejecter?: (error: Error) => void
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
      if (prototype === undefined) warnUnguarded('commit')
      else this.#guard(prototype)
    }
  }

  noteFailure(error: Error): void {
    this.#failures.add(error)
  }

  #guard(prototype: KnexTransaction): void {
    const { commit } = prototype
    if (this.#guarded.has(prototype)) return
    this.#guarded.add(prototype)
    if (typeof commit !== 'function') {
      warnUnguarded('commit')
      return
    }
    const failures = this.#failures
    prototype.commit = function (...values) {
      const rejectExecution = this._rejecter
      if (typeof rejectExecution !== 'function') {
        warnUnguarded('_rejecter')
        return commit.apply(this, values)
      }
      const outcome = new Promise((onCommit, reject) => {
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

function warnUnguarded(member: string): void {
  warnOnce(
    `the transactions of this version of Knex have no ${member}, so trx.commit() may resolve although a mount has refused the COMMIT; also await trx.executionPromise`,
    'CLUSTOR_KNEX_COMMIT',
  )
}
