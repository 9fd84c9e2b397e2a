/** Transactions within a command. They become savepoints with names of the engine's, so they cannot end the command's own. */
import { unquoteName, wordsOf } from './sql-statements.js'
import type { Statement } from './sql-statements.js'

export interface TransactionControl {
  readonly action: 'open' | 'release' | 'undo' | 'abort'
  /** Null for `BEGIN`, `COMMIT` and a plain `ROLLBACK`. */
  readonly name: string | null
}

const forms: readonly (readonly [RegExp, TransactionControl['action']])[] = [
  [/^BEGIN( DEFERRED| IMMEDIATE| EXCLUSIVE)?( TRANSACTION)?$/, 'open'],
  [/^(COMMIT|END)( TRANSACTION)?$/, 'release'],
  [/^ROLLBACK( TRANSACTION)?$/, 'abort'],
  [/^SAVEPOINT (?<name>\S+)$/, 'open'],
  [/^RELEASE( SAVEPOINT)? (?<name>\S+)$/, 'release'],
  [/^ROLLBACK( TRANSACTION)? TO( SAVEPOINT)? (?<name>\S+)$/, 'undo'],
]
const tokensMax = 5

/** Parses a statement that controls a transaction; null for any other statement. */
export function controlOf(statement: Statement): TransactionControl | null {
  if (statement.tokens.length > tokensMax) return null
  for (const [pattern, action] of forms) {
    const match = pattern.exec(wordsOf(statement))
    if (match === null) continue
    const name = unquoteName(statement.tokens.at(-1)?.text ?? '').toUpperCase()
    return { action, name: match.groups === undefined ? null : name }
  }
  return null
}

/** The open savepoints of one command. */
export class Savepoints {
  readonly #names: TransactionControl['name'][] = []

  /** @returns the SQL that has the statement's effect. @throws TypeError if the command has not begun what it ends. */
  translate({ action, name }: TransactionControl): string {
    if (action === 'open') return `SAVEPOINT nested${this.#names.push(name) - 1}`
    const depth = this.#names.lastIndexOf(name)
    if (depth < 0) {
      const what =
        name === null ? 'COMMIT or ROLLBACK without BEGIN' : `the unknown savepoint ${name}`
      throw new TypeError(
        `a command cannot use ${what}: it is a transaction already; throw to roll it back`,
      )
    }
    this.#names.length = action === 'undo' ? depth + 1 : depth
    const [undo, release] = [`ROLLBACK TO nested${depth}`, `RELEASE nested${depth}`]
    return { undo, release, abort: `${undo}; ${release}` }[action]
  }

  /** The SQL that releases the savepoints that are still open; null if there are none. */
  get closing(): string | null {
    return this.#names.length === 0 ? null : 'RELEASE nested0'
  }
}
