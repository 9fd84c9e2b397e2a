import type { Derived, DerivedEvent } from './derived.js'
import { countFitting, derivedBytes, derivedBytesMin } from './overflow.js'
import { SinkLedger } from './sink-ledger.js'
import type { LedgerState } from './sink-ledger.js'

export type { Derived, DerivedEvent }

/** An item of an entry `delivered`: the key of a sink, and the sequence number up to which it is served. A report needs the feature
 *  gate. It says that the last of these events was refused, or why the sink takes none. */
export type Receipt = readonly [
  sink: string,
  sequence: number,
  report?: { readonly problem: string; readonly isRefusal?: true },
]

/** A channel keeps so many of its newest events, delivered or not. Older ones are its overflow, which it keeps only while a sink
 *  with `keepsOverflow` waits for them, and within a budget. */
export const channelMax = 20_000
/** Removing the start of a long list copies the rest, so overflow is dropped in batches. */
const droppedAtOnce = 100

/** What an outbox needs of its partition. */
interface OutboxPorts {
  /** The keys of the sinks that take a channel. */
  readonly sinksOf: (channel: string) => readonly string[]
  /** The budget for the overflow of all channels. */
  readonly limitBytes: () => number
}

/** What a partition has said, by channel, and how far each sink has taken it. */
export class Outbox {
  ledger = new SinkLedger()
  #channels = new Map<string, Derived[]>()
  #cursors = new Map<string, number>()
  #sequence = 0
  /** The charge for each channel that has overflow, and their sum. */
  readonly #overflows = new Map<string, number>()
  #overflowBytes = 0
  readonly #ports: OutboxPorts
  /** Events that went before every sink had them. */
  dropped = 0

  constructor(ports: OutboxPorts) {
    this.#ports = ports
  }

  /** The number of the newest event. */
  get sequence(): number {
    return this.#sequence
  }

  add(derived: Omit<Derived, 'sequence'>): Derived {
    const numbered = { ...derived, sequence: ++this.#sequence }
    const channel = this.#channels.get(derived.channel) ?? []
    this.#channels.set(derived.channel, channel)
    channel.push(numbered)
    if (channel.length <= channelMax) return numbered
    if (!this.#overflows.has(derived.channel)) this.#release(derived.channel, channel)
    const overflowing = channel.at(-channelMax - 1)
    if (overflowing === undefined) return numbered
    this.#charge(derived.channel, derivedBytes(overflowing))
    this.#enforceBudget()
    return numbered
  }

  /** Frees the overflow that is no longer needed or allowed, after a delivery or a change of sinks or settings. */
  trim(): void {
    if (this.#overflowBytes === 0) return
    for (const [name, events] of this.#channels) this.#release(name, events)
    this.#enforceBudget()
  }

  /** How close a sink is to losing events, from 0 to 1. */
  utilization(sink: string, channel: string): number {
    const backlog = this.backlog(sink, channel)
    if (!this.#keepsOverflow(sink)) return Math.min(1, backlog / channelMax)
    const limitBytes = this.#ports.limitBytes()
    const ofBudget = backlog > channelMax ? this.#overflowBytes / limitBytes : 0
    return Math.min(1, Math.max(ofBudget, backlog / (channelMax + limitBytes / derivedBytesMin)))
  }

  find(id: string): Derived | undefined {
    for (const channel of this.#channels.values()) {
      const found = channel.find(({ event }) => event.id === id)
      if (found !== undefined) return found
    }
    return this.ledger.list().find(({ derived }) => derived.event.id === id)?.derived
  }

  /** The event that told of the alert which another one ends. */
  beginningOf({ channel, bundle, event, labels, sequence }: Derived): Derived | undefined {
    const lane = JSON.stringify(labels)
    return this.#channels
      .get(channel)
      ?.filter((each) => each.bundle === bundle && each.event.rule === event.rule)
      .findLast((each) => each.sequence < sequence && JSON.stringify(each.labels) === lane)
  }

  /** Events after a sequence number, in order. */
  after(sequence: number, { channel, limit }: { channel?: string; limit: number }): Derived[] {
    const channels =
      channel === undefined ? [...this.#channels.values()] : [this.#channels.get(channel) ?? []]
    return channels
      .flatMap((events) =>
        events.slice(firstAfter(events, sequence), firstAfter(events, sequence) + limit),
      )
      .sort((a, b) => a.sequence - b.sequence)
      .slice(0, limit)
  }

  /** The newest events, oldest first. */
  latest(limit: number): Derived[] {
    const newest = [...this.#channels.values()].flatMap((events) => events.slice(-limit))
    return newest.sort((a, b) => a.sequence - b.sequence).slice(-limit)
  }

  /** How often each rule of a bundle has fired from a moment of event time on; incomplete when a channel does not reach back so far. */
  firedSince(bundle: string, fromMs: number): { byRule: Map<string, number>; isComplete: boolean } {
    const channels = [...this.#channels.values()]
    const byRule = new Map<string, number>()
    for (const events of channels) {
      for (const { at, event, bundle: own } of events) {
        if (at < fromMs || own !== bundle || event.status !== 'firing') continue
        byRule.set(event.rule, (byRule.get(event.rule) ?? 0) + 1)
      }
    }
    const reachesBack = (events: Derived[]): boolean =>
      events.length < channelMax || (events[0]?.at ?? 0) < fromMs
    return { byRule, isComplete: channels.every(reachesBack) }
  }

  cursor(sink: string): number {
    return this.#cursors.get(sink) ?? 0
  }

  deliveredUpTo(sink: string, sequence: number): void {
    this.#cursors.set(sink, Math.max(this.cursor(sink), sequence))
  }

  carriedFor(sink: string): readonly Derived[] {
    return this.ledger.carried.get(sink) ?? []
  }

  /** Makes these events, oldest first, the whole backlog of a sink. It goes on with what its channel gets from now on. */
  replaceBacklog(sink: string, events: readonly Derived[]): void {
    const older = events.slice(0, -channelMax)
    const fitting = this.#keepsOverflow(sink) ? countFitting(older, this.#ports.limitBytes()) : 0
    for (const derived of older.slice(0, older.length - fitting)) {
      this.dropped++
      this.ledger.note({ sink, state: 'dropped', reason: channelFull, derived })
    }
    this.carry(sink, events.slice(older.length - fitting))
    this.deliveredUpTo(sink, this.#sequence)
  }

  carry(sink: string, events: readonly Derived[]): void {
    if (events.length === 0) this.ledger.carried.delete(sink)
    else this.ledger.carried.set(sink, events)
  }

  /** Applies an entry `delivered`. A receipt that comes twice has no second effect. */
  acknowledge(receipts: readonly Receipt[]): void {
    for (const [sink, sequence, report] of receipts) {
      const record = this.ledger.records.get(sink)
      if (record !== undefined) {
        record.problem = report?.problem ?? null
        record.isBlocked = report !== undefined && report.isRefusal !== true
      }
      const carried = this.carriedFor(sink)
      if (report?.isRefusal) {
        const derived =
          sequence > this.cursor(sink)
            ? this.after(sequence - 1, { limit: 1 })[0]
            : carried[firstAfter(carried, sequence - 1)]
        if (derived?.sequence === sequence)
          this.ledger.note({ sink, state: 'refused', reason: report.problem, derived })
      }
      this.carry(sink, carried.slice(firstAfter(carried, sequence)))
      this.deliveredUpTo(sink, sequence)
      this.endIfDrained(sink)
    }
  }

  /** The next events of a channel that a sink does not have yet. */
  pending(sink: string, channel: string, limit: number): Derived[] {
    const carried = this.carriedFor(sink).slice(0, limit)
    const count = Math.min(limit, this.backlog(sink, channel)) - carried.length
    return [...carried, ...this.after(this.cursor(sink), { channel, limit: count })]
  }

  /** How many events of a channel a sink does not have yet. */
  backlog(sink: string, channel: string): number {
    const events = this.#channels.get(channel) ?? []
    const end = firstAfter(events, this.#lastSequenceOf(sink))
    return this.carriedFor(sink).length + Math.max(0, end - firstAfter(events, this.cursor(sink)))
  }

  /** Counts the backlog of a sink as dropped, and forgets the sink. */
  abandon(sink: string, channel: string, reason: string): void {
    for (const derived of this.pending(sink, channel, Infinity)) {
      this.dropped++
      this.ledger.note({ sink, state: 'dropped', reason, derived })
    }
    this.forget(sink)
  }

  /** Forgets the sink of a removed bundle once nothing waits for it. */
  endIfDrained(sink: string): void {
    const channel = this.ledger.draining.get(sink)?.sink.channel
    if (channel !== undefined && this.backlog(sink, channel) === 0) this.forget(sink)
  }

  forget(sink: string): void {
    this.#cursors.delete(sink)
    this.ledger.records.delete(sink)
    this.ledger.draining.delete(sink)
    this.ledger.carried.delete(sink)
  }

  save(): OutboxState {
    const ledger = this.ledger.save()
    return {
      sequence: this.#sequence,
      dropped: this.dropped,
      cursors: [...this.#cursors],
      channels: [...this.#channels],
      ...(ledger !== null && { ledger }),
    }
  }

  load({ sequence, dropped, cursors, channels, ledger }: OutboxState): void {
    this.ledger = new SinkLedger()
    if (ledger !== undefined) this.ledger.load(ledger)
    this.#sequence = sequence
    this.dropped = dropped
    this.#cursors = new Map(cursors)
    this.#channels = new Map(channels.map(([name, events]) => [name, [...events]]))
    this.#overflows.clear()
    this.#overflowBytes = 0
    for (const [name, events] of channels) {
      for (const derived of events.slice(0, -channelMax)) this.#charge(name, derivedBytes(derived))
    }
  }

  #lastSequenceOf(sink: string): number {
    return this.ledger.draining.get(sink)?.lastSequence ?? Infinity
  }

  /** The sinks among these that have yet to get an event of their channel. */
  #waitingFor({ sequence }: Derived, sinks: readonly string[]): string[] {
    return sinks.filter(
      (sink) => this.cursor(sink) < sequence && sequence <= this.#lastSequenceOf(sink),
    )
  }

  #keepsOverflow(sink: string): boolean {
    return this.ledger.records.get(sink)?.keepsOverflow === true
  }

  /** Removes the overflow of a channel up to the first event that must be kept for a sink. */
  #release(name: string, events: readonly Derived[]): void {
    const sinks = this.#ports.sinksOf(name)
    const keeping = sinks.filter((sink) => this.#keepsOverflow(sink))
    const isKept = (at: number): boolean =>
      keeping.length > 0 && this.#waitingFor(events[at] as Derived, keeping).length > 0
    let count = 0
    while (count < events.length - channelMax && !isKept(count)) count++
    if (count > 0) this.#removeOldest(name, count, { sinks, reason: channelFull })
  }

  /** Drops overflow until it fits into its budget. A channel that only failing sinks hold back goes first, and then the largest. */
  #enforceBudget(): void {
    const limitBytes = this.#ports.limitBytes()
    while (this.#overflowBytes > limitBytes) {
      const candidates = [...this.#overflows].map(([name, bytes]) => {
        const events = this.#channels.get(name) ?? []
        const sinks = this.#ports.sinksOf(name)
        const isStuck = this.#waitingFor(events[0] as Derived, sinks).every(
          (sink) => this.ledger.records.get(sink)?.isBlocked === true,
        )
        return { name, bytes, events, sinks, rank: Number(isStuck) }
      })
      const { name, events, sinks } = candidates.reduce((a, b) =>
        (b.rank - a.rank || b.bytes - a.bytes || (b.name < a.name ? 1 : -1)) > 0 ? b : a,
      )
      const count = Math.min(droppedAtOnce, events.length - channelMax)
      const reason = `the undelivered events of its partition exceeded state_bytes_max (${limitBytes})`
      this.#removeOldest(name, count, { sinks, reason })
      this.#release(name, events)
    }
  }

  /** Removes events of a channel's overflow. One that a sink still waits for counts as dropped. */
  #removeOldest(
    name: string,
    count: number,
    { sinks, reason }: { sinks: readonly string[]; reason: string },
  ): void {
    const events = this.#channels.get(name) ?? []
    // `splice` would copy the list even for one event.
    const removed = count === 1 ? [events.shift() as Derived] : events.splice(0, count)
    for (const derived of removed) {
      if (this.#overflows.has(name)) this.#charge(name, -derivedBytes(derived))
      const waiting = this.#waitingFor(derived, sinks)
      if (waiting.length > 0) this.dropped++
      for (const sink of waiting) this.ledger.note({ sink, state: 'dropped', reason, derived })
    }
    for (const sink of sinks) this.endIfDrained(sink)
  }

  #charge(channel: string, bytes: number): void {
    const total = (this.#overflows.get(channel) ?? 0) + bytes
    if (total === 0) this.#overflows.delete(channel)
    else this.#overflows.set(channel, total)
    this.#overflowBytes += bytes
  }
}

const channelFull = `${channelMax} newer events of its channel were waiting`

/** An outbox as plain data. */
export interface OutboxState {
  readonly sequence: number
  readonly dropped: number
  readonly cursors: readonly (readonly [string, number])[]
  readonly channels: readonly (readonly [string, readonly Derived[]])[]
  readonly ledger?: LedgerState
}

/** Merges lists of events into one in their order, without repetitions. */
export const mergeEvents = (lists: readonly (readonly Derived[])[]): Derived[] =>
  [...new Map(lists.flat().map((each) => [each.sequence, each])).values()].sort(
    (a, b) => a.sequence - b.sequence,
  )

/** The position of the first event after a sequence number. */
function firstAfter(events: readonly Derived[], sequence: number): number {
  let low = 0
  let high = events.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((events[middle]?.sequence ?? 0) <= sequence) low = middle + 1
    else high = middle
  }
  return low
}
