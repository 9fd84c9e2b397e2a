import { ClustorError, withoutTrace } from '../base/errors.js'
import type { Backlog } from './admission-control.js'

/** Why writes are refused for a while: the part of their way that is slowest at the moment, or a limit of their own. */
export const throttleReasons = {
  TenantQuota: 'the rate of their tenant',
  ApplyBudget: 'the state machine',
  WALDevice: 'the disk of the leader',
  FollowerLag: 'the answer of another replica',
  ClientBacklog: 'earlier writes of the same client',
} as const

export type ThrottleReason = keyof typeof throttleReasons

/** How far a client should go on: as before, no further, or with less. */
export type CreditHint = 'Recover' | 'Hold' | 'Shed'

/** What a partition takes at the moment. */
export interface Credits {
  /** The number of accepted proposals that are not yet answered. */
  readonly waitingEntries: number
  /** The size of the accepted proposals that are not yet answered. */
  readonly waitingBytes: number
  /** How many more proposals the leader accepts before it rejects them. */
  readonly entryCredits: number
  /** How many more bytes the leader accepts before it rejects proposals. */
  readonly byteCredits: number
  /** `Recover` with at least 75% of the capacity free, `Hold` with at least 25%, else `Shed`. */
  readonly creditHint: CreditHint
  /** Entries that get done in a second; 0 before that is known. */
  readonly entriesPerSecond: number
  /** With `flowControl = "pid"`: the part of the room that the loop leaves, 0.5 to 1. */
  readonly pidShare?: number
}

/** What a refusal for overload says: the fields of ERR_BUSY, and of the answer 429. */
export interface Throttle extends Credits {
  /** The slowest stage of the write path, or the limit that the caller has reached. */
  readonly reason: ThrottleReason
  /** When to come back. */
  readonly retryAfterMs: number
  /** Who was refused, when it said who it is. */
  readonly tenant?: string
}

/** The refusal that carries a throttle envelope. */
export function busy(throttle: Throttle): ClustorError {
  const { waitingEntries, entriesPerSecond, reason, retryAfterMs } = throttle
  const message =
    `${waitingEntries} proposals are queued, mainly waiting for ${throttleReasons[reason]}, and ${entriesPerSecond} per second ` +
    `complete; retry in ${retryAfterMs} ms`
  return withoutTrace(() => new ClustorError('ERR_BUSY', message, { fields: { ...throttle } }))
}

/** Those who are refused within a millisecond share one error: making it costs more than the write would. */
export class SharedRefusal {
  #last: { readonly error: ClustorError; readonly untilMs: number } | null = null

  at(nowMs: number, describe: () => Throttle): ClustorError {
    if (this.#last === null || nowMs >= this.#last.untilMs) {
      this.#last = { error: busy(describe()), untilMs: nowMs + 1 }
    }
    return this.#last.error
  }
}

/** Times of the stages of a write. */
interface StageTimes {
  readonly diskMs: number
  readonly quorumMs: number
  readonly applyMs: number
}

/** The slowest stage; before anything was timed, the disk. */
export function slowestStage(times: StageTimes | null): ThrottleReason {
  if (times === null) return 'WALDevice'
  const { diskMs, quorumMs, applyMs } = times
  if (applyMs > diskMs && applyMs > quorumMs) return 'ApplyBudget'
  return quorumMs > diskMs ? 'FollowerLag' : 'WALDevice'
}

/** What is left of a room. */
export function creditsOf(waiting: Backlog, room: Backlog, entriesPerSecond: number): Credits {
  const entryCredits = Math.max(0, room.entries - waiting.entries)
  const byteCredits = Math.max(0, room.bytes - waiting.bytes)
  return {
    waitingEntries: waiting.entries,
    waitingBytes: waiting.bytes,
    entryCredits,
    byteCredits,
    creditHint: hintOf(Math.min(entryCredits / room.entries, byteCredits / room.bytes)),
    entriesPerSecond,
  }
}

/** @param left part of the room that is free. */
function hintOf(left: number): CreditHint {
  if (left >= 0.75) return 'Recover'
  return left >= 0.25 ? 'Hold' : 'Shed'
}
