/** The options of the methods of `DurableLog`, and the checks of their arguments. */
import { types } from 'node:util'
import { ClustorError } from '../base/errors.js'
import { checkedPosition, invalidArgument, isPosition } from '../base/values.js'
import { keysOf, warnOnce, warnUnknown } from '../options/check.js'
import type { LogHardState } from './log-state.js'

/** Where an append belongs. */
export interface AppendOptions {
  /** The index that the entry, or the first of a batch, must get. Otherwise nothing is stored. */
  readonly expectedIndex?: number | undefined
  /** The term, or epoch, of the entries. It is at least that of the last entry, which is also the default; `previousTerm` or 1 in an empty log. */
  readonly term?: number | undefined
  /** A number from 0 to 255 that readers get with the entries. Default: 0. After any other, versions without types refuse the log. */
  readonly type?: number | undefined
}

/** What to read; both ends are included. */
export interface ReadOptions {
  /** Default: the first entry that is there. */
  readonly from?: number | undefined
  /** Default: the last entry that is durable at the call; with `follow`, there is no end. */
  readonly to?: number | undefined
  /** Also reads the entries that are appended but not durable yet, so that a leader can send them during its own sync. A crash or a
   *  failed write may drop them. The default of `to` is then the last appended entry. */
  readonly queued?: boolean | undefined
  /** Waits for further entries. A waiting reader does not keep the process alive. */
  readonly follow?: boolean | undefined
  /** The most bytes to read at once, counting 33 more for each entry. A larger entry is read alone. Default: 1 MiB. */
  readonly batchBytesMax?: number | undefined
  /** Lets the log use the memory of a payload again once the reader is asked for its next item, or ended. Copy what you keep. */
  readonly borrowsPayloads?: boolean | undefined
  /** Ends the reader with ERR_ABORTED, while it waits or before its next batch. */
  readonly signal?: AbortSignal | undefined
}

/** Values to store, by name; null removes one, and the others stay. A name has 1 to 255 bytes of UTF-8. All names and values of a log
 *  together take at most 16 KiB, counting 3 more bytes for each. */
export type ValueChanges = Readonly<Record<string, Uint8Array | null>>

/** `ValueChanges`, or the same as a Map, such as the `values` of another log. */
export type GivenValues = ValueChanges | ReadonlyMap<string, Uint8Array | null>

/** How to restart a log. */
export interface ResetOptions<Values extends GivenValues = ValueChanges> {
  /** The index of the next entry. */
  readonly startIndex: number
  /** The term of the entry before it, which is the snapshot's last. Versions without `previousTerm` then refuse the log. */
  readonly previousTerm?: number | undefined
  /** Changes `log.values` atomically with the reset, as `write` does. */
  readonly values?: Values | undefined
}

/** Which entries to let go. */
export interface TruncatePrefixOptions {
  /** The lowest index to keep. */
  readonly before: number
  /** Makes `before` the first index, and records `previousTerm`. Versions without this option then refuse the log. A log that has
   *  ever stored a previous term, a value or a type always truncates exactly. */
  readonly exact?: boolean | undefined
}

/** Which version of a segment's Merkle tree to use. */
export interface ProofOptions {
  /** The tree covers this many entries from the start of the segment. Default: all durable ones. */
  readonly count?: number | undefined
}

const appendKeys = keysOf<AppendOptions>({ expectedIndex: 0, term: 0, type: 0 })
const readKeys = keysOf<ReadOptions>({
  from: 0,
  to: 0,
  queued: 0,
  follow: 0,
  batchBytesMax: 0,
  borrowsPayloads: 0,
  signal: 0,
})
const resetKeys = keysOf<ResetOptions>({ startIndex: 0, previousTerm: 0, values: 0 })
const truncatePrefixKeys = keysOf<TruncatePrefixOptions>({ before: 0, exact: 0 })
const proofKeys = keysOf<ProofOptions>({ count: 0 })
const hardStateKeys = keysOf<LogHardState>({ term: 0, vote: 0, commitIndex: 0 })
/** Cached, because looking up `Uint8Array` is as slow as copying a small payload. */
const Bytes = Uint8Array

export function checkedPayload(payload: Uint8Array): Uint8Array {
  if (!(payload instanceof Bytes)) throw invalid('a payload must be a Uint8Array')
  if (payload.length === 0 && hasLostMemory(payload)) {
    throw invalid(
      'the ArrayBuffer of a payload was transferred or shrunk; append the payload before that',
    )
  }
  return payload
}

/** Such a view looks empty, but cannot be copied. */
function hasLostMemory(view: Uint8Array): boolean {
  try {
    view.at(0)
    return false
  } catch {
    return true
  }
}

/** @returns undefined for an append that may get any index. */
export function checkedAppendOptions(
  call: string,
  options: AppendOptions | null | undefined,
): AppendOptions | undefined {
  if (options === undefined || options === null) return undefined
  warnUnknown(call, options, appendKeys)
  const { expectedIndex, term } = options
  const type = unlessForeign(call, 'type', options.type, aNumber) ?? 0
  if (expectedIndex === undefined && term === undefined && type === 0) return undefined
  checkType(type)
  if (expectedIndex !== undefined) checkIndex('expectedIndex', expectedIndex)
  if (term !== undefined) checkedPositive('term', term)
  return { expectedIndex, term, type }
}

export function checkedResetOptions(options: ResetOptions<GivenValues>): ResetOptions<GivenValues> {
  warnUnknown('reset', options, resetKeys)
  const { startIndex, previousTerm, values } = { ...options }
  return {
    startIndex: checkedPositive('startIndex', startIndex),
    previousTerm: unlessForeign('reset', 'previousTerm', previousTerm, aNumber),
    values: unlessForeign('reset', 'values', values, namedValues),
  }
}

export function checkedPrefixOptions(options: TruncatePrefixOptions): TruncatePrefixOptions {
  warnUnknown('truncatePrefix', options, truncatePrefixKeys)
  const { before, exact } = options
  checkIndex('before', before)
  return { before, exact: unlessForeign('truncatePrefix', 'exact', exact, aBoolean) }
}

interface OptionType {
  readonly name: string
  readonly includes: (value: unknown) => boolean
}

const aNumber: OptionType = { name: 'a number', includes: (value) => typeof value === 'number' }
const aBoolean: OptionType = { name: 'a boolean', includes: (value) => typeof value === 'boolean' }
export const namedValues: OptionType = {
  name: 'a plain object or a Map',
  includes: (value) =>
    types.isMap(value) || Object.prototype.toString.call(value) === '[object Object]',
}

/** For an option that is newer than its call. Older programs may pass a field of their own with that name, which was ignored.
 *  @returns undefined, after a warning, if the value does not have the option's type. */
function unlessForeign<Value>(
  call: string,
  key: string,
  value: Value | undefined,
  type: OptionType,
): Value | undefined {
  if (value === undefined || type.includes(value)) return value
  warnOnce(`${call} takes ${type.name} as its option ${key}; any other value is ignored`)
  return undefined
}

export function checkType(type: number): void {
  if (Number.isInteger(type) && type >= 0 && type <= 255) return
  throw invalidArgument('type', type, 'an integer from 0 to 255')
}

function checkBoolean(name: string, value: unknown): void {
  if (typeof value !== 'boolean') throw invalidArgument(name, value, 'true or false')
}

export function checkReadOptions(call: string, options: ReadOptions): void {
  warnUnknown(call, options, readKeys)
  const { from = 0, to = 0, queued, follow = false, batchBytesMax = 1, signal } = options
  checkIndex('from', from)
  checkIndex('to', to)
  unlessForeign(call, 'queued', queued, aBoolean)
  unlessForeign(call, 'borrowsPayloads', options.borrowsPayloads, aBoolean)
  checkBoolean('follow', follow)
  checkedPositive('batchBytesMax', batchBytesMax)
  checkSignal(signal)
}

export function checkSignal(signal: unknown): void {
  if (signal === undefined || signal instanceof AbortSignal) return
  throw invalidArgument('signal', signal, 'an AbortSignal')
}

export function checkedLeafCount(call: string, options?: ProofOptions): number | undefined {
  warnUnknown(call, options, proofKeys)
  return options?.count === undefined ? undefined : checkedPositive('count', options.count)
}

/** Completes a hard state from the current one. An unknown field is an error, because it would not be stored. */
export function mergedHardState(current: LogHardState, given: unknown): LogHardState {
  if (typeof given !== 'object' || given === null) {
    throw invalidArgument('the hard state', given, 'an object with term, vote or commitIndex')
  }
  const unknown = Object.keys(given).find((key) => !hardStateKeys.includes(key))
  if (unknown !== undefined) {
    throw invalid(`the hard state has no field ${unknown}; it stores term, vote and commitIndex`)
  }
  const {
    term = current.term,
    vote = term === current.term ? current.vote : 0,
    commitIndex = current.commitIndex,
  } = given as Partial<LogHardState>
  return {
    term: checkedPosition(term, 'term'),
    vote: checkedPosition(vote, 'vote'),
    commitIndex: checkedPosition(commitIndex, 'commitIndex'),
  }
}

export function checkIndex(name: string, index: number): void {
  if (Number.isSafeInteger(index) && index >= 0) return
  throw invalid(`${name} must be an index, not ${String(index)}`)
}

export function checkedPositive(name: string, value: unknown): number {
  if (isPosition(value) && value > 0) return value
  throw invalidArgument(name, value, 'an integer from 1 to 2^53 - 1')
}

export const invalid = (message: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', message)

export const indexMismatch = (expectedIndex: number, nextIndex: number): ClustorError =>
  new ClustorError(
    'ERR_INDEX_MISMATCH',
    `the append expects index ${expectedIndex}, but the log continues at ${nextIndex}; nothing was stored`,
    { fields: { expectedIndex, nextIndex } },
  )

export const termDecrease = (index: number, term: number, lastTerm: number): ClustorError =>
  invalid(
    `entry ${index} cannot have term ${term} after an entry of term ${lastTerm}; truncate the conflicting entries first`,
  )

export const compacted = (index: number, firstIndex: number): ClustorError =>
  new ClustorError('ERR_INDEX_COMPACTED', `index ${index}; the log begins at ${firstIndex}`, {
    fields: { index, firstIndex },
  })

export const outOfRange = (index: number, lastIndex: number): ClustorError =>
  new ClustorError('ERR_INDEX_OUT_OF_RANGE', `index ${index}; the log ends at ${lastIndex}`, {
    fields: { index, lastIndex },
  })
