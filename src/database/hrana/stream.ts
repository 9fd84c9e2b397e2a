import { classify } from '../statements/client-sql.js'
import type { SessionState } from '../statements/session-state.js'
import { isStepError } from '../statements/steps.js'
import type { Step, StepOutcome, StepResult } from '../statements/steps.js'
import type { Connection } from '../sessions/connection.js'
import {
  batchResultOf,
  columnsOf,
  errorOf,
  ProtocolError,
  readInteger,
  readList,
  readObject,
  readStep,
  readText,
  resultOf,
} from './messages.js'
import type { Json } from './messages.js'

const storedCountMax = 1_000
const storedLengthMax = 1024 * 1024

/** A stream of Hrana: one connection, and the SQL texts that its client has stored. */
export class Stream {
  isClosed = false
  /** Of its SQL texts together. */
  storedLength = 0
  /** The state of its connection when it was last outside a transaction. */
  settledState: SessionState
  readonly connection: Connection
  readonly #texts = new Map<number, string>()

  constructor(connection: Connection) {
    this.connection = connection
    this.settledState = connection.state
  }

  /** Whether it has more than its baton can say. */
  get needsKeeping(): boolean {
    return !this.connection.isIdle || this.#texts.size > 0
  }

  /** @returns a `StreamResult`. @throws ProtocolError */
  async answer(request: Json): Promise<Json> {
    if (this.isClosed) throw new ProtocolError('the stream was closed by an earlier request')
    const answer = await this.#dispatch(request)
    if ('error' in answer) return { type: 'error', ...answer }
    return { type: 'ok', response: { type: request['type'], ...answer } }
  }

  /** @throws ProtocolError */
  runBatch(batch: unknown): Promise<StepOutcome[]> {
    const steps = readList(readObject(batch, 'batch')['steps'], 'steps').map((each) => {
      const { stmt, condition } = readObject(each, 'a step')
      return this.#stepOf(stmt, condition)
    })
    return this.connection.run(steps)
  }

  forgetTexts(): void {
    this.#texts.clear()
    this.storedLength = 0
  }

  close(): Promise<void> {
    this.isClosed = true
    return this.connection.close()
  }

  async #dispatch(request: Json): Promise<Json> {
    switch (request['type']) {
      case 'execute':
        return answerOf((await this.connection.run([this.#stepOf(request['stmt'])]))[0], resultOf)
      case 'batch':
        return { result: batchResultOf(await this.runBatch(request['batch'])) }
      case 'sequence': {
        const error = (await this.connection.runScript(this.#sqlOf(request))).find(isStepError)
        return error === undefined ? {} : { error: errorOf(error) }
      }
      case 'describe': {
        const sql = this.#sqlOf(request)
        return answerOf(await this.connection.describe(sql), (result) => descriptionOf(sql, result))
      }
      case 'store_sql':
        this.#store(readInteger(request['sql_id'], 'sql_id'), readText(request['sql'], 'sql'))
        return {}
      case 'close_sql':
        this.#forget(readInteger(request['sql_id'], 'sql_id'))
        return {}
      case 'get_autocommit':
        return { is_autocommit: this.connection.mode === 'autocommit' }
      case 'close':
        await this.close()
        return {}
      default:
        throw new ProtocolError('the request has a type that Hrana 3 does not have')
    }
  }

  #stepOf(given: unknown, condition?: unknown): Step {
    const statement = readObject(given, 'stmt')
    return readStep(statement, this.#sqlOf(statement), condition)
  }

  #sqlOf({ sql = null, sql_id: id }: Json): string {
    if (sql !== null) return readText(sql, 'sql')
    const stored = this.#texts.get(readInteger(id, 'sql_id'))
    if (stored !== undefined) return stored
    throw new ProtocolError(
      `the stream has no SQL text with the id ${String(id)}; store it first, and again after its stream has expired`,
    )
  }

  #store(id: number, sql: string): void {
    if (this.#texts.has(id)) throw new ProtocolError(`the sql_id ${id} is in use; close it first`)
    this.storedLength += sql.length
    if (this.#texts.set(id, sql).size <= storedCountMax && this.storedLength <= storedLengthMax)
      return
    const message = `a stream can store ${storedCountMax} SQL texts of ${storedLengthMax} characters in all; close some, or send the text with each statement`
    throw new ProtocolError(message, { status: 413, code: 'SQLITE_TOOBIG' })
  }

  #forget(id: number): void {
    this.storedLength -= this.#texts.get(id)?.length ?? 0
    this.#texts.delete(id)
  }
}

const answerOf = (
  outcome: StepOutcome | undefined,
  describe: (result: StepResult) => Json,
): Json =>
  isStepError(outcome) ? { error: errorOf(outcome) } : { result: describe(outcome ?? {}) }

function descriptionOf(text: string, result: StepResult): Json {
  const sql = classify(text)
  const isRunnable = sql.kind === 'read' || sql.kind === 'write'
  return {
    params: isRunnable ? sql.parameters.names.map((name) => ({ name })) : [],
    cols: columnsOf(result),
    is_explain: isRunnable && sql.verb === 'EXPLAIN',
    is_readonly: sql.kind !== 'write',
  }
}
