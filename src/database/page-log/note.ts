/** What a call has done, for people who read the log. Nothing executes it.
 *
 *  Its tokens are the call's name, its flags, and its idempotency key or null. For each writing statement follow its text, or the
 *  position of an earlier one with that text; its row count, null, or its negated error code; the count of its values; and those. */
import { isBytes } from '../../base/values.js'
import { unpackTokens } from '../../machine/codec/tokens.js'
import type { Token } from '../../machine/codec/tokens.js'
import type { Rules } from '../../machine/storage/rules.js'
import { failedOutcome } from '../../sqlite/driver/sql-errors.js'
import type { Runner, WriteCall, WriteInterceptor } from '../../sqlite/guard/write-scope.js'
import { loggedForm } from '../entries/logged-write.js'
import { fromToken, toToken } from '../entries/recorded-entry.js'
import { callHeadBytes, encodeCall, replyEndOf } from './entries.js'

export interface NoteHead {
  readonly name: string
  readonly key?: string | null | undefined
  readonly kind?: 'command' | 'timer' | 'task' | undefined
  readonly areKeysOff?: boolean | undefined
}

export interface NotedWrite {
  readonly statement: string
  readonly outcome: number | null
  readonly values: readonly unknown[]
}

export interface Note extends NoteHead {
  /** Null if they were left out. */
  readonly writes: readonly NotedWrite[] | null
}

const flags = { timer: 1, task: 2, keysOff: 4, omitted: 8 }
/** SQLITE_ERROR, with which SQLite ends a statement whose JavaScript function has thrown. */
const functionThrew = -1
/** Only so many earlier texts of a call are looked for. */
const textsMax = 32
/** What the name, the key and the frame of a note may take. */
export const noteHeadBytesMax = 1200
const nameLengthMax = 100

/** Runs the writing statements of one call, and notes them for as long as they fit. */
export class NoteTaker implements WriteInterceptor {
  #hasStatements = false
  /** They follow three places for the head. Null once they are left out. */
  #tokens: Token[] | null
  readonly #texts: string[] = []
  #bytesLeft: number

  /** @param bytesMax 0 notes no statement. */
  constructor(bytesMax: number) {
    this.#bytesLeft = bytesMax
    this.#tokens = bytesMax > 0 ? [null, null, null] : null
  }

  run(runner: Runner, rules: Rules, call: WriteCall): unknown {
    const { method, mode } = call
    const { sql, values } = loggedForm(call, rules)
    const statement = sql === call.statement.sql ? call.statement : runner.compile(sql)
    const given = statement.parameters.argumentsFor(values)
    this.#hasStatements ||= statement.control === null
    let result: unknown
    try {
      // A statement may fail after its last row, so all of them are read.
      result = runner.call(statement, method === 'run' ? method : 'all', mode, given)
    } catch (error) {
      this.#add(sql, failedOutcome(error) ?? functionThrew, values)
      throw error
    }
    const count = Array.isArray(result) ? result.length : (result as { changes: number }).changes
    this.#add(sql, statement.countsRows ? count : null, values)
    if (method === 'run' || method === 'all') return result
    return method === 'get' ? (result as unknown[])[0] : (result as unknown[]).values()
  }

  /** Notes SQL that ran without this. */
  addText(sql: string): void {
    this.#hasStatements = true
    this.#add(sql, null, [])
  }

  /** The payload of the call's entry. Its statements are left out unless it fits into `bytesMax`. */
  entry(head: NoteHead, nowMs: number, reply: Uint8Array, bytesMax: number): Uint8Array {
    const tokens = this.#tokens
    if (tokens !== null) {
      headTokens(head, 0).forEach((token, at) => (tokens[at] = token))
      const payload = encodeCall(nowMs, reply, tokens)
      if (payload.length <= bytesMax) return payload
    }
    return encodeCall(nowMs, reply, headTokens(head, this.#hasStatements ? flags.omitted : 0))
  }

  #add(sql: string, outcome: number | null, values: readonly unknown[]): void {
    const tokens = this.#tokens
    if (tokens === null) return
    const position = this.#texts.indexOf(sql)
    this.#bytesLeft -= 4 + (position < 0 ? sql.length : 0)
    this.#bytesLeft -= values.reduce(addValueBytes, 0)
    if (this.#bytesLeft < 0) {
      this.#tokens = null
      return
    }
    if (position < 0 && this.#texts.length < textsMax) this.#texts.push(sql)
    tokens.push(position < 0 ? toToken(sql) : position, outcome, values.length)
    // Values come in arrays of several element kinds, so V8 would allocate for each step of an iterator.
    for (let at = 0, { length } = values; at < length; at++) tokens.push(toToken(values[at]))
  }
}

const addValueBytes = (sum: number, value: unknown): number =>
  sum + (typeof value === 'string' || isBytes(value) ? value.length : 1)

/** The payload of a call that has written nothing of its own. */
export const plainEntry = (head: NoteHead, nowMs: number, reply: Uint8Array): Uint8Array =>
  encodeCall(nowMs, reply, headTokens(head, 0))

/** The payload of a call whose statements the engine has not seen. */
export const unnotedEntry = (head: NoteHead, nowMs: number, reply: Uint8Array): Uint8Array =>
  encodeCall(nowMs, reply, headTokens(head, flags.omitted))

function headTokens({ name, key = null, kind, areKeysOff }: NoteHead, more: number): Token[] {
  const kindFlag = kind === 'timer' ? flags.timer : kind === 'task' ? flags.task : 0
  const all = kindFlag | (areKeysOff === true ? flags.keysOff : 0) | more
  return [toToken(name.slice(0, nameLengthMax)), all, key]
}

/** @throws if it is not the payload of a call. */
export function decodeCall(payload: Uint8Array): Note & { readonly reply: Uint8Array } {
  const replyEnd = replyEndOf(payload, 0)
  const tokens = unpackTokens(payload, replyEnd)
  const [name = null, given, key] = tokens
  const has = (flag: number): boolean => (Number(given) & flag) !== 0
  const writes: NotedWrite[] = []
  const texts: string[] = []
  for (let at = 3; at < tokens.length;) {
    const [text = null, outcome, count] = tokens.slice(at, at + 3)
    const statement = String(typeof text === 'number' ? texts[text] : fromToken(text))
    if (typeof text !== 'number') texts.push(statement)
    const values = tokens.slice(at + 3, at + 3 + Number(count)).map(fromToken)
    writes.push({ statement, outcome: outcome as number | null, values })
    at += 3 + values.length
  }
  return {
    name: String(fromToken(name)),
    key: key as string | null,
    kind: has(flags.timer) ? 'timer' : has(flags.task) ? 'task' : 'command',
    areKeysOff: has(flags.keysOff),
    writes: has(flags.omitted) ? null : writes,
    reply: payload.subarray(callHeadBytes, replyEnd),
  }
}
