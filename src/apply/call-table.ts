/** Counts and times the calls of a state machine by name. Nothing here keeps an input, a result or a value from SQL. */
import { channel } from 'node:diagnostics_channel'

import { withoutQuoted, withoutValues } from '../base/sql-values.js'

/** A `method` is one of a raw state machine, and a `function` is a migration or other work of the engine. */
export type CallKind = 'command' | 'query' | 'timer' | 'method' | 'function'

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
  readonly fault: { readonly message: string; readonly streak: number } | null
}

/** What the running call has reported about itself. */
interface Trace {
  hasFailed: boolean
  error: unknown
  fault: string | null
  statement: string | null
  statementMs: number
}

/** Shorter calls cause no election with any profile. */
const slowCallMsMin = 100
/** Further names of a partition share one row for each kind. */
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
  const trace = (running = newTrace())
  const startMs = performance.now()
  try {
    return run()
  } catch (error) {
    if (!trace.hasFailed) noteCallError(error)
    throw error
  } finally {
    running = outer
    callTableOf(machine).record(kind, name, performance.now() - startMs, trace)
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
  #rowCount = 0

  record(kind: CallKind, name: string, durationMs: number, trace: Trace = newTrace()): void {
    this.#rowOf(kind, name).add(durationMs, trace)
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

  /** Records work on a thread, which takes no time from the event loop. */
  recordBackground(name: string, durationMs: number): void {
    this.#rowOf('function', name).add(durationMs, newTrace())
    if (callChannel.hasSubscribers)
      callChannel.publish({ partition: this.partition, kind: 'function', name, durationMs })
  }

  /** The calls with the most time come first. */
  summaries(): CallSummary[] {
    const nowMs = performance.now()
    return [...this.#rows]
      .flatMap(([kind, rows]) =>
        Array.from(rows, ([name, row]) => ({ kind, name, ...row.summary(nowMs) })),
      )
      .sort((a, b) => b.totalMs - a.totalMs)
  }

  #rowOf(kind: CallKind, name: string): Row {
    const known = this.#rows.get(kind)?.get(name)
    if (known !== undefined) return known
    if (this.#rowCount >= namesMax && name !== otherNames) return this.#rowOf(kind, otherNames)
    const row = new Row()
    this.#rows.set(kind, (this.#rows.get(kind) ?? new Map<string, Row>()).set(name, row))
    this.#rowCount += 1
    return row
  }
}

class Row {
  #count = 0
  #errorCount = 0
  #totalMs = 0
  #longestMs = 0
  #windowStartMs = performance.now()
  #windowTotalMs = 0
  #previousTotalMs = 0
  #statement: string | null = null
  #statementMs = 0
  #fault: { readonly message: string; readonly atMs: number } | null = null
  #faultStreak = 0

  add(durationMs: number, { hasFailed, fault, statement, statementMs }: Trace): void {
    const nowMs = performance.now()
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
    this.#fault = { message: withoutQuoted(fault).slice(0, textLengthMax), atMs: nowMs }
    this.#faultStreak += 1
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
          : { message: fault.message, streak: this.#faultStreak },
    }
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

const newTrace = (): Trace => ({
  hasFailed: false,
  error: undefined,
  fault: null,
  statement: null,
  statementMs: 0,
})

const rounded = (value: number): number => Math.round(value * 1_000) / 1_000

function shown(sql: string): string {
  const text = withoutValues(sql.slice(0, 50 * textLengthMax))
  return text.length > textLengthMax ? `${text.slice(0, textLengthMax)}…` : text
}
