/** The JSON structures of Hrana, libSQL's protocol, in versions 2 and 3. Unknown fields are ignored, as it requires. */
import { isStepError } from '../statements/steps.js'
import type {
  Condition,
  SqlValue,
  Step,
  StepError,
  StepOutcome,
  StepResult,
} from '../statements/steps.js'
import { JsonRow } from './json-writer.js'

export type Json = Readonly<Record<string, unknown>>

/** A request that breaks the protocol or a limit. It ends its stream. */
export class ProtocolError extends Error {
  readonly status: number
  readonly code: string

  constructor(message: string, { status = 400, code = 'PROTOCOL_ERROR' } = {}) {
    super(message)
    this.status = status
    this.code = code
  }
}

const conditionDepthMax = 32

export function readObject(value: unknown, name: string): Json {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Json
  throw malformed(name, 'an object')
}

export function readList(value: unknown, name: string): readonly unknown[] {
  if (Array.isArray(value)) return value
  throw malformed(name, 'a list')
}

export function readText(value: unknown, name: string): string {
  if (typeof value === 'string') return value
  throw malformed(name, 'text')
}

export function readInteger(value: unknown, name: string): number {
  if (Number.isSafeInteger(value)) return value as number
  throw malformed(name, 'an integer')
}

/** @param sql the text of the statement, which may have been stored before. */
export function readStep(statement: Json, sql: string, condition: unknown = null): Step {
  const values = readList(statement['args'] ?? [], 'args').map(readValue)
  const named = readList(statement['named_args'] ?? [], 'named_args').map((each) => {
    const { name, value } = readObject(each, 'a named argument')
    return [readText(name, 'name'), readValue(value)] as const
  })
  return {
    sql,
    ...(values.length > 0 && { values }),
    ...(named.length > 0 && { named }),
    ...(condition !== null && { condition: readCondition(condition, 0) }),
    ...(statement['want_rows'] === false && { wants: 'counts' }),
  }
}

function readCondition(given: unknown, depth: number): Condition {
  const { type, step, cond, conds } = readObject(given, 'a condition')
  if (depth === conditionDepthMax) throw malformed('a condition', `at most ${depth} levels deep`)
  const nested = (each: unknown): Condition => readCondition(each, depth + 1)
  if (type === 'ok' || type === 'error') return [type, readInteger(step, 'step')]
  if (type === 'not') return [type, nested(cond)]
  if (type === 'and' || type === 'or') return [type, readList(conds, 'conds').map(nested)]
  if (type === 'is_autocommit') return ['autocommit']
  throw malformed('the type of a condition', 'ok, error, not, and, or, or is_autocommit')
}

function readValue(given: unknown): SqlValue {
  const { type, value, base64 } = readObject(given, 'a value')
  if (type === 'null') return null
  if (type === 'text') return readText(value, 'a text')
  if (type === 'blob') return Buffer.from(readText(base64, 'base64'), 'base64')
  if (type === 'float' && typeof value === 'number') return value
  if (type === 'integer' && typeof value === 'string' && /^-?\d{1,19}$/.test(value)) {
    const integer = BigInt(value)
    if (BigInt.asIntN(64, integer) === integer) return integer
  }
  throw malformed('a value', 'null, a 64-bit integer as text, a float, a text or a blob')
}

const malformed = (name: string, expected: string): ProtocolError =>
  new ProtocolError(`the request is not valid Hrana: ${name} must be ${expected}`)

export const columnsOf = ({ columns = [] }: StepResult): Json[] =>
  columns.map(([name, decltype]) => ({ name, decltype }))

/** Some clients require the last three fields, which libSQL's server adds. */
export const resultOf = (result: StepResult): Json & { readonly rows: readonly unknown[] } => ({
  cols: columnsOf(result),
  rows: result.rows?.map((row) => new JsonRow(row)) ?? [],
  affected_row_count: result.changes ?? 0,
  last_insert_rowid: result.lastRowId?.toString() ?? null,
  rows_read: result.rows?.length ?? 0,
  rows_written: result.changes ?? 0,
  query_duration_ms: 0,
})

export const batchResultOf = (outcomes: readonly StepOutcome[]): Json => ({
  step_results: outcomes.map((each) =>
    each === null || isStepError(each) ? null : resultOf(each),
  ),
  step_errors: outcomes.map((each) => (isStepError(each) ? errorOf(each) : null)),
})

export function* cursorEntriesOf(outcomes: readonly StepOutcome[]): Generator<Json, void> {
  for (const [step, outcome] of outcomes.entries()) {
    if (isStepError(outcome)) yield { type: 'step_error', step, error: errorOf(outcome) }
    else if (outcome !== null) {
      const { cols, rows, affected_row_count, last_insert_rowid } = resultOf(outcome)
      yield { type: 'step_begin', step, cols }
      for (const row of rows) yield { type: 'row', row }
      yield { type: 'step_end', affected_row_count, last_insert_rowid }
    }
  }
}

export const errorOf = ({ code, extendedCode, message }: StepError): Json => ({
  message,
  code,
  ...(extendedCode !== undefined && { extended_code: extendedCode }),
})
