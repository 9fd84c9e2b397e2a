import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { withObjectRows } from '../../sqlite/driver/own-statement.js'

/** Checks all foreign keys at the end of a transaction that ran without them. @throws SQLITE_CONSTRAINT */
export function assertNoOrphans(database: SqlDatabase): void {
  const orphan = withObjectRows(
    database.prepare<{ table: string; parent: string }>('SELECT * FROM pragma_foreign_key_check'),
  ).get()
  if (orphan === undefined) return
  const message = `FOREIGN KEY constraint failed: a row of ${orphan.table} refers to a missing row of ${orphan.parent}; with foreign keys off, repair such rows within the same transaction or batch`
  throw Object.assign(new Error(message), { code: 'SQLITE_CONSTRAINT' })
}
