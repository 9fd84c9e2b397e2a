/** The application's side of native/sqlite/mount/statement_log.h. The addon times and counts each call under a name from here. */
import { firstStatementOf, noteQuotedText, withoutQuotedText } from '../../base/sql-values.js'
import { loadAddon } from '../../native/addon.js'
import type { NativeStatementName } from '../../native/mount-drivers.js'
import type { HolderStatements } from '../statements/writer-watch.js'
import { namedLengthMax, nameOfFailed, nameOfScript } from './statement-names.js'
import type { ShownError } from './statement-names.js'

/** The SQL of a call, and what is known about it. */
export interface RecordedSql {
  readonly sql: string
  /** Whether `prepare` has accepted it. Otherwise it is a script. */
  readonly hasCompiled: boolean
  /** `number` is null until the connection has compiled SQL, which shows whether it accepts strings in double quotes. */
  readonly connection: { readonly number: number | null }
}

const cachedCountMax = 1_000
const cachedLengthMax = 4_096
/** Strings and numbers, roughly. Texts that differ only in these have one name, and this is much quicker than naming them. */
const literals = /'[^']*'|\b\d+/g
/** It also matches in a script, and after `WITH`. */
const namesWrite = /(^|[;)] )(INSERT|REPLACE|UPDATE|DELETE|CREATE|ALTER|DROP|VACUUM)\b/i

export class StatementRecorder {
  readonly #native = loadAddon().mountDrivers
  readonly #cache = new Map<string, NativeStatementName>()
  #hasQuotedText = false

  nameOf(recorded: RecordedSql): NativeStatementName {
    const sql = this.#checkedPartOf(recorded)
    if (sql.length > cachedLengthMax) return this.#intern(nameOfScript(sql))
    return this.#cache.get(sql) ?? this.#nameWithLiterals(sql)
  }

  #nameWithLiterals(sql: string): NativeStatementName {
    const key = sql.replace(literals, '?')
    const cached = this.#cache.get(key)
    if (cached !== undefined) return cached
    if (this.#cache.size === cachedCountMax) this.#cache.clear()
    const name = this.#intern(nameOfScript(sql))
    this.#cache.set(key, name)
    return name
  }

  /** Call it right after a call has failed. */
  addFailed(recorded: RecordedSql, error: ShownError): void {
    const name = recorded.hasCompiled
      ? this.nameOf(recorded)
      : this.#intern(nameOfFailed(this.#checkedPartOf(recorded), error))
    this.#native.addFailedCall(name, error.fault, error.violation)
  }

  /** Leaves out what SQLite has not compiled, or may have taken for a string. */
  #checkedPartOf({ sql, hasCompiled, connection }: RecordedSql): string {
    const hasTail = hasCompiled && /[;\0]/.test(sql)
    const compiled = hasTail ? firstStatementOf(sql.slice(0, namedLengthMax)) : sql
    if (!compiled.includes('"')) return compiled
    if (!this.#hasQuotedText && this.#native.hasQuotedText()) {
      this.#hasQuotedText = true
      noteQuotedText()
      this.#cache.clear()
    }
    return connection.number === null
      ? withoutQuotedText(compiled.slice(0, namedLengthMax))
      : compiled
  }

  #intern(name: string): NativeStatementName {
    return this.#native.nameStatement(name, namesWrite.test(name))
  }
}

/** Of the connection that holds the write lock of a mount. Any thread may ask. */
export const holderStatementsOf = (path: string): HolderStatements =>
  loadAddon().mountDrivers.holderStatements(path)
