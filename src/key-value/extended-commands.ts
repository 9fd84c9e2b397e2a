/** The commands behind the gate `transactions`, and their outcomes (docs/reference/key-value-format.md). A command is two marker bytes
 *  and a MessagePack array. MessagePack never uses the first marker, so no earlier release takes these bytes for a command of its own. */
import { ClustorError } from '../base/errors.js'
import { assertNever } from '../base/invariant.js'
import { isPosition } from '../base/values.js'
import { isKey, isValue, packArray, unpackArray } from './codec.js'
import type { KeyValueRow } from './codec.js'

// These limits are part of the replicated rules: every replica must decide alike.
/** Most comparisons of a transaction, and most operations of each of its branches. */
export const operationsMax = 128
/** Most bytes of a transaction, and of the values that it reads: either fits a wire frame. */
export const transactionBytesMax = 2 * 1024 * 1024
/** Most keys of one lease: their deletion is one version, which a watch gets in one answer. */
export const leaseKeysMax = 1_000
export const ttlMsMin = 100
export const ttlMsMax = 10 * 365 * 86_400_000
/** Leaves room for the ticket number in the key of a lock. */
export const queuePrefixBytesMax = 1_000

export const operators = ['=', '!=', '<', '>'] as const
export type Operator = (typeof operators)[number]

/** A shared lease has the id that `leaseIdOf` gives; the TTL of a single key is a lease named by that key. */
export type LeaseName = number | string

export interface Comparison {
  readonly key: string
  readonly operator: Operator
  /** A version, or a value. */
  readonly operand: number | Uint8Array
}

export interface PutStep {
  readonly kind: 'put'
  readonly key: string
  readonly value: Uint8Array
  /** 0 for none; at most one of these two is set. */
  readonly ttlMs: number
  readonly lease: number
}

export type Step = PutStep | { readonly kind: 'delete' | 'get'; readonly key: string }

export interface TransactionCommand {
  readonly kind: 'transaction'
  readonly comparisons: readonly Comparison[]
  readonly success: readonly Step[]
  readonly failure: readonly Step[]
}

/** A lease to end, unless it was renewed after the entry `renewed`. */
export type DueLease = readonly [name: LeaseName, renewed: number]

export type ExtendedCommand =
  | TransactionCommand
  | { readonly kind: 'grant'; readonly ttlMs: number }
  | { readonly kind: 'renew' | 'revoke'; readonly lease: number }
  /** Grants a lease and puts its key at the end of a queue, in one entry. */
  | {
      readonly kind: 'enqueue'
      readonly prefix: string
      readonly value: Uint8Array
      readonly ttlMs: number
    }
  | { readonly kind: 'expire'; readonly leases: readonly DueLease[] }
  /** One checkpoint period has passed since the checkpoint with this number was applied. */
  | { readonly kind: 'checkpoint'; readonly previous: number }

/** What one operation of a transaction did. */
export interface OperationResult {
  /** The key that the operation read, wrote or deleted. */
  readonly key: string
  /** The key's version before the operation; 0: it did not exist. */
  readonly previousVersion: number
  /** The key's version after the operation; 0: it does not exist. */
  readonly version: number
  /** What a `get` found; null for a missing key and for other operations. */
  readonly value: KeyValueRow['value'] | null
}

const statuses = ['done', 'compare-failed', 'no-lease', 'lease-full', 'too-large'] as const

/** What a command did. Only `done` and `compare-failed` can have changed anything. */
export interface CommandOutcome {
  readonly status: (typeof statuses)[number]
  /** The index of the entry. */
  readonly version: number
  /** The lease that a refusal is about, or the TTL of a renewed one. */
  readonly detail?: number
  /** The versions that the compared keys had. */
  readonly compared?: readonly number[]
  readonly results?: readonly OperationResult[]
}

const marker = Uint8Array.of(0xc1, 0x02)
const kinds = [
  'transaction',
  'grant',
  'renew',
  'revoke',
  'enqueue',
  'expire',
  'checkpoint',
] as const
const stepKinds = ['put', 'delete', 'get'] as const

export const isExtended = (bytes: Uint8Array): boolean => bytes[0] === 0xc1

export const isTtl = (value: unknown): value is number =>
  isPosition(value) && value >= ttlMsMin && value <= ttlMsMax

export const isLeaseName = (value: unknown): value is LeaseName => isPosition(value) || isKey(value)

/** The key of a place in a queue. Keys sort in the order of their tickets. */
export const ticketKey = (prefix: string, ticket: number): string =>
  prefix + String(ticket).padStart(16, '0')

/** @throws ERR_TOO_LARGE over transactionBytesMax. */
export function encodeExtendedCommand(command: ExtendedCommand): Uint8Array {
  const body = packArray([kinds.indexOf(command.kind), ...fieldsOf(command)])
  const bytes = Buffer.concat([marker, body])
  if (bytes.length <= transactionBytesMax) return bytes
  const message = `the transaction has ${bytes.length} bytes, at most ${transactionBytesMax} are allowed; split it`
  throw new ClustorError('ERR_TOO_LARGE', message, { fields: { limitBytes: transactionBytesMax } })
}

function fieldsOf(command: ExtendedCommand): readonly unknown[] {
  switch (command.kind) {
    case 'transaction':
      return [
        command.comparisons.map((each) => [
          each.key,
          operators.indexOf(each.operator),
          each.operand,
        ]),
        command.success.map(stepFields),
        command.failure.map(stepFields),
      ]
    case 'grant':
      return [command.ttlMs]
    case 'renew':
    case 'revoke':
      return [command.lease]
    case 'enqueue':
      return [command.prefix, command.value, command.ttlMs]
    case 'expire':
      return [command.leases]
    case 'checkpoint':
      return [command.previous]
    default:
      return assertNever(command)
  }
}

function stepFields(step: Step): readonly unknown[] {
  const head = [stepKinds.indexOf(step.kind), step.key]
  return step.kind === 'put' ? [...head, step.value, step.ttlMs, step.lease] : head
}

/** @returns null when the bytes are no valid command: a machine must answer that, not throw. */
export function decodeExtendedCommand(bytes: Uint8Array): ExtendedCommand | null {
  if (!isExtended(bytes) || bytes[1] !== marker[1]) return null
  if (bytes.length > transactionBytesMax) return null
  const [tag, first, second, third] = unpackArray(bytes.subarray(marker.length))
  const kind = choiceAt(kinds, tag)
  switch (kind) {
    case 'transaction':
      return decodeTransaction(first, second, third)
    case 'grant':
      return isTtl(first) ? { kind, ttlMs: first } : null
    case 'renew':
    case 'revoke':
      return isPosition(first) ? { kind, lease: first } : null
    case 'enqueue':
      if (!isKey(first) || Buffer.byteLength(first) > queuePrefixBytesMax) return null
      return isValue(second) && isTtl(third)
        ? { kind, prefix: first, value: second, ttlMs: third }
        : null
    case 'expire': {
      const leases = decodeList(first, decodeDueLease, leaseKeysMax)
      return leases && { kind, leases }
    }
    case 'checkpoint':
      return isPosition(first) ? { kind, previous: first } : null
    case undefined:
      return null
  }
}

function decodeTransaction(
  first: unknown,
  second: unknown,
  third: unknown,
): ExtendedCommand | null {
  const comparisons = decodeList(first, decodeComparison, operationsMax)
  const success = decodeList(second, decodeStep, operationsMax)
  const failure = decodeList(third, decodeStep, operationsMax)
  if (comparisons === null || success === null || failure === null) return null
  if (keyWrittenTwice(success) !== null || keyWrittenTwice(failure) !== null) return null
  return { kind: 'transaction', comparisons, success, failure }
}

/** A key changes at most once in a version. */
export function keyWrittenTwice(steps: readonly Step[]): string | null {
  const written = new Set<string>()
  for (const { kind, key } of steps) {
    if (kind === 'get') continue
    if (written.has(key)) return key
    written.add(key)
  }
  return null
}

function decodeComparison([key, tag, operand]: readonly unknown[]): Comparison | null {
  const operator = choiceAt(operators, tag)
  if (!isKey(key) || operator === undefined) return null
  return isPosition(operand) || isValue(operand) ? { key, operator, operand } : null
}

function decodeStep([tag, key, value, ttlMs, lease]: readonly unknown[]): Step | null {
  const kind = choiceAt(stepKinds, tag)
  if (kind === undefined || !isKey(key)) return null
  if (kind !== 'put') return { kind, key }
  if (!isValue(value) || !isPosition(lease)) return null
  return ttlMs === 0 || (isTtl(ttlMs) && lease === 0) ? { kind, key, value, ttlMs, lease } : null
}

const decodeDueLease = ([name, renewed]: readonly unknown[]): DueLease | null =>
  isLeaseName(name) && isPosition(renewed) ? [name, renewed] : null

const choiceAt = <Choice>(choices: readonly Choice[], tag: unknown): Choice | undefined =>
  typeof tag === 'number' ? choices[tag] : undefined

/** Decodes an array of arrays; null when it is none, is too long, or holds an invalid item. */
export function decodeList<Item>(
  list: unknown,
  decode: (fields: readonly unknown[]) => Item | null,
  countMax = Infinity,
): Item[] | null {
  if (!Array.isArray(list) || list.length > countMax) return null
  const items: Item[] = []
  for (const fields of list) {
    const item = Array.isArray(fields) ? decode(fields) : null
    if (item === null) return null
    items.push(item)
  }
  return items
}

export function encodeOutcome(outcome: CommandOutcome): Uint8Array {
  const { status, version, detail = 0, compared = [], results = [] } = outcome
  const rows = results.map((each) => [each.key, each.previousVersion, each.version, each.value])
  return packArray([statuses.indexOf(status), version, detail, compared, rows])
}

/** @throws ERR_PROTOCOL when the bytes are no outcome. */
export function decodeOutcome(bytes: Uint8Array): Required<CommandOutcome> {
  const [tag, version, detail, compared, rows] = unpackArray(bytes)
  const status = choiceAt(statuses, tag)
  const results = decodeList(rows, decodeOperationResult)
  if (status !== undefined && isPosition(version) && isPosition(detail) && results !== null) {
    if (Array.isArray(compared) && compared.every(isPosition)) {
      return { status, version, detail, compared, results }
    }
  }
  throw new ClustorError('ERR_PROTOCOL', 'invalid result of a key-value transaction')
}

function decodeOperationResult(fields: readonly unknown[]): OperationResult | null {
  const [key, previousVersion, version, value] = fields
  if (!isKey(key) || !isPosition(previousVersion) || !isPosition(version)) return null
  return value === null || isValue(value) ? { key, previousVersion, version, value } : null
}
