import type { Bundle } from '../language/bundle.js'
import type { Expression } from '../language/cel.js'
import { toPlain } from '../language/cel.js'
import { derivedId } from './hash.js'
import type { LabelValues } from './lanes.js'
import type { PipelineCounts } from './pipeline.js'
import type { Judgement } from './scope.js'
import { variablesOf } from './scope.js'

/** A source with everything looked up that is the same for each event. */
export interface SourcePlan<Target> {
  readonly when: Expression | null
  /** Its expressions for the labels of the bundle, in their order. */
  readonly labels: readonly (Expression | undefined)[]
  readonly samples: readonly SamplePlan<Target>[]
}

export interface SamplePlan<Target> {
  /** Its position among the samples of all sources. */
  readonly slot: number
  readonly metric: string
  readonly expression: Expression
  /** Where samples of the metric go. */
  readonly targets: readonly Target[]
}

interface SourcePorts<Target> {
  readonly judgement: Judgement
  readonly counts: PipelineCounts
  readonly targetsOf: (metric: string) => readonly Target[]
  /** Whether long label values are shortened. */
  readonly bounded: boolean
}

/** Evaluates the sources of a bundle for the current event of a judgement. */
export class Sources<Target> {
  readonly samples: readonly SamplePlan<Target>[]
  readonly #plans: readonly SourcePlan<Target>[]
  readonly #labels: readonly string[]
  readonly #variables: object
  readonly #counts: PipelineCounts
  readonly #bounded: boolean

  constructor(bundle: Bundle, { judgement, counts, targetsOf, bounded }: SourcePorts<Target>) {
    let slot = 0
    this.#plans = bundle.sources.map(({ when, labels, samples }) => ({
      when,
      labels: bundle.labels.map((label) => labels.find(({ name }) => name === label)?.expression),
      samples: samples.map(({ name: metric, expression }) => ({
        slot: slot++,
        metric,
        expression,
        targets: targetsOf(metric),
      })),
    }))
    this.samples = this.#plans.flatMap(({ samples }) => samples)
    this.#labels = bundle.labels
    this.#variables = variablesOf(judgement, new Map())
    this.#counts = counts
    this.#bounded = bounded
  }

  /** The sources that take the event. */
  matching(): readonly SourcePlan<Target>[] {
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

  /** A number is a sample and true is 1. @returns null for false, null and a missing field; NaN for any other value. */
  sampleOf({ expression }: SamplePlan<Target>): number | null {
    const value = this.#evaluate(expression)
    if (typeof value === 'number') return Math.abs(value) <= sampleMax ? value + 0 : Number.NaN
    if (value === true) return 1
    if (typeof value === 'bigint') return Number(value)
    return value === false || value === null || value === undefined ? null : Number.NaN
  }

  #labelOf(sources: readonly SourcePlan<Target>[], position: number): string {
    for (const { labels } of sources) {
      const expression = labels[position]
      const value = expression === undefined ? undefined : this.#evaluate(expression)
      if (value === undefined || value === null) continue
      return this.#bounded ? shortened(asLabel(value)) : asLabel(value)
    }
    return ''
  }

  #evaluate(expression: Expression): unknown {
    const value = expression.attempt(this.#variables)
    if (value === undefined) this.#counts.errors++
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
