/** The proposals and queries of a typed machine: docs/reference/machine-format.md.
 *
 *  A proposal:  0 format u8 = 1 | 1 time u48, little-endian | 7 seed, 16 bytes | 23 a list of tokens
 *  The leader writes time and seed. With a storage it also sets the format to 2 and appends a `ResultCheck`: count u32, hash u32.
 *  A query is a list of tokens alone. */
import { randomFillSync } from 'node:crypto'

import { ClustorError, messageOf } from '../../base/errors.js'
import { readUint32, writeUint32, writeUint64 } from '../../base/integers.js'
import { invalidArgument } from '../../base/values.js'
import { bodyBytesMax } from '../../transport/wire/frame-types.js'
import { packTokens, unpackTokens } from '../codec/tokens.js'
import type { Token } from '../codec/tokens.js'
import { readValue } from '../codec/value-reader.js'
import { UnsupportedValue, ValueTooLarge, writeValue } from '../codec/value-writer.js'
import { isActivation } from '../metadata/machine-code.js'
import type { Activation } from '../metadata/machine-code.js'
import type { ResultCheck } from '../metadata/result-chain.js'
import type { TimerId } from '../metadata/timers.js'
import { isOpenDispute, isVerdict } from '../metadata/verdict.js'
import type { OpenDispute, Verdict } from '../metadata/verdict.js'
import { rulesOf } from '../storage/rules.js'
import type { Rules } from '../storage/rules.js'

/** The `kind` of every typed machine. */
export const typedKind = 'typed'

/** A call of a command. */
export interface CommandCall {
  readonly name: string
  readonly input: unknown
  readonly key: string | null
  /** The only term in which it may be applied; 0 for any. */
  readonly fence: number
}

/** Changes what a partition runs, unless another change came first. */
export interface ActivationChange {
  readonly from: Activation
  readonly to: Activation
}

export type CommandEntry = CommandCall & {
  readonly kind: 'command'
  readonly tokens: readonly Token[]
}

/** What the leader of a partition with a storage proposes by itself. */
export type EngineEntry =
  | { readonly kind: 'timer'; readonly timer: TimerId }
  | { readonly kind: 'check' }
  | { readonly kind: 'verdict'; readonly verdict: Verdict | OpenDispute }

export type Entry =
  CommandEntry | EngineEntry | (ActivationChange & { readonly kind: 'activation' })

/** A reader's query, and the digest of the last reply that it has. */
export interface LivePoll {
  readonly request: Uint8Array
  readonly digest: string | null
}

/** What a handle asks besides the user's queries. */
export type EngineQuery =
  | { readonly kind: 'timed'; readonly request: Uint8Array; readonly timeoutMs: number }
  | { readonly kind: 'events'; readonly after: number | null }
  | {
      readonly kind: 'wait'
      readonly of: 'state' | 'events'
      readonly seen: number | null
      readonly live?: LivePoll
    }

const format = 1
const checkedFormat = 2
/** See recorded-entry.ts. */
export const databaseFormat = 3
/** A library's statements. The leader runs them, and logs what they wrote. */
export const statementsFormat = 4
/** Where the log carries pages: what a call has returned, and a part of what it has changed. Only a leader creates them. */
export const callFormat = 5
export const partFormat = 6
const checkBytes = 8
const keyLengthMax = 256
const timeOffset = 1
const seedOffset = 7
export const headerBytes = 23
/** Name, key and fence come before the input. */
const inputStart = 3
/** A command that recurses over its input must not exhaust the stack. */
export const inputDepthMax = 100
const inputLimits = { depthMax: inputDepthMax, bytesMax: bodyBytesMax }

/** @throws ERR_INVALID_ARGUMENT for an input that cannot be encoded. */
export const encodeCommand = ({ name, input, key, fence }: CommandCall): Uint8Array =>
  withHeader(writeInput([name, key, fence], name, input))

export const encodeActivation = (change: ActivationChange): Uint8Array =>
  withHeader(writeValue([null], change, 'activation'))

export const encodeEngineEntry = (entry: EngineEntry): Uint8Array =>
  withHeader(writeValue([null], entry, 'entry'))

/** An idempotency key, or the key of a timer. @throws ERR_INVALID_ARGUMENT */
export function checkedKey(name: string, key: unknown): string {
  // In a pattern with the flag u, only an unpaired surrogate is of the category Cs.
  const isText = typeof key === 'string' && !/\p{Cs}/u.test(key)
  if (isText && key !== '' && key.length <= keyLengthMax) return key
  throw invalidArgument(name, key, `text of 1 to ${keyLengthMax} characters`)
}

/** Appends a check to the proposal `bytes[start, end)` if it fits, or replaces one that its proposer has supplied.
 *  @returns the new end. */
export function appendCheck(
  bytes: Uint8Array,
  start: number,
  end: number,
  endMax: number,
  { count, hash }: ResultCheck,
): number {
  const at = bytes[start] === checkedFormat ? end - checkBytes : end
  const isKnown = bytes[start] === format || bytes[start] === checkedFormat
  if (!isKnown || at - start < headerBytes || at + checkBytes > endMax) return end
  bytes[start] = checkedFormat
  writeUint32(bytes, at, count)
  writeUint32(bytes, at + 4, hash)
  return at + checkBytes
}

/** Reads the result check of a payload that `decodeEntry` accepts. */
export function checkOf(payload: Uint8Array): ResultCheck | null {
  if (payload[0] !== checkedFormat) return null
  const end = endOfTokens(payload)
  return { count: readUint32(payload, end), hash: readUint32(payload, end + 4) }
}

const endOfTokens = (payload: Uint8Array): number =>
  payload.length - (payload[0] === checkedFormat ? checkBytes : 0)

/** The bytes that tell one call from another under the same idempotency key. */
export const callBytes = (tokens: readonly Token[]): Buffer =>
  packTokens(tokens.toSpliced(1, inputStart - 1))

/** @param active without a storage, only what earlier releases accept is an entry. @throws ERR_COMMAND_INVALID */
export function decodeEntry(
  payload: Uint8Array,
  active: Pick<Activation, 'storage' | 'rules'>,
): Entry {
  const hasStorage = active.storage !== undefined
  const isChecked = hasStorage && payload[0] === checkedFormat
  if (payload[0] !== format && !isChecked) throw notTyped('it has an unknown format')
  try {
    const tokens = unpackTokens(payload, headerBytes, Math.max(0, endOfTokens(payload)))
    const [name, key, fence] = tokens
    if (name === null) {
      const value = readValue(tokens, 1, payload.length)
      return hasStorage && isEngineEntry(value, rulesOf(active)) ? value : readActivation(value)
    }
    const isKey = key === null || typeof key === 'string'
    if (typeof name !== 'string' || !isKey || typeof fence !== 'number') {
      throw new TypeError('its name, key or fence is missing')
    }
    const input = readValue(tokens, inputStart, payload.length)
    return { kind: 'command', name, key, fence, input, tokens }
  } catch (cause) {
    throw notTyped(messageOf(cause))
  }
}

/** Whether `bytes[start, end)` is a command, as far as its first bytes tell. `decodeEntry` checks the rest. */
export function looksLikeCommand(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  const head = bytes[start + headerBytes] ?? 0
  const nameAt = start + headerBytes + (head === 0xdd ? 5 : head === 0xdc ? 3 : 1)
  return nameAt < end && bytes[start] === format && bytes[nameAt] !== 0xc0
}

const seeds = Buffer.alloc(4096)
let seedsUsed = seeds.length

/** Writes the time and a new random seed into the proposal `bytes[start, end)`. */
export function stampEntry(bytes: Uint8Array, nowMs: number, start = 0, end = bytes.length): void {
  if (end - start < headerBytes) return
  if (seedsUsed === seeds.length) {
    randomFillSync(seeds)
    seedsUsed = 0
  }
  // The time has six bytes; the seed overwrites the other two.
  writeUint64(bytes, start + timeOffset, nowMs)
  for (let at = seedOffset; at < headerBytes; at++) bytes[start + at] = seeds[seedsUsed++] ?? 0
}

export function timeOf(payload: Uint8Array): number {
  let timeMs = 0
  for (let at = seedOffset - 1; at >= timeOffset; at--) timeMs = timeMs * 256 + (payload[at] ?? 0)
  return timeMs
}

export const seedOf = (payload: Uint8Array): Uint8Array => payload.subarray(seedOffset, headerBytes)

/** A copy of the seed, as signed little-endian words. */
export const seedWordsOf = (payload: Uint8Array): number[] => [
  readUint32(payload, seedOffset) | 0,
  readUint32(payload, seedOffset + 4) | 0,
  readUint32(payload, seedOffset + 8) | 0,
  readUint32(payload, seedOffset + 12) | 0,
]

/** @throws ERR_INVALID_ARGUMENT for an input that cannot be encoded. */
export const encodeQuery = (name: string, input: unknown): Uint8Array =>
  packTokens(writeInput([name], name, input))

/** The query for the partition's `Activation`. */
export const activationQuery: Uint8Array = Buffer.from(packTokens([null, null]))

export const encodeEngineQuery = (query: EngineQuery): Uint8Array =>
  packTokens(writeValue([null], query, 'query'))

/** @returns the name null for `activationQuery` and an `EngineQuery`. @throws ERR_COMMAND_INVALID */
export function decodeQuery(request: Uint8Array): { name: string | null; input: unknown } {
  try {
    const tokens = unpackTokens(request)
    const [name] = tokens
    if (name !== null && typeof name !== 'string') throw new TypeError('its name is missing')
    return { name, input: readValue(tokens, 1, request.length) }
  } catch (cause) {
    throw notTyped(messageOf(cause))
  }
}

function writeInput(tokens: Token[], name: string, input: unknown): Token[] {
  try {
    return writeValue(tokens, input, 'input', inputLimits)
  } catch (cause) {
    if (!(cause instanceof UnsupportedValue || cause instanceof ValueTooLarge)) throw cause
    const code = cause instanceof ValueTooLarge ? 'ERR_TOO_LARGE' : 'ERR_INVALID_ARGUMENT'
    throw new ClustorError(code, `${name}: ${cause.message}`, { fields: { name } })
  }
}

function withHeader(tokens: readonly Token[]): Uint8Array {
  const payload = packTokens(tokens, headerBytes)
  payload[0] = format
  for (let at = timeOffset; at < headerBytes; at++) payload[at] = 0
  return payload
}

function isEngineEntry(value: unknown, rules: Rules): value is EngineEntry {
  const { kind, timer } = (value ?? {}) as { kind?: unknown; timer?: Partial<TimerId> | null }
  if (kind === 'verdict') {
    const { verdict } = value as Record<string, unknown>
    return (
      rules.hasVerdicts && (isVerdict(verdict) || (rules.recordsDisputes && isOpenDispute(verdict)))
    )
  }
  return kind === 'check' || (kind === 'timer' && typeof timer?.key === 'string')
}

function readActivation(value: unknown): Entry {
  const { from, to } = value as Partial<ActivationChange>
  if (isActivation(from) && isActivation(to)) return { kind: 'activation', from, to }
  throw new TypeError('it is not a valid activation')
}

const notTyped = (reason: string): ClustorError =>
  new ClustorError(
    'ERR_COMMAND_INVALID',
    `the typed state machine cannot read the request: ${reason}; call it through node.replicate or client.machine`,
  )
