import type { Bundle } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import { toPlain } from '../language/cel.js'
import type { NamedQuery, Rule } from '../language/rules.js'
import { Clock } from './clock.js'
import type { ClockState } from './clock.js'
import type { Event } from './event.js'
import { derivedId } from './hash.js'
import type { Lanes, LabelValues } from './lanes.js'
import { LateSamples } from './late-samples.js'
import type { QueryValues } from './query-values.js'
import { shareLanes } from './query-values.js'
import { RecentPanes } from './recent-panes.js'
import type { Match } from './rule-state.js'
import { RuleState } from './rule-state.js'
import { Judgement, variablesOf } from './scope.js'

/** Something that a rule says: an alert begins, or is over. */
export interface Firing extends Match {
  readonly rule: Rule
  readonly status: 'firing' | 'resolved'
}

/** What a pipeline tells whoever explains it. */
export interface Trace {
  /** A sample was counted. */
  sample(query: number, event: Event, values: LabelValues, value: number): void
}

/** What was not understood, since the beginning. */
export interface PipelineCounts {
  /** Expressions without a value, such as for a missing field. */
  errors: number
}

/** What a rule makes of an event. */
export interface Judged {
  readonly matched: boolean
  readonly labels: Readonly<Record<string, string>>
  readonly readings: Readonly<Record<string, number | null>>
  /** What its expressions see; valid until the next event. */
  readonly variables: object
}

/** One bundle at work: events in, firings out. A pure function of its events and of the leader's time. */
export class Pipeline {
  readonly bundle: Bundle
  /** Whether labels, payloads and the lanes of rules have limits. Versions defined before the gate opened have none. */
  readonly bounded: boolean
  readonly recentPanes = new RecentPanes()
  readonly queries: readonly QueryValues[]

  readonly clock: Clock
  /** An event so far behind the watermark changes no window and no deadline. */
  readonly correctionMs: number
  readonly late = new LateSamples()
  readonly counts: PipelineCounts = { errors: 0 }

  /** Each once, however many queries share it. */
  readonly #lanes: readonly Lanes[]
  readonly #sources: readonly SourcePlan[]
  readonly #judgement: Judgement
  readonly #variables: object
  readonly #rules: readonly RuleState[]
  /** The rules with `hold` or `unless`. */
  readonly #timed: readonly RuleState[]
  readonly #emit: (firing: Firing) => void
  trace: Trace | null = null

  /** @param partition its name, which is part of the ids of what fires. */
  constructor(partition: string, bundle: Bundle, emit: (firing: Firing) => void, bounded = true) {
    this.bundle = bundle
    this.bounded = bounded
    this.#emit = emit

    this.clock = new Clock(bundle.time)
    const queries = shareLanes(bundle)
    this.queries = queries
    this.#lanes = [...new Set(queries.map(({ lanes }) => lanes))]
    this.correctionMs = Math.max(
      0,
      ...this.#lanes.map(({ correctionMs, window }) => correctionMs + window.paneMs),
      ...bundle.rules.map(({ unless }) => unless?.withinMs ?? 0),
    )
    this.#sources = planSources(bundle, queries)
    const judgement = new Judgement(bundle.labels, bundle.version, queries)
    const surroundings = { partition, bundle, judgement, queries, bounded }
    this.#judgement = judgement
    this.#variables = variablesOf(judgement, new Map())
    this.#rules = bundle.rules.map((rule) => new RuleState(rule, surroundings))
    this.#timed = this.#rules.filter(({ rule }) => rule.holdMs !== null || rule.unless !== null)
  }

  /** Whether time alone may make it say something. */
  get waiting(): boolean {
    return this.#rules.some(({ waiting }) => waiting)
  }

  get overflows(): number {
    return [...this.#lanes, ...this.#rules].reduce((total, { overflows }) => total + overflows, 0)
  }

  get alertCount(): number {
    return this.#rules.reduce((total, { alertCount }) => total + alertCount, 0)
  }

  get laneCount(): number {
    return this.#lanes.reduce((total, { size }) => total + size, 0)
  }

  /** Judges an event. @returns whether a source of the bundle takes it. */
  apply(event: Event, leaderMs: number): boolean {
    const taken = this.#sourcesOf(event, leaderMs)
    if (taken.length === 0) return false
    this.recentPanes.add(event.time)
    this.clock.observe(event.time, leaderMs)
    this.#runTimers()
    const values = this.#labelsOf(taken)
    for (const source of taken) this.#measure(source, event, values)
    this.#judge(event, values, { at: event.time, leaderMs })
    if (event.time < this.clock.newest) {
      this.#judge(event, values, { at: this.clock.newest, leaderMs })
    }
    return true
  }

  /** Lets time go on without an event. */
  advance(leaderMs: number): void {
    this.clock.advance(leaderMs)
    this.#runTimers()
  }

  /** The values of the bundle's labels for an event. */
  labelsOf(event: Event): LabelValues {
    return this.#labelsOf(this.#sourcesOf(event, event.time))
  }

  /** Looks at an event again that was applied last, for an explanation: changes nothing. */
  judgedAgain(rule: Rule, event: Event, moment: { at: number; leaderMs: number }): Judged {
    this.#enter(event, this.labelsOf(event), moment)
    const state = this.#rules.find((candidate) => candidate.rule === rule)
    return {
      matched: state?.matches() ?? false,
      labels: this.#judgement.labels,
      readings: state?.readings() ?? {},
      variables: state?.variables ?? {},
    }
  }

  /** The alerts that go on, as they would be told. */
  ongoing(): Firing[] {
    return this.#rules.flatMap((state) =>
      state.ongoing().map((match) => ({ ...match, rule: state.rule, status: 'firing' as const })),
    )
  }

  save(): unknown {
    return {
      clock: this.clock.save(),
      counts: this.counts,
      late: this.late,
      lanes: this.#lanes.map((lanes) => lanes.save()),
      rules: this.#rules.map((rule) => rule.save()),
    }
  }

  load(state: PipelineState): void {
    this.clock.load(state.clock)
    Object.assign(this.counts, state.counts)
    Object.assign(this.late, state.late)
    for (const [position, lanes] of this.#lanes.entries())
      lanes.load(state.lanes[position] as never)
    for (const [position, rule] of this.#rules.entries()) rule.load(state.rules[position] as never)
  }

  #sourcesOf(event: Event, leaderMs: number): readonly SourcePlan[] {
    this.#enter(event, noValues, { at: event.time, leaderMs })
    let taken = this.#sources
    // No list is made for an event that all sources take, which is the usual case.
    for (const source of this.#sources) {
      if (source.when === null || this.#evaluate(source.when) === true) continue
      taken = taken.filter((each) => each !== source)
    }
    return taken
  }

  #enter(
    event: Event,
    values: LabelValues,
    { at, leaderMs }: { at: number; leaderMs: number },
  ): void {
    this.#judgement.moment = { event, values, at, leaderMs, watermark: this.clock.watermark }
  }

  /** A label that has no value for an event is the empty text, as in Prometheus. */
  #labelsOf(sources: readonly SourcePlan[]): LabelValues {
    return this.bundle.labels.map((_, position) => {
      for (const { labels } of sources) {
        const expression = labels[position]
        const value = expression === undefined ? undefined : this.#evaluate(expression)
        if (value === undefined || value === null) continue
        return this.bounded ? shortened(asLabel(value)) : asLabel(value)
      }
      return ''
    })
  }

  #measure({ samples }: SourcePlan, event: Event, values: LabelValues): void {
    for (const { expression, samplers } of samples) {
      const value = asSample(this.#evaluate(expression))
      if (value !== null) this.#count(samplers, event, values, value)
    }
  }

  #count(samplers: readonly Sampler[], event: Event, values: LabelValues, value: number): void {
    const { watermark } = this.clock
    for (const { lanes, queries, first } of samplers) {
      if (!lanes.accepts(event.time, watermark)) this.late.note(first, event, watermark)
      else if (lanes.add(values, event.time, value, watermark) && this.trace !== null) {
        for (const query of queries) this.trace.sample(query, event, values, value)
      }
    }
  }

  #judge(event: Event, values: LabelValues, moment: { at: number; leaderMs: number }): void {
    this.#enter(event, values, moment)
    for (const rule of this.#rules) {
      const match = rule.judge(this.counts, this.clock.watermark)
      if (match !== null) this.#emit({ ...match, rule: rule.rule, status: 'firing' })
    }
  }

  #runTimers(): void {
    const { watermark } = this.clock
    for (const rule of this.#timed) {
      if (!rule.isDue(watermark)) continue
      for (const { status, match } of rule.takeDue(watermark)) {
        this.#emit({ ...match, rule: rule.rule, status })
      }
    }
  }

  #evaluate(expression: Expression): unknown {
    const value = expression.attempt(this.#variables)
    if (value === undefined) this.counts.errors++
    return value
  }
}

const noValues: LabelValues = []

/** A source with everything looked up that is the same for each event. */
interface SourcePlan {
  readonly when: Expression | null
  /** Its expressions for the labels of the bundle, in their order. */
  readonly labels: readonly (Expression | undefined)[]
  readonly samples: readonly {
    readonly expression: Expression
    readonly samplers: readonly Sampler[]
  }[]
}

function planSources(bundle: Bundle, queries: readonly QueryValues[]): SourcePlan[] {
  const samplers = samplersOf(bundle, queries)
  return bundle.sources.map(({ when, labels, samples }) => ({
    when,
    labels: bundle.labels.map((label) => labels.find(({ name }) => name === label)?.expression),
    samples: samples.map(({ name, expression }) => ({
      expression,
      samplers: samplers.get(name) ?? [],
    })),
  }))
}

/** Samples, and the positions of the queries that look at them. */
interface Sampler {
  readonly lanes: Lanes
  readonly queries: readonly number[]
  readonly first: NamedQuery
}

function samplersOf({ queries }: Bundle, values: readonly QueryValues[]): Map<string, Sampler[]> {
  const samplers = new Map<string, Sampler[]>()
  for (const lanes of new Set(values.map((value) => value.lanes))) {
    const positions = values.flatMap((value, position) => (value.lanes === lanes ? [position] : []))
    const first = queries[positions[0] ?? 0] as NamedQuery
    const { metric } = first.query.range
    samplers.set(metric, [...(samplers.get(metric) ?? []), { lanes, queries: positions, first }])
  }
  return samplers
}

interface PipelineState {
  readonly clock: ClockState
  readonly counts: PipelineCounts
  readonly late: object
  readonly lanes: readonly unknown[]
  readonly rules: readonly unknown[]
}

/** A list or an object becomes its JSON: `String` would call what the sender named `toString`. */
function asLabel(value: unknown): string {
  if (typeof value === 'string') return value
  if (typeof value === 'boolean' || typeof value === 'number') return String(value)
  const plain = toPlain(value)
  return typeof plain === 'string' ? plain : JSON.stringify(plain)
}

/** Every lane and alert keeps its labels. */
const labelCharactersMax = 1_024

/** The hash keeps long values apart. The clone is needed because a slice would keep the whole text alive. */
const shortened = (label: string): string =>
  label.length <= labelCharactersMax
    ? label
    : structuredClone(`${label.slice(0, labelCharactersMax)}…${derivedId([label])}`)

/** No sum of such samples is infinite, which a snapshot could not hold. */
const sampleMax = 1e290

/** A number is a sample, true is 1, anything else is none. */
function asSample(value: unknown): number | null {
  if (value === true) return 1
  if (typeof value === 'bigint') return Number(value)
  return typeof value === 'number' && Math.abs(value) <= sampleMax ? value + 0 : null
}
