// The log holds requests as they came, repetitions included. Whoever reads a stretch of it again (a new version, `why`, a backtest)
// cannot see that an event had come before that stretch, and would count it. So the partition keeps what it has left out.
import type { Entry } from './entries.js'
import { readEntryEvents } from './entry-events.js'
import type { Event } from './event.js'
import { Intake } from './intake.js'

/** Lines of an entry that did not count: its index, the first offset, and the one behind the last. */
export type Run = [index: number, from: number, to: number]

/** Everything that a partition has left out behind the entry `after`. */
export interface Omitted {
  readonly after: number
  readonly runs: readonly Run[]
}

/** A repeated request is one run, so this is a day of one repetition a second. */
const runsMax = 100_000

/** The lines of an entry that stand between those of its events. */
export function runsOf(index: number, events: readonly Event[], lineCount: number): Run[] {
  if (events.length === lineCount) return []
  const ends = [...events.map(({ offset }) => offset), lineCount]
  return ends
    .map((to, at): Run => [index, (ends[at - 1] ?? -1) + 1, to])
    .filter(([, from, to]) => from < to)
}

/** The newest omissions of a partition. Plain data. */
export class Omissions implements Omitted {
  after = 0
  runs: Run[] = []

  note(runs: readonly Run[]): void {
    for (const run of runs) this.runs.push(run)
    if (this.runs.length <= runsMax) return
    this.after = this.runs.at(-0.75 * runsMax)?.[0] ?? 0
    this.runs = this.runs.filter(([index]) => index > this.after)
  }

  since(first: number): Omitted {
    return { after: this.after, runs: this.runs.filter(([index]) => index >= first) }
  }
}

/** Gives the events that a partition took from each entry. */
export class Rereader {
  readonly #after: number
  readonly #runs = new Map<number, Run[]>()
  /** For entries older than the omissions: it finds the repetitions within what it reads. */
  readonly #intake = new Intake()
  leaderMs = 0

  constructor({ after, runs }: Omitted) {
    this.#after = after
    this.omit(runs)
  }

  /** Takes the omissions of entries that it has yet to read. */
  omit(runs: readonly Run[]): void {
    for (const run of runs) {
      const known = this.#runs.get(run[0])
      if (known === undefined) this.#runs.set(run[0], [run])
      else known.push(run)
    }
  }

  /** Reads the next entry, of any kind. */
  follow(entry: Entry, index: number): readonly Event[] {
    if (entry.kind === 'reset') this.leaderMs = entry.leaderMs
    const leaderMs = (this.leaderMs = Math.max(this.leaderMs, entry.leaderMs))
    if (index <= this.#after) return this.#intake.follow(entry, index)
    if (entry.kind !== 'events') return []
    const events = [...readEntryEvents(entry, index, leaderMs).events]
    for (const [, from, to] of this.#runs.get(index) ?? []) events.fill('omitted', from, to)
    this.#runs.delete(index)
    return events.filter((event) => typeof event !== 'string')
  }
}
