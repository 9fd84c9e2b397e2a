import type { DataPoint } from './data-points.js'
import type { Event } from './event.js'
import { readEvent } from './event.js'
import { LabelSet } from './label-sets.js'
import type { LabelValues } from './lanes.js'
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
  parsed: Parsed | null = null

  constructor({ time, index, offset, line }: KeptEvent) {
    this.time = time
    this.index = index
    this.offset = offset
    this.line = line
  }

  get payload(): unknown {
    return (this.parsed ??= parse(this)).payload
  }

  get headers(): unknown {
    return (this.parsed ??= parse(this)).headers
  }
}

type Parsed = Pick<Event, 'payload' | 'headers'>

function parse({ line, time }: KeptEvent): Parsed {
  const event = readEvent(line, { index: 0, offset: 0, leaderMs: time })
  return typeof event === 'string' ? { payload: {}, headers: {} } : event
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

/** The samples of an event. In a large bundle, it fills few of the slots. */
export interface Samples {
  readonly slotCount: number
  /** The slots that are filled, rising, and their values. */
  readonly slots: number[]
  readonly values: number[]
}

export const noSamples = (slotCount: number): Samples => ({ slotCount, slots: [], values: [] })

/** An event that a bundle took, with what its sources made of it. */
export class Arrival extends LazyEvent {
  readonly labels: LabelSet
  readonly samples: Samples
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
  /** Only set while it arrives: its sender, whether the watermark has stopped waiting for that sender, and its data point. */
  sender = ''
  isDetached = false
  point: DataPoint | null = null

  constructor(event: KeptEvent, labels: LabelSet, samples: Samples, leaderMs: number) {
    super(event)
    this.labels = labels
    this.samples = samples
    this.leaderMs = leaderMs
    this.bytes = 256 + event.line.length + labels.bytes + 8 * samples.slotCount
  }

  get values(): LabelValues {
    return this.labels.values
  }

  /** Whether it came in order, all windows counted it, and no rule has marked it. */
  get isPlain(): boolean {
    return this.isInOrder && this.flags === null && this.dropped === null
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
    const { time, index, offset, line, values, leaderMs } = this
    const samples = new Array<number | null>(this.samples.slotCount).fill(null)
    for (const [at, slot] of this.samples.slots.entries())
      samples[slot] = this.samples.values[at] ?? null
    const { sequence, isInOrder, flags, dropped } = this
    const kept = { time, index, offset, line, values, samples, leaderMs }
    return { ...kept, sequence, isInOrder, flags, dropped }
  }

  static load(saved: SavedArrival): Arrival {
    const { sequence, isInOrder, flags, dropped } = saved
    const samples = {
      slotCount: saved.samples.length,
      slots: saved.samples.flatMap((sample, slot) => (sample === null ? [] : slot)),
      values: saved.samples.filter((sample) => sample !== null),
    }
    const arrival = new Arrival(saved, new LabelSet(saved.values), samples, saved.leaderMs)
    return Object.assign(arrival, { sequence, isInOrder, flags, dropped })
  }
}

export interface SavedArrival
  extends
    KeptEvent,
    Pick<Arrival, 'values' | 'leaderMs' | 'sequence' | 'isInOrder' | 'flags' | 'dropped'> {
  /** By slot; null for none. */
  readonly samples: readonly (number | null)[]
}

/** Events are ordered by time, and by the log where times are equal. */
export const isBefore = (a: Arrival, b: Arrival): boolean =>
  a.time < b.time || (a.time === b.time && a.sequence < b.sequence)
