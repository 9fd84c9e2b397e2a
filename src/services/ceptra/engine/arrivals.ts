import type { Event } from './event.js'
import { readEvent } from './event.js'
import { Heap } from './heap.js'
import type { LabelValues } from './lanes.js'
import { textBytes } from './memory.js'
import type { Position } from './uncounted.js'

/** An event as it is kept: its line takes much less memory than its parsed form. Plain data. */
export interface KeptEvent extends Position {
  readonly time: number
  /** Empty where no expression reads the event. */
  readonly line: string
}

/** A kept event for expressions. It is parsed again when one reads it. */
export class LazyEvent implements KeptEvent {
  readonly time: number
  readonly index: number
  readonly offset: number
  line: string
  parsed: Pick<Event, 'payload' | 'headers'> | null = null

  constructor({ time, index, offset, line }: KeptEvent) {
    this.time = time
    this.index = index
    this.offset = offset
    this.line = line
  }

  get payload(): unknown {
    return (this.parsed ?? this.#parse()).payload
  }

  get headers(): unknown {
    return (this.parsed ?? this.#parse()).headers
  }

  #parse(): Pick<Event, 'payload' | 'headers'> {
    const event = readEvent(this.line, { index: 0, offset: 0, leaderMs: this.time })
    return (this.parsed = typeof event === 'string' ? { payload: {}, headers: {} } : event)
  }
}

/** What a rule made of an event when it arrived. */
export const flag = {
  matched: 1,
  /** Its alert was emitted before the watermark passed it. */
  announced: 2,
  /** It does not count for the rule, and that was reported. */
  denied: 4,
  /** The lane that it will add is charged already. */
  reserved: 8,
} as const

/** An event that a bundle took, with what its sources made of it. */
export class Arrival extends LazyEvent {
  readonly values: LabelValues
  /** By slot; NaN for none. */
  readonly samples: number[]
  readonly leaderMs: number
  /** Its charge to the budget. */
  readonly bytes: number
  /** Its number among the events of the bundle. */
  sequence = 0
  /** Whether no event with a later time had arrived before it. */
  isInOrder = true
  /** By the position of the rule. */
  flags: number[] | null = null
  /** The positions of the windows that did not count it. */
  dropped: number[] | null = null
  position = -1

  constructor(event: KeptEvent, values: LabelValues, samples: number[], leaderMs: number) {
    super(event)
    this.values = values
    this.samples = samples
    this.leaderMs = leaderMs
    this.bytes = 256 + event.line.length + textBytes(values) + 8 * samples.length
  }

  has(rule: number, bit: number): boolean {
    return this.flags !== null && ((this.flags[rule] ?? 0) & bit) !== 0
  }

  mark(rule: number, bit: number): void {
    const flags = (this.flags ??= [])
    while (flags.length <= rule) flags.push(0)
    flags[rule] = (flags[rule] ?? 0) | bit
  }

  unmark(rule: number, bit: number): void {
    if (this.flags?.[rule] !== undefined) this.flags[rule] &= ~bit
  }

  save(): SavedArrival {
    const { time, index, offset, line, values, samples, leaderMs } = this
    const { sequence, isInOrder, flags, dropped } = this
    const kept = { time, index, offset, line, values, samples, leaderMs }
    return { ...kept, sequence, isInOrder, flags, dropped }
  }

  static load(saved: SavedArrival): Arrival {
    const { sequence, isInOrder, flags, dropped } = saved
    const samples = saved.samples.map((sample) => sample ?? Number.NaN)
    const arrival = new Arrival(saved, saved.values, samples, saved.leaderMs)
    return Object.assign(arrival, { sequence, isInOrder, flags, dropped })
  }
}

export interface SavedArrival
  extends
    KeptEvent,
    Pick<Arrival, 'values' | 'leaderMs' | 'sequence' | 'isInOrder' | 'flags' | 'dropped'> {
  /** JSON writes NaN as null. */
  readonly samples: readonly (number | null)[]
}

/** Events are ordered by time, and by the log where times are equal. */
export const isBefore = (a: Arrival, b: Arrival): boolean =>
  a.time < b.time || (a.time === b.time && a.sequence < b.sequence)

/** The events that wait for the watermark. Those that arrive in order, as most do, go through a queue and not through the heap. */
export class ReorderBuffer {
  #queue: (Arrival | undefined)[] = []
  #head = 0
  readonly #others = new Heap<Arrival>(isBefore)
  bytes = 0

  get first(): Arrival | undefined {
    const queued = this.#queue[this.#head]
    const other = this.#others.first
    return other !== undefined && (queued === undefined || isBefore(other, queued)) ? other : queued
  }

  /** In order. */
  get all(): Arrival[] {
    const queued = this.#queue.slice(this.#head) as Arrival[]
    return queued.concat(this.#others.items).sort((a, b) => (isBefore(a, b) ? -1 : 1))
  }

  add(arrival: Arrival): void {
    const last = this.#queue[this.#queue.length - 1]
    if (last === undefined || last.time <= arrival.time) this.#queue.push(arrival)
    else this.#others.place(arrival)
    this.bytes += arrival.bytes
  }

  /** Removes `first`. */
  shift(first: Arrival): void {
    this.bytes -= first.bytes
    if (first.position >= 0) {
      this.#others.remove(first)
      return
    }
    this.#queue[this.#head++] = undefined
    if (this.#head < 1_024 || 2 * this.#head < this.#queue.length) return
    this.#queue = this.#queue.slice(this.#head)
    this.#head = 0
  }
}
