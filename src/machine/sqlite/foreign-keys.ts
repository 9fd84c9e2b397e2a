/** Keeps a migration from losing the rows that refer to a table which it rebuilds (sqlite.org/lang_altertable.html, section 7). */
import type { Rules } from '../storage/rules.js'
import type { SqliteConnection } from './database-types.js'
import { quoteName, unquoteName, wordsOf } from './sql-statements.js'
import type { Statement } from './sql-statements.js'

/** With `OFF`, all keys are checked at the end. `UNCHECKED` is for an import, whose file was checked. */
export type KeyMode = 'ON' | 'OFF' | 'UNCHECKED'

interface Reader {
  prepare(sql: string): Pick<ReturnType<SqliteConnection['prepare']>, 'get' | 'all'>
}

const keyPragma = /^PRAGMA (FOREIGN_KEYS|FOREIGN_KEY_CHECK)\b/
const offPragma = /^PRAGMA FOREIGN_KEYS (\( )?["']?(OFF|0|NO|FALSE)\b/i

/** Other tables' keys to a table: with 1, those that change their rows when a parent is deleted, and with 0 those that forbid it. */
const referringKeys = `
  SELECT child.name AS child, json_group_array(key."from") AS columns
  FROM sqlite_schema AS child, pragma_foreign_key_list(child.name) AS key
  WHERE child.type = 'table' AND key."table" = ? COLLATE NOCASE AND child.name <> key."table" COLLATE NOCASE
    AND (key.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT')) = ?
  GROUP BY child.name, key.id`

/** The foreign keys during one attempt of a migration. SQLite ignores `PRAGMA foreign_keys` within a transaction, so a migration
 *  that turns them off is rolled back, and runs again without them. */
export class MigrationKeys {
  /** Set when the attempt must be repeated, even if the migration has caught the error. */
  wantsOff = false
  readonly #connection: SqliteConnection
  readonly #mode: KeyMode

  constructor(connection: SqliteConnection, mode: KeyMode) {
    this.#connection = connection
    this.#mode = mode
  }

  /** Whether it is one of the pragmas that only a migration may use. */
  allows(statement: Statement): boolean {
    return keyPragma.test(wordsOf(statement))
  }

  /** Call it just before a statement runs. @throws TypeError if the statement must not run with foreign keys on. */
  check(statement: Statement, rules: Rules): void {
    if (this.#mode !== 'ON') return
    const texts = statement.tokens.slice(0, 4).map(({ text }) => text)
    if (offPragma.test(texts.join(' '))) this.#repeatWithKeysOff()
    const table = droppedTable(statement)
    if (table === null) return
    // This statement would violate a key, so it was written for a tool that turns foreign keys off.
    if (
      rules.extendsMigrationSql &&
      childOf(this.#connection, table, { isChanged: false }) !== undefined
    )
      this.#repeatWithKeysOff()
    const child = childOf(this.#connection, table, { isChanged: true })
    if (child === undefined) return
    throw new TypeError(
      `DROP TABLE ${table} would delete or change rows of ${child}. To rebuild ${table}, begin the migration with PRAGMA foreign_keys=OFF; to remove those rows, delete them first`,
    )
  }

  /** SQLite forgets the violations that `defer_foreign_keys` has deferred when that pragma is turned off.
   *  @throws TypeError if the migration has left a row without its parent. */
  finish({ wereDeferred }: { readonly wereDeferred: boolean }): void {
    if (this.#mode !== 'OFF' && !wereDeferred) return
    const orphan = this.#connection.prepare('PRAGMA foreign_key_check').get()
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
  return table === null ? undefined : childOf(connection, table, { isChanged: true })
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
function childOf(
  connection: Reader,
  table: string,
  { isChanged }: { readonly isChanged: boolean },
): string | undefined {
  const keys = connection.prepare(referringKeys).all(table, Number(isChanged)) as {
    child: string
    columns: string
  }[]
  return keys.find(({ child, columns }) => {
    const conditions = (JSON.parse(columns) as string[]).map(
      (name) => `${quoteName(name)} IS NOT NULL`,
    )
    const referring = `SELECT 1 FROM ${quoteName(child)} WHERE ${conditions.join(' AND ')}`
    return connection.prepare(referring).get() !== undefined
  })?.child
}
