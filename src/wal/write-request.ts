/** Turns the arguments of `write`, `reset` and `truncatePrefix` into changes of the log. */
import { checkedPosition, invalidArgument } from '../base/values.js'
import { keysOf } from '../options/check.js'
import {
  checkedPayload,
  checkedPositive,
  checkIndex,
  checkType,
  indexMismatch,
  invalid,
  mergedHardState,
  outOfRange,
  termDecrease,
  type AppendOptions,
  type GivenValues,
  type ResetOptions,
  type ValueChanges,
} from './log-arguments.js'
import type { LogChange, LogHardState, LogState, WriteChange } from './log-state.js'
import { changedValues, changesValues } from './log-values.js'
import type { UnframedEntry } from './write-size.js'

/** An entry to write. Those that `readBatches` yields have this form. */
export interface NewEntry {
  /** 0 to payloadBytesMax bytes, which are copied before the call returns. */
  readonly payload: Uint8Array
  /** The index that the entry must get. Otherwise nothing is stored. */
  readonly index?: number | undefined
  /** At least the term of the entry before it, which is also the default. */
  readonly term?: number | undefined
  /** As the option of `append`. */
  readonly type?: number | undefined
}

/** Changes that become durable together or not at all. */
export interface WriteRequest<Values extends GivenValues = ValueChanges> {
  /** First drops the entries from this index on, as `truncateSuffix`. */
  readonly truncateFrom?: number | undefined
  /** Entries to append; they must fit into one segment. */
  readonly entries?: readonly NewEntry[] | undefined
  /** As `saveHardState`. Its commit index may be that of one of `entries`. */
  readonly hardState?: Partial<LogHardState> | undefined
  /** Changes `log.values`. Versions without values then refuse the log. */
  readonly values?: Values | undefined
}

const requestKeys = keysOf<WriteRequest>({ truncateFrom: 0, entries: 0, hardState: 0, values: 0 })
const entryKeys = keysOf<NewEntry>({ payload: 0, index: 0, term: 0, type: 0 })

/** @param state the log after all earlier writes.
 *  @param firstIndex returns where that log begins.
 *  @throws ERR_INVALID_ARGUMENT; ERR_INDEX_MISMATCH; ERR_TOO_LARGE for values. */
export function changeOf(
  request: WriteRequest<GivenValues>,
  state: LogState,
  firstIndex: () => number,
): WriteChange {
  const { truncateFrom, hardState, values } = request
  const entries = placedEntries(request.entries ?? [], truncateFrom ?? state.nextIndex, state)
  // A version that ignores types must not open the log, and the metadata record keeps it out.
  const isFirstType = state.metadata === null && entries.some(({ type }) => type !== 0)
  const hasMetadata = changesValues(values) || isFirstType
  const base = hasMetadata ? state.metadataFrom(firstIndex()) : undefined
  const isEmpty = truncateFrom === undefined && entries.length === 0 && !hasMetadata
  return {
    kind: 'write',
    truncateFrom,
    entries,
    // A write has at least one record.
    hardState:
      hardState !== undefined || isEmpty
        ? mergedHardState(state.hardState, hardState ?? {})
        : undefined,
    metadata: base && { ...base, values: changedValues(base.values, values ?? {}) },
  }
}

/** An append, as a write. */
export function appendRequest(
  payloads: readonly Uint8Array[],
  { expectedIndex, term, type }: AppendOptions = {},
): WriteRequest {
  const entries = payloads.map((payload, position) => {
    return { payload, term, type, index: position === 0 ? expectedIndex : undefined }
  })
  return { entries }
}

export function resetOf(options: ResetOptions<GivenValues>, state: LogState): LogChange {
  const { startIndex: nextIndex, previousTerm, values } = options
  if (state.metadata === null && previousTerm === undefined && !changesValues(values)) {
    return { kind: 'reset', nextIndex, metadata: undefined }
  }
  const metadata = {
    firstIndex: nextIndex,
    previousTerm: checkedPosition(previousTerm ?? 0, 'previousTerm'),
    values: changedValues(state.metadataFrom(nextIndex).values, values ?? {}),
  }
  if (nextIndex === 1 && metadata.previousTerm !== 0) {
    throw invalid('no entry precedes index 1, so previousTerm must be 0 or absent')
  }
  return { kind: 'reset', nextIndex, metadata }
}

/** The record is written even if the first index stays, so that the segment of the last one can be removed. */
export function prefixTruncationOf(before: number, state: LogState, firstIndex: number): LogChange {
  if (before > state.nextIndex) throw outOfRange(before, state.nextIndex - 1)
  return { kind: 'write', metadata: state.metadataFrom(Math.max(before, firstIndex)) }
}

/** Checks what does not depend on the log. An unknown field is an error, because it would not be stored. */
export function checkRequest(request: WriteRequest<GivenValues>): void {
  checkFields('a write', request, requestKeys)
  const { truncateFrom = 0, entries = [] } = request
  checkIndex('truncateFrom', truncateFrom)
  const list: unknown = entries
  if (!Array.isArray(list)) throw invalidArgument('entries', list, 'an array')
  for (const entry of entries) {
    checkFields('an entry', entry, entryKeys)
    const { payload, index = 0, term = 1, type = 0 } = entry
    checkedPayload(payload)
    checkIndex('index', index)
    checkedPositive('term', term)
    checkType(type)
  }
}

function checkFields(what: string, given: unknown, keys: readonly string[]): void {
  const isObject = typeof given === 'object' && given !== null
  if (!isObject || Array.isArray(given) || ArrayBuffer.isView(given)) {
    throw invalidArgument(what, given, `an object with ${keys.join(', ')}`)
  }
  const unknown = Object.keys(given).find((key) => !keys.includes(key))
  if (unknown === undefined) return
  throw invalid(`${what} has no field ${unknown}; its fields are ${keys.join(', ')}`)
}

function placedEntries(
  entries: readonly NewEntry[],
  firstIndex: number,
  state: LogState,
): UnframedEntry[] {
  let lastTerm = state.lowestTermAt(firstIndex)
  return entries.map((entry, position) => {
    const nextIndex = firstIndex + position
    const { payload, index = nextIndex, term = lastTerm, type = 0 } = entry
    if (index !== nextIndex) throw indexMismatch(index, nextIndex)
    if (term < lastTerm) throw termDecrease(index, term, lastTerm)
    lastTerm = term
    return { payload, term, type }
  })
}
