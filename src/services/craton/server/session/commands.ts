import type { AsOf, ClientStatement } from '../../sql/client-statement.js'
import { nameOf, readStatement, syntaxError } from '../../sql/client-statement.js'
import {
  fieldOf,
  frame,
  only,
  sqlError,
  text,
  throwIfFailed,
  typeOf,
  unsupported,
  valuesOf,
  warningFrame,
} from '../../sql/frames.js'
import type { Emit, Read } from '../../sql/reading.js'
import { setLocal, settingChanged } from '../../sql/reading.js'
import { literal, quote } from '../../sql/quoting.js'
import { is, splitAt } from '../../sql/tokens.js'
import type { SqlConnection } from '../tables/backend.js'
import type { Arguments, ReadOptions } from '../tables/query.js'
import { collect, withArguments } from '../tables/query.js'
import { Cursors } from './cursors.js'
import { readAssignment } from './set-statement.js'
import { refuseUnsettable, Settings } from './settings.js'
import { Transaction } from './transaction.js'

/** What a session needs of its node. */
export interface SessionParts {
  readonly connection: SqlConnection
  readonly read: (read: Read, options: ReadOptions, emit: Emit) => Promise<void>
  /** The position that an `AS OF` clause names with this value. */
  readonly positionOf: (unit: AsOf['unit'], value: string) => number
}

/** A statement of PREPARE. */
interface Prepared {
  readonly types: string
  readonly body: ClientStatement
  readonly asOf: AsOf | null
}

type Statement = Omit<Read, 'settings'>

const preparedMax = 10_000

/** Runs the statements of one session. Its state is kept here and sent along with each statement, so that sessions can share a database
 *  process and outlive its restart. */
export class Commands {
  readonly settings = new Settings()
  readonly transaction: Transaction
  readonly #parts: SessionParts
  readonly #cursors: Cursors
  readonly #prepared = new Map<string, Prepared>()
  /** The statements of Parse messages, which DEALLOCATE removes too. */
  readonly #parsed: Map<string, unknown>
  #running = new AbortController()

  constructor(parts: SessionParts, parsed: Map<string, unknown>) {
    this.#parts = parts
    this.#parsed = parsed
    this.#cursors = new Cursors(parts.connection)
    this.transaction = new Transaction(this.settings, this.#cursors, parts.connection)
  }

  /** Ends the statement that is under way, if there is one. */
  cancel(): void {
    this.#running.abort()
    this.#running = new AbortController()
  }

  /** Applies the startup parameters. @throws for one that would not be honoured. */
  async start(settings: readonly (readonly [string, string])[]): Promise<void> {
    for (const [name, value] of settings) await this.#assign(name, value, false)
    this.settings.keepAsStartup()
    await this.transaction.end(true)
  }

  async close(): Promise<void> {
    await this.#cursors.closeWhere(() => true)
    this.#parts.connection.close()
  }

  /** Runs a statement, or describes it when `bound.values` is null. */
  async run(statement: ClientStatement, bound: Arguments, emit: Emit): Promise<void> {
    this.transaction.refuseIfFailed(statement)
    const { command, tokens, sql } = statement
    if (command === 'select' || command === 'copy')
      return this.#select(
        { sql: this.#shown(statement) ?? sql, ...this.#bind(statement, bound) },
        emit,
        !is(tokens[0], 'show'),
      )
    if (command === 'execute') return this.#execute(statement, bound, emit)
    if (command === 'declare') return this.#declare(statement, bound, emit)
    if (command === 'fetch' || command === 'move') return this.#fetch(statement, bound, emit)
    if (statement.asOf !== null && command !== 'prepare')
      throw unsupported('AS OF belongs at the end of a query')
    if (bound.values !== null) await emit([frame('C', text(await this.#change(statement, emit)))])
  }

  /** Statements that return no rows. @returns the command tag. */
  async #change(statement: ClientStatement, emit: Emit): Promise<string> {
    const { command, tokens } = statement
    const isAll = is(tokens.at(-1), 'all')
    switch (command) {
      case 'set':
      case 'reset':
        await this.#set(statement, emit)
        return command.toUpperCase()
      case 'prepare':
        return this.#prepare(statement)
      case 'deallocate':
        return this.#deallocate(isAll ? null : nameOf(tokens.slice(1).at(-1)))
      case 'close': {
        const named = isAll ? null : this.#cursors.find(statement)
        await this.#cursors.closeWhere((cursor) => isAll || cursor === named)
        return isAll ? 'CLOSE CURSOR ALL' : 'CLOSE CURSOR'
      }
      case 'discard':
        if (isAll) await this.#discard()
        return `DISCARD ${nameOf(tokens[1]).toUpperCase()}`
      case 'lock':
        return this.#lock(statement)
      case 'unlisten':
        return 'UNLISTEN'
      default:
        return this.transaction.control(statement)
    }
  }

  #bind({ asOf }: Pick<ClientStatement, 'asOf'>, bound: Arguments): Omit<Statement, 'sql'> {
    return withArguments(asOf, bound, this.#parts.positionOf)
  }

  /** @param readsTables whether the statement must see the newest events, or those of its transaction. */
  async #select(statement: Statement, emit: Emit, readsTables = true): Promise<void> {
    const settings = this.settings.forDatabase
    const options = {
      isCurrent: readsTables,
      isPinned: readsTables && this.transaction.read(),
      timeoutMs: this.settings.milliseconds('statement_timeout'),
      signal: this.#running.signal,
    }
    const changes: Buffer[] = []
    await this.#parts.read({ ...statement, settings }, options, (messages) => {
      const isChange = (message: Buffer): boolean =>
        typeOf(message) === 'N' && fieldOf(message, 'C') === settingChanged
      changes.push(...messages.filter(isChange))
      return emit(messages.filter((message) => !isChange(message)))
    })
    for (const change of changes) {
      const [name, value, isLocal] = JSON.parse(fieldOf(change, 'M') ?? '') as unknown[]
      this.settings.set(String(name), String(value), isLocal === true)
    }
  }

  /** Runs a statement for the session's own use. @returns its first value. @throws its error. */
  async #ask(statement: Statement, readsTables: boolean): Promise<string> {
    const answer = await collect((emit) => this.#select(statement, emit, readsTables))
    throwIfFailed(answer)
    return only('D', answer).flatMap(valuesOf)[0] ?? ''
  }

  /** The query for a SHOW of something that only the session knows. */
  #shown({ tokens }: ClientStatement): string | undefined {
    if (!is(tokens[0], 'show')) return undefined
    const name = tokens
      .slice(1)
      .map(({ value }) => value)
      .join('_')
      .replace(/_level$/, '')
    if (name === 'transaction_isolation')
      return `SELECT ${literal(this.transaction.isolation)} AS ${name}`
    return name === 'client_encoding'
      ? `SELECT ${literal(this.settings.encoding.name)} AS ${name}`
      : undefined
  }

  async #set(statement: ClientStatement, emit: Emit): Promise<void> {
    const assignment = readAssignment(statement)
    if (assignment.kind === 'all') this.settings.resetAll()
    else if (assignment.kind === 'one') {
      const { name, value, isLocal } = assignment
      const known = name === 'client_encoding' ? 'UTF8' : undefined
      const given =
        value === null ? (this.settings.startupValue(name) ?? known) : known && value.value
      await this.#assign(name, given ?? statement, isLocal)
    } else if (assignment.kind === 'isolation') {
      if (this.transaction.status === 'I')
        await emit([
          warningFrame('SET TRANSACTION can only be used in transaction blocks', '25P01'),
        ])
      this.transaction.setIsolation(assignment.level)
    } else if (assignment.level !== undefined)
      this.settings.set('default_transaction_isolation', assignment.level, false)
  }

  /** PostgreSQL checks a value, and tells its canonical form. @param given the value, or the statement that sets it. */
  async #assign(name: string, given: string | ClientStatement, isLocal: boolean): Promise<void> {
    refuseUnsettable(name)
    if (typeof given === 'string' && ['client_encoding', 'application_name'].includes(name)) {
      this.settings.set(
        name,
        name === 'application_name' ? given.replace(/[^ -~]/g, '?').slice(0, 63) : given,
        isLocal,
      )
      return
    }
    const before = typeof given === 'string' ? setLocal(name, given) : given.sql
    const sql = `SELECT pg_catalog.current_setting(${literal(name)})`
    this.settings.set(name, await this.#ask({ before, sql, asOf: null }, false), isLocal)
  }

  async #prepare({ sql, tokens, asOf }: ClientStatement): Promise<string> {
    const name = nameOf(tokens[1])
    if (name === 'transaction' && tokens[2]?.kind === 'string')
      throw unsupported('two-phase commit is not supported')
    const [head = []] = splitAt(tokens, 'as')
    const keyword = tokens[head.length]
    const body = keyword === undefined ? undefined : readStatement(sql.slice(keyword.end))
    if (body?.command !== 'select') throw syntaxError(body?.tokens[0])
    if (this.#prepared.has(name))
      throw sqlError('42P05', `prepared statement "${name}" already exists`)
    if (this.#prepared.size >= preparedMax)
      throw sqlError(
        '54000',
        `a session may have ${preparedMax} prepared statements; deallocate some`,
      )
    const prepared = { types: sql.slice(tokens[1]?.end, keyword?.start), body, asOf }
    const isLiteral = asOf?.value.kind !== 'parameter'
    const bound = this.#bind({ asOf: isLiteral ? asOf : null }, {})
    await this.#ask({ ...bound, before: prepareSql(name, prepared), sql: 'SELECT' }, true)
    this.#prepared.set(name, prepared)
    return 'PREPARE'
  }

  #execute(statement: ClientStatement, bound: Arguments, emit: Emit): Promise<void> {
    const { sql, tokens } = statement
    const name = nameOf(tokens[1])
    const prepared = this.#prepared.get(name)
    if (prepared === undefined)
      throw sqlError('26000', `prepared statement "${name}" does not exist`)
    let asOf = statement.asOf ?? prepared.asOf
    if (asOf === prepared.asOf && asOf?.value.kind === 'parameter') {
      const [value, more] =
        splitAt(tokens.slice(3, -1), ',')[Number(asOf.value.value.slice(1)) - 1] ?? []
      if (value === undefined || more !== undefined)
        throw unsupported(`the argument for AS OF in "${name}" must be a literal`)
      asOf = { unit: asOf.unit, value }
    }
    return this.#select(
      { ...this.#bind({ asOf }, bound), before: prepareSql(name, prepared), sql },
      emit,
    )
  }

  #deallocate(name: string | null): string {
    if (name === null) {
      this.#prepared.clear()
      this.#parsed.clear()
      return 'DEALLOCATE ALL'
    }
    if (this.#prepared.delete(name) || this.#parsed.delete(name)) return 'DEALLOCATE'
    throw sqlError('26000', `prepared statement "${name}" does not exist`)
  }

  async #declare(statement: ClientStatement, bound: Arguments, emit: Emit): Promise<void> {
    const read = this.#bind(statement, bound)
    const { sql, alias, isHeld, keep } = this.#cursors.declare(statement, read.asOf)
    if (bound.values === null) return this.#select({ ...read, sql }, emit)
    if (!isHeld) this.transaction.requireBlock('DECLARE CURSOR')
    // A server computes the remaining rows of all held cursors at COMMIT, so for one position.
    const isMixed = this.transaction.heldCursors.some(({ asOf }) => asOf !== read.asOf)
    if (isHeld && isMixed && this.transaction.read())
      throw unsupported(
        'the cursors WITH HOLD of a REPEATABLE READ transaction need the same AS OF',
      )
    const answer = await collect((take) => this.#select({ ...read, sql, declares: alias }, take))
    const errors = only('E', answer)
    if (errors.length === 0) keep()
    await emit(errors.length === 0 ? answer : errors)
  }

  async #fetch(statement: ClientStatement, bound: Arguments, emit: Emit): Promise<void> {
    const { alias, asOf } = this.#cursors.find(statement)
    const sql = statement.sql.slice(0, statement.tokens.at(-1)?.start) + alias
    // Within a snapshot the server computes rows only as they are fetched.
    await this.#select({ ...bound, sql, asOf, fetches: alias }, emit, false)
  }

  async #discard(): Promise<void> {
    if (this.transaction.status !== 'I')
      throw sqlError('25001', 'DISCARD ALL cannot run inside a transaction block')
    await this.#cursors.closeWhere(() => true)
    this.#deallocate(null)
    this.settings.resetAll()
  }

  /** `pg_dump` locks tables against a change of their columns. A pinned transaction fails after one, so checking the names is enough. */
  async #lock({ sql, tokens }: ClientStatement): Promise<string> {
    this.transaction.requireBlock('LOCK TABLE')
    const [tables = [], mode = []] = splitAt(tokens.slice(is(tokens[1], 'table') ? 2 : 1), 'in')
    if (!is(mode[0], 'access') || !is(mode[1], 'share') || !this.transaction.read())
      throw unsupported(
        'tables can be locked only IN ACCESS SHARE MODE, in a REPEATABLE READ transaction',
      )
    const from = splitAt(tables, ',').map(
      (table) => `SELECT FROM ${sql.slice(table[0]?.start, table.at(-1)?.end)}`,
    )
    await this.#ask({ sql: `${from.join(' UNION ALL ')} LIMIT 0`, asOf: null }, true)
    return 'LOCK TABLE'
  }
}

/** A parameter of `AS OF` must occur in the statement to be one of its parameters. */
function prepareSql(name: string, { types, body, asOf }: Prepared): string {
  const type = asOf?.unit === 'position' ? 'bigint' : 'timestamptz'
  const query =
    asOf?.value.kind === 'parameter'
      ? `WITH "as of" AS (SELECT ${asOf.value.value}::${type}) SELECT * FROM (${body.sql}) AS query`
      : body.sql
  return `PREPARE ${quote(name)} ${types} AS ${query}`
}
