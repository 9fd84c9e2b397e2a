/** The application's side of native/sqlite/mount/statement_log.h. The addon times and counts each call under a name from here. */
import { loadAddon } from '../../native/addon.js'
import type { NativeStatementName } from '../../native/mount-drivers.js'
import type { HolderStatements } from '../statements/writer-watch.js'
import { nameOfFailed, nameOfScript } from './statement-names.js'
import type { ShownError } from './statement-names.js'

const cachedCountMax = 1_000
const cachedLengthMax = 4_096
/** Strings and numbers, roughly. Texts that differ only in these have one name, and this is much quicker than naming them. */
const literals = /'[^']*'|\b\d+/g
/** It also matches in a script, and after `WITH`. */
const namesWrite = /(^|[;)] )(INSERT|REPLACE|UPDATE|DELETE|CREATE|ALTER|DROP|VACUUM)\b/i

export class StatementRecorder {
  readonly #native = loadAddon().mountDrivers
  readonly #cache = new Map<string, NativeStatementName>()

  nameOf(sql: string): NativeStatementName {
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

  /** Call it right after a call has failed. @param hasCompiled whether an earlier call has compiled the SQL. */
  addFailed(sql: string, hasCompiled: boolean, error: ShownError): void {
    const name = hasCompiled ? this.nameOf(sql) : this.#intern(nameOfFailed(sql, error))
    this.#native.addFailedCall(name, error.fault, error.violation)
  }

  #intern(name: string): NativeStatementName {
    return this.#native.nameStatement(name, namesWrite.test(name))
  }
}

/** Of the connection that holds the write lock of a mount. Any thread may ask. */
export const holderStatementsOf = (path: string): HolderStatements =>
  loadAddon().mountDrivers.holderStatements(path)
