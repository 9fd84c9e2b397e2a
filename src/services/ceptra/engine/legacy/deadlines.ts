/** Something that fires unless an event follows in time. */
export interface Deadline<What> {
  readonly lane: string
  readonly since: number
  readonly what: What
}

interface LaneDeadlines<What> {
  /** Rising. */
  readonly pending: Deadline<What>[]
  /** Times of the events that would have prevented it, rising. */
  seen: number[]
}

/** Deadlines that wait in one lane; with more, the oldest is given up. */
const pendingMax = 1_000

/** The rules with `unless`: a match at t fires at t + within, when no such event came after t and up to then. Events may come
 *  in any order: what prevents is remembered for as long as a late match could need it. */
export class Deadlines<What> {
  readonly #withinMs: number
  /** Of lanes, and of deadlines in all of them. */
  readonly #countMax: number
  #pendingCount = 0
  #lanes = new Map<string, LaneDeadlines<What>>()
  /** No deadline ends before this moment. */
  #earliest = Infinity
  /** When lanes without anything to remember are looked for again. */
  #sweepAt = -Infinity
  /** Deadlines and preventing events that were given up for want of room. */
  overflows = 0

  constructor(withinMs: number, countMax: number) {
    this.#countMax = countMax
    this.#withinMs = withinMs
  }

  get size(): number {
    return this.#lanes.size
  }

  /** Whether anything may still fire by itself. */
  get waiting(): boolean {
    return this.#earliest < Infinity
  }

  /** An event of the kind that prevents. */
  prevent(lane: string, timeMs: number, watermark: number): void {
    const entry = this.#lane(lane)
    if (entry === null) return
    insert(entry.seen, timeMs, (time) => time)
    this.#thin(entry, watermark)
    const kept = entry.pending.filter(({ since }) => !this.#prevents(since, timeMs))
    this.#pendingCount -= entry.pending.length - kept.length
    entry.pending.splice(0, entry.pending.length, ...kept)
  }

  /** A match. One that comes when its time is over already is too late to be judged. */
  arm(deadline: Deadline<What>, watermark: number): void {
    if (deadline.since + this.#withinMs <= watermark) return
    const entry = this.#lane(deadline.lane)
    if (entry === null || entry.seen.some((timeMs) => this.#prevents(deadline.since, timeMs)))
      return
    insert(entry.pending, deadline, ({ since }) => since)
    this.#earliest = Math.min(this.#earliest, deadline.since + this.#withinMs)
    if (entry.pending.length > pendingMax || this.#pendingCount >= this.#countMax) {
      entry.pending.shift()
      this.overflows++
    } else this.#pendingCount++
  }

  isDue(watermark: number): boolean {
    return watermark >= Math.min(this.#earliest, this.#sweepAt)
  }

  /** Takes the deadlines that are over, in their order, and forgets what no match can need any more. */
  takeOver(watermark: number): Deadline<What>[] {
    if (!this.isDue(watermark)) return []
    const over: Deadline<What>[] = []
    this.#earliest = Infinity
    this.#sweepAt = watermark + this.#withinMs
    for (const [lane, { pending, seen }] of this.#lanes) {
      while ((pending[0]?.since ?? Infinity) + this.#withinMs <= watermark) {
        over.push(pending.shift() as Deadline<What>)
      }
      this.#earliest = Math.min(this.#earliest, (pending[0]?.since ?? Infinity) + this.#withinMs)
      const isOld = (seen.at(-1) ?? -Infinity) <= watermark - this.#withinMs
      if (pending.length === 0 && isOld) this.#lanes.delete(lane)
    }
    this.#pendingCount -= over.length
    return over.sort((a, b) => a.since - b.since || (a.lane < b.lane ? -1 : 1))
  }

  save(): unknown {
    const lanes = [...this.#lanes].map(([lane, { pending, seen }]) => [lane, pending, seen])
    // Also when it is next looked at belongs to the state: lanes are forgotten then, on every replica at the same entry.
    const [earliest, sweepAt] = [this.#earliest, this.#sweepAt].map((time) =>
      Number.isFinite(time) ? time : null,
    )
    return { overflows: this.overflows, earliest, sweepAt, lanes }
  }

  load(state: DeadlinesState<What>): void {
    this.overflows = state.overflows
    this.#sweepAt = state.sweepAt ?? -Infinity
    this.#earliest = state.earliest ?? Infinity
    this.#lanes = new Map(state.lanes.map(([lane, pending, seen]) => [lane, { pending, seen }]))
    this.#pendingCount = state.lanes.reduce((sum, [, pending]) => sum + pending.length, 0)
  }

  #prevents(since: number, timeMs: number): boolean {
    return timeMs > since && timeMs <= since + this.#withinMs
  }

  #lane(lane: string): LaneDeadlines<What> | null {
    const known = this.#lanes.get(lane)
    if (known !== undefined) return known
    if (this.#lanes.size >= this.#countMax) {
      this.overflows++
      return null
    }
    const made = { pending: [], seen: [] }
    this.#lanes.set(lane, made)
    return made
  }

  /** Drops a time whose neighbours are no further apart than `within`: whatever it prevents, one of them prevents. So a lane
   *  needs two times for each length of `within`, however many events it has. */
  #thin(entry: LaneDeadlines<What>, watermark: number): void {
    const kept: number[] = []
    for (const [position, timeMs] of entry.seen.entries()) {
      const next = entry.seen[position + 1] ?? Infinity
      const isNeeded = next - (kept.at(-1) ?? -Infinity) > this.#withinMs
      if (isNeeded && timeMs > watermark - this.#withinMs) kept.push(timeMs)
    }
    entry.seen = kept
  }
}

interface DeadlinesState<What> {
  readonly overflows: number
  readonly earliest: number | null
  readonly sweepAt: number | null
  readonly lanes: readonly [string, Deadline<What>[], number[]][]
}

function insert<Item>(items: Item[], item: Item, time: (item: Item) => number): void {
  let position = items.length
  while (position > 0 && time(items[position - 1] as Item) > time(item)) position--
  items.splice(position, 0, item)
}
