/** Lets a CHECK constraint read the clock on a page log, as it can on a statement log.
 *
 *  SQLite's own date functions refuse that. So those that such a constraint calls are replaced, and a `ClockGuard` keeps the clock out
 *  of indexes and generated columns. A schema without such a constraint keeps all built-in functions. */
import { newestRules } from '../../machine/storage/rules.js'
import { isSchemaChange, mayWrite } from '../driver/compiled-statement.js'
import type { SqliteConnection } from '../driver/connection.js'
import { closeConnection } from '../driver/extension.js'
import { prepareOwn } from '../driver/own-statement.js'
import { unquoteName, wordsOf } from '../driver/sql-statements.js'
import type { Statement } from '../driver/sql-statements.js'
import { ClockGuard } from './clock-guard.js'
import { dateFunctionNames, DateFunctions } from './date-functions.js'

interface ClockCheckPorts {
  readonly writer: SqliteConnection
  /** Opens an empty database with the user's functions. */
  readonly openCalendar: () => SqliteConnection
  readonly nowMs: () => number
  /** Runs SQL that a caller could not run. */
  readonly asEngine: (run: () => void) => void
}

interface Replacements {
  readonly calendar: SqliteConnection
  readonly functions: DateFunctions
  readonly guard: ClockGuard
  readonly names: Set<string>
}

const tablesSql =
  "SELECT sql FROM main.sqlite_schema WHERE type = 'table' AND sql GLOB '*[Cc][Hh][Ee][Cc][Kk]*'"
/** Comments, quoted text, words, parentheses and commas. The tokens of a `Statement` lack closing parentheses and commas. */
const tokenPattern =
  /--[^\n]*|\/\*[^]*?(?:\*\/|$)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|[\w$\u0080-\uffff]+|[(),]/g
const clockWord = /^['"](now|subsec|subsecond)['"]$/

export class ClockChecks {
  /** Whether the schema has changed beside replaced functions. Any rollback may then undo the guard's triggers, so they are checked
   *  before each write, and the connection should end with its call. */
  isOutdated = false
  readonly #ports: ClockCheckPorts
  #replacements: Replacements | null = null

  constructor(ports: ClockCheckPorts) {
    this.#ports = ports
  }

  get hasReplacements(): boolean {
    return this.#replacements !== null
  }

  /** Reads the schema. Call it once, outside a transaction. */
  load(): void {
    const tables = prepareOwn(this.#ports.writer, tablesSql).all() as { sql: string }[]
    for (const { sql } of tables) this.#replace(clockFunctionsInChecks(sql))
    this.#replacements?.guard.install()
  }

  /** Call it just before a caller's statement runs. */
  beforeStatement(statement: Statement): void {
    const changesSchema = isSchemaChange(statement)
    if (changesSchema) this.#replace(clockFunctionsInChecks(statement.text))
    if (this.#replacements === null) return
    const { guard } = this.#replacements
    guard.beginStatement()
    if (changesSchema) {
      this.releaseSchema()
      guard.isIndexing = /^CREATE (UNIQUE )?INDEX /.test(wordsOf(statement))
    } else if (this.isOutdated && mayWrite(statement)) this.#ports.asEngine(() => guard.install())
  }

  /** Call it before a statement is compiled, when the planner may read the clock. */
  beforeCompile(): void {
    this.#replacements?.guard.beginStatement()
  }

  /** Drops the guard's temporary triggers. Call it before anything else changes the main or the temporary schema. */
  releaseSchema(): void {
    if (this.#replacements === null) return
    const { guard } = this.#replacements
    this.isOutdated = true
    this.#ports.asEngine(() => guard.remove())
  }

  close(): void {
    if (this.#replacements !== null) closeConnection(this.#replacements.calendar)
    this.#replacements = null
  }

  #replace(names: readonly string[]): void {
    const { writer, asEngine } = this.#ports
    for (const name of names) {
      if (this.#replacements?.names.has(name) === true) continue
      asEngine(() => {
        // An R*Tree then closes its blob handle, beside which no function can be redefined.
        writer.exec('SAVEPOINT clock; RELEASE clock')
        this.#replacements ??= this.#open()
        this.#replacements.functions.define(writer, name)
        this.#replacements.names.add(name)
      })
    }
  }

  #open(): Replacements {
    const { writer, openCalendar, nowMs } = this.#ports
    const calendar = openCalendar()
    const guard = new ClockGuard(writer, calendar)
    const functions = new DateFunctions({
      calendar,
      rules: () => newestRules,
      now: () => {
        guard.noteRead()
        return new Date(nowMs()).toISOString()
      },
      onTimeZone: () => guard.noteRead(),
    })
    return { calendar, functions, guard, names: new Set() }
  }
}

/** The date functions that a statement's CHECK constraints call with `'now'`, or without a time. */
function clockFunctionsInChecks(sql: string): string[] {
  if (!/\bcheck\b/i.test(sql)) return []
  const tokens = (sql.toLowerCase().match(tokenPattern) ?? []).filter(
    (token) => !/^(--|\/\*)/.test(token),
  )
  const names: string[] = []
  const open: { readonly name: string; argumentCount: number; namesClock: boolean }[] = []
  for (const [at, token] of tokens.entries()) {
    const innermost = open.at(-1)
    if (token === '(') {
      const name = unquoteName(tokens[at - 1] ?? '')
      open.push({ name, argumentCount: tokens[at + 1] === ')' ? 0 : 1, namesClock: false })
    } else if (clockWord.test(token)) {
      for (const call of open) call.namesClock = true
    } else if (token === ',' && innermost !== undefined) {
      innermost.argumentCount += 1
    } else if (token === ')' && innermost !== undefined) {
      const { name, argumentCount, namesClock } = innermost
      const readsClock = namesClock || argumentCount === (name === 'strftime' ? 1 : 0)
      if (readsClock && open.some((call) => call.name === 'check')) names.push(name)
      open.pop()
    }
  }
  return dateFunctionNames.filter((name) => names.includes(name))
}
