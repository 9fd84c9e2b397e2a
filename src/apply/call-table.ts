/** Counts and times the calls of a state machine by name. Nothing here keeps an input, a result or a value from SQL. */
import { channel } from 'node:diagnostics_channel'

import { withoutQuoted, withoutValues } from '../base/sql-values.js'

/** A `statement` comes from a library or a mount, a `method` is one of a raw state machine, and a `function` is a migration or other work of the
 *  engine. */
export type CallKind = 'command' | 'query' | 'timer' | 'statement' | 'method' | 'function'

export interface SlowCall {
  /** Such as `query salesReport`. */
  readonly name: string
  readonly durationMs: number
  readonly statement?: string
}

/** The calls with one name on one replica, since it was opened. */
export interface CallSummary {
  readonly kind: CallKind
  readonly name: string
  readonly count: number
  readonly errorCount: number
  readonly totalMs: number
  readonly longestMs: number
  /** The share of the last 10 to 20 seconds that went into these calls, from 0 to 1. */
  readonly recentShare: number
  readonly slowestStatement: string | null
  /** The last fault of the last minute, and how many calls have had one since the last success. */
  readonly fault: {
    readonly message: string
    readonly streak: number
    readonly isOfMount?: true
  } | null
  /** The kind of constraint that a statement has violated last, such as `SQLITE_CONSTRAINT_UNIQUE`. */
  readonly violation?: string
}

export interface StatementFailure {
  readonly error: unknown
  /** As for `noteCallError`. */
  readonly fault: string | null
  readonly violation?: string | undefined
}

/** The calls of one statement that another thread has made, added up. */
export interface StatementSums {
  /** Null if that thread had too many names. */
  readonly name: string | null
  readonly count: number
  readonly errorCount: number
  readonly totalMs: number
  readonly longestMs: number
  /** These two are the last of their kind, or empty. */
  readonly fault: string
  readonly violation: string
}

/** What the running call has reported about itself. */
interface Trace {
  readonly machine: object | undefined
  readonly startMs: number
  /** Set if its statements are counted in its place. */
  statements: StatementCounter | undefined
  violation?: string | undefined
  hasFailed: boolean
  error: unknown
  fault: string | null
  statement: string | null
  statementMs: number
}

/** Shorter calls cause no election with any profile. */
const slowCallMsMin = 100
/** Calls beyond this many distinct names are counted as `(other)`. Statements have as many names again. */
const namesMax = 100
const otherNames = '(other)'
const textLengthMax = 200
const windowMs = 10_000
const faultMemoryMs = 60_000

const callChannel = channel('clustor:call')
const tables = new WeakMap<object, CallTable>()
/** Calls are synchronous, so at most one is innermost. */
let running: Trace | null = null

export function callTableOf(machine: object): CallTable {
  const known = tables.get(machine)
  if (known !== undefined) return known
  const table = new CallTable()
  tables.set(machine, table)
  return table
}

/** Runs synchronous code of the user, and records it in the machine's table. */
export function timeCall<Value>(
  machine: object,
  kind: CallKind,
  name: string,
  run: () => Value,
): Value {
  const outer = running
  const startMs = performance.now()
  const trace = (running = newTrace(machine, startMs))
  try {
    return run()
  } catch (error) {
    if (!trace.hasFailed) noteCallError(error)
    throw error
  } finally {
    running = outer
    if (trace.statements === undefined)
      callTableOf(machine).record(kind, name, performance.now() - startMs, trace)
    else trace.statements.finish(name, startMs)
  }
}

/** Has the running call counted by its statements instead of by its name. Null outside a call. */
export function countByStatement(): StatementCounter | null {
  const trace = running
  if (trace?.machine === undefined) return null
  // The statements need not time each row then.
  running = null
  return (trace.statements = new StatementCounter(callTableOf(trace.machine), trace.startMs))
}

/** Times the statements of one call. Each begins when the one before it has ended. */
export class StatementCounter {
  readonly #table: CallTable
  #endMs: number
  #slowest = ''
  #slowestMs = 0

  constructor(table: CallTable, startMs: number) {
    this.#endMs = startMs
    this.#table = table
  }

  /** Call it when a statement has ended. @param name has no values. */
  add(name: string, failure?: StatementFailure): void {
    const startMs = this.#endMs
    this.#endMs = performance.now()
    const durationMs = this.#endMs - startMs
    this.#table.recordStatement(name, durationMs, this.#endMs, failure)
    if (durationMs < this.#slowestMs) return
    this.#slowest = name
    this.#slowestMs = durationMs
  }

  /** Many fast statements block a node as one slow statement does. */
  finish(call: string, startMs: number): void {
    const durationMs = Math.round(this.#endMs - startMs)
    if (durationMs < slowCallMsMin) return
    const statement = this.#slowest
    const isOne = this.#slowestMs > durationMs / 2
    this.#table.onSlowCall(
      isOne
        ? { name: `statement ${statement}`, durationMs }
        : { name: call, durationMs, statement },
    )
  }
}

/** Marks the running call as failed. @param fault the message of an error that is a defect, and not a refusal of the input. */
export function noteCallError(error: unknown, fault: string | null = null): void {
  if (running === null) return
  running.hasFailed = true
  running.error = error
  running.fault = fault
}

/** When a statement of the running call begins; NaN outside a call, as in a replay, which then reads no clock. */
export const statementStartMs = (): number => (running === null ? NaN : performance.now())

/** @param earlierMs what earlier steps of the same run have taken. @returns the time of the run so far. */
export function noteStatement(sql: string, startMs: number, earlierMs = 0): number {
  if (running === null) return 0
  const durationMs = earlierMs + performance.now() - startMs
  if (durationMs >= running.statementMs) {
    running.statement = sql
    running.statementMs = durationMs
  }
  return durationMs
}

export class CallTable {
  partition = ''
  onSlowCall: (call: SlowCall) => void = () => undefined
  readonly #rows = new Map<CallKind, Map<string, Row>>()
  readonly #statements = new Map<string, Row>()
  #rowCount = 0
  #sweptMs = -Infinity
  #slowestRow: Row | null = null
  #slowestMs = 0

  /** The slowest call or statement since `forgetSlowest`. Its label is that of a `SlowCall`. */
  get slowest(): { readonly kind: CallKind; readonly label: string } | null {
    return this.#slowestRow
  }

  forgetSlowest(): void {
    this.#slowestRow = null
    this.#slowestMs = 0
  }

  record(kind: CallKind, name: string, durationMs: number, trace: Trace = newTrace()): void {
    const row = this.#rowOf(kind, name)
    row.add(durationMs, trace)
    this.#noteSlowest(row, durationMs)
    if (durationMs < slowCallMsMin && !callChannel.hasSubscribers) return
    const statement = trace.statement === null ? {} : { statement: shown(trace.statement) }
    if (callChannel.hasSubscribers) {
      const failure = trace.hasFailed && { error: trace.error }
      const { partition } = this
      callChannel.publish({ partition, kind, name, durationMs, ...statement, ...failure })
    }
    if (durationMs >= slowCallMsMin)
      this.onSlowCall({ name: `${kind} ${name}`, durationMs: Math.round(durationMs), ...statement })
  }

  recordStatement(
    name: string,
    durationMs: number,
    nowMs: number,
    failure?: StatementFailure,
  ): void {
    const row = this.#statements.get(name) ?? this.#newStatementRow(name)
    row.add(durationMs, failure ? { ...success, ...failure, hasFailed: true } : success, nowMs)
    this.#noteSlowest(row, durationMs)
    if (!callChannel.hasSubscribers) return
    const call = { partition: this.partition, kind: 'statement', name, durationMs, statement: name }
    callChannel.publish(failure ? { ...call, error: failure.error } : call)
  }

  /** Records the statements of a mount. They have taken no time from this thread, and their order is unknown, so they add to no share
   *  and no streak. */
  addStatements(sums: StatementSums): void {
    const name = sums.name ?? otherNames
    const row = this.#statements.get(name) ?? this.#newStatementRow(name)
    row.addSums(sums, performance.now())
  }

  /** Records work on a thread, which takes no time from the event loop. */
  recordBackground(name: string, durationMs: number): void {
    this.#rowOf('function', name).add(durationMs, newTrace())
    if (callChannel.hasSubscribers)
      callChannel.publish({ partition: this.partition, kind: 'function', name, durationMs })
  }

  /** The calls with the most time come first. */
  summaries(): CallSummary[] {
    const nowMs = performance.now()
    return [...this.#rows, ['statement', this.#statements] as const]
      .flatMap(([kind, rows]) =>
        Array.from(rows, ([name, row]) => ({ kind, name, ...row.summary(nowMs) })),
      )
      .sort((a, b) => b.totalMs - a.totalMs)
  }

  #noteSlowest(row: Row, durationMs: number): void {
    if (durationMs < this.#slowestMs) return
    this.#slowestRow = row
    this.#slowestMs = durationMs
  }

  /** The statements of a migration run once, and must not keep the names from those of the application. */
  #newStatementRow(name: string): Row {
    const rows = this.#statements
    const nowMs = performance.now()
    if (rows.size >= namesMax && nowMs - this.#sweptMs > windowMs) {
      this.#sweptMs = nowMs
      for (const [old, row] of rows) if (nowMs - row.usedMs > faultMemoryMs) rows.delete(old)
    }
    const key = rows.size < namesMax ? name : otherNames
    const row = rows.get(key) ?? new Row('statement', key)
    rows.set(key, row)
    return row
  }

  #rowOf(kind: CallKind, name: string): Row {
    const known = this.#rows.get(kind)?.get(name)
    if (known !== undefined) return known
    if (this.#rowCount >= namesMax && name !== otherNames) return this.#rowOf(kind, otherNames)
    const row = new Row(kind, name)
    this.#rows.set(kind, (this.#rows.get(kind) ?? new Map<string, Row>()).set(name, row))
    this.#rowCount += 1
    return row
  }
}

class Row {
  readonly kind: CallKind
  readonly label: string
  usedMs = 0
  #violation: string | undefined
  #count = 0
  #errorCount = 0
  #totalMs = 0
  #longestMs = 0
  #windowStartMs = performance.now()
  #windowTotalMs = 0
  #previousTotalMs = 0
  #statement: string | null = null
  #statementMs = 0
  #fault: { readonly message: string; readonly atMs: number; readonly isOfMount: boolean } | null =
    null
  #faultStreak = 0

  constructor(kind: CallKind, name: string) {
    this.kind = kind
    this.label = `${kind} ${name}`
  }

  add(
    durationMs: number,
    { hasFailed, fault, violation, statement, statementMs }: Trace,
    nowMs = performance.now(),
  ): void {
    this.usedMs = nowMs
    if (violation !== undefined) this.#violation = violation
    this.#advance(nowMs)
    this.#count += 1
    this.#totalMs += durationMs
    this.#windowTotalMs += durationMs
    this.#longestMs = Math.max(this.#longestMs, durationMs)
    if (statement !== null && statementMs >= this.#statementMs) {
      this.#statement = statement
      this.#statementMs = statementMs
    }
    if (hasFailed) this.#errorCount += 1
    else this.#faultStreak = 0
    if (fault === null) return
    this.#noteFault(fault, nowMs, { isOfMount: false })
    this.#faultStreak += 1
  }

  addSums(sums: StatementSums, nowMs: number): void {
    this.usedMs = nowMs
    this.#count += sums.count
    this.#errorCount += sums.errorCount
    this.#totalMs += sums.totalMs
    this.#longestMs = Math.max(this.#longestMs, sums.longestMs)
    if (sums.violation !== '') this.#violation = sums.violation
    if (sums.fault !== '') this.#noteFault(sums.fault, nowMs, { isOfMount: true })
  }

  summary(nowMs: number): Omit<CallSummary, 'kind' | 'name'> {
    this.#advance(nowMs)
    const recentMs = this.#previousTotalMs + this.#windowTotalMs
    const fault = this.#fault
    return {
      count: this.#count,
      errorCount: this.#errorCount,
      totalMs: rounded(this.#totalMs),
      longestMs: rounded(this.#longestMs),
      recentShare: rounded(Math.min(1, recentMs / (windowMs + nowMs - this.#windowStartMs))),
      slowestStatement: this.#statement === null ? null : shown(this.#statement),
      fault:
        fault === null || nowMs - fault.atMs > faultMemoryMs
          ? null
          : {
              message: fault.message,
              streak: this.#faultStreak,
              ...(fault.isOfMount && { isOfMount: true }),
            },
      ...(this.#violation !== undefined && { violation: this.#violation }),
    }
  }

  #noteFault(fault: string, atMs: number, { isOfMount }: { readonly isOfMount: boolean }): void {
    this.#fault = { message: withoutQuoted(fault).slice(0, textLengthMax), atMs, isOfMount }
  }

  #advance(nowMs: number): void {
    const ageMs = nowMs - this.#windowStartMs
    if (ageMs < windowMs) return
    this.#previousTotalMs = ageMs < 2 * windowMs ? this.#windowTotalMs : 0
    this.#windowTotalMs = 0
    this.#windowStartMs = nowMs - (ageMs % windowMs)
    // A statement that has since become fast gives way to the next one.
    this.#statementMs /= 2
  }
}

const newTrace = (machine?: object, startMs = 0): Trace => ({
  machine,
  startMs,
  statements: undefined,
  hasFailed: false,
  error: undefined,
  fault: null,
  statement: null,
  statementMs: 0,
})

const success = newTrace()

const rounded = (value: number): number => Math.round(value * 1_000) / 1_000

function shown(sql: string): string {
  const text = withoutValues(sql.slice(0, 50 * textLengthMax), { hasCompiled: true })
  return text.length > textLengthMax ? `${text.slice(0, textLengthMax)}…` : text
}
