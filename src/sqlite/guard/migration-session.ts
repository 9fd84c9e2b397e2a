/** One attempt of a migration, or one part of an import. It may change its connection in ways that a command may not. All of that is
 *  taken back at its end, because a replica that restarts would not have it. */
import { oldestRules } from '../../machine/storage/rules.js'
import type { Rules } from '../../machine/storage/rules.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'
import { isKeyPragma, MigrationKeys, runKeyCheck } from './foreign-keys.js'
import type { KeyMode } from './foreign-keys.js'
import { outcomeOf } from '../driver/sql-errors.js'
import { assertAllowed, createsTemporaryObject } from './sql-rules.js'
import { pragmaOf, quoteName } from '../driver/sql-statements.js'
import type { Statement } from '../driver/sql-statements.js'

/** Pragmas of the connection, which last until the migration ends. */
const connectionPragmas = ['DEFER_FOREIGN_KEYS', 'LEGACY_ALTER_TABLE', 'RECURSIVE_TRIGGERS']
/** Pragmas that the transaction stores in the file. */
const storedPragmas = ['APPLICATION_ID', 'USER_VERSION']
/** Triggers, views and virtual tables have no root page, and come before the tables that they use. */
const temporaryObjects = `
  SELECT type, name FROM temp.sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND name NOT GLOB '_clustor*'
  ORDER BY rootpage > 0, rowid DESC`

interface DefensiveSwitches {
  /** Of better-sqlite3. */
  unsafeMode?(isOn: boolean): unknown
  /** Of `node:sqlite`. */
  enableDefensive?(isOn: boolean): unknown
}

/** Whether it is a pragma that a migration may use under the rule `extendsMigrationSql`. */
export const isMigrationPragma = (statement: Statement): boolean =>
  isKeyPragma(statement) ||
  [...connectionPragmas, ...storedPragmas].includes(pragmaOf(statement)?.name ?? '')

export class MigrationSession {
  readonly keys: MigrationKeys
  readonly #connection: SqliteConnection & DefensiveSwitches
  readonly #isImport: boolean
  /** The earlier value of each pragma of the connection that the migration uses. */
  readonly #pragmas = new Map<string, number>()
  #rules = oldestRules
  /** The temporary objects that the user's `connect` has created; null until the migration creates one. */
  #keptObjects: Set<string> | null = null
  #hasLiftedDefense = false

  constructor(connection: SqliteConnection, mode: KeyMode) {
    this.keys = new MigrationKeys(mode)
    this.#connection = connection
    this.#isImport = mode === 'UNCHECKED'
  }

  get rules(): Rules {
    return this.#rules
  }

  /** Call this before any SQL runs. */
  begin(rules: Rules): void {
    this.#rules = rules
    if (this.#writesShadowTables && this.#isDefensive()) this.#setDefensive(false)
  }

  /** Call this before a statement is compiled, which is when a pragma takes effect. @throws TypeError if it is refused. */
  admit(statement: Statement, { isAuthorized }: { readonly isAuthorized: boolean }): void {
    if (isKeyPragma(statement)) return
    const isExtended = this.#rules.extendsMigrationSql
    const pragma = isExtended ? (pragmaOf(statement)?.name ?? '') : ''
    if (connectionPragmas.includes(pragma)) this.#savePragma(pragma)
    else if (!isAuthorized && !storedPragmas.includes(pragma))
      assertAllowed(statement, this.#rules, { allowsTemporary: isExtended })
    if (createsTemporaryObject(statement))
      this.#keptObjects ??= new Set(this.#temporaryObjects().map(({ name }) => name))
  }

  /** Call this just before a statement runs. @throws as `MigrationKeys.check`. */
  check(statement: Statement): void {
    runKeyCheck(this.#connection, this.keys.check(statement, this.#rules))
  }

  /** Call this after the SQL has succeeded. @throws as `MigrationKeys.finish`. */
  finish(): void {
    for (const { type, name } of this.#keptObjects === null ? [] : this.#temporaryObjects()) {
      if (this.#keptObjects?.has(name) === false)
        this.#connection.exec(`DROP ${type} IF EXISTS temp.${quoteName(name)}`)
    }
    runKeyCheck(
      this.#connection,
      this.keys.finish({ wereDeferred: this.#pragmas.has('DEFER_FOREIGN_KEYS') }),
    )
    this.#restorePragmas()
  }

  /** Call this last, whatever the outcome. */
  end(): void {
    this.#restorePragmas()
    if (this.#hasLiftedDefense) this.#setDefensive(true)
    // A virtual table caches parts of its shadow tables until the schema is read again.
    if (this.#writesShadowTables) this.#connection.exec('PRAGMA writable_schema = RESET')
  }

  get #writesShadowTables(): boolean {
    return this.#isImport && this.#rules.importsShadowTables
  }

  #savePragma(name: string): void {
    if (this.#pragmas.has(name)) return
    const row = prepareOwn(this.#connection, `PRAGMA ${name}`).get() as object
    this.#pragmas.set(name, Number(Object.values(row)[0]))
  }

  #restorePragmas(): void {
    for (const [name, value] of this.#pragmas) this.#connection.exec(`PRAGMA ${name} = ${value}`)
    this.#pragmas.clear()
  }

  #temporaryObjects(): { type: string; name: string }[] {
    return prepareOwn(this.#connection, temporaryObjects).all() as { type: string; name: string }[]
  }

  /** SQLite's defensive mode makes shadow tables read-only. No driver reports the mode, but it protects the schema table too. */
  #isDefensive(): boolean {
    this.#connection.exec('PRAGMA writable_schema = ON')
    try {
      prepareOwn(this.#connection, 'DELETE FROM sqlite_schema WHERE 0')
      return false
    } catch (error) {
      if (outcomeOf(error) !== 'rejection') throw error
      return true
    } finally {
      this.#connection.exec('PRAGMA writable_schema = OFF')
    }
  }

  #setDefensive(isOn: boolean): void {
    this.#connection.unsafeMode?.(!isOn)
    this.#connection.enableDefensive?.(isOn)
    this.#hasLiftedDefense = !isOn
  }
}
