/** Keeps what the writing connection holds in memory equal to what a new connection to the same file would hold. Otherwise a trial
 *  that was rolled back, or the age of the connection, would decide what a statement does. */
import type { Rules } from '../../machine/storage/rules.js'
import type { WriteScope } from '../../machine/storage/storage.js'
import { ClockGuard } from './clock-guard.js'
import type { SqliteConnection } from '../driver/connection.js'
import { AmbientFunctions } from './sql-functions.js'
import type { Statement } from '../driver/sql-statements.js'

/** Discards the parsed schema, the planner's statistics and all query plans. */
export const reloadSchemaSql = 'PRAGMA writable_schema = RESET'

export class WriterState {
  readonly #writer: SqliteConnection
  readonly #clockGuard: ClockGuard
  readonly #functions: AmbientFunctions
  #areStatisticsStale = true
  #isGuardStale = true
  /** A connection that has never seen statistics has none to discard. */
  #hasSeenStatistics = false

  /** @param calendar a connection to an empty database, which keeps the built-in functions. */
  constructor(writer: SqliteConnection, calendar: SqliteConnection, scope: () => WriteScope) {
    this.#writer = writer
    this.#clockGuard = new ClockGuard(writer, calendar)
    this.#functions = new AmbientFunctions({
      writer,
      calendar,
      scope,
      onClockRead: () => this.#clockGuard.noteRead(),
    })
  }

  get randomDrawCount(): number {
    return this.#functions.randomDrawCount
  }

  /** Call it when the schema or the statistics may have changed, also by a rollback. */
  invalidate(): void {
    this.#areStatisticsStale = true
    this.#isGuardStale = true
  }

  /** Call it when other rules begin to apply. The earlier ones may not have kept track of statistics. */
  reset(previous: Rules): void {
    this.#hasSeenStatistics ||= !previous.reloadsStatistics
    this.#functions.declareKeywords('varying')
    this.#functions.beginStatement()
    this.#clockGuard.beginStatement()
    this.invalidate()
  }

  /** Call it before a statement is compiled. */
  refreshStatistics(rules: Rules): void {
    if (!this.#areStatisticsStale || !rules.reloadsStatistics) return
    this.#hasSeenStatistics ||=
      this.#writer.prepare("SELECT 1 FROM sqlite_schema WHERE name GLOB 'sqlite_stat*'").get() !==
      undefined
    this.#flushVirtualTables()
    if (this.#hasSeenStatistics) this.#writer.exec(reloadSchemaSql)
    this.#areStatisticsStale = false
  }

  /** Compiles a statement. With STAT4, SQLite calls date functions to choose a plan, which is then right for that time only.
   *  @returns the statement, and whether a later call would get the same plan. */
  plan<Compiled>(rules: Rules, compile: () => Compiled): [Compiled, isLasting: boolean] {
    const countBefore = this.#functions.clockReadCount
    const compiled = this.#clockGuard.whilePlanning(compile)
    // `beforeStatement` then redefines CURRENT_TIMESTAMP, so SQLite plans again in the first run.
    const isPlannedAgain = this.#isGuardStale && rules.guardsClock
    return [compiled, !isPlannedAgain && this.#functions.clockReadCount === countBefore]
  }

  /** Prepares for a statement that leaves the schema as it is. @returns whether that has changed the temporary schema. */
  beforeStatement(rules: Rules): boolean {
    this.#begin(rules)
    if (!this.#isGuardStale || !rules.guardsClock) return false
    this.#functions.declareKeywords('constant')
    const hasChanged = this.#clockGuard.install()
    this.#isGuardStale = false
    return hasChanged
  }

  /** Prepares for a statement that may change the schema or the statistics. */
  beforeSchemaChange(rules: Rules, { tokens }: Statement): void {
    const [first, second = ''] = tokens.slice(0, 2).map(({ word }) => word)
    this.#begin(rules)
    this.#hasSeenStatistics ||= first === 'ANALYZE'
    if (!rules.guardsClock) return
    this.#flushVirtualTables()
    this.#functions.declareKeywords('varying')
    this.#clockGuard.remove()
    this.#clockGuard.isIndexing = first === 'CREATE' && ['INDEX', 'UNIQUE'].includes(second)
  }

  /** Call it before another connection may change the schema, which would orphan the temporary triggers of this one. */
  releaseSchema(): void {
    this.#clockGuard.remove()
    this.invalidate()
  }

  /** A full-text index then writes what it holds back, which a reload would lose. An R*Tree closes its blob handle, beside which no
   *  function can be redefined. This alters changes(), so it must not depend on what this connection has seen. */
  #flushVirtualTables(): void {
    this.#writer.exec('SAVEPOINT reload; RELEASE reload')
  }

  #begin(rules: Rules): void {
    this.refreshStatistics(rules)
    this.#functions.beginStatement()
    this.#clockGuard.beginStatement()
  }
}
