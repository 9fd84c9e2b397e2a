/** The entries that only the leader of a database creates: docs/reference/machine-format.md, "Databases". */
import { isBytes } from '../../base/values.js'
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import type { Token } from '../../machine/codec/tokens.js'
import { readValue } from '../../machine/codec/value-reader.js'
import { scalarToken, writeValue } from '../../machine/codec/value-writer.js'
import type { TimerChange } from '../../machine/metadata/timers.js'
import { encodeTask } from '../tasks/task-entry.js'
import type { Task, TaskEntry } from '../tasks/task-entry.js'
import type { FunctionResults, LoggedWrite } from './logged-write.js'
import { decodeOrInvalid } from '../../machine/entries/decode-any.js'
import type { AnyEntry } from '../../machine/entries/decode-any.js'
import { databaseFormat, decodeEntry, headerBytes } from '../../machine/entries/entries.js'
import { isDatabase } from '../../machine/metadata/machine-code.js'
import type { Activation } from '../../machine/metadata/machine-code.js'

/** What one call did on the leader. */
export interface RecordedCall {
  readonly kind: 'recorded'
  readonly name: string
  /** The index of the last entry that had taken effect when it ran. */
  readonly base: number
  readonly reply: Uint8Array
  readonly writes: readonly LoggedWrite[]
  readonly effects: RecordedEffects | null
}

export interface RecordedEffects {
  /** The idempotency key to remember, with the digest of the call. */
  readonly key?: { readonly key: string; readonly digest: Uint8Array }
  /** The key of the timer that has fired. */
  readonly fired?: string
  /** The leader's `DiskStore.engine`, if the previous write was run by another one. */
  readonly engine?: string
  readonly timers: readonly TimerChange[]
  readonly events: readonly Buffer[]
}

/** The effects as an entry has them. */
interface StoredEffects extends RecordedEffects {
  /** `LoggedWrite.results`, by the position of the write. */
  readonly results?: readonly (readonly [position: number, results: readonly FunctionResults[]])[]
}

function storedEffects({ writes, effects }: Omit<RecordedCall, 'kind'>): StoredEffects | null {
  if (writes.every((write) => write.results === undefined)) return effects
  const results = writes.flatMap((write, position) =>
    write.results === undefined ? [] : [[position, write.results] as const],
  )
  return { timers: [], events: [], ...effects, results }
}

/** @param proposal gives the time and the seed. */
export function encodeRecorded(call: Omit<RecordedCall, 'kind'>, proposal: Uint8Array): Uint8Array {
  const { name, base, reply, writes } = call
  const tokens: Token[] = [name, base, reply, toToken(storedEffects(call))]
  for (const { statement, outcome, check, isPortable, values } of writes) {
    // The sign of the token count tells the two forms apart.
    if (isPortable) tokens.push(-3 - values.length, toToken(statement), outcome, check)
    else tokens.push(2 + values.length, toToken(statement), outcome)
    for (const value of values) tokens.push(toToken(value))
  }
  const payload = packTokens(tokens, headerBytes)
  for (let at = 1; at < headerBytes; at++) payload[at] = proposal[at] ?? 0
  payload[0] = databaseFormat
  return payload
}

/** @param call gives the time and the seed. */
export function encodeWithoutKeys(call: Uint8Array): Uint8Array {
  const payload = encodeTask({ op: 'without-keys', call })
  payload.set(call.subarray(0, headerBytes))
  return payload
}

/** What a payload means under an activation. */
export function decodeAny(
  payload: Uint8Array,
  active: Activation,
): AnyEntry<RecordedCall | TaskEntry> {
  const isRecorded = payload[0] === databaseFormat && isDatabase(active)
  return decodeOrInvalid(payload, active, isRecorded ? decodeDatabaseEntry : decodeEntry)
}

export function decodeDatabaseEntry(payload: Uint8Array): RecordedCall | TaskEntry {
  const tokens = unpackTokens(payload, headerBytes)
  const [name, base, reply] = tokens as [string | null, number, Uint8Array]
  if (name === null) return { kind: 'task', task: readValue(tokens, 1, payload.length) as Task }
  const writes: LoggedWrite[] = []
  for (let at = 4; at < tokens.length;) {
    const count = tokens[at] as number
    const isPortable = count < 0
    const end = at + 1 + Math.abs(count)
    writes.push({
      statement: fromToken(tokens[at + 1] ?? null) as string | number,
      outcome: tokens[at + 2] as number | null,
      check: isPortable ? (tokens[at + 3] as number | null) : null,
      isPortable,
      values: tokens.slice(at + (isPortable ? 4 : 3), end).map(fromToken),
    })
    at = end
  }
  const effects = fromToken(tokens[3] ?? null) as StoredEffects | null
  for (const [position, results] of effects?.results ?? [])
    (writes[position] as LoggedWrite).results = results
  return { kind: 'recorded', name, base, reply, writes, effects }
}

/** A value that is more than one token is packed into bytes. */
export function toToken(value: unknown): Token {
  const token = scalarToken(value)
  return token === undefined ? packTokens(writeValue([], value, 'parameter')) : token
}

export function fromToken(token: Token): unknown {
  if (typeof token !== 'object' || token === null) return token
  return readValue(isBytes(token) ? unpackTokens(token) : [token], 0, token.length)
}
