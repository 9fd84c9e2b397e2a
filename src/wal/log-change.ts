/** Checks and submits the writes of a `DurableLog` that are not plain appends. */
import { ClustorError } from '../base/errors.js'
import { loadAddon, type NativeLog } from '../native/addon.js'
import { lendHardState, lendLengths } from './addon-arguments.js'
import { blankFrames, frameOverheadBytes, rangeOfFrames } from './frames.js'
import { outOfRange } from './log-arguments.js'
import type { ChangeEffect, LogChange, LogHardState, LogState } from './log-state.js'
import type { FrameBatch } from './replica-log.js'
import type { UnframedEntry } from './write-size.js'

/** Refuses a change before it is queued, so that no later write builds on it. */
export function checkChange(change: LogChange, state: LogState): void {
  if (change.kind === 'reset') {
    checkUncommitted(change.nextIndex, state)
    return
  }
  const { truncateFrom, entries = [], hardState } = change
  if (truncateFrom !== undefined) {
    checkUncommitted(truncateFrom, state)
    if (truncateFrom > state.nextIndex) throw outOfRange(truncateFrom, state.nextIndex - 1)
  }
  const nextIndex = (truncateFrom ?? state.nextIndex) + entries.length
  if (hardState !== undefined) checkHardState(hardState, state.hardState, nextIndex)
}

function checkUncommitted(nextIndex: number, { hardState: { commitIndex } }: LogState): void {
  if (nextIndex > commitIndex) return
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `entries up to ${commitIndex} are committed, so the log cannot continue at index ${nextIndex}`,
    { fields: { index: nextIndex, commitIndex } },
  )
}

function checkHardState(next: LogHardState, current: LogHardState, nextIndex: number): void {
  for (const field of ['term', 'commitIndex'] as const) {
    if (next[field] >= current[field]) continue
    throw new ClustorError(
      'ERR_INVALID_ARGUMENT',
      `the hard state's ${field} cannot decrease from ${current[field]} to ${next[field]}`,
      { fields: { argument: field } },
    )
  }
  if (next.commitIndex >= nextIndex) throw outOfRange(next.commitIndex, nextIndex - 1)
}

/** @param firstIndex that of the change's first entry.
 *  @returns the sequence number of the write, and what it does. */
export function submitChange(
  native: NativeLog,
  change: LogChange,
  firstIndex: number,
): { readonly sequence: number; readonly effect: ChangeEffect } {
  if (change.kind === 'reset') {
    return { sequence: native.submitReset(change.nextIndex, change.metadata), effect: change }
  }
  const { entries = [], ...parts } = change
  const frames = entries.length === 0 ? null : framesOf(entries, firstIndex)
  const runs = frames?.range.runs ?? []
  const sequence = native.submit(
    parts.hardState === undefined ? null : lendHardState(parts.hardState),
    parts.truncateFrom ?? 0,
    frames?.bytes ?? null,
    frames === null ? null : lendLengths(frames.range.byteLengths),
    firstIndex,
    runs.at(-1)?.term ?? 0,
    parts.metadata,
  )
  return { sequence, effect: { ...parts, runs } }
}

/** Frames each run of entries of one term and type in one native call. */
function framesOf(entries: readonly UnframedEntry[], firstIndex: number): FrameBatch {
  const { bytes, byteLengths } = blankFrames(entries.map(({ payload }) => payload))
  let runStart = 0
  let startOffset = 0
  let endOffset = 0
  for (const [position, { payload, term, type }] of entries.entries()) {
    endOffset += payload.length + frameOverheadBytes
    const next = entries[position + 1]
    if (next?.term === term && next.type === type) continue
    const lengths = lendLengths(byteLengths.subarray(runStart, position + 1))
    const run = bytes.subarray(startOffset, endOffset)
    loadAddon().sealFrames(run, lengths, term, firstIndex + runStart, type)
    runStart = position + 1
    startOffset = endOffset
  }
  return { range: rangeOfFrames(bytes), bytes }
}
