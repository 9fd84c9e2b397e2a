/** Runs one writing statement of a database, in the leader's trial and in a replay. Both must compute the same outcome. */
import { messageOf } from '../../base/errors.js'
import { mixValue } from '../../machine/codec/fingerprint.js'
import type { Rules } from '../../machine/storage/rules.js'
import { databaseFailed, StorageFault } from '../../machine/storage/storage.js'
import { defaultMode } from '../../sqlite/driver/compiled-statement.js'
import type { RowMode } from '../../sqlite/driver/compiled-statement.js'
import { Parameters } from '../../sqlite/driver/parameters.js'
import { failedOutcome, isUnsupported } from '../../sqlite/driver/sql-errors.js'
import { statementsOf } from '../../sqlite/driver/sql-statements.js'
import type { Runner, WriteCall } from '../../sqlite/guard/write-scope.js'
import { loggedForm } from '../entries/logged-write.js'
import type { LoggedWrite } from '../entries/logged-write.js'

/** Receives each SQL statement that may write. */
interface WriteObserver {
  /** Called before a statement runs with these values. @throws if it must not run. */
  before(values: readonly unknown[]): void
  /** @param write null if the statement has not begun. */
  after(write: LoggedWrite | null): void
}

interface Counters {
  readonly changes: number | bigint
  readonly lastInsertRowid: number | bigint
}

/** The low two bits of a check say in which form its rows were read, since an object drops columns with equal names. */
const rowForms = { none: 0, object: 1, array: 2 }
const rowFormMask = 3
const hashMask = 2 ** 30 - 1 - rowFormMask
const exactObjects: RowMode = { shape: 'object', bigInts: true }
const exactArrays: RowMode = { shape: 'raw', bigInts: true }
const noRows: readonly unknown[] = []
const countersSql = 'SELECT changes() AS changes, last_insert_rowid() AS id'
/** SQLITE_ERROR, with which SQLite ends a statement whose JavaScript function has thrown. */
const functionThrew = -1
/** SQLITE_RANGE: there were too many arguments, so the statement did not run. */
const notBound = -25

/** Runs a write of a trial and reports it, also if it fails: `OR FAIL` keeps its earlier rows. @returns what the command gets. */
export function recordWrite(
  runner: Runner,
  observer: WriteObserver,
  rules: Rules,
  call: WriteCall,
): unknown {
  const { method } = call
  const isPortable = rules.checksWrites
  const { sql, values } = loggedForm(call, rules)
  const statement = sql === call.statement.sql ? call.statement : runner.compile(sql)
  const mode: RowMode = call.mode.shape === 'pluck' ? { ...call.mode, shape: 'raw' } : call.mode
  // A mode that the driver refuses must throw before the write is reported.
  statement.shared(mode)
  observer.before(values)
  let result: unknown
  try {
    const given = isPortable ? statement.parameters.argumentsFor(values) : values
    result = runner.call(statement, method === 'run' ? method : 'all', mode, given)
  } catch (error) {
    const outcome = outcomeOfError(error, call, rules)
    observer.after(
      outcome === 'not-run' ? null : { statement: sql, outcome, check: null, isPortable, values },
    )
    throw error
  }
  const rows = method === 'run' ? noRows : (result as unknown[])
  const counters = method === 'run' ? (result as Counters) : countersOf(runner)
  // The statistics also cover the engine's tables, which a trial does not update.
  const isCounted = statement.countsRows && !statement.changesStatistics
  const outcome = isCounted ? Number(counters.changes) : null
  const check = isPortable && isCounted ? checkOf(counters, rows, mode) : null
  observer.after({ statement: sql, outcome, check, isPortable, values })
  if (method === 'run') return result
  const shaped = call.mode.shape === 'pluck' ? rows.map((row) => (row as unknown[])[0]) : rows
  if (method === 'get') return shaped[0]
  return method === 'all' ? shaped : shaped.values()
}

/** @returns whether the write had its recorded outcome. @throws StorageFault, also for SQL that this node does not support. */
export function replayWrite(
  runner: Runner,
  rules: Rules,
  sql: string,
  write: LoggedWrite,
): boolean {
  try {
    return write.isPortable
      ? replayValues(runner, sql, write)
      : replayArguments(runner, rules, sql, write)
  } catch (error) {
    if (error instanceof StorageFault) throw error
    if ((failedOutcome(error) ?? functionThrew) === write.outcome) return true
    if (!isUnsupported(error)) return false
    // In a dispute, a majority of such nodes would outvote an acknowledged write.
    const message = `${databaseFailed}: the log holds SQL that this node cannot run (${messageOf(error)}); restart it with the SQLite version, functions and extensions of the node that wrote it`
    throw new StorageFault('failure', message, error)
  }
}

function replayValues(
  runner: Runner,
  sql: string,
  { outcome, check, values }: LoggedWrite,
): boolean {
  const statement = runner.compile(sql)
  const given = statement.parameters.argumentsFor(values)
  const form = (check ?? 0) & rowFormMask
  const mode = form === rowForms.array ? exactArrays : exactObjects
  const hasRows = form !== rowForms.none
  const rows = hasRows ? (runner.call(statement, 'all', mode, given) as unknown[]) : noRows
  const counters = hasRows
    ? countersOf(runner)
    : (runner.call(statement, 'run', defaultMode, given) as Counters)
  return hasCount(counters, outcome) && (check === null || check === checkOf(counters, rows, mode))
}

/** Replays the arguments as the leader's driver got them. If this driver refuses them, they are converted to values. */
function replayArguments(runner: Runner, rules: Rules, sql: string, write: LoggedWrite): boolean {
  if (write.outcome === notBound) return true
  try {
    // `node:sqlite` takes an array for an object of named parameters.
    const counters = runner.call(runner.compile(sql), 'run', defaultMode, write.values.flat())
    return hasCount(counters as Counters, write.outcome)
  } catch (error) {
    if (error instanceof StorageFault || (failedOutcome(error) ?? notBound) !== notBound)
      throw error
  }
  const first = [...statementsOf(sql, rules)].find(({ tokens }) => tokens.length > 0)
  const parameters = new Parameters(first?.text ?? sql)
  const values = parameters.lenientValues(write.values)
  return replayValues(runner, parameters.portableSql, { ...write, values })
}

function outcomeOfError(
  error: unknown,
  { statement, method }: WriteCall,
  rules: Rules,
): number | null | 'not-run' {
  // `node:sqlite` throws this for a returned integer, after the statement has written.
  if ((error as { code?: unknown } | null)?.code === 'ERR_OUT_OF_RANGE') return null
  const hasBegun =
    rules.checksWrites && statement.countsRows && (method === 'run' || !statement.needsRun)
  return failedOutcome(error) ?? (hasBegun ? functionThrew : 'not-run')
}

function countersOf(runner: Runner): Counters {
  const row = runner.compile(countersSql).shared(exactObjects).get()
  const [changes, lastInsertRowid] = Object.values(row as object) as [bigint, bigint]
  return { changes, lastInsertRowid }
}

const hasCount = ({ changes }: Counters, outcome: number | null): boolean =>
  outcome === null || outcome === Number(changes)

/** Hashes the last row id and the returned rows. An integer counts as the nearest number, however the command has read it. */
function checkOf(
  { lastInsertRowid }: Counters,
  rows: readonly unknown[],
  { shape }: RowMode,
): number {
  let hash = mixValue(1, Number(lastInsertRowid))
  // Only better-sqlite3 can expand rows.
  if (rows.length === 0 || shape === 'expand') return hash & hashMask
  for (const row of rows) {
    for (const value of Object.values(row as object)) {
      hash = mixValue(hash, typeof value === 'bigint' ? Number(value) : value)
    }
  }
  return (hash & hashMask) | (Array.isArray(rows[0]) ? rowForms.array : rowForms.object)
}
