/** Checks deferred foreign keys at the end of a command. SQLite checks them only at a commit, which many commands share, and no driver
 *  exposes its count of violations. `PRAGMA foreign_key_check` would read whole tables.
 *
 *  So a probe observes the count. When a parent row is inserted, SQLite must look for orphans that it adopts, and it skips that search
 *  exactly when the count is zero. The probe's only child row computes its key with a function, which sees the search. */
import type { SqliteConnection } from '../driver/connection.js'

type Statement = ReturnType<SqliteConnection['prepare']>

const createProbe = `
  CREATE TABLE IF NOT EXISTS _clustor_probe._clustor_parent (id INTEGER PRIMARY KEY);
  CREATE TABLE IF NOT EXISTS _clustor_probe._clustor_child (
    id INTEGER PRIMARY KEY,
    parent AS (_clustor_searched(id)) REFERENCES _clustor_parent DEFERRABLE INITIALLY DEFERRED);
  INSERT OR IGNORE INTO _clustor_probe._clustor_child (id) VALUES (1)`
export const findDeferredKey =
  "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND lower(sql) GLOB '*initially*deferred*'"

export class DeferredKeys {
  readonly #connection: SqliteConnection
  /** Whether the schema may have a deferred key; null if it may have changed since the last look. */
  #hasKeys: boolean | null = null
  /** A rollback removes a probe that was created within a transaction. */
  #probe: 'absent' | 'uncommitted' | 'committed' = 'absent'
  #statements: { readonly insert: Statement; readonly remove: Statement } | null = null
  #searchCount = 0

  constructor(connection: SqliteConnection) {
    this.#connection = connection
    connection.function('_clustor_searched', { deterministic: true, varargs: true }, () => {
      this.#searchCount += 1
      return null
    })
  }

  /** Call this before each transaction. It keeps the probe only if the schema needs it. */
  prepare(): void {
    if (this.#probe !== 'uncommitted') return
    const isNeeded = this.#schemaHasKeys()
    this.#connection.exec(isNeeded ? createProbe : 'DETACH _clustor_probe')
    this.#probe = isNeeded ? 'committed' : 'absent'
  }

  /** Call this when another connection has changed the schema. */
  invalidate(): void {
    this.#hasKeys = null
  }

  /** Whether a commit would fail now. @param hasChangedSchema whether the open transaction may have changed the schema. */
  areViolated(hasChangedSchema: boolean): boolean {
    // A dropped table may have left a violation, so a changed schema is always probed.
    if (hasChangedSchema) this.#hasKeys = null
    else if (!this.#schemaHasKeys()) return false
    if (this.#probe !== 'committed') this.#createProbe()
    this.#statements ??= {
      insert: this.#connection.prepare('INSERT INTO _clustor_probe._clustor_parent VALUES (1)'),
      remove: this.#connection.prepare('DELETE FROM _clustor_probe._clustor_parent'),
    }
    const before = this.#searchCount
    this.#statements.insert.run()
    const hasSearched = this.#searchCount > before
    this.#statements.remove.run()
    return hasSearched
  }

  #schemaHasKeys(): boolean {
    return (this.#hasKeys ??= this.#connection.prepare(findDeferredKey).get() !== undefined)
  }

  #createProbe(): void {
    if (this.#probe === 'absent') {
      this.#connection.exec("ATTACH ':memory:' AS _clustor_probe")
      this.#probe = 'uncommitted'
    }
    this.#connection.exec(createProbe)
  }
}

export const deferredKeyError = (): Error =>
  Object.assign(
    new Error(
      'FOREIGN KEY constraint failed: a deferred key refers to a missing row at the end of the transaction; insert that row, or delete the rows that refer to it',
    ),
    { code: 'SQLITE_CONSTRAINT_FOREIGNKEY' },
  )
