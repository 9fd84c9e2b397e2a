import { CratonError } from '../../core/errors.js'
import {
  errorFrame,
  frame,
  frameHeadBytes,
  splitFrames,
  takeText,
  text,
  typeOf,
} from '../../sql/frames.js'
import type { WireQuery } from '../../sql/messages.js'
import { toCratonError } from '../cluster/replica.js'

/** Answers with messages of PostgreSQL's protocol. */
type Run = (query: WireQuery, signal: AbortSignal) => Promise<Buffer>

interface Prepared {
  readonly sql: string
  /** The end of the Parse message. */
  readonly types: Buffer
  readonly description: readonly Buffer[]
}

/** A statement that has run, with the rows that its client has not fetched. */
interface Portal {
  readonly description: readonly Buffer[]
  readonly rows: Buffer[]
  readonly end: readonly Buffer[]
}

const statementsMax = 10_000
const portalsMax = 100

/** One client of PostgreSQL's protocol, after its greeting. Its prepared statements and portals are kept here, so it outlives the process of
 *  its tables. Transactions are only acknowledged: every statement reads on its own, as with READ COMMITTED. */
export class Session {
  readonly #run: Run
  readonly #statements = new Map<string, Prepared>()
  readonly #portals = new Map<string, Portal>()
  #running = new AbortController()
  #isInTransaction = false
  /** After an error of the extended protocol everything is ignored up to the next Sync. */
  #isSkipping = false

  constructor(run: Run) {
    this.#run = run
  }

  /** Ends the statement that is under way, if there is one. */
  cancel(): void {
    this.#running.abort()
    this.#running = new AbortController()
  }

  /** The answer to one message. One call at a time. */
  async answer(message: Buffer): Promise<readonly Buffer[]> {
    const type = typeOf(message)
    if (type === 'S') return [this.ready()]
    if (this.#isSkipping) return []
    const answer = await this.#dispatch(type, message.subarray(frameHeadBytes)).catch(
      (error: unknown) => [errorFrame(toCratonError(error))],
    )
    for (const done of only('C', answer)) this.#noteCompleted(done)
    this.#isSkipping = only('E', answer).length > 0
    return type === 'Q' ? [...answer, this.ready()] : answer
  }

  ready(): Buffer {
    this.#isSkipping = false
    if (!this.#isInTransaction) this.#portals.clear()
    return frame('Z', Buffer.from(this.#isInTransaction ? 'T' : 'I'))
  }

  async #dispatch(type: string, body: Buffer): Promise<readonly Buffer[]> {
    const [name, rest] = takeText(body)
    // Describe and Close say by a letter before the name whether it is that of a statement or of a portal.
    const named: Map<string, Prepared | Portal> = name.startsWith('S')
      ? this.#statements
      : this.#portals
    switch (type) {
      case 'Q':
        return only('TDCIEN', await this.#ask({ kind: 'simple', sql: name }))
      case 'P':
        return this.#parse(name, ...takeText(rest))
      case 'B':
        return this.#bind(name, ...takeText(rest))
      case 'D':
        return find(named, name.slice(1)).description
      case 'E':
        return fetchRows(find(this.#portals, name), rest.readUInt32BE())
      case 'C':
        named.delete(name.slice(1))
        return [frame('3')]
      case 'H':
        return []
      default:
        throw new CratonError('invalid_request', `messages of type ${type} are not answered here`)
    }
  }

  async #parse(name: string, sql: string, types: Buffer): Promise<readonly Buffer[]> {
    const answer = await this.#ask({ kind: 'extended', sql, types, values: null })
    const [error] = only('E', answer)
    if (error !== undefined) return [error]
    const [parameters = frame('t', Buffer.alloc(2))] = only('t', answer)
    this.#statements.set(name, { sql, types, description: [parameters, columnsOf(answer)] })
    dropOldest(this.#statements, statementsMax)
    return [frame('1')]
  }

  async #bind(name: string, statement: string, values: Buffer): Promise<readonly Buffer[]> {
    const { sql, types } = find(this.#statements, statement)
    const answer = await this.#ask({ kind: 'extended', sql, types, values })
    const [error] = only('E', answer)
    if (error !== undefined) return [error]
    this.#portals.set(name, {
      description: [columnsOf(answer)],
      rows: only('D', answer),
      end: only('NCI', answer),
    })
    dropOldest(this.#portals, portalsMax)
    return [frame('2')]
  }

  async #ask(query: WireQuery): Promise<Buffer[]> {
    return splitFrames(await this.#run(query, this.#running.signal))
  }

  #noteCompleted(message: Buffer): void {
    const [tag] = takeText(message.subarray(frameHeadBytes))
    if (tag === 'BEGIN' || tag === 'START TRANSACTION') this.#isInTransaction = true
    if (tag === 'COMMIT' || tag === 'ROLLBACK') this.#isInTransaction = false
  }
}

/** What a client hears when it is let in. @param cancelKey eight bytes, which it shows to cancel a statement. */
export function welcome(cancelKey: Buffer): Buffer[] {
  const parameters = {
    server_version: '19.0 (craton)',
    server_encoding: 'UTF8',
    client_encoding: 'UTF8',
    DateStyle: 'ISO, MDY',
    IntervalStyle: 'postgres',
    TimeZone: 'UTC',
    integer_datetimes: 'on',
    standard_conforming_strings: 'on',
  }
  return [
    frame('R', Buffer.alloc(4)),
    ...Object.entries(parameters).map(([name, value]) => frame('S', text(name), text(value))),
    frame('K', cancelKey),
  ]
}

const only = (types: string, messages: readonly Buffer[]): Buffer[] =>
  messages.filter((message) => types.includes(typeOf(message)))

const columnsOf = (answer: readonly Buffer[]): Buffer => only('T', answer)[0] ?? frame('n')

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
