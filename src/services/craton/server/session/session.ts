import { CratonError } from '../../core/errors.js'
import type { ClientStatement } from '../../sql/client-statement.js'
import { readStatement, readStatements } from '../../sql/client-statement.js'
import {
  columnsOf,
  errorFrame,
  frame,
  frameHeadBytes,
  only,
  sqlError,
  text,
  typeOf,
  unsupported,
} from '../../sql/frames.js'
import { readBinding, writeBinding } from '../../sql/parameters.js'
import type { Emit } from '../../sql/reading.js'
import { toCratonError } from '../cluster/replica.js'
import type { Arguments } from '../tables/query.js'
import { collect } from '../tables/query.js'
import type { SessionParts } from './commands.js'
import { Commands } from './commands.js'
import { startupSettings } from './set-statement.js'

/** A statement of a Parse message. */
interface Parsed {
  /** undefined for an empty text. */
  readonly statement: ClientStatement | undefined
  /** The end of the Parse message. */
  readonly types: Buffer
  description?: readonly Buffer[]
  /** The columns that the client was told, by which it decodes rows. */
  told?: string
}

/** A statement that has run, with the rows that its client has not fetched. */
interface Portal {
  readonly description: Buffer
  readonly rows: Buffer[]
  readonly end: readonly Buffer[]
}

const statementsMax = 10_000
const portalsMax = 100

/** One client of PostgreSQL's protocol, after its greeting. Its prepared statements and portals are kept here, so it outlives the process of
 *  its tables. */
export class Session {
  readonly #commands: Commands
  readonly #send: Emit
  readonly #statements = new Map<string, Parsed>()
  readonly #portals = new Map<string, Portal>()
  /** After an error everything is ignored up to the next Sync, or the end of a simple query. */
  #isSkipping = false

  constructor(parts: SessionParts, send: Emit) {
    this.#commands = new Commands(parts, this.#statements)
    this.#send = send
  }

  /** How long the client may stay silent, and the error that ends the session then. */
  get idleLimit(): { readonly ms: number; readonly error: () => CratonError } {
    const [name, state] =
      this.#commands.transaction.status === 'I'
        ? ['idle_session_timeout', '57P05']
        : ['idle_in_transaction_session_timeout', '25P03']
    return {
      ms: this.#commands.settings.milliseconds(name),
      error: () => sqlError(state, `terminating connection due to ${name}`),
    }
  }

  /** Applies the startup parameters, and lets the client in. @param cancelKey eight bytes, which it shows to cancel a statement. */
  async start(
    parameters: ReadonlyMap<string, string>,
    version: string,
    cancelKey: Buffer,
  ): Promise<void> {
    await this.#commands.start(startupSettings(parameters))
    const fixed = {
      server_version: `${version} (craton)`,
      server_encoding: 'UTF8',
      integer_datetimes: 'on',
      standard_conforming_strings: 'on',
    }
    await this.#send([
      frame('R', Buffer.alloc(4)),
      ...Object.entries(fixed).map(([name, value]) => frame('S', text(name), text(value))),
      frame('K', cancelKey),
    ])
    await this.#ready()
  }

  cancel(): void {
    this.#commands.cancel()
  }

  close(): Promise<void> {
    return this.#commands.close()
  }

  /** Answers one message. One call at a time. */
  async answer(message: Buffer): Promise<void> {
    const type = typeOf(message)
    if (type !== 'S' && this.#isSkipping) return
    if (type !== 'S') {
      await this.#dispatch(type, message.subarray(frameHeadBytes)).catch((error: unknown) =>
        this.#emit([errorFrame(toCratonError(error))]),
      )
      if (this.#isSkipping) await this.#commands.transaction.fail()
    }
    if (type === 'S' || type === 'Q') await this.#ready()
  }

  /** Sends messages in the client's encoding, up to the first error. */
  readonly #emit = async (messages: readonly Buffer[]): Promise<void> => {
    const { encoding } = this.#commands.settings
    const converted: Buffer[] = []
    for (const message of messages) {
      if (this.#isSkipping) break
      try {
        converted.push(encoding.convert(message))
        this.#isSkipping = typeOf(message) === 'E'
      } catch (error) {
        converted.push(errorFrame(toCratonError(error)))
        this.#isSkipping = true
      }
    }
    await this.#send(converted)
  }

  async #ready(): Promise<void> {
    const { settings, transaction } = this.#commands
    this.#isSkipping = false
    if (transaction.status === 'I') {
      this.#portals.clear()
      await transaction.end(true)
    }
    await this.#emit([...settings.changes(), frame('Z', Buffer.from(transaction.status))])
  }

  async #dispatch(type: string, body: Buffer): Promise<void> {
    if (type === 'H') return
    if (!'QPBDEC'.includes(type))
      throw new CratonError('invalid_request', `messages of type ${type} are not answered here`)
    const [name, rest] = this.#takeText(body)
    // Describe and Close say by a letter before the name whether it is that of a statement or of a portal.
    const isStatement = name.startsWith('S')
    if (type === 'Q') return this.#query(name)
    if (type === 'P') return this.#parse(name, ...this.#takeText(rest))
    if (type === 'B') return this.#bind(name, ...this.#takeText(rest))
    if (type === 'E') return this.#emit(fetchRows(find(this.#portals, name), rest.readUInt32BE()))
    if (type === 'C') {
      ;(isStatement ? this.#statements : this.#portals).delete(name.slice(1))
      return this.#emit([frame('3')])
    }
    if (!isStatement) return this.#emit([find(this.#portals, name.slice(1)).description])
    const parsed = find(this.#statements, name.slice(1))
    const description = await this.#describe(parsed)
    parsed.told = signatureOf(description)
    return this.#emit(description)
  }

  async #query(sql: string): Promise<void> {
    const statements = readStatements(sql)
    if (statements.length === 0) await this.#emit([frame('I')])
    for (const statement of statements) {
      if (!this.#isSkipping) await this.#commands.run(statement, {}, this.#emit)
    }
  }

  /** The unnamed statement is bound at once, and reports its errors then. */
  async #parse(name: string, sql: string, types: Buffer): Promise<void> {
    const parsed: Parsed = { statement: readStatement(sql), types }
    const errors = name === '' ? [] : only('E', await this.#describe(parsed))
    if (errors.length > 0) return this.#emit(errors)
    this.#statements.set(name, parsed)
    dropOldest(this.#statements, statementsMax)
    return this.#emit([frame('1')])
  }

  async #describe(parsed: Parsed): Promise<readonly Buffer[]> {
    if (parsed.description !== undefined) return parsed.description
    const answer = await this.#run(parsed, null)
    if (only('E', answer).length > 0) return only('E', answer)
    parsed.description = [
      only('t', answer)[0] ?? frame('t', Buffer.alloc(2)),
      descriptionOf(answer),
    ]
    return parsed.description
  }

  async #bind(name: string, statement: string, values: Buffer): Promise<void> {
    const parsed = find(this.#statements, statement)
    const answer = await this.#run(parsed, this.#inUtf8(values))
    if (only('E', answer).length > 0) return this.#emit(only('NE', answer))
    if (parsed.told !== undefined && parsed.told !== signatureOf(answer))
      throw unsupported('cached plan must not change result type')
    this.#portals.set(name, {
      description: descriptionOf(answer),
      rows: only('D', answer),
      end: only('NHdcCI', answer),
    })
    dropOldest(this.#portals, portalsMax)
    return this.#emit([frame('2')])
  }

  async #run({ statement, types }: Parsed, values: Buffer | null): Promise<Buffer[]> {
    if (statement === undefined) return [frame('I')]
    const bound: Arguments = { types, values }
    return collect((emit) => this.#commands.run(statement, bound, emit))
  }

  #inUtf8(values: Buffer): Buffer {
    const { encoding } = this.#commands.settings
    const binding = readBinding(values)
    if (!encoding.converts) return values
    const parameters = binding.parameters.map(({ isBinary, bytes }) => {
      if (isBinary) throw encoding.binaryRefused()
      return { isBinary, bytes: bytes === null ? null : Buffer.from(encoding.decode(bytes)) }
    })
    return writeBinding({ ...binding, parameters })
  }

  #takeText(bytes: Buffer): [value: string, rest: Buffer] {
    const end = bytes.indexOf(0)
    if (end < 0) throw new CratonError('invalid_request', 'a text in a message has no end')
    return [
      this.#commands.settings.encoding.decode(bytes.subarray(0, end)),
      bytes.subarray(end + 1),
    ]
  }
}

const descriptionOf = (answer: readonly Buffer[]): Buffer => only('T', answer)[0] ?? frame('n')

/** The numbers of types that a migration made differ after a rebuild. */
const signatureOf = (answer: readonly Buffer[]): string =>
  columnsOf(only('T', answer)[0])
    .map(({ name, type }) => `${name} ${Math.min(type, 16_384)}`)
    .join()

/** @param count 0: all. */
function fetchRows({ rows, end }: Portal, count: number): Buffer[] {
  const fetched = rows.splice(0, count === 0 ? rows.length : count)
  return fetched.concat(rows.length > 0 ? [frame('s')] : end)
}

function find<Value>(named: ReadonlyMap<string, Value>, name: string): Value {
  const found = named.get(name)
  if (found !== undefined) return found
  throw new CratonError('not_found', `there is no statement or portal "${name}"`, {
    sqlstate: '26000',
  })
}

function dropOldest(named: Map<string, unknown>, max: number): void {
  const [oldest = ''] = named.keys()
  if (named.size > max) named.delete(oldest)
}
