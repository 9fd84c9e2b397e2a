// Tells an expression that cannot work from one that reads an optional field. Both have no value for some events. An error, such
// as a text compared with a number, is always a failure. A missing field is one only when it stays away much longer than it used to.
import { messageOf } from '../errors.js'
import type { Expression } from '../language/cel.js'
import type { Metric } from '../language/metric.js'
import { requiredPaths } from '../language/payload-fields.js'
import { fieldsOf } from './event.js'

/** `Health` as plain data. */
export interface HealthState {
  evaluated: number
  matched: number
  failed: number
  lastError: string | null
  /** The value of `evaluated` at each of the last errors. */
  errorsAt: number[]
  gaps: Gap[]
  /** The leader's time when a sequence last dropped a match, while that makes the rule fail. Since format 11. */
  droppedAtMs?: number
}

/** How long a field has been missing, in evaluations that needed it. */
interface Gap {
  readonly path: readonly string[]
  length: number
  /** The longest gap that has ended. */
  longest: number
  /** Whether the field may never have existed, which is no failure. */
  isExcused: boolean
}

export interface HealthOptions {
  /** Begins its messages, such as `sample amount: `. */
  readonly subject?: string
  /** A field fails only if it was present before. */
  readonly isOptional?: boolean
  /** Is called when an expression fails. */
  readonly onFailure?: (message: string) => void
}

/** So many errors within so many evaluations make an expression fail. */
export const [errorsMin, errorsWithin] = [3, 100]
/** A field is lost after a gap of this length that is also so many times its longest earlier one. */
export const [gapMin, gapFactor] = [64, 4]
export const messageCharactersMax = 400
/** A rule fails for so long after it has dropped a match. */
const dropReportMs = 15 * 60_000
const typePath = ['headers', 'type']

/** What has become of the evaluations of a rule, or of one expression of a source. */
export class Health {
  readonly #subject: string
  readonly #isOptional: boolean
  readonly #onFailure: HealthOptions['onFailure']
  #state: HealthState = {
    evaluated: 0,
    matched: 0,
    failed: 0,
    lastError: null,
    errorsAt: [],
    gaps: [],
  }

  constructor({ subject = '', isOptional = false, onFailure }: HealthOptions) {
    this.#onFailure = onFailure
    this.#subject = subject
    this.#isOptional = isOptional
  }

  get state(): Readonly<HealthState> {
    return this.#state
  }

  get isFailing(): boolean {
    const { evaluated, errorsAt, gaps, droppedAtMs } = this.#state
    if (droppedAtMs !== undefined) return true
    return evaluated - (errorsAt.at(-errorsMin) ?? -Infinity) < errorsWithin || gaps.some(isLost)
  }

  /** Notes an evaluation. @param value undefined when it had none. */
  note(expression: Expression, variables: object, value: unknown): void {
    const state = this.#state
    state.evaluated++
    if (state.gaps.length > 0) this.#closeGaps(variables)
    if (value === undefined) this.#explain(expression, variables)
  }

  /** Notes a check that is not an expression. */
  noteEvaluation(): void {
    this.#state.evaluated++
  }

  noteMatch(): void {
    this.#state.matched++
  }

  /** Notes that the last evaluation had no usable result. @param options.isReported the caller tells the sender itself. */
  fail(message: string, { isReported = false } = {}): void {
    const state = this.#state
    state.errorsAt = [...state.errorsAt.slice(1 - errorsMin), state.evaluated]
    const error = this.#record(message, 1)
    if (!isReported) this.#onFailure?.(error)
  }

  /** Notes that a sequence has dropped a match, whose alert may now be missing. */
  noteDrop(message: string, leaderMs: number): void {
    this.#record(message, 1)
    this.#state.droppedAtMs = leaderMs
  }

  /** Ends the failure that a dropped match has caused, if it is old enough. */
  expireDrop(leaderMs: number): void {
    const { droppedAtMs = Infinity } = this.#state
    if (leaderMs - droppedAtMs > dropReportMs) delete this.#state.droppedAtMs
  }

  load(state: HealthState): void {
    this.#state = structuredClone(state)
  }

  #closeGaps(variables: object): void {
    for (const gap of this.#state.gaps) {
      if (gap.length === 0 || valueAt(variables, gap.path) === null) continue
      gap.longest = Math.max(gap.longest, gap.length)
      gap.length = 0
      gap.isExcused = false
    }
  }

  #explain(expression: Expression, variables: object): void {
    const paths = requiredPaths(expression)
    const absent = paths.filter((path) => valueAt(variables, path) === null)
    // Bundles select their events by type, and the records of shippers have none.
    if (absent.some((path) => isSamePath(path, typePath))) return
    const [missing] = absent
    if (missing !== undefined) {
      this.#widenGap(missing)
      return
    }
    const metrics = variables as Record<string, Record<string, Metric | undefined> | undefined>
    const { references, source } = expression
    if (references.some(({ alias, query }) => metrics[alias]?.[query]?.has_value === false)) return
    try {
      expression.evaluate(variables)
    } catch (error) {
      const types = paths.map((path) => `${path.join('.')} is ${typeOf(valueAt(variables, path))}`)
      const [cause = ''] = messageOf(error).split('\n')
      this.fail([`${cause} in \`${source.trim()}\``, ...types].join('; '))
    }
  }

  #widenGap(path: readonly string[]): void {
    const { gaps, evaluated } = this.#state
    let gap = gaps.find((each) => isSamePath(each.path, path))
    if (gap === undefined) {
      gap = { path, length: 0, longest: 0, isExcused: this.#isOptional && evaluated === 1 }
      gaps.push(gap)
    }
    const wasLost = isLost(gap)
    gap.length++
    if (!isLost(gap)) return
    const message = `${path.join('.')} is missing in the last ${gap.length} events; was it renamed? If it is optional, guard it with has() or coalesce()`
    const error = this.#record(message, wasLost ? 1 : gap.length)
    this.#onFailure?.(error)
  }

  #record(message: string, failedCount: number): string {
    this.#state.failed += failedCount
    return (this.#state.lastError = (this.#subject + message).slice(0, messageCharactersMax))
  }
}

const isLost = ({ length, longest, isExcused }: Gap): boolean =>
  !isExcused && length >= Math.max(gapMin, gapFactor * longest)

const isSamePath = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((name, position) => name === b[position])

/** Null for a field that is missing or null. */
export function valueAt(variables: object, path: readonly string[]): unknown {
  let value: unknown = variables
  for (const name of path) {
    if (typeof value !== 'object' || value === null) return null
    value = fieldsOf(value)[name]
  }
  return value ?? null
}

/** Messages name the type of a user's value and not the value, because they are logged. */
export function typeOf(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'a list'
  if (typeof value === 'string') return 'a string'
  if (typeof value === 'number') return 'a number'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}
