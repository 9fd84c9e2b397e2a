import type { WireEntry } from '../engine/entries.js'
import { decodeEntry } from '../engine/entries.js'

import type { DerivedEvent } from '../engine/outbox.js'
import { describe } from '../engine/partition.js'
import { Pipeline } from '../engine/pipeline.js'
import type { Omitted } from '../engine/rereading.js'
import { Rereader } from '../engine/rereading.js'
import type { Bundle } from '../language/bundle.js'
import { compileBundle } from '../language/bundle.js'

/** Alerts of two versions over the same log. */
export interface ComparisonResult {
  readonly events: number
  /** Whether it ended before the log did, because a version had too many alerts to list. */
  readonly isCut: boolean
  readonly onlyOld: readonly DerivedEvent[]
  readonly onlyNew: readonly DerivedEvent[]
  /** Alerts that both have, as the new version says them. */
  readonly both: readonly DerivedEvent[]
}

/** All alerts wait in memory, and travel in one answer. */
const spansMax = 20_000

interface Span {
  readonly event: DerivedEvent
  readonly lane: string
  end: number
}

/** What a version said. */
class Version {
  readonly #pipeline: Pipeline
  readonly spans: Span[] = []
  readonly #lanes = new Map<string, Span[]>()

  constructor(partition: string, bundle: Bundle) {
    this.#pipeline = new Pipeline(partition, bundle, (firing) => {
      const { event } = describe(partition, bundle, firing)
      const lane = `${firing.rule.name}\0${firing.lane}`
      if (firing.status === 'resolved') this.#close(lane, firing.windowEnd)
      else {
        const end = firing.rule.holdMs === null ? firing.windowEnd : Infinity
        this.#open({ event, lane, end })
      }
    })
  }

  get pipeline(): Pipeline {
    return this.#pipeline
  }

  /** Whether it has an alert of the same rule and lane, at a time that overlaps. */
  has({ lane, event, end }: Span): boolean {
    const spans = this.#lanes.get(lane) ?? []
    return spans.some((own) => own.event.windowend <= end && event.windowend <= own.end)
  }

  #open(span: Span): void {
    const spans = this.#lanes.get(span.lane) ?? []
    this.#lanes.set(span.lane, spans)
    spans.push(span)
    this.spans.push(span)
  }

  #close(lane: string, end: number): void {
    const open = this.#lanes.get(lane)?.at(-1)
    if (open !== undefined) open.end = end
  }
}

/** Runs the version in force and a new one over the log. Their alerts are the same when they are for the same rule and lane, at a
 *  time that overlaps. */
export class Comparison {
  readonly #reader: Rereader
  readonly #old: Version | null
  readonly #new: Version
  #events = 0
  #isCut = false

  constructor(
    partition: string,
    { before, after, omitted }: { before: string | null; after: string; omitted: Omitted },
  ) {
    this.#reader = new Rereader(omitted)
    this.#old = before === null ? null : new Version(partition, compileBundle(before))
    this.#new = new Version(partition, compileBundle(after))
  }

  take(entries: readonly WireEntry[]): void {
    for (const { index, payload } of entries) {
      this.#isCut = Math.max(this.#new.spans.length, this.#old?.spans.length ?? 0) > spansMax
      if (this.#isCut) return
      const entry = decodeEntry(payload)
      const events = this.#reader.follow(entry, index)
      const { leaderMs } = this.#reader
      this.#events += events.length
      for (const version of [this.#old, this.#new]) {
        if (entry.kind === 'tick') version?.pipeline.advance(leaderMs)
        for (const event of events) version?.pipeline.apply(event, leaderMs)
      }
    }
  }

  result(): ComparisonResult {
    const before = this.#old?.spans ?? []
    const after = this.#new.spans
    const events = (spans: readonly Span[]): DerivedEvent[] => spans.map(({ event }) => event)
    return {
      events: this.#events,
      isCut: this.#isCut,
      onlyOld: events(before.filter((span) => !this.#new.has(span))),
      onlyNew: events(after.filter((span) => this.#old?.has(span) !== true)),
      both: events(after.filter((span) => this.#old?.has(span))),
    }
  }
}
