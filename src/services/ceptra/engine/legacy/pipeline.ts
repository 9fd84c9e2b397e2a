// Versions that were defined before the gate `ceptra-alert-lifecycle` opened run here. Their logs must replay to the same results,
// so nothing in this folder may change what it computes or saves.
import type { Bundle } from '../../language/bundle.js'
import type { NamedQuery, Rule } from '../../language/rules.js'
import type { ClockState } from '../clock.js'
import { unsetClock } from '../clock.js'
import type { Event } from '../event.js'
import type { LabelValues } from '../lanes.js'
import { LateSamples } from '../late-samples.js'
import type { EntryTime, Firing, Pipeline, PipelineCounts } from '../pipeline.js'
import { RecentPanes } from '../recent-panes.js'
import { Judgement } from '../scope.js'
import type { SourcePlan } from '../sources.js'
import { Sources } from '../sources.js'
import { domainMessage, lateMessage, notNumberMessage, Uncounted } from '../uncounted.js'
import { Clock } from './clock.js'
import type { Lanes } from './lanes.js'
import type { QueryValues } from './query-values.js'
import { shareLanes } from './query-values.js'
import { RuleState } from './rule-state.js'

/** What a pipeline tells whoever explains it. */
export interface Trace {
  /** A sample was counted. */
  sample(query: number, event: Event, values: LabelValues, value: number): void
}

/** What a rule makes of an event. */
export interface Judged {
  readonly matched: boolean
  readonly labels: Readonly<Record<string, string>>
  readonly readings: Readonly<Record<string, number | null>>
  /** What its expressions see; valid until the next event. */
  readonly variables: object
}

/** Evaluates each event once, when it arrives. A pure function of its events and of the leader's time. */
export class LegacyPipeline implements Pipeline {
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
  /** It is only reported, and not saved. */
  readonly uncounted: Uncounted
  /** Its limits are counts. */
  readonly memory = { bytes: 0 }

  /** Each once, however many queries share it. */
  readonly #lanes: readonly Lanes[]
  readonly #sources: Sources<Sampler>
  readonly #judgement: Judgement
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
    this.uncounted = new Uncounted(bundle.name)

    this.clock = new Clock(bundle.time)
    const queries = shareLanes(bundle)
    this.queries = queries
    this.#lanes = [...new Set(queries.map(({ lanes }) => lanes))]
    this.correctionMs = Math.max(
      0,
      ...this.#lanes.map(({ correctionMs, window }) => correctionMs + window.paneMs),
      ...bundle.rules.map(({ unless }) => unless?.withinMs ?? 0),
    )
    const judgement = new Judgement(bundle.labels, bundle.version, queries)
    const surroundings = { partition, bundle, judgement, queries, bounded }
    this.#judgement = judgement
    const samplers = samplersOf(bundle, queries)
    const targetsOf = (metric: string): Sampler[] => samplers.get(metric) ?? []
    this.#sources = new Sources(bundle, { judgement, counts: this.counts, targetsOf, bounded })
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

  get pendingCount(): number {
    return this.#rules.reduce((total, { pendingCount }) => total + pendingCount, 0)
  }

  get laneCount(): number {
    return this.#lanes.reduce((total, { size }) => total + size, 0)
  }

  applyAll(
    events: readonly Event[],
    { leaderMs }: EntryTime,
    before?: (event: Event) => void,
  ): void {
    for (const event of events) {
      before?.(event)
      this.apply(event, leaderMs)
    }
  }

  /** Judges an event. @returns whether a source of the bundle takes it. */
  apply(event: Event, leaderMs: number): boolean {
    const taken = this.#sourcesOf(event, leaderMs)
    if (taken.length === 0) return false
    this.recentPanes.add(event.time)
    this.uncounted.taken(leaderMs)
    this.clock.observe(event.time, leaderMs)
    this.#runTimers()
    const values = this.#sources.labelsOf(taken)
    for (const source of taken) this.#measure(source, event, values)
    this.#judge(event, values, { at: event.time, leaderMs })
    if (event.time < this.clock.newest) {
      this.#judge(event, values, { at: this.clock.newest, leaderMs })
    }
    return true
  }

  /** Lets time go on without an event. */
  tick({ leaderMs }: Pick<EntryTime, 'leaderMs'>): void {
    this.clock.advance(leaderMs)
    this.#runTimers()
  }

  resetClock(): void {
    this.clock.load(unsetClock)
    this.uncounted.clearRecent()
  }

  /** The values of the bundle's labels for an event. */
  labelsOf(event: Event): LabelValues {
    return this.#sources.labelsOf(this.#sourcesOf(event, event.time))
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
    Object.assign(this.uncounted.counts, { late: this.late.total, no_room: this.overflows })
  }

  #sourcesOf(event: Event, leaderMs: number): readonly SourcePlan<Sampler>[] {
    this.#enter(event, noValues, { at: event.time, leaderMs })
    return this.#sources.matching()
  }

  #enter(
    event: Event,
    values: LabelValues,
    { at, leaderMs }: { at: number; leaderMs: number },
  ): void {
    this.#judgement.moment = {
      event,
      values,
      at,
      leaderMs,
      watermark: this.clock.watermark,
      view: 'all',
    }
  }

  #measure({ samples }: SourcePlan<Sampler>, event: Event, values: LabelValues): void {
    for (const sample of samples) {
      const value = this.#sources.sampleOf(sample)
      if (value === null || sample.targets.length === 0) continue
      if (!Number.isNaN(value)) this.#count(sample.targets, event, values, value)
      else this.uncounted.note(event, 'not_a_number', notNumberMessage(sample.metric))
    }
  }

  #count(samplers: readonly Sampler[], event: Event, values: LabelValues, value: number): void {
    const { watermark } = this.clock
    for (const { lanes, queries, first } of samplers) {
      const { overflows } = lanes
      if (!lanes.accepts(event.time, watermark)) {
        this.late.note(first, event, watermark)
        this.uncounted.note(
          event,
          'late',
          lateMessage(`query ${first.name}`, event.time, watermark),
        )
      } else if (lanes.add(values, event.time, value, watermark)) {
        if (this.trace !== null)
          for (const query of queries) this.trace.sample(query, event, values, value)
      } else if (lanes.overflows > overflows) {
        this.uncounted.note(event, 'no_room', `query ${first.name}: ${domainMessage(lanes.bound)}`)
      }
    }
  }

  #judge(event: Event, values: LabelValues, moment: { at: number; leaderMs: number }): void {
    this.#enter(event, values, moment)
    for (const rule of this.#rules) {
      const { overflows } = rule
      const match = rule.judge(this.counts, this.clock.watermark)
      if (rule.overflows > overflows) {
        const message = `rule ${rule.rule.name}: it has as many lanes as it may keep; raise lane_domains`
        this.uncounted.note(event, 'no_room', message)
      }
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
}

const noValues: LabelValues = []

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
