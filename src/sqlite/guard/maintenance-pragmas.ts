/** Two pragmas assume that one connection runs all reads and writes. A replica has several, and other nodes write too. */
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { outcomeOf } from '../driver/sql-errors.js'
import { quoteName } from '../driver/sql-statements.js'
import type { Statement } from '../driver/sql-statements.js'

/** The bits of `PRAGMA optimize`: sqlite.org/pragma.html#pragma_optimize. */
const optimizeMasks = { usual: 0xfffe, allTables: 0x10000 }
const fullTextTables = `
  SELECT name FROM sqlite_schema
  WHERE type = 'table' AND NOT coalesce(rootpage, 0) AND lower(sql) GLOB '*fts5*'`

/** `PRAGMA optimize` looks only at tables that its connection has queried, and queries run elsewhere.
 *  @returns the same pragma for all tables; null for any other statement. */
export function optimizingAllTables({ tokens }: Statement): string | null {
  if (tokens[0]?.word !== 'PRAGMA') return null
  const words = tokens.map(({ text }) => text).join(' ')
  const match = /^PRAGMA (?:main \. )?optimize(?: (?:\( )?(\w+))?$/i.exec(words)
  const mask = Number(match?.[1] ?? optimizeMasks.usual)
  // The tokens do not show a minus sign, with which 1 means all bits. Any odd mask only lists the work.
  if (match === null || mask % 2 !== 0) return null
  return `PRAGMA optimize = ${mask | optimizeMasks.allTables}`
}

/** FTS5 checks its integrity against a cache that another connection's write outdates. Opening a cursor renews that cache. */
export function refreshFullTextIndexes(connection: SqliteConnection): void {
  for (const { name } of prepareOwn(connection, fullTextTables).all() as { name: string }[]) {
    try {
      connection.prepare(`SELECT 1 FROM main.${quoteName(name)} LIMIT 1`).get()
    } catch (error) {
      // The check itself reports a table that cannot be read.
      if (outcomeOf(error) !== 'rejection') throw error
    }
  }
}
