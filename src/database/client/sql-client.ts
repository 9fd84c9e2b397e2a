import { invalidArgument } from '../../base/values.js'
import type { AnyDefinition, MachineHandle } from '../../machine/handle.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import { Connection } from '../sessions/connection.js'
import { partitionOfHandle, processName, readSettingsOf } from '../sessions/handle-arguments.js'
import type { SqlReadOptions } from '../sessions/handle-arguments.js'
import { RemoteDatabase } from '../sessions/remote-database.js'
import { SharedState } from '../statements/session-state.js'
import type { SessionState } from '../statements/session-state.js'
import { isStepError } from '../statements/steps.js'
import type { Step, StepOutcome } from '../statements/steps.js'
import { asTransaction, beginStep, stepOf } from './client-steps.js'
import { ClientTransaction } from './client-transaction.js'
import type {
  SqlClient,
  SqlClientParameters,
  SqlClientStatement,
  SqlResultSet,
  SqlTransaction,
  SqlTransactionMode,
} from './client-types.js'
import { assertSucceeded, namedRows, resultSetOf, SqlClientError } from './result-set.js'
import type { RowFactory } from './result-set.js'

/** The options of `sqlClient`. */
export interface SqlClientOptions extends SqlReadOptions {
  /** The type in which rows have their integers. With `number`, one beyond 2^53 is a RangeError. Default: `number`. */
  readonly intMode?: 'number' | 'bigint' | 'string' | undefined
}

const optionNames = keysOf<SqlClientOptions>({ staleMs: 0, localTransactions: 0, intMode: 0 })

/** A client for Drizzle, Kysely and other libraries that take libSQL's: docs/guide/sql-libraries.md. It needs neither HTTP nor JSON.
 *  @param handle of a `defineDatabase` partition, from `node.replicate` or `client.machine`.
 *  @throws ERR_INVALID_ARGUMENT for anything else, and for an option. */
export function sqlClient(
  handle: MachineHandle<AnyDefinition>,
  options: SqlClientOptions = {},
): SqlClient {
  refuseUnknown('sqlClient', options, optionNames)
  const { intMode = 'number' } = options
  if (!['number', 'bigint', 'string'].includes(intMode))
    throw invalidArgument('intMode', intMode, "'number', 'bigint' or 'string'")
  return openClient(handle, options, namedRows(intMode))
}

/** @throws as `sqlClient`. */
export function openClient(
  handle: MachineHandle<AnyDefinition>,
  options: SqlReadOptions,
  makeRow: RowFactory,
): SqlClient {
  const settings = readSettingsOf(options, { localTransactions: true })
  return new DirectClient(
    new RemoteDatabase(partitionOfHandle(handle), settings, processName()),
    makeRow,
  )
}

/** Each call gets a connection of its own, so that calls do not wait for each other. */
class DirectClient implements SqlClient {
  readonly protocol = 'http'
  closed = false
  readonly #database: RemoteDatabase
  readonly #makeRow: RowFactory
  readonly #transactions = new Set<SqlTransaction>()
  /** As on a file, pragmas and counters last beyond their call. */
  #shared = new SharedState()

  constructor(database: RemoteDatabase, makeRow: RowFactory) {
    this.#database = database
    this.#makeRow = makeRow
  }

  async execute(statement: SqlClientStatement, args?: SqlClientParameters): Promise<SqlResultSet> {
    const [outcome] = await this.#run([stepOf(statement, args)])
    return resultSetOf(outcome, this.#makeRow)
  }

  async batch(
    statements: Parameters<SqlClient['batch']>[0],
    mode: SqlTransactionMode = 'deferred',
  ): Promise<SqlResultSet[]> {
    const steps = statements.map((each) => stepOf(each))
    return this.#resultsOf(await this.#run(asTransaction(steps, mode)))
  }

  async migrate(statements: readonly SqlClientStatement[]): Promise<SqlResultSet[]> {
    const steps = statements.map((each) => stepOf(each))
    const state = { ...this.#shared.current, areKeysOff: true }
    return this.#resultsOf(await this.#run(asTransaction(steps, 'deferred'), state))
  }

  async executeMultiple(script: string): Promise<void> {
    assertSucceeded(await this.#run(script))
  }

  async transaction(mode: SqlTransactionMode = 'write'): Promise<SqlTransaction> {
    const connection = this.#connect(this.#shared.current)
    assertSucceeded(await connection.run([beginStep(mode)]))
    const transaction: SqlTransaction = new ClientTransaction(
      connection,
      this.#shared,
      this.#makeRow,
      () => this.#transactions.delete(transaction),
    )
    this.#transactions.add(transaction)
    if (this.closed) transaction.close()
    return transaction
  }

  sync(): Promise<never> {
    const message = 'this client has no local copy to synchronize'
    return Promise.reject(new SqlClientError({ code: 'SYNC_NOT_SUPPORTED', message }))
  }

  close(): void {
    this.closed = true
    for (const transaction of this.#transactions) transaction.close()
  }

  reconnect(): void {
    this.close()
    this.closed = false
    this.#shared = new SharedState()
  }

  /** @param steps or a script. */
  async #run(
    steps: readonly Step[] | string,
    before = this.#shared.current,
  ): Promise<StepOutcome[]> {
    const connection = this.#connect(before)
    try {
      const outcomes = await (typeof steps === 'string'
        ? connection.runScript(steps)
        : connection.run(steps))
      if (connection.mode === 'autocommit' || outcomes.some(isStepError)) return outcomes
      // Its later statements would get other connections, and commit by themselves.
      const message =
        'a transaction cannot outlast the call that begins it, so it was rolled back; use transaction() or batch()'
      throw new SqlClientError({ code: 'SQLITE_MISUSE', message })
    } finally {
      this.#shared.merge(before, connection.state)
      if (!connection.isIdle) await connection.close()
    }
  }

  #connect(state: SessionState): Connection {
    if (!this.closed) return new Connection(this.#database, state)
    const message = 'the client was closed; call reconnect(), or create another'
    throw new SqlClientError({ code: 'CLIENT_CLOSED', message })
  }

  /** @param outcomes of the steps of `asTransaction`. */
  #resultsOf(outcomes: readonly StepOutcome[]): SqlResultSet[] {
    assertSucceeded(outcomes.slice(0, 1))
    const results = outcomes.slice(1, -2).map((each, at) => resultSetOf(each, this.#makeRow, at))
    assertSucceeded(outcomes.slice(-2, -1))
    return results
  }
}
