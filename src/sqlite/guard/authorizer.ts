/** Lets SQLite decide what the SQL of a database's callers may touch (native/sqlite/call_guard.h). */
import { loadAddon } from '../../native/addon.js'
import type { NativeConnection } from '../../native/sqlite.js'
import type { SqliteConnection } from '../driver/connection.js'
import { handleOf } from '../driver/extension.js'
import type { Statement } from '../driver/sql-statements.js'

const engineNames = "names that begin with _clustor are the engine's"
const controlWords = new Set(['BEGIN', 'COMMIT', 'END', 'ROLLBACK', 'SAVEPOINT', 'RELEASE'])

/** By the beginning of what was refused. */
const reasons: readonly (readonly [RegExp, string])[] = [
  [/^_clustor/i, engineNames],
  [/^(ATTACH|DETACH)/, 'another file is not replicated'],
  [/^PRAGMA/, 'it belongs to the node; set it in the function that opens the connection'],
]

export class Authorizer {
  readonly #handle: NativeConnection

  /** Null if the driver cannot load the addon, or if `connect` has set an authorizer of its own. */
  static of(connection: SqliteConnection): Authorizer | null {
    const handle = handleOf(connection)
    const isGuarded = handle !== undefined && loadAddon().sqlite.isGuarded(handle)
    return isGuarded ? new Authorizer(handle) : null
  }

  private constructor(handle: NativeConnection) {
    this.#handle = handle
  }

  /** Checks what SQLite does not ask about, such as the new name of a table.
   *  @param mayControl whether the statement may begin or end the connection's own transaction. @throws TypeError */
  check({ tokens }: Statement, { mayControl }: { readonly mayControl: boolean }): void {
    const first = tokens[0]?.word ?? ''
    if (first === 'VACUUM') throw refusal(first, 'run clustor sql vacuum instead')
    if (!mayControl && controlWords.has(first))
      throw refusal(`this form of ${first}`, 'each command is a transaction already')
    // SQLite also takes a string for the new name of a table.
    const isNewName = (at: number): boolean => first === 'ALTER' && tokens[at - 1]?.word === 'TO'
    const reserved = tokens.find(
      ({ word, text }, at) =>
        /^"?_CLUSTOR/.test(word) || (isNewName(at) && /^'_clustor/i.test(text)),
    )
    if (reserved !== undefined) throw refusal(reserved.text, engineNames)
  }

  /** Whether SQL since the last call changes the schema or the statistics, also SQL that a function has run. */
  takeSchemaChange(): boolean {
    return loadAddon().sqlite.takeSchemaChange(this.#handle)
  }

  /** The error for a statement that has just failed, if the authorizer has refused it. */
  takeRefusal(): TypeError | null {
    const what = loadAddon().sqlite.takeRefusal(this.#handle)
    if (what === '') return null
    const [, reason = "it shows the node's files or memory"] =
      reasons.find(([pattern]) => pattern.test(what)) ?? []
    return refusal(what, reason)
  }
}

const refusal = (what: string, reason: string): TypeError =>
  new TypeError(`a replicated database cannot use ${what.slice(0, 100)}: ${reason}`)
