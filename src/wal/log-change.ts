/** Checks and submits the writes of a `DurableLog` that have no entries. */
import { ClustorError } from '../base/errors.js'
import { assertNever } from '../base/invariant.js'
import type { NativeLog } from '../native/addon.js'
import { lendHardState } from './addon-arguments.js'
import { outOfRange } from './log-arguments.js'
import type { PendingWrite } from './log-driver.js'
import type { LogChange, LogHardState, LogState } from './log-state.js'

/** Refuses a change before it is queued, so that no later write builds on it. */
export function checkChange(change: LogChange, state: LogState): void {
  if (change.kind === 'hard-state') {
    checkHardState(change.hardState, state)
    return
  }
  const { nextIndex } = change
  const { commitIndex } = state.hardState
  if (nextIndex <= commitIndex) {
    throw new ClustorError(
      'ERR_INVALID_ARGUMENT',
      `entries up to ${commitIndex} are committed, so the log cannot continue at index ${nextIndex}`,
      { fields: { index: nextIndex, commitIndex } },
    )
  }
  if (change.kind === 'truncate-suffix' && nextIndex > state.nextIndex) {
    throw outOfRange(nextIndex, state.nextIndex - 1)
  }
}

function checkHardState(next: LogHardState, { hardState, nextIndex }: LogState): void {
  for (const field of ['term', 'commitIndex'] as const) {
    if (next[field] >= hardState[field]) continue
    throw new ClustorError(
      'ERR_INVALID_ARGUMENT',
      `the hard state's ${field} cannot decrease from ${hardState[field]} to ${next[field]}`,
      { fields: { argument: field } },
    )
  }
  if (next.commitIndex >= nextIndex) throw outOfRange(next.commitIndex, nextIndex - 1)
}

/** @returns the sequence number of the write. */
export function submitChange(native: NativeLog, change: LogChange): number {
  switch (change.kind) {
    case 'hard-state':
      return native.submit(lendHardState(change.hardState), 0, null, null, 0, 0)
    case 'truncate-suffix':
      return native.submit(null, change.nextIndex, null, null, 0, 0)
    case 'reset':
      return native.submitReset(change.nextIndex)
    default:
      return assertNever(change)
  }
}

/** A change that waits to be durable. */
export const pendingChange = (settle: PendingWrite['settle']): PendingWrite => ({
  sequence: 0,
  entries: 0,
  bytes: 0,
  settle,
})
