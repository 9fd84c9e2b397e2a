// Compares the types that each sender gives a field with what the expressions of a bundle expect. A missing field is one more
// type. This finds what raises no error: "500" == 500, a misspelled label, and a field that only one sender lacks.
import type { Source } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import type { Expectation } from '../language/expectations.js'
import { expectationsOf } from '../language/expectations.js'
import {
  errorsMin,
  errorsWithin,
  gapFactor,
  gapMin,
  messageCharactersMax,
  typeOf,
  valueAt,
} from './health.js'
import type { LabelValues } from './lanes.js'
import type { Judgement } from './scope.js'
import { variablesOf } from './scope.js'

/** An expression whose fields are checked. */
export interface FieldReader {
  readonly expression: Expression
  /** Begins its messages, such as `label host: `. */
  readonly subject: string
  /** It sees all events, those that any source takes, or those of one source. */
  readonly sees: 'all' | 'taken' | Source
  readonly variables: object
}

export interface Finding {
  readonly failed: number
  readonly lastError: string
  readonly isFailing: boolean
}

interface Use extends FieldReader, Expectation {
  readonly position: number
  readonly selectsByType: boolean
}

interface Field {
  readonly position: number
  readonly path: readonly string[]
  readonly uses: readonly Use[]
  /** By type, the uses that cannot work with it. */
  readonly conflicts: Map<string, readonly Use[]>
}

/** Events of one sender in which a field had a type that one use does not expect. */
interface Mismatch {
  readonly field: number
  readonly use: number
  readonly type: string
  count: number
  /** The events since the last of them in which the field was present. */
  age: number
  isReported: boolean
}

interface SenderRecord {
  heardAtMs: number
  mismatches: Mismatch[]
}

/** What all senders have shown about one use of a field. */
interface UseRecord {
  failed: number
  lastFailure: { readonly type: string; readonly senders: readonly string[] } | null
  /** The longest absence that has ended. */
  longestGap: number
  /** The events that lacked the field before any sender had it. */
  initialGap: number
}

/** `FieldTypes` as plain data. */
export interface FieldTypesState {
  readonly senders: readonly (readonly [string, SenderRecord])[]
  readonly uses: readonly UseRecord[]
  /** By field. */
  readonly hasBeenPresent: readonly boolean[]
  readonly sweptAtMs: number
}

type Taken = readonly { readonly source: Source }[]

const missing = typeOf(null)
const typePath = ['headers', 'type']
/** Only senders with a mismatch take room. Those beyond this number share one record. */
const sendersMax = 1_000
const mismatchesMax = 32
const otherSenders = '(others)'
/** A sender is forgotten after one to two such periods of silence. */
const forgetMs = 30 * 60_000

export class FieldTypes {
  readonly #judgement: Judgement
  readonly #variables: object
  readonly #uses: readonly Use[]
  readonly #fields: readonly Field[]
  #senders = new Map<string, SenderRecord>()
  #records: readonly UseRecord[]
  /** By field. Until any sender has had a field, the events of all count together. */
  #hasBeenPresent: boolean[]
  #sweptAtMs = 0

  constructor(readers: readonly FieldReader[], judgement: Judgement) {
    this.#judgement = judgement
    this.#variables = variablesOf(judgement, new Map())
    this.#uses = usesOf(readers)
    this.#fields = fieldsReadBy(this.#uses)
    this.#records = this.#uses.map(() => ({
      failed: 0,
      lastFailure: null,
      longestGap: 0,
      initialGap: 0,
    }))
    this.#hasBeenPresent = this.#fields.map(() => false)
  }

  /** Checks the current event of the judgement. @param taken the sources that take it. */
  observe(sender: string, taken: Taken, values: LabelValues): void {
    const { moment } = this.#judgement
    const senders = this.#senders
    this.#sweep(moment.leaderMs)
    const name = senders.size < sendersMax || senders.has(sender) ? sender : otherSenders
    let record = senders.get(name)
    for (const field of this.#fields) {
      const type = typeOf(valueAt(this.#variables, field.path))
      if (type !== missing) this.#hasBeenPresent[field.position] = true
      if (record !== undefined && type !== missing) this.#notePresent(record, field)
      for (const use of conflictsOf(field, type)) {
        if (!seesEvent(use, taken)) continue
        this.#judgement.moment = { ...moment, values }
        if (!isAffected(use, type)) continue
        record ??= { heardAtMs: 0, mismatches: [] }
        this.#noteMismatch(name, record, { field: field.position, use: use.position, type })
      }
    }
    if (record === undefined) return
    record.heardAtMs = moment.leaderMs
    if (record.mismatches.length === 0) senders.delete(name)
    else senders.set(name, record)
  }

  /** The findings of the expressions that have any. */
  report(): Map<Expression, Finding> {
    const problems = new Map<number, { type: string; senders: string[] }>()
    for (const [sender, { mismatches }] of this.#senders) {
      for (const { use, type } of mismatches.filter((each) => this.#isFailing(each))) {
        const problem = problems.get(use) ?? { type, senders: [] }
        if (problem.type === type) problem.senders.push(sender)
        problems.set(use, problem)
      }
    }
    const findings = new Map<Expression, Finding>()
    for (const use of this.#uses) {
      const { failed, lastFailure } = this.#recordOf(use.position)
      const found = problems.get(use.position) ?? lastFailure
      if (found === null) continue
      const known = findings.get(use.expression)
      findings.set(use.expression, {
        lastError: describe(use, found.type, found.senders),
        isFailing: problems.has(use.position),
        ...(known?.isFailing === true && known),
        failed: Math.max(failed, known?.failed ?? 0),
      })
    }
    return findings
  }

  save(): FieldTypesState {
    return {
      senders: [...this.#senders],
      uses: this.#records,
      hasBeenPresent: this.#hasBeenPresent,
      sweptAtMs: this.#sweptAtMs,
    }
  }

  load(state: FieldTypesState): void {
    this.#senders = new Map(structuredClone(state.senders))
    this.#records = structuredClone(state.uses)
    this.#hasBeenPresent = [...state.hasBeenPresent]
    this.#sweptAtMs = state.sweptAtMs
  }

  #sweep(nowMs: number): void {
    if (Math.abs(nowMs - this.#sweptAtMs) < forgetMs) return
    // A problem stays while nobody sends, or a sparse feed would never show one.
    for (const [name, { heardAtMs }] of this.#senders) {
      if (heardAtMs < this.#sweptAtMs) this.#senders.delete(name)
    }
    this.#sweptAtMs = nowMs
  }

  #notePresent(record: SenderRecord, { position }: Field): void {
    for (const mismatch of record.mismatches) {
      const { field, use, type, count } = mismatch
      if (field !== position || (type !== missing && ++mismatch.age < errorsWithin)) continue
      record.mismatches = record.mismatches.filter((each) => each !== mismatch)
      if (type !== missing) continue
      // One sender's long fault must not hide the next, so the threshold grows in steps.
      const gap = Math.min(count, this.#gapLimitOf(use))
      const totals = this.#recordOf(use)
      totals.longestGap = Math.max(totals.longestGap, gap)
    }
  }

  #noteMismatch(
    sender: string,
    { mismatches }: SenderRecord,
    seen: Pick<Mismatch, 'field' | 'use' | 'type'>,
  ): void {
    const { use, type } = seen
    let mismatch = mismatches.find((each) => each.use === use && each.type === type)
    if (mismatch === undefined) {
      if (mismatches.length === mismatchesMax) return
      mismatch = { ...seen, count: 0, age: 0, isReported: false }
      mismatches.push(mismatch)
    }
    mismatch.age = 0
    mismatch.count++
    const totals = this.#recordOf(use)
    if (this.#hasBeenPresent[seen.field] !== true) totals.initialGap++
    if (!this.#isFailing(mismatch)) return
    totals.failed += mismatch.isReported ? 1 : mismatch.count
    totals.lastFailure = { type, senders: [sender] }
    mismatch.isReported = true
  }

  #isFailing({ field, use, type, count }: Mismatch): boolean {
    if (type !== missing) return count >= errorsMin
    const gap = this.#hasBeenPresent[field] === true ? count : this.#recordOf(use).initialGap
    return gap >= this.#gapLimitOf(use)
  }

  #gapLimitOf(use: number): number {
    return Math.max(gapMin, gapFactor * this.#recordOf(use).longestGap)
  }

  #recordOf(use: number): UseRecord {
    return this.#records[use] as UseRecord
  }
}

function usesOf(readers: readonly FieldReader[]): Use[] {
  return readers
    .flatMap((reader) => {
      const expectations = expectationsOf(reader.expression)
      const selectsByType = expectations.some(({ path }) => path.join() === typePath.join())
      return expectations.map((expectation) => ({ ...reader, ...expectation, selectsByType }))
    })
    .map((use, position) => ({ ...use, position }))
}

function fieldsReadBy(uses: readonly Use[]): Field[] {
  const paths = new Map(uses.map(({ path }) => [JSON.stringify(path), path]))
  return [...paths].map(([key, path], position) => ({
    position,
    path,
    uses: uses.filter((use) => JSON.stringify(use.path) === key),
    conflicts: new Map(),
  }))
}

function conflictsOf({ uses, conflicts }: Field, type: string): readonly Use[] {
  let found = conflicts.get(type)
  if (found === undefined) {
    found = uses.filter(({ isRequired, types }) =>
      type === missing ? isRequired : types.length > 0 && !types.includes(type),
    )
    conflicts.set(type, found)
  }
  return found
}

const seesEvent = ({ sees }: Use, taken: Taken): boolean =>
  sees === 'all' || taken.some(({ source }) => sees === 'taken' || sees === source)

/** Whether the field matters for the current event: another part of the expression may decide without it. */
function isAffected({ expression, variables, guards, selectsByType }: Use, type: string): boolean {
  // Bundles select their events by type, and the records of shippers have none.
  if (selectsByType && valueAt(variables, typePath) === null) return false
  if (type === missing) return expression.attempt(variables) === undefined
  return guards.every((guard) => guard(variables) !== false)
}

function describe({ subject, path, types }: Use, type: string, senders: readonly string[]): string {
  const [first = ''] = senders
  const more = senders.length > 1 ? ` and ${senders.length - 1} more` : ''
  const events =
    first === '' ? 'recent events' : `the events of ${JSON.stringify(first.slice(0, 100))}${more}`
  const cause =
    type === missing
      ? `is missing in ${events}; is it misspelled or renamed? If it is optional, guard it with has() or coalesce()`
      : `is ${type} in ${events}, so it never equals ${types.join(' or ')}; convert it with double() or string(), or compare it with ${type}`
  return `${subject}${path.join('.')} ${cause}`.slice(0, messageCharactersMax)
}
