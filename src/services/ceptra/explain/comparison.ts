import { describe } from '../engine/describe.js'
import type { WireEntry } from '../engine/entries.js'
import { decodeEntry } from '../engine/entries.js'
import type { Version as Definition } from '../engine/installed.js'
import { currentFlags, followClock, pipelineOf } from '../engine/installed.js'
import { ownBudget } from '../engine/memory.js'
import { OrderedPipeline } from '../engine/ordered-pipeline.js'
import type { DerivedEvent } from '../engine/outbox.js'
import type { Firing, Pipeline } from '../engine/pipeline.js'
import type { Omitted } from '../engine/rereading.js'
import { Rereader } from '../engine/rereading.js'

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

  constructor(partition: string, definition: Definition, limitBytes: number) {
    const emit = (firing: Firing): void => {
      const { event } = describe(partition, this.#pipeline.bundle, firing)
      const lane = `${firing.rule.name}\0${firing.lane}`
      if (firing.status === 'resolved') this.#close(lane, firing.windowEnd)
      else {
        const end = firing.rule.resolves ? Infinity : firing.windowEnd
        this.#open({ event, lane, end })
      }
    }
    this.#pipeline = pipelineOf(partition, definition, { budget: ownBudget(limitBytes), emit })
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
    {
      before,
      after,
      omitted,
      limitBytes,
    }: { before: Definition | null; after: string; omitted: Omitted; limitBytes: number },
  ) {
    this.#reader = new Rereader(omitted)
    this.#old = before === null ? null : new Version(partition, before, limitBytes)
    this.#new = new Version(partition, { text: after, ...currentFlags }, limitBytes)
  }

  get #pipelines(): Pipeline[] {
    return [this.#old, this.#new].flatMap((version) => version?.pipeline ?? [])
  }

  take(entries: readonly WireEntry[]): void {
    for (const { index, payload } of entries) {
      this.#isCut = Math.max(this.#new.spans.length, this.#old?.spans.length ?? 0) > spansMax
      if (this.#isCut) return
      const entry = decodeEntry(payload)
      const events = this.#reader.follow(entry, index)
      const { leaderMs } = this.#reader
      this.#events += events.length
      for (const pipeline of this.#pipelines) {
        followClock(pipeline, entry, leaderMs)
        if (events.length > 0) pipeline.applyAll(events, { leaderMs, stampMs: entry.leaderMs })
        pipeline.uncounted.take(index)
      }
    }
  }

  result(): ComparisonResult {
    for (const pipeline of this.#pipelines)
      if (pipeline instanceof OrderedPipeline) pipeline.finish()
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
