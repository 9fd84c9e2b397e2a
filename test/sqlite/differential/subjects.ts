/** A plain SQLite database and the two clients of a cluster, behind one interface. */
import type { SqlValue } from '../../../src/database/statements/steps.js'
import type { LibsqlConfig, SqlClient, SqlResultSet, SqlTransaction } from '../../../src/sqlite.js'
import { connect } from '../fixtures/driver.js'
import { withFunctions } from './calls.js'
import type { Call, Sql } from './calls.js'

interface Result {
  readonly columns: readonly string[]
  readonly rows: readonly (readonly string[])[]
  /** Its row count and the last row id, if it is an INSERT, UPDATE or DELETE. */
  readonly counters: string | null
}

interface Failure {
  readonly code: string
  readonly extendedCode: string
  readonly message: string
}

/** A script has no results, and neither has a call that fails. */
export interface Outcome {
  readonly results?: readonly Result[]
  readonly error?: Failure
}

export interface Subject {
  run(call: Call): Promise<Outcome>
}

const scriptOf = ({ statements }: Call): string => statements.map(({ sql }) => sql).join(';\n')

function resultOf(
  { sql }: Sql,
  columns: readonly string[],
  rows: readonly ArrayLike<unknown>[],
  counters: readonly unknown[],
): Result {
  const textOf = (value: unknown): string =>
    typeof value === 'object' && value !== null
      ? `x'${Buffer.from(value as ArrayBuffer).toString('hex')}'`
      : `${typeof value} ${String(value)}`
  return {
    columns,
    rows: rows.map((row) => Array.from(row, textOf)),
    counters: /^(INSERT|UPDATE|DELETE|WITH)/.test(sql) ? counters.join() : null,
  }
}

/** What the two drivers call these. */
interface DriverStatement {
  readonly reader?: boolean
  columns(): { name: string }[]
  raw?(): unknown
  safeIntegers?(): unknown
  setReturnArrays?(isOn: boolean): unknown
  setReadBigInts?(isOn: boolean): unknown
  all(...values: unknown[]): unknown[][]
  run(...values: unknown[]): unknown
}

/** `node:sqlite` gives only numbers. */
const codeNames: Readonly<Record<number, string>> = {
  ...{ 1: 'ERROR', 8: 'READONLY', 19: 'CONSTRAINT', 20: 'MISMATCH', 275: 'CONSTRAINT_CHECK' },
  ...{ 787: 'CONSTRAINT_FOREIGNKEY', 1299: 'CONSTRAINT_NOTNULL', 1555: 'CONSTRAINT_PRIMARYKEY' },
  ...{ 1811: 'CONSTRAINT_TRIGGER', 2067: 'CONSTRAINT_UNIQUE', 3091: 'CONSTRAINT_DATATYPE' },
}

/** The specification. It uses nothing of the engine. */
export class PlainSubject implements Subject {
  readonly #database
  #isInReadTransaction = false

  constructor(path = ':memory:') {
    this.#database = withFunctions(connect(path))
  }

  get isInTransaction(): boolean {
    const { inTransaction, isTransaction } = this.#database as unknown as Record<string, boolean>
    return inTransaction ?? isTransaction!
  }

  get isReadOnly(): boolean {
    return this.#isInReadTransaction || this.#rowsOf({ sql: 'PRAGMA query_only' })[0]![0] === 1n
  }

  run(call: Call): Promise<Outcome> {
    const isWrapped = call.kind === 'batch' && !this.isInTransaction
    try {
      if (isWrapped) this.#database.exec('BEGIN')
      const results = call.statements.map((each) => this.#runOne(each))
      if (isWrapped) this.#database.exec('COMMIT')
      return Promise.resolve(call.kind === 'script' ? {} : { results })
    } catch (error) {
      if (isWrapped) this.#rollBack()
      const { code, errcode, message } = error as Failure & { errcode?: number }
      const extendedCode =
        errcode === undefined ? code : `SQLITE_${codeNames[errcode] ?? `UNKNOWN_${errcode}`}`
      const primary = /^SQLITE_[A-Z]+/.exec(extendedCode)![0]
      return Promise.resolve({ error: { code: primary, extendedCode, message } })
    } finally {
      this.#isInReadTransaction &&= this.isInTransaction
    }
  }

  close(): void {
    this.#database.close()
  }

  #rollBack(): void {
    if (this.isInTransaction) this.#database.exec('ROLLBACK')
  }

  #runOne(given: Sql): Result {
    // Only libSQL has this form.
    const sql = given.sql.replace(/ READONLY$/, '')
    const isRefused = this.#isInReadTransaction && !sql.includes('query_only')
    const restoring = `PRAGMA query_only = ${String(this.#rowsOf({ sql: 'PRAGMA query_only' })[0]![0])}`
    const columns: string[] = []
    if (isRefused) this.#database.exec('PRAGMA query_only = ON')
    try {
      const rows = this.#rowsOf({ ...given, sql }, columns)
      this.#isInReadTransaction ||= sql !== given.sql
      const [counters] = this.#rowsOf({ sql: 'SELECT changes(), last_insert_rowid()' })
      return resultOf(given, columns, rows, counters!)
    } finally {
      if (isRefused) this.#database.exec(restoring)
    }
  }

  #rowsOf({ sql, values = [] }: Sql, columns: string[] = []): unknown[][] {
    const statement = this.#database.prepare(sql) as unknown as DriverStatement
    if (statement.reader === false) {
      statement.run(...values)
      return []
    }
    statement.raw?.()
    statement.safeIntegers?.()
    statement.setReturnArrays?.(true)
    statement.setReadBigInts?.(true)
    columns.push(...statement.columns().map(({ name }) => name))
    return statement.all(...values)
  }
}

export class ClientSubject implements Subject {
  readonly #client: SqlClient
  #transaction: SqlTransaction | null = null

  /** @param client reads integers as BigInts. */
  constructor(client: SqlClient) {
    this.#client = client
  }

  async run(call: Call): Promise<Outcome> {
    try {
      const sets = await this.#send(call)
      if (sets === null) return {}
      const results = sets.map(({ columns, rows, rowsAffected, lastInsertRowid }, at) =>
        resultOf(call.statements[at]!, columns, rows, [rowsAffected, lastInsertRowid]),
      )
      return { results }
    } catch (error) {
      const { code, extendedCode, message } = error as Failure
      return { error: { code, extendedCode, message: message.replace(`${code}: `, '') } }
    }
  }

  async #send(call: Call): Promise<readonly Omit<SqlResultSet, 'toJSON' | 'columnTypes'>[] | null> {
    const target = this.#transaction?.closed === false ? this.#transaction : this.#client
    const statements = call.statements.map(({ sql, values }) => ({ sql, args: values }))
    if (call.kind === 'script') return target.executeMultiple(scriptOf(call)).then(() => null)
    if (call.kind === 'batch') return target.batch(statements)
    const statement = statements[0]!
    if (target !== this.#client || !statement.sql.startsWith('BEGIN'))
      return [await target.execute(statement)]
    const mode = statement.sql.endsWith('READONLY') ? 'read' : 'write'
    this.#transaction = await this.#client.transaction(mode)
    return [{ columns: [], rows: [], rowsAffected: 0, lastInsertRowid: undefined }]
  }
}

interface HranaValue {
  readonly type: string
  readonly value?: string | number
  readonly base64?: string
}

interface HranaError {
  readonly code: string
  readonly extended_code?: string
  readonly message: string
}

interface HranaResult {
  readonly cols: { name: string }[]
  readonly rows: HranaValue[][]
  readonly affected_row_count: number
  readonly last_insert_rowid: string | null
}

interface HranaAnswer {
  readonly error?: HranaError
  readonly response?: {
    readonly is_autocommit?: boolean
    readonly result?: { step_results: HranaResult[]; step_errors: (HranaError | null)[] }
  }
}

export class HranaSubject implements Subject {
  readonly #config: LibsqlConfig
  readonly #keepsStream: boolean
  #baton: string | null = null
  #isInTransaction = false

  /** @param keepsStream false to open a stream for each call or transaction, as `@libsql/client` does. */
  constructor(config: LibsqlConfig, { keepsStream }: { readonly keepsStream: boolean }) {
    this.#config = config
    this.#keepsStream = keepsStream
  }

  async run(call: Call): Promise<Outcome> {
    const isWrapped = call.kind === 'batch' && !this.#isInTransaction
    const all = isWrapped
      ? [{ sql: 'BEGIN' }, ...call.statements, { sql: 'COMMIT' }]
      : call.statements
    const ok = (step: number): object => ({ type: 'ok', step })
    const steps: object[] = all.map(({ sql, values = [] }, at) => ({
      stmt: { sql, args: values.map(toHrana) },
      condition: at === 0 ? null : ok(at - 1),
    }))
    if (isWrapped)
      steps.push({
        stmt: { sql: 'ROLLBACK' },
        condition: { type: 'not', cond: ok(all.length - 1) },
      })
    const { error, response } = await this.#send(
      call.kind === 'script'
        ? { type: 'sequence', sql: scriptOf(call) }
        : { type: 'batch', batch: { steps } },
    )
    const failure = error ?? response?.result?.step_errors.find((each) => each !== null)
    if (failure) {
      const { code, extended_code: extendedCode = code, message } = failure
      return { error: { code, extendedCode, message } }
    }
    if (call.kind === 'script') return {}
    const results = call.statements.map((statement, at) => {
      const result = response!.result!.step_results[at + Number(isWrapped)]!
      return resultOf(
        statement,
        result.cols.map(({ name }) => name),
        result.rows.map((row) => row.map(fromHrana)),
        [result.affected_row_count, result.last_insert_rowid],
      )
    })
    return { results }
  }

  async #send(request: object): Promise<HranaAnswer> {
    const { url, fetch } = this.#config
    const body = JSON.stringify({
      baton: this.#baton,
      requests: [request, { type: 'get_autocommit' }],
    })
    // A real Request would take most of the time of a seed.
    const sent = { url: `${url}/v3/pipeline`, method: 'POST', text: () => Promise.resolve(body) }
    const { baton, results } = (await (await fetch(sent as Request)).json()) as {
      baton: string
      results: [HranaAnswer, HranaAnswer]
    }
    this.#isInTransaction = results[1].response?.is_autocommit === false
    this.#baton = this.#isInTransaction || this.#keepsStream ? baton : null
    return results[0]
  }
}

function toHrana(value: SqlValue): HranaValue {
  if (value === null) return { type: 'null' }
  if (typeof value === 'object')
    return { type: 'blob', base64: Buffer.from(value).toString('base64') }
  if (typeof value === 'bigint') return { type: 'integer', value: String(value) }
  return { type: typeof value === 'number' ? 'float' : 'text', value }
}

function fromHrana({ type, value, base64 }: HranaValue): unknown {
  if (type === 'blob') return Buffer.from(base64!, 'base64')
  return type === 'integer' ? BigInt(value!) : (value ?? null)
}
