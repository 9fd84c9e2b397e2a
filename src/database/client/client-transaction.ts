import type { Connection } from '../sessions/connection.js'
import type { SessionState, SharedState } from '../statements/session-state.js'
import type { Step, StepOutcome } from '../statements/steps.js'
import { chained, stepOf } from './client-steps.js'
import type { SqlClientStatement, SqlResultSet, SqlTransaction } from './client-types.js'
import { assertSucceeded, resultSetOf, SqlClientError } from './result-set.js'
import type { RowFactory } from './result-set.js'

export class ClientTransaction implements SqlTransaction {
  readonly #connection: Connection
  readonly #shared: SharedState
  #mergedState: SessionState
  readonly #makeRow: RowFactory
  readonly #onEnd: () => void
  /** A connection runs one request at a time. */
  #last: Promise<unknown> = Promise.resolve()
  #isEnding = false

  /** @param connection has begun the transaction. */
  constructor(connection: Connection, shared: SharedState, makeRow: RowFactory, onEnd: () => void) {
    this.#shared = shared
    this.#mergedState = connection.state
    this.#connection = connection
    this.#makeRow = makeRow
    this.#onEnd = onEnd
  }

  get closed(): boolean {
    return this.#isEnding || this.#connection.mode === 'autocommit'
  }

  async execute(statement: SqlClientStatement): Promise<SqlResultSet> {
    const [outcome] = await this.#run([stepOf(statement)])
    return resultSetOf(outcome, this.#makeRow)
  }

  async batch(statements: readonly SqlClientStatement[]): Promise<SqlResultSet[]> {
    const outcomes = await this.#run(chained(statements.map((each) => stepOf(each))))
    return outcomes.map((outcome, at) => resultSetOf(outcome, this.#makeRow, at))
  }

  async executeMultiple(script: string): Promise<void> {
    assertSucceeded(await this.#run(script))
  }

  async commit(): Promise<void> {
    const [outcomes] = await Promise.all([this.#run([{ sql: 'COMMIT' }]), this.rollback()])
    assertSucceeded(outcomes)
  }

  async rollback(): Promise<void> {
    this.#isEnding = true
    this.#onEnd()
    await this.#inOrder(async () => {
      if (this.#connection.isIdle) return
      assertSucceeded(await this.#send([{ sql: 'ROLLBACK' }]))
    })
  }

  close(): void {
    this.rollback().catch(() => undefined)
  }

  /** @param steps or a script. */
  #run(steps: readonly Step[] | string): Promise<StepOutcome[]> {
    const wasEnding = this.#isEnding
    return this.#inOrder(() => {
      // An earlier call may have sent COMMIT or ROLLBACK as SQL, after which these steps would commit by themselves.
      if (!wasEnding && this.#connection.mode !== 'autocommit') return this.#send(steps)
      const message = 'the transaction has ended; begin another'
      throw new SqlClientError({ code: 'TRANSACTION_CLOSED', message })
    })
  }

  #send(steps: readonly Step[] | string): Promise<StepOutcome[]> {
    const connection = this.#connection
    return typeof steps === 'string' ? connection.runScript(steps) : connection.run(steps)
  }

  /** The client gets the state of the connection when the transaction has ended, so its other calls are not affected before. */
  readonly #afterCall = (): void => {
    const { isIdle, state } = this.#connection
    if (!isIdle) return
    this.#shared.merge(this.#mergedState, state)
    this.#mergedState = state
  }

  #inOrder<Value>(work: () => Promise<Value>): Promise<Value> {
    const result = this.#last.then(work)
    this.#last = result.then(this.#afterCall, this.#afterCall)
    return result
  }
}
