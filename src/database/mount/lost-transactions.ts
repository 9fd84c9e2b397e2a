/** SQLite rolls back by itself after a failed commit or an I/O error. On a file that hardly happens, so libraries are not ready for it.
 *  Their `ROLLBACK` fails, after which TypeORM loses later saves. And statements that they have queued commit by themselves, which
 *  stores half a transaction. So after a failure of a mount, an empty transaction takes the place of the lost one. */
import { quoteName } from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import { savepointNameOf, splitScript } from '../statements/client-sql.js'

/** The same property in better-sqlite3 and in `node:sqlite`. */
interface TransactionState {
  readonly inTransaction?: boolean
  readonly isTransaction?: boolean
}

interface Loss {
  readonly error: Error
  /** The savepoint with which the transaction began, if it had no `BEGIN`. */
  readonly outermost: string | null
  /** Whether the program has yet to end the transaction. Until then no other statement may run. */
  isAborted: boolean
}

interface Step {
  /** The statement's first word. */
  readonly verb: string
  readonly savepoint: string | null
}

/** Follows the transactions of one connection. */
export class LostTransactions {
  readonly #connection: TransactionState
  readonly #exec: (sql: string) => unknown
  /** The last SQL that ran outside a transaction, and so began the current one. */
  #opening = ''
  #loss: Loss | null = null

  /** @param exec the driver's own method. */
  constructor(connection: TransactionState, exec: (sql: string) => unknown) {
    this.#connection = connection
    this.#exec = exec
  }

  get isInTransaction(): boolean {
    const connection = this.#connection
    try {
      return connection.inTransaction ?? connection.isTransaction === true
    } catch {
      // `node:sqlite` throws if the connection is closed. Asking that first would slow down every call.
      return false
    }
  }

  /** Call it before the program's SQL runs. @returns whether a transaction is open.
   *  @throws the earlier failure, if the SQL would continue a lost transaction. */
  admit(sql: string): boolean {
    if (this.#loss !== null) this.#admitAfter(this.#loss, stepsOf(sql))
    const { isInTransaction } = this
    if (!isInTransaction) this.#opening = sql
    return isInTransaction
  }

  /** Call it when a mount has failed a call. */
  note(error: Error, call: { readonly sql: string; readonly wasInTransaction: boolean }): void {
    if (this.isInTransaction) return
    const first = stepsOf(this.#opening).find(({ verb }) => /^(BEGIN|SAVEPOINT)$/.test(verb))
    const loss = { error, outermost: first?.savepoint ?? null, isAborted: false }
    if (call.wasInTransaction && !stepsOf(call.sql).some((step) => isCommit(step, loss)))
      loss.isAborted = this.#reopen(loss)
    this.#loss = loss
  }

  #admitAfter(loss: Loss, steps: readonly Step[]): void {
    const { verb, savepoint = null } = steps[0] ?? {}
    // `node:sqlite` can close a connection and open it again.
    loss.isAborted &&= this.isInTransaction
    if (verb === 'BEGIN') {
      if (loss.isAborted) this.#exec('ROLLBACK')
      this.#loss = null
    } else if (verb === 'ROLLBACK' && (savepoint === null || savepoint === loss.outermost)) {
      this.#reopen(loss)
      this.#loss = null
    } else if (!loss.isAborted) {
      return
    } else if (verb === 'ROLLBACK' && savepoint !== null && steps.length === 1) {
      this.#exec(`SAVEPOINT ${quoteName(savepoint)}`)
    } else {
      if (steps.some((step) => isCommit(step, loss))) this.#exec('ROLLBACK')
      loss.isAborted = this.isInTransaction
      throw loss.error
    }
  }

  /** Begins an empty transaction, which takes no lock. @returns false if one is open, or the driver refuses. */
  #reopen({ outermost }: Loss): boolean {
    if (this.isInTransaction) return false
    try {
      this.#exec(outermost === null ? 'BEGIN' : `SAVEPOINT ${quoteName(outermost)}`)
      return true
    } catch {
      // The connection is closed, or better-sqlite3 has an open iterator.
      return false
    }
  }
}

const isCommit = ({ verb, savepoint }: Step, { outermost }: Loss): boolean =>
  verb === 'COMMIT' || verb === 'END' || (verb === 'RELEASE' && savepoint === outermost)

/** A connection without transactions keeps its last loss, so ordinary SQL should not need parsing. */
const mayControl = /\b(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE)\b/i

const stepsOf = (sql: string): Step[] =>
  mayControl.test(sql) ? Array.from(splitScript(sql), stepOf) : []

function stepOf(statement: Statement): Step {
  const { tokens } = statement
  const verb = tokens[0]?.word ?? ''
  const hasName =
    verb === 'ROLLBACK'
      ? tokens.some(({ word }) => word === 'TO')
      : verb === 'SAVEPOINT' || verb === 'RELEASE'
  return { verb, savepoint: hasName ? savepointNameOf(statement) : null }
}
