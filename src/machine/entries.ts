/** The proposals and queries of a typed machine: docs/reference/machine-format.md.
 *
 *  A proposal:  0 format u8 = 1 | 1 time u48, little-endian | 7 seed, 16 bytes | 23 a list of tokens
 *  The leader writes time and seed. A query is a list of tokens alone. */
import { randomFillSync } from 'node:crypto'

import { ClustorError, messageOf } from '../base/errors.js'
import { isActivation } from './machine-code.js'
import type { Activation } from './machine-code.js'
import { packTokens, unpackTokens } from './tokens.js'
import type { Token } from './tokens.js'
import { readValue } from './value-reader.js'
import { UnsupportedValue, writeValue } from './value-writer.js'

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

export type Entry =
  | (CommandCall & { readonly kind: 'command'; readonly tokens: readonly Token[] })
  | (ActivationChange & { readonly kind: 'activation' })

const format = 1
const timeOffset = 1
const seedOffset = 7
const headerBytes = 23
/** Name, key and fence come before the input. */
const inputStart = 3
/** A command that recurses over its input must not exhaust the stack. */
const inputDepthMax = 100

/** @throws ERR_INVALID_ARGUMENT for an input that cannot be encoded. */
export const encodeCommand = ({ name, input, key, fence }: CommandCall): Uint8Array =>
  withHeader(writeInput([name, key, fence], name, input))

export const encodeActivation = (change: ActivationChange): Uint8Array =>
  withHeader(writeValue([null], change, 'activation'))

/** The bytes that tell one call from another under the same idempotency key. */
export const callBytes = (tokens: readonly Token[]): Buffer =>
  packTokens(tokens.toSpliced(1, inputStart - 1))

/** @throws ERR_COMMAND_INVALID */
export function decodeEntry(payload: Uint8Array): Entry {
  if (payload[0] !== format) throw notTyped('it has an unknown format')
  try {
    const tokens = unpackTokens(payload, headerBytes)
    const [name, key, fence] = tokens
    if (name === null) return readActivation(readValue(tokens, 1, payload.length))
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

/** Whether a payload is a command, as far as its first bytes tell. `decodeEntry` checks the rest. */
export function looksLikeCommand(payload: Uint8Array): boolean {
  const head = payload[headerBytes] ?? 0
  const nameHead = payload[headerBytes + (head === 0xdd ? 5 : head === 0xdc ? 3 : 1)]
  return payload[0] === format && nameHead !== undefined && nameHead !== 0xc0
}

const seeds = Buffer.alloc(4096)
let seedsUsed = seeds.length

/** Writes the time and a new random seed into a proposal. */
export function stampEntry(payload: Uint8Array, nowMs: number): void {
  if (payload.length < headerBytes) return
  if (seedsUsed === seeds.length) {
    randomFillSync(seeds)
    seedsUsed = 0
  }
  for (let at = timeOffset, rest = nowMs; at < seedOffset; at++, rest = Math.floor(rest / 256)) {
    payload[at] = rest % 256
  }
  for (let at = seedOffset; at < headerBytes; at++) payload[at] = seeds[seedsUsed++] ?? 0
}

export function timeOf(payload: Uint8Array): number {
  let timeMs = 0
  for (let at = seedOffset - 1; at >= timeOffset; at--) timeMs = timeMs * 256 + (payload[at] ?? 0)
  return timeMs
}

export const seedOf = (payload: Uint8Array): Uint8Array => payload.subarray(seedOffset, headerBytes)

/** @throws ERR_INVALID_ARGUMENT for an input that cannot be encoded. */
export const encodeQuery = (name: string, input: unknown): Uint8Array =>
  packTokens(writeInput([name], name, input))

/** The query for the partition's `Activation`. */
export const activationQuery: Uint8Array = Buffer.from(packTokens([null, null]))

/** @returns the name null for `activationQuery`. @throws ERR_COMMAND_INVALID */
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
    return writeValue(tokens, input, 'input', inputDepthMax)
  } catch (cause) {
    if (!(cause instanceof UnsupportedValue)) throw cause
    throw new ClustorError('ERR_INVALID_ARGUMENT', `${name}: ${cause.message}`, {
      fields: { name },
    })
  }
}

function withHeader(tokens: readonly Token[]): Uint8Array {
  const payload = packTokens(tokens, headerBytes)
  payload[0] = format
  for (let at = timeOffset; at < headerBytes; at++) payload[at] = 0
  return payload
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
