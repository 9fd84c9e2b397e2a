/** Keeps a migration from losing the rows that refer to a table which it rebuilds (sqlite.org/lang_altertable.html, section 7). */
import type { Rules } from '../../machine/storage/rules.js'
import type { SqliteConnection } from '../driver/connection.js'
import { withObjectRows } from '../driver/own-statement.js'
import { quoteName, quoteText, unquoteName, wordsOf } from '../driver/sql-statements.js'
import type { Statement } from '../driver/sql-statements.js'

/** With `OFF`, all keys are checked at the end. `IGNORED` omits that check, as a migration's own tool does. `UNCHECKED` is for an import, which copies the rows as they are. */
export type KeyMode = 'ON' | 'OFF' | 'IGNORED' | 'UNCHECKED'

interface Reader {
  prepare(sql: string): Pick<ReturnType<SqliteConnection['prepare']>, 'all'>
}

/** Yields each query that it needs, and is given its rows. So it can run on the event loop, and on a thread. */
export type KeyCheck<Result = void> = Generator<string, Result, readonly unknown[]>

const keyPragma = /^PRAGMA (FOREIGN_KEYS|FOREIGN_KEY_CHECK)\b/
const offPragma = /^PRAGMA FOREIGN_KEYS (\( )?["']?(OFF|0|NO|FALSE)\b/i

/** Other tables' keys to a table: those that change their rows when a parent is deleted, or else those that forbid it. */
const referringKeys = (table: string, isChanged: boolean): string => `
  SELECT child.name AS child, json_group_array(key."from") AS columns
  FROM sqlite_schema AS child, pragma_foreign_key_list(child.name) AS key
  WHERE child.type = 'table' AND key."table" = ${quoteText(table)} COLLATE NOCASE AND child.name <> key."table" COLLATE NOCASE
    AND (key.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT')) = ${Number(isChanged)}
  GROUP BY child.name, key.id`

/** Whether it is one of the pragmas about foreign keys, which only a migration may use. */
export const isKeyPragma = (statement: Statement): boolean => keyPragma.test(wordsOf(statement))

/** The foreign keys during one attempt of a migration. SQLite ignores `PRAGMA foreign_keys` within a transaction, so a migration
 *  that turns them off is rolled back, and runs again without them. */
export class MigrationKeys {
  /** Set when the attempt must be repeated, even if the migration has caught the error. */
  wantsOff = false
  readonly #mode: KeyMode

  constructor(mode: KeyMode) {
    this.#mode = mode
  }

  /** Call it just before a statement runs. @throws TypeError if the statement must not run with foreign keys on. */
  *check(statement: Statement, rules: Rules): KeyCheck {
    if (this.#mode !== 'ON') return
    const texts = statement.tokens.slice(0, 4).map(({ text }) => text)
    if (offPragma.test(texts.join(' '))) this.#repeatWithKeysOff()
    const table = droppedTable(statement)
    if (table === null) return
    // This statement would violate a key, so it was written for a tool that turns foreign keys off.
    if (rules.extendsMigrationSql && (yield* childOf(table, { isChanged: false })) !== undefined)
      this.#repeatWithKeysOff()
    const child = yield* childOf(table, { isChanged: true })
    if (child === undefined) return
    throw new TypeError(
      `DROP TABLE ${table} would delete or change rows of ${child}. To rebuild ${table}, begin the migration with PRAGMA foreign_keys=OFF; to remove those rows, delete them first`,
    )
  }

  /** SQLite forgets the violations that `defer_foreign_keys` has deferred when that pragma is turned off.
   *  @throws TypeError if the migration has left a row without its parent. */
  *finish({ wereDeferred }: { readonly wereDeferred: boolean }): KeyCheck {
    if (this.#mode === 'IGNORED' || (this.#mode !== 'OFF' && !wereDeferred)) return
    const [orphan] = yield 'SELECT * FROM pragma_foreign_key_check LIMIT 1'
    if (orphan === undefined) return
    const { table, parent } = orphan as { table: string; parent: string }
    throw new TypeError(
      `a row of ${table} refers to a missing row of ${parent}; with foreign keys ${this.#mode === 'OFF' ? 'off' : 'deferred'}, a migration must delete or update such rows itself`,
    )
  }

  #repeatWithKeysOff(): never {
    this.wantsOff = true
    throw new TypeError('the migration is repeated with foreign keys off')
  }
}

/** A table whose rows would be deleted or changed by the statement, if that is `DROP TABLE` and foreign keys are on. */
export function childLostByDrop(connection: Reader, statement: Statement): string | undefined {
  const table = droppedTable(statement)
  return table === null ? undefined : runKeyCheck(connection, childOf(table, { isChanged: true }))
}

function droppedTable({ tokens }: Statement): string | null {
  if (tokens[0]?.word !== 'DROP' || tokens[1]?.word !== 'TABLE') return null
  // A name with a doubled quote is several tokens.
  const start = tokens.findLastIndex(({ word }) => ['TABLE', 'EXISTS', '.'].includes(word)) + 1
  return unquoteName(
    tokens
      .slice(start)
      .map(({ text }) => text)
      .join(''),
  )
}

/** A table with rows that refer to the given one. @param isChanged whether deleting their parents changes them, or is forbidden. */
function* childOf(
  table: string,
  { isChanged }: { readonly isChanged: boolean },
): KeyCheck<string | undefined> {
  const keys = (yield referringKeys(table, isChanged)) as { child: string; columns: string }[]
  for (const { child, columns } of keys) {
    const conditions = (JSON.parse(columns) as string[]).map(
      (name) => `${quoteName(name)} IS NOT NULL`,
    )
    const rows = yield `SELECT 1 FROM ${quoteName(child)} WHERE ${conditions.join(' AND ')} LIMIT 1`
    if (rows.length > 0) return child
  }
  return undefined
}

export function runKeyCheck<Result>(connection: Reader, check: KeyCheck<Result>): Result {
  let next = check.next()
  while (next.done !== true) next = check.next(withObjectRows(connection.prepare(next.value)).all())
  return next.value
}
