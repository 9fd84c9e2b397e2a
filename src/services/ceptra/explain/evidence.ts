import type { ClockState } from '../engine/clock.js'
import type { WireEntry } from '../engine/entries.js'
import { decodeEntry } from '../engine/entries.js'
import type { Event } from '../engine/event.js'

import { Lanes } from '../engine/lanes.js'
import type { LabelValues } from '../engine/lanes.js'
import { paneOf } from '../engine/panes.js'
import { Pipeline } from '../engine/pipeline.js'
import type { Omitted } from '../engine/rereading.js'
import { Rereader } from '../engine/rereading.js'
import { compileBundle } from '../language/bundle.js'
import { toPlain } from '../language/cel.js'
import type { Rule } from '../language/rules.js'
import { standingsOf } from './limits.js'
import type { Part } from './parts.js'
import { partsOf } from './parts.js'

/** What is to be explained: what a rule made of one event. */
export interface Question {
  readonly partition: string
  /** The text of the version that judged. */
  readonly text: string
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
  readonly payload: unknown
}

/** The whole explanation. */
export interface Explanation {
  readonly event: { readonly id: string; readonly source: string; readonly time: string }
  /** Whether a source of the bundle takes the event at all. */
  readonly taken: boolean
  /** Whether it came when its window was over, so that some query does not count it. */
  readonly late: boolean
  readonly matched: boolean
  /** What else decides whether a match makes an alert, as sentences. */
  readonly provisos: readonly string[]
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

const contributionsMax = 1_000
const stepsMax = 60

/** Reads a stretch of the log again, with the rules of then, and notes what each value is made of. */
export class Evidence {
  readonly #question: Question
  readonly #reader: Rereader
  readonly #pipeline: Pipeline
  readonly #rule: Rule
  /** For each query, the contributions alone. */
  readonly #lanes: readonly Lanes[]
  /** A window may hold millions of events: all are counted, and the newest kept. */
  #found: Found[] = []
  #foundCount = 0
  #target: Event | null = null
  #explanation: Explanation | null = null

  constructor(question: Question) {
    const bundle = compileBundle(question.text)
    const rule = bundle.rules.find(({ name }) => name === question.rule)
    if (rule === undefined) throw new Error(`${bundle.name} has no rule ${question.rule}`)
    this.#question = question
    this.#rule = rule
    this.#reader = new Rereader(question.omitted)
    this.#pipeline = new Pipeline(question.partition, bundle, () => undefined)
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
      if (entry.kind === 'tick') this.#pipeline.advance(leaderMs)
      for (const event of events) this.#apply(event, leaderMs)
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
    this.#explanation = { ...this.#explain(event, { taken, leaderMs }), late }
  }

  #explain(
    event: Event,
    { taken, leaderMs }: { taken: boolean; leaderMs: number },
  ): Omit<Explanation, 'late'> {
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
    const standingsAt = (at: number): ReturnType<typeof standingsOf> => {
      const read = this.#pipeline.bundle.queries.map(({ query }, position) =>
        this.#lanes[position]?.read(query, values, at),
      )
      return standingsOf(this.#rule, { labels, read: (position) => read[position] })
    }
    const looks = this.#newestFound()
      .filter((_, order, { length }) => (length - 1 - order) % Math.ceil(length / stepsMax) === 0)
      .map(({ event }) => ({ at: event.time, standings: standingsAt(event.time) }))
    return standingsAt(this.#at).flatMap((last, position) => {
      const steps = looks.flatMap(({ at, standings }) => {
        const value = standings[position]?.value
        return value === undefined ? [] : [[at, value] as const]
      })
      return last === null ? [] : { query: last.query, limit: last.limit, steps }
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

const provisosOf = ({ holdMs, unless }: Rule): string[] => [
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

const told = ({ id, source, time }: Event): Explanation['event'] => ({
  id,
  source,
  time: new Date(time).toISOString(),
})
