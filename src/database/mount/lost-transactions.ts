/** SQLite rolls back by itself after a failed commit or an I/O error, and the program's `ROLLBACK` then fails. On a file that hardly
 *  happens, so libraries are not ready for it: TypeORM believes that it is still in a transaction, and loses later saves. So after a
 *  failure of a mount, that `ROLLBACK` succeeds. */

interface Loss {
  readonly error: Error
  /** Set after `ROLLBACK TO`. The program then believes that its outer transaction goes on, so no statement may run. */
  isAborted: boolean
}

/** The same property in better-sqlite3 and in `node:sqlite`. */
interface TransactionState {
  readonly inTransaction?: boolean
  readonly isTransaction?: boolean
  readonly isOpen?: boolean
}

const rollback = /^\s*ROLLBACK(\s+TRANSACTION)?\s*;?\s*$/i
const rollbackToSavepoint = /^\s*ROLLBACK(\s+TRANSACTION)?\s+TO\b[^;]*;?\s*$/i
const commit = /^\s*(COMMIT|END|RELEASE)\b/i
const begin = /^\s*BEGIN\b/i
const nothingToRollBack = /no transaction is active|no such savepoint/

export class LostTransactions {
  /** False until the first failure, so that calls need not look. */
  hasAny = false
  readonly #losses = new WeakMap<object, Loss>()

  /** Call it when a mount has failed a call. */
  note(connection: TransactionState, error: Error): void {
    if (connection.isOpen === false || isInTransaction(connection)) return
    this.hasAny = true
    this.#losses.set(connection, { error, isAborted: false })
  }

  /** Runs SQL on a connection. @returns its result; undefined for a rollback that SQLite has done already. */
  run(connection: object, sql: unknown, call: () => unknown): unknown {
    const loss = this.#losses.get(connection)
    if (loss === undefined || typeof sql !== 'string') return call()
    if (begin.test(sql) || rollback.test(sql)) this.#losses.delete(connection)
    if (rollback.test(sql) || rollbackToSavepoint.test(sql)) return rollBack(connection, loss, call)
    if (!loss.isAborted || begin.test(sql)) return call()
    if (commit.test(sql)) loss.isAborted = false
    throw loss.error
  }
}

function rollBack(connection: TransactionState, loss: Loss, call: () => unknown): unknown {
  try {
    return call()
  } catch (error) {
    if (!nothingToRollBack.test(String(error)) || isInTransaction(connection)) throw error
    loss.isAborted = true
    return undefined
  }
}

const isInTransaction = (connection: TransactionState): boolean =>
  connection.inTransaction ?? connection.isTransaction ?? false
