import type { ClockState } from '../engine/clock.js'
import type { WireEntry } from '../engine/entries.js'
import { decodeEntry, resetsClock } from '../engine/entries.js'
import type { Event } from '../engine/event.js'
import type { Version } from '../engine/installed.js'
import { compileVersion } from '../engine/installed.js'
import { Lanes } from '../engine/legacy/lanes.js'
import { LegacyPipeline } from '../engine/legacy/pipeline.js'
import type { LabelValues } from '../engine/lanes.js'
import { paneOf } from '../engine/panes.js'
import type { Basis } from '../engine/pipeline.js'
import type { Omitted } from '../engine/rereading.js'
import { Rereader } from '../engine/rereading.js'
import type { RefusedRun, UncountedEvent } from '../engine/uncounted.js'
import { toPlain } from '../language/cel.js'
import type { Readings } from '../language/metric.js'
import type { Rule } from '../language/rules.js'
import { standingsOf } from './limits.js'
import type { Part } from './parts.js'
import { partsOf } from './parts.js'

/** What is to be explained: what a rule made of one event. */
export interface Question extends Version {
  readonly partition: string
  /** Of an alert of an ordered version. */
  readonly basis?: Basis
  /** The last entry that will be read. */
  readonly last: number
  readonly refused: readonly RefusedRun[]
  readonly rule: string
  /** The clock of the bundle where the reading begins. */
  readonly clock: ClockState
  readonly omitted: Omitted
  /** The entry with the event, and its position there. */
  readonly entry: WireEntry
  readonly offset: number
  /** The moment whose windows were judged; absent: the event's own. */
  readonly at?: number
}

/** An event that a value is made of. */
export interface Contribution {
  readonly id: string
  readonly source: string
  readonly time: string
  readonly index: number
  readonly queries: readonly string[]
  /** What else it did, such as `step 2`. */
  readonly role?: string
  readonly payload: unknown
}

/** The whole explanation. */
export interface Explanation {
  readonly event: { readonly id: string; readonly source: string; readonly time: string }
  /** Whether a source of the bundle takes the event at all. */
  readonly taken: boolean
  /** Whether it came when its window was over, so that some query does not count it. */
  readonly late: boolean
  /** Why a query or the rule did not count it. */
  readonly uncounted: readonly Pick<UncountedEvent, 'reason' | 'message'>[]
  readonly matched: boolean
  /** What else decides whether a match makes an alert, as sentences. */
  readonly provisos: readonly string[]
  /** For an alert that no single event caused, how it came about. */
  readonly cause?: string
  readonly labels: Readonly<Record<string, string>>
  /** The conditions of the rule, each with what it came to. */
  readonly parts: readonly Part[]
  /** The values of its queries, computed again from the log. */
  readonly readings: Readonly<Record<string, number | null>>
  readonly contributions: readonly Contribution[]
  readonly contributionCount: number
  readonly courses: readonly Course[]
}

/** How the contributions built up a value that the rule compares with a limit. */
export interface Course {
  readonly query: string
  readonly limit: number
  /** The value of the contributions up to the pane of each time, in milliseconds since 1970. */
  readonly steps: readonly (readonly [at: number, value: number])[]
}

interface Found {
  readonly event: Event
  readonly queries: Set<number>
}

export const contributionsMax = 1_000
const stepsMax = 60

/** Reads a stretch of the log again, with the rules of a legacy version, and notes what each value is made of. */
export class Evidence {
  readonly #question: Question
  readonly #reader: Rereader
  readonly #pipeline: LegacyPipeline
  readonly #rule: Rule
  /** For each query, the contributions alone. */
  readonly #lanes: readonly Lanes[]
  /** A window may hold millions of events: all are counted, and the newest kept. */
  #found: Found[] = []
  #foundCount = 0
  #target: Event | null = null
  #explanation: Explanation | null = null

  constructor(question: Question) {
    const bundle = compileVersion(question)
    const rule = bundle.rules.find(({ name }) => name === question.rule)
    if (rule === undefined) throw new Error(`${bundle.name} has no rule ${question.rule}`)
    this.#question = question
    this.#rule = rule
    this.#reader = new Rereader(question.omitted)
    this.#pipeline = new LegacyPipeline(question.partition, bundle, () => undefined)
    this.#pipeline.clock.load(question.clock)
    this.#lanes = bundle.queries.map(({ query }) => new Lanes(query, bundle))
    this.#aim()
  }

  /** Reads the next entries. @returns the explanation once the event was reached. */
  take(entries: readonly WireEntry[]): Explanation | null {
    for (const { index, payload } of entries) {
      if (this.#explanation !== null) break
      const entry = decodeEntry(payload)
      const events = this.#reader.follow(entry, index)
      const { leaderMs } = this.#reader
      if (entry.kind === 'tick') this.#pipeline.tick({ leaderMs })
      if (resetsClock(entry, this.#pipeline.bundle.name)) this.#pipeline.resetClock()
      for (const event of events) this.#apply(event, leaderMs)
      this.#pipeline.uncounted.take(index)
    }
    return this.#explanation
  }

  /** Finds the event and its lanes first, so that only what belongs to them is noted on the way. */
  #aim(): void {
    const { entry, offset } = this.#question
    const events = new Rereader(this.#question.omitted).follow(
      decodeEntry(entry.payload),
      entry.index,
    )
    const target = events.find((event) => event.offset === offset)
    if (target === undefined) throw new Error(`entry ${entry.index} has no event ${offset + 1}`)
    this.#target = target
    const values = this.#pipeline.labelsOf(target)
    const keys = this.#lanes.map((lanes) => lanes.keyOf(values))
    this.#pipeline.trace = {
      sample: (query, event, sampled, value) => {
        if (!this.#isWanted(query, event, sampled, keys)) return
        this.#note(query, event)
        this.#lanes[query]?.add(sampled, event.time, value, this.#at)
      },
    }
  }

  #isWanted(query: number, event: Event, values: LabelValues, keys: readonly string[]): boolean {
    const lanes = this.#lanes[query]
    if (lanes === undefined || !this.#rule.queries.includes(query)) return false
    const { paneMs, count } = lanes.window
    const end = paneOf(this.#at, paneMs)
    const pane = paneOf(event.time, paneMs)
    return pane <= end && pane > end - count && lanes.keyOf(values) === keys[query]
  }

  get #at(): number {
    return this.#question.at ?? this.#target?.time ?? 0
  }

  #note(query: number, event: Event): void {
    if (this.#found.at(-1)?.event !== event) {
      if (this.#found.length === 2 * contributionsMax) this.#found = this.#newestFound()
      this.#found.push({ event, queries: new Set() })
      this.#foundCount++
    }
    this.#found.at(-1)?.queries.add(query)
  }

  #newestFound(): Found[] {
    return this.#found.toSorted((a, b) => a.event.time - b.event.time).slice(-contributionsMax)
  }

  #apply(event: Event, leaderMs: number): void {
    if (this.#explanation !== null) return
    const lateBefore = this.#pipeline.late.total
    const taken = this.#pipeline.apply(event, leaderMs)
    const { entry, offset } = this.#question
    if (event.index !== entry.index || event.offset !== offset) return
    const late = this.#pipeline.late.total > lateBefore
    const uncounted = this.#pipeline.uncounted
      .take(event.index)
      .filter((each) => each.offset === offset)
    this.#explanation = { ...this.#explain(event, { taken, leaderMs }), late, uncounted }
  }

  #explain(
    event: Event,
    { taken, leaderMs }: { taken: boolean; leaderMs: number },
  ): Omit<Explanation, 'late' | 'uncounted'> {
    const judged = this.#pipeline.judgedAgain(this.#rule, event, { at: this.#at, leaderMs })
    return {
      event: told(event),
      taken,
      matched: taken && judged.matched,
      provisos: provisosOf(this.#rule),
      labels: judged.labels,
      parts: partsOf(this.#rule, judged.variables),
      readings: judged.readings,
      contributions: this.#newestFound().map((item) => this.#contribution(item)),
      contributionCount: this.#foundCount,
      courses: this.#courses(this.#pipeline.labelsOf(event), judged.labels),
    }
  }

  #courses(values: LabelValues, labels: Explanation['labels']): Course[] {
    const times = this.#newestFound().map(({ event }) => event.time)
    return coursesOf(this.#rule, [times, this.#at], (at) => {
      const read = this.#pipeline.bundle.queries.map(({ query }, position) =>
        this.#lanes[position]?.read(query, values, at),
      )
      return { labels, read: (position) => read[position] }
    })
  }

  #contribution({ event, queries }: Found): Contribution {
    const names = [...queries].map((query) => this.#pipeline.bundle.queries[query]?.name ?? '')
    return {
      ...told(event),
      index: event.index,
      queries: names,
      payload: toPlain(event.payload ?? null),
    }
  }
}

export const provisosOf = ({ holdMs, unless, forMs, absentMs, sequence }: Rule): string[] => [
  ...(forMs === null ? [] : [`it fires once the condition has held for ${forMs / 1_000} s`]),
  ...(absentMs === null
    ? []
    : [`it fires only if its lane then has no match for ${absentMs / 1_000} s`]),
  ...(sequence === null
    ? []
    : [
        `it fires only when events of its lane match all steps in order within ${sequence.withinMs / 1_000} s`,
      ]),
  ...(unless === null
    ? []
    : [
        `it fires only if no event of its lane with \`${unless.when.source}\` follows within ${unless.withinMs / 1_000} s`,
      ]),
  ...(holdMs === null
    ? []
    : [
        `if an alert of its lane was firing, the match extends that one (hold: ${holdMs / 1_000} s) and makes no other`,
      ]),
]

export const told = ({ id, source, time }: Event): Explanation['event'] => ({
  id,
  source,
  time: new Date(time).toISOString(),
})

/** The course of each value that a rule compares with a limit, at up to 60 of the given times. */
export function coursesOf(
  rule: Rule,
  [times, end]: [readonly number[], number],
  readingsAt: (at: number) => Readings,
): Course[] {
  const looks = times
    .filter((_, order, { length }) => (length - 1 - order) % Math.ceil(length / stepsMax) === 0)
    .map((at) => ({ at, standings: standingsOf(rule, readingsAt(at)) }))
  return standingsOf(rule, readingsAt(end)).flatMap((last, position) => {
    const steps = looks.flatMap(({ at, standings }) => {
      const value = standings[position]?.value
      return value === undefined ? [] : [[at, value] as const]
    })
    return last === null ? [] : { query: last.query, limit: last.limit, steps }
  })
}
