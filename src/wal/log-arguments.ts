/** The options of the methods of `DurableLog`, and the checks of their arguments. */
import { ClustorError } from '../base/errors.js'
import { checkedPosition, invalidArgument, isPosition } from '../base/values.js'
import { keysOf, warnUnknown } from '../options/check.js'
import type { LogHardState } from './log-state.js'

/** Where an append belongs. */
export interface AppendOptions {
  /** The index that the entry, or the first of a batch, must get. Otherwise nothing is stored. */
  readonly expectedIndex?: number | undefined
  /** The term, or epoch, of the entries. It is at least that of the last entry, which is also the default; 1 in an empty log. */
  readonly term?: number | undefined
}

/** What to read; both ends are included. */
export interface ReadOptions {
  /** Default: the first entry that is there. */
  readonly from?: number | undefined
  /** Default: the last entry that is durable at the call; with `follow`, there is no end. */
  readonly to?: number | undefined
  /** Waits for entries that are not durable yet. A waiting reader does not keep the process alive. */
  readonly follow?: boolean | undefined
  /** The most bytes to read at once, counting 33 more for each entry. A larger entry is read alone. Default: 1 MiB. */
  readonly batchBytesMax?: number | undefined
  /** Ends the reader with ERR_ABORTED, while it waits or before its next batch. */
  readonly signal?: AbortSignal | undefined
}

/** Which version of a segment's Merkle tree to use. */
export interface ProofOptions {
  /** The tree covers this many entries from the start of the segment. Default: all durable ones. */
  readonly count?: number | undefined
}

const appendKeys = keysOf<AppendOptions>({ expectedIndex: 0, term: 0 })
const readKeys = keysOf<ReadOptions>({ from: 0, to: 0, follow: 0, batchBytesMax: 0, signal: 0 })
const proofKeys = keysOf<ProofOptions>({ count: 0 })
const hardStateKeys = keysOf<LogHardState>({ term: 0, vote: 0, commitIndex: 0 })
/** Looking up the global would cost each append as much as its copy. */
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
  if (expectedIndex === undefined && term === undefined) return undefined
  if (expectedIndex !== undefined) checkIndex('expectedIndex', expectedIndex)
  if (term !== undefined) checkedPositive('term', term)
  return { expectedIndex, term }
}

export function checkReadOptions(call: string, options: ReadOptions): void {
  warnUnknown(call, options, readKeys)
  const { from = 0, to = 0, follow = false, batchBytesMax = 1, signal } = options
  checkIndex('from', from)
  checkIndex('to', to)
  if (typeof follow !== 'boolean') throw invalidArgument('follow', follow, 'true or false')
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

export const compacted = (index: number, firstIndex: number): ClustorError =>
  new ClustorError('ERR_INDEX_COMPACTED', `index ${index}; the log begins at ${firstIndex}`, {
    fields: { index, firstIndex },
  })

export const outOfRange = (index: number, lastIndex: number): ClustorError =>
  new ClustorError('ERR_INDEX_OUT_OF_RANGE', `index ${index}; the log ends at ${lastIndex}`, {
    fields: { index, lastIndex },
  })
