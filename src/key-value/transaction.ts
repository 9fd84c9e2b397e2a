/** Transactions as programs write them, and their translation into commands. */
import { ClustorError } from '../base/errors.js'
import { checkedPosition, invalidArgument, payloadBytes } from '../base/values.js'
import { refuseUnknown } from '../options/check.js'
import { checkedLeaseId, checkedTtl } from './calls.js'
import { assertKey, assertValue } from './codec.js'
import { keyWrittenTwice, operationsMax, operators } from './extended-commands.js'
import type {
  Comparison,
  OperationResult,
  Operator,
  PutStep,
  Step,
  TransactionCommand,
} from './extended-commands.js'

/** When a key ends. A put without either makes the key permanent again. */
export interface Expiry {
  /** The key is deleted no sooner than this after the put. */
  readonly ttlMs?: number | undefined
  /** The key is deleted when this lease ends. */
  readonly lease?: number | { readonly id: number } | undefined
}

/** A test of one key. `is` defaults to `=`. A missing key has version 0, and fails every test of its value. */
export type Condition =
  | { readonly key: string; readonly version: number; readonly is?: Operator }
  | { readonly key: string; readonly value: Uint8Array | string; readonly is?: Operator }
  | { readonly key: string; readonly exists: boolean }

export type KeyOperation =
  | ({ readonly put: string; readonly value: Uint8Array | string } & Expiry)
  | { readonly delete: string }
  | { readonly get: string }

/** Runs `then` if all conditions hold, and `else` otherwise. Operations run in order; a branch may write a key only once. */
export interface Transaction {
  /** At most 128 conditions; without any, `then` runs. */
  readonly if?: readonly Condition[]
  /** At most 128 operations to run if all conditions hold. Default: none. */
  readonly then?: readonly KeyOperation[]
  /** At most 128 operations to run if any condition fails. Default: none. */
  readonly else?: readonly KeyOperation[]
}

export interface TransactionResult {
  /** Whether all conditions held. */
  readonly succeeded: boolean
  /** The moment of the transaction, and the version of every key that it put. */
  readonly version: number
  /** One for each operation of the branch that ran. */
  readonly results: readonly OperationResult[]
}

/** @throws ERR_INVALID_ARGUMENT; ERR_TOO_LARGE. */
export function transactionCommand(transaction: Transaction): TransactionCommand {
  refuseUnknown('the transaction', transaction, ['if', 'then', 'else'])
  return {
    kind: 'transaction',
    comparisons: listOf(transaction.if, 'if').map(comparisonOf),
    success: branchOf(transaction.then, 'then'),
    failure: branchOf(transaction.else, 'else'),
  }
}

function listOf<Item>(items: readonly Item[] | undefined, name: string): readonly Item[] {
  if (items === undefined) return []
  const isList: boolean = Array.isArray(items)
  if (!isList) throw invalidArgument(name, items, 'an array')
  // Spreading turns the holes of a sparse array into items, which are then refused.
  if (items.length <= operationsMax) return [...items]
  const message = `"${name}" has ${items.length} items, at most ${operationsMax} are allowed; split the transaction`
  throw new ClustorError('ERR_TOO_LARGE', message, { fields: { itemsMax: operationsMax } })
}

function comparisonOf(condition: Condition, position: number): Comparison {
  const name = `if[${position}]`
  const subject = oneOf(condition, name, ['version', 'value', 'exists'])
  refuseUnknown(name, condition, ['key', subject, ...(subject === 'exists' ? [] : ['is'])])
  const { key } = condition
  assertKey(key)
  if ('exists' in condition) {
    const { exists } = condition
    if (typeof exists !== 'boolean') throw invalidArgument(`${name}.exists`, exists, 'a boolean')
    return { key, operator: exists ? '>' : '=', operand: 0 }
  }
  const { is: operator = '=' } = condition
  if (!operators.includes(operator)) {
    throw invalidArgument(`${name}.is`, operator, `one of ${operators.join(' ')}`)
  }
  const operand =
    'version' in condition
      ? checkedPosition(condition.version, `${name}.version`)
      : checkedValue(condition.value)
  return { key, operator, operand }
}

function branchOf(operations: readonly KeyOperation[] | undefined, name: string): readonly Step[] {
  const steps = listOf(operations, name).map((each, at) => stepOf(each, `${name}[${at}]`))
  const key = keyWrittenTwice(steps)
  if (key === null) return steps
  const message = `"${name}" writes the key ${JSON.stringify(key)} twice; keep one of the writes`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { key } })
}

function stepOf(operation: KeyOperation, name: string): Step {
  const kind = oneOf(operation, name, ['put', 'delete', 'get'])
  refuseUnknown(name, operation, kind === 'put' ? ['put', 'value', 'ttlMs', 'lease'] : [kind])
  if ('put' in operation) return putStep(operation.put, operation.value, operation)
  const key = 'get' in operation ? operation.get : operation.delete
  assertKey(key)
  return { kind: 'get' in operation ? 'get' : 'delete', key }
}

/** @throws ERR_INVALID_ARGUMENT; ERR_TOO_LARGE. */
export function putStep(key: string, value: Uint8Array | string, expiry: Expiry): PutStep {
  assertKey(key)
  const { ttlMs, lease } = expiry
  if (ttlMs !== undefined && lease !== undefined) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', 'a key has a TTL or a lease; pass only one')
  }
  return {
    kind: 'put',
    key,
    value: checkedValue(value),
    ttlMs: ttlMs === undefined ? 0 : checkedTtl(ttlMs),
    lease: lease === undefined ? 0 : checkedLeaseId(lease),
  }
}

export function checkedValue(value: Uint8Array | string): Uint8Array {
  const bytes = payloadBytes(value, 'value')
  assertValue(bytes)
  return bytes
}

function oneOf(item: unknown, name: string, properties: readonly string[]): string {
  const isObject = typeof item === 'object' && item !== null
  const [found, other] = isObject ? properties.filter((property) => property in item) : []
  if (found !== undefined && other === undefined) return found
  throw invalidArgument(name, item, `an object with exactly one of ${properties.join(', ')}`)
}
