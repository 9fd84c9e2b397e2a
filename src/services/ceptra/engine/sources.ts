import type { Bundle, Source } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import { toPlain } from '../language/cel.js'
import type { BundleHealth } from './bundle-health.js'
import { isStaleMarker } from './data-points.js'
import { derivedId } from './hash.js'
import type { Health } from './health.js'
import type { LabelValues } from './lanes.js'
import type { PipelineCounts } from './pipeline.js'
import { SampleIndex } from './sample-index.js'
import type { Judgement } from './scope.js'
import { variablesOf } from './scope.js'

/** An expression of a source, with the health that follows its evaluations. */
interface Watched {
  readonly expression: Expression
  readonly health: Health | undefined
}

/** A source with everything looked up that is the same for each event. */
export interface SourcePlan<Target> {
  readonly source: Source
  readonly when: Watched | null
  /** Its expressions for the labels of the bundle, in their order. */
  readonly labels: readonly (Watched | undefined)[]
  readonly samples: readonly SamplePlan<Target>[]
}

export interface SamplePlan<Target> extends Watched {
  /** Its position among the samples of all sources. */
  readonly slot: number
  readonly metric: string
  /** Where samples of the metric go. */
  readonly targets: readonly Target[]
}

interface SourcePorts<Target> {
  readonly judgement: Judgement
  readonly counts: PipelineCounts
  readonly targetsOf: (metric: string) => readonly Target[]
  /** Whether long label values are shortened. */
  readonly bounded: boolean
  readonly health?: BundleHealth
}

/** Evaluates the sources of a bundle for the current event of a judgement. */
export class Sources<Target> {
  readonly samples: readonly SamplePlan<Target>[]
  readonly #plans: readonly SourcePlan<Target>[]
  readonly #indexes: ReadonlyMap<SourcePlan<Target>, SampleIndex<SamplePlan<Target>>>
  readonly #labels: readonly string[]
  readonly #variables: object
  readonly #judgement: Judgement
  readonly #counts: PipelineCounts
  readonly #bounded: boolean

  constructor(bundle: Bundle, ports: SourcePorts<Target>) {
    const { judgement, counts, targetsOf, bounded, health } = ports
    const watched = (expression: Expression): Watched => ({
      expression,
      health: health?.ofSource(expression),
    })
    let slot = 0
    this.#plans = bundle.sources.map((source) => ({
      source,
      when: source.when && watched(source.when),
      labels: bundle.labels.map((label) => {
        const named = source.labels.find(({ name }) => name === label)
        return named && watched(named.expression)
      }),
      samples: source.samples.map(({ name: metric, expression }) => ({
        ...watched(expression),
        slot: slot++,
        metric,
        targets: targetsOf(metric),
      })),
    }))
    this.samples = this.#plans.flatMap(({ samples }) => samples)
    this.#indexes = new Map(this.#plans.map((plan) => [plan, new SampleIndex(plan.samples)]))
    this.#labels = bundle.labels
    this.#variables = variablesOf(judgement, new Map())
    this.#judgement = judgement
    this.#counts = counts
    this.#bounded = bounded
  }

  /** The sources that take the event. */
  matching(): readonly SourcePlan<Target>[] {
    if (isStaleMarker(this.#judgement.moment.event)) return []
    let taken = this.#plans
    // No list is made for an event that all sources take, which is the usual case.
    for (const source of this.#plans) {
      if (source.when === null || this.#evaluate(source.when) === true) continue
      taken = taken.filter((each) => each !== source)
    }
    return taken
  }

  /** A label that has no value for an event is the empty text, as in Prometheus. */
  labelsOf(sources: readonly SourcePlan<Target>[]): LabelValues {
    // `map` makes another kind of array once V8 has optimized it, and all code that reads labels would be compiled again.
    const values = this.#labels.slice()
    for (let at = 0; at < values.length; at++) values[at] = this.#labelOf(sources, at)
    return values
  }

  /** The labels of the series that a stale marker ends. It has no value, so an expression that fails for it is not a fault. */
  labelsOfMarker(): LabelValues {
    const valueOf = (watched: Watched | null | undefined): unknown =>
      watched?.expression.attempt(this.#variables) ?? null
    const sources = this.#plans.filter(({ when }) => valueOf(when) !== false)
    return this.#labels.map((_, position) => {
      const values = sources.map(({ labels }) => valueOf(labels[position]))
      return shortened(asLabel(values.find((value) => value !== null) ?? ''))
    })
  }

  /** The samples of a source that may have a value for the event. */
  candidatesOf(source: SourcePlan<Target>): readonly SamplePlan<Target>[] {
    return this.#indexes.get(source)?.select(this.#variables) ?? source.samples
  }

  /** A number is a sample and true is 1. @returns null for false, null and a missing field; NaN for any other value. */
  sampleOf(sample: SamplePlan<Target>): number | null {
    const value = this.#evaluate(sample)
    if (typeof value === 'number') return Math.abs(value) <= sampleMax ? value + 0 : Number.NaN
    if (value === true) return 1
    if (typeof value === 'bigint') return Number(value)
    return value === false || value === null || value === undefined ? null : Number.NaN
  }

  #labelOf(sources: readonly SourcePlan<Target>[], position: number): string {
    for (const { labels } of sources) {
      const label = labels[position]
      const value = label === undefined ? undefined : this.#evaluate(label)
      if (value === undefined || value === null) continue
      return this.#bounded ? shortened(asLabel(value)) : asLabel(value)
    }
    return ''
  }

  #evaluate({ expression, health }: Watched): unknown {
    const value = expression.attempt(this.#variables)
    if (value === undefined) this.#counts.errors++
    health?.note(expression, this.#variables, value)
    return value
  }
}

/** No sum of such samples is infinite, which a snapshot could not hold. */
const sampleMax = 1e290

/** A list or an object becomes its JSON: `String` would call what the sender named `toString`. */
export function asLabel(value: unknown): string {
  if (typeof value === 'string') return value
  if (typeof value === 'boolean' || typeof value === 'number') return String(value)
  const plain = toPlain(value)
  return typeof plain === 'string' ? plain : JSON.stringify(plain)
}

/** Every lane and alert keeps its labels. */
const labelCharactersMax = 1_024

/** The hash keeps long values apart. The clone is needed because a slice would keep the whole text alive. */
export const shortened = (label: string): string =>
  label.length <= labelCharactersMax
    ? label
    : structuredClone(`${label.slice(0, labelCharactersMax)}…${derivedId([label])}`)
