import type { Dialect } from '../language/dialect.js'

/** Why an accepted event did not count for a query or a rule. */
export const uncountedReasons = ['late', 'no_room', 'not_a_number'] as const
/** Only versions with the flag `fleet` know `rule_failed`. */
export type UncountedReason = (typeof uncountedReasons)[number] | 'rule_failed'

/** An event that was accepted and not counted, by its position in the request. */
export interface UncountedEvent {
  readonly offset: number
  readonly reason: UncountedReason
  readonly bundle: string
  /** Names the query or rule, and the remedy. */
  readonly message: string
}

/** Where an event stands in the log. */
export interface Position {
  readonly index: number
  readonly offset: number
}

/** Consecutive events of one entry for which a query or a rule had no room, or that were late. `to` is behind the last. */
export interface RefusedRun {
  readonly index: number
  readonly from: number
  to: number
  /** Such as `query n` or `rule silent`. */
  readonly subject: string
  readonly cause: 'budget' | 'lane_domains' | 'late'
}

/** The events that were dropped as late among the last ones of a bundle. */
export interface RecentEvents {
  readonly events: number
  readonly late: number
  /** The leader's time at the last event. */
  readonly atMs: number
}

const runsMax = 10_000
const recentMax = 32

/** Counts the events that a bundle did not count, once for each reason. */
export class Uncounted {
  readonly #bundle: string
  counts: Record<(typeof uncountedReasons)[number], number> & { rule_failed?: number } = {
    late: 0,
    no_room: 0,
    not_a_number: 0,
  }
  /** Reading the log again cannot tell where memory ran out or which sender held the watermark, so `why` looks it up here. */
  runs: RefusedRun[] = []
  readonly #notes: (UncountedEvent & Position)[] = []
  /** A bit for each of the last events, set for a late one. It is only reported, and not replicated. */
  #lateBits = 0
  #recentCount = 0
  #recentAtMs = 0

  constructor(bundle: string) {
    this.#bundle = bundle
  }

  get recent(): RecentEvents {
    const late = (this.#lateBits >>> 0).toString(2).replaceAll('0', '').length
    return { events: this.#recentCount, late, atMs: this.#recentAtMs }
  }

  get wasLastLate(): boolean {
    return (this.#lateBits & 1) === 1
  }

  get isMostlyLate(): boolean {
    const { events, late } = this.recent
    return late >= 3 && late > events / 2
  }

  /** Notes that the bundle took an event. */
  taken(leaderMs: number): void {
    this.#lateBits <<= 1
    if (this.#recentCount < recentMax) this.#recentCount++
    this.#recentAtMs = leaderMs
  }

  clearRecent(): void {
    this.#lateBits = 0
    this.#recentCount = 0
  }

  note({ index, offset }: Position, reason: UncountedReason, message: string): void {
    const isNoted = this.#notes
      .slice(-uncountedReasons.length - 1)
      .some((note) => note.index === index && note.offset === offset && note.reason === reason)
    if (isNoted) return
    if (reason === 'late') this.#lateBits |= 1
    this.counts[reason] = (this.counts[reason] ?? 0) + 1
    this.#notes.push({ index, offset, reason, bundle: this.#bundle, message })
  }

  /** Notes that a query or a rule had no room for an event. */
  refuse(event: Position, what: Pick<RefusedRun, 'subject' | 'cause'>, detail: string): void {
    this.note(event, 'no_room', `${what.subject}: ${detail}`)
    this.remember(event, what)
  }

  /** Keeps for `why` that a query or a rule did not count an event. */
  remember({ index, offset }: Position, what: Pick<RefusedRun, 'subject' | 'cause'>): void {
    const run = this.runs
      .slice(-32)
      .find((each) => each.index === index && each.to === offset && each.subject === what.subject)
    if (run !== undefined) run.to++
    else this.runs.push({ index, from: offset, to: offset + 1, ...what })
    if (this.runs.length > runsMax) this.runs = this.runs.slice(runsMax / 4)
  }

  /** The uncounted events since the last call. Those of earlier entries have waited for the watermark. */
  takeAll(): (UncountedEvent & Position)[] {
    return this.#notes.splice(0)
  }

  /** Ends an entry. @returns the uncounted events of that entry. */
  take(entryIndex: number): UncountedEvent[] {
    if (this.#notes.length === 0) return []
    return this.takeAll()
      .filter(({ index }) => index === entryIndex)
      .map(({ offset, reason, bundle, message }) => ({ offset, reason, bundle, message }))
  }
}

export function lateMessage(
  subject: string,
  timeMs: number,
  watermark: number,
  dialect?: Dialect,
): string {
  const remedy =
    dialect?.fleet === true
      ? "raise time.lateness, tell senders apart by source or time.sender, or check the sender's clock"
      : "raise time.lateness, or check the sender's clock"
  const distance = watermark > timeMs ? `${(watermark - timeMs) / 1_000} s ` : ''
  return `${subject}: the event is ${distance}behind the watermark; ${remedy}`
}

export const overtakenMessage = (rule: string): string =>
  `rule ${rule}: its lane had already been evaluated past the event; raise time.lateness if the sender is out of order, or time.idle if it pauses`

export const notNumberMessage = (metric: string): string =>
  `sample ${metric}: the value is not a number within ±1e290; convert text with double()`

export const domainMessage = (bound: number): string =>
  `it has ${bound} series, the most that lane_domains allows; raise max_per_partition`
