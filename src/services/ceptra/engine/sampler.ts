import type { Bundle } from '../language/bundle.js'
import { Arrival, flag, noSamples } from './arrivals.js'
import type { BundleHealth } from './bundle-health.js'
import type { DataPoint } from './data-points.js'
import { dataPointOf, isStaleMarker, processOf } from './data-points.js'
import type { Event } from './event.js'
import { partitionKeyOf } from './event.js'
import { ExportHistory } from './export-history.js'
import { LabelSet, LabelSets } from './label-sets.js'
import type { LabelValues } from './lanes.js'
import { takesSample } from './late-events.js'
import type { LateSamples } from './late-samples.js'
import type { RuleContext, RuleRunner } from './rules/evaluator.js'
import { shortened, Sources } from './sources.js'
import { domainMessage, lateMessage, notNumberMessage } from './uncounted.js'
import type { Windows } from './windows.js'

interface SamplerPorts {
  readonly context: RuleContext
  readonly windows: readonly Windows[]
  readonly rules: readonly RuleRunner[]
  readonly late: LateSamples
  /** Whether the cluster has several partitions. */
  readonly isPartitioned: boolean
}

const noValues: readonly string[] = []

/** Evaluates the sources of a bundle for an event, and puts its samples into the windows. */
export class Sampler {
  readonly exports: ExportHistory | null
  readonly #context: RuleContext
  readonly #windows: readonly Windows[]
  readonly #rules: readonly RuleRunner[]
  readonly #late: LateSamples
  readonly #sources: Sources<Windows>
  readonly #labelSets = new LabelSets()
  /** The positions of the labels that name the sender and hold the partition key; -1 for none. */
  readonly #senderPosition: number
  readonly #keyPosition: number

  constructor({ context, windows, rules, late, isPartitioned }: SamplerPorts) {
    const { bundle, judgement, counts, health } = context
    const targetsOf = (metric: string): Windows[] =>
      windows.filter(({ named }) => named.query.range.metric === metric)
    this.#context = context
    this.exports = ExportHistory.of(bundle, context.memory)
    this.#windows = windows
    this.#rules = rules
    this.#late = late
    this.#sources = new Sources(bundle, { judgement, counts, targetsOf, bounded: true, health })
    this.#senderPosition = bundle.labels.indexOf(bundle.time.sender ?? '')
    this.#keyPosition = isPartitioned ? bundle.labels.indexOf(bundle.partitionKey ?? '') : -1
  }

  /** @returns null if no source takes the event. */
  read(event: Event): Arrival | null {
    const { judgement, clock, progress, uncounted, health, bundle } = this.#context
    const { leaderMs } = progress
    const { watermark } = clock
    judgement.moment = { event, values: noValues, at: event.time, watermark, leaderMs, view: 'all' }
    const taken = this.#sources.matching()
    if (taken.length === 0) {
      this.#noteUntaken(event)
      return null
    }
    uncounted.taken(leaderMs)
    const values = this.#sources.labelsOf(taken)
    const point = bundle.dialect.isolated === true ? this.#pointOf(event) : null
    const labels =
      point === null ? this.#labelSets.of(values) : new LabelSet([...values, point.series])
    if (this.#keyPosition >= 0) checkKey(event, labels.values[this.#keyPosition], health, bundle)
    const samples = noSamples(this.#sources.samples.length)
    for (const source of taken) {
      for (const sample of this.#sources.candidatesOf(source)) {
        const value = this.#sources.sampleOf(sample)
        if (value === null || sample.targets.length === 0) continue
        if (!Number.isNaN(value)) {
          samples.slots.push(sample.slot)
          samples.values.push(value)
          continue
        }
        uncounted.note(event, 'not_a_number', notNumberMessage(sample.metric))
        health
          .ofSource(sample.expression)
          ?.fail('the value is not a number; convert text with double()', { isReported: true })
      }
    }
    const arrival = new Arrival(event, labels, samples, leaderMs)
    arrival.parsed = event
    arrival.point = point
    arrival.sender = this.#senderOf(event, values)
    health.fields.observe(arrival.sender, taken, values)
    return arrival
  }

  /** The windows whose queries select a sample of an event. */
  windowsFedBy({ samples, values }: Arrival): Windows[] {
    const fed: Windows[] = []
    for (const slot of samples.slots) {
      for (const windows of this.#targetsOf(slot)) {
        if (windows.selects(values)) fed.push(windows)
      }
    }
    return fed
  }

  /** Counts the samples of an event in the view `all`. */
  count(arrival: Arrival, event: Event): void {
    const { labels, values, time, samples, point } = arrival
    const { clock, uncounted, memory, bundle, health } = this.#context
    const { watermark } = clock
    for (let at = 0; at < samples.slots.length; at++) {
      const value = samples.values[at] as number
      for (const windows of this.#targetsOf(samples.slots[at] as number)) {
        const outcome = takesSample(windows, arrival, watermark)
          ? windows.add(labels, time, value, point)
          : 'late'
        if (outcome === 'counted' && arrival.isDetached) windows.detach(values, watermark - time)
        if (outcome === 'counted' && point !== null)
          health.series.observe(windows, arrival, point, value)
        if (outcome === 'counted' || outcome === 'ignored' || !windows.selects(values)) continue
        if (point !== null) windows.noteDroppedPoint(time)
        const subject = `query ${windows.named.name}`
        if (outcome === 'late') {
          this.#late.note(windows.named, event, watermark)
          uncounted.note(event, 'late', lateMessage(subject, time, watermark, bundle.dialect))
          if (bundle.dialect.fleet === true) uncounted.remember(event, { subject, cause: 'late' })
        } else {
          const detail = outcome === 'budget' ? memory.refusal : domainMessage(windows.bound)
          uncounted.refuse(event, { subject, cause: outcome }, detail)
        }
        this.#drop(arrival, windows)
      }
    }
  }

  /** Tells the windows that have counted an event of its next step. */
  forward(arrival: Arrival, step: 'wait' | 'settle' | 'settleLate'): void {
    const { samples, dropped } = arrival
    for (let at = 0; at < samples.slots.length; at++) {
      const value = samples.values[at] as number
      for (const windows of this.#targetsOf(samples.slots[at] as number)) {
        if (dropped?.includes(windows.position) === true) continue
        if (step === 'wait') windows.noteWaiting(arrival)
        else windows.settle(arrival, value, step)
      }
    }
  }

  #pointOf(event: Event): DataPoint | null {
    const point = dataPointOf(event)
    if (point !== null) point.previousExportMs = this.exports?.observe(point, event.time)
    return point
  }

  #noteUntaken(event: Event): void {
    const { health, bundle } = this.#context
    if (!isStaleMarker(event)) {
      health.fields.observe(shortened(event.source), [], noValues)
      // Any data point shows that its resource has exported.
      if (this.exports !== null) this.#pointOf(event)
    } else if (bundle.dialect.runs === true) this.#endSeries(event)
  }

  #endSeries(marker: Event): void {
    const point = dataPointOf(marker)
    if (point === null) return
    const labels = new LabelSet([...this.#sources.labelsOfMarker(), point.series])
    for (const windows of this.#windows) {
      const atMs = windows.end(labels, marker.time, point)
      if (atMs === undefined) continue
      for (const rule of this.#rules) {
        if (rule.evaluator.windows.includes(windows)) rule.expectChange?.(labels.values, atMs)
      }
    }
  }

  #targetsOf(slot: number): readonly Windows[] {
    return this.#sources.samples[slot]?.targets ?? []
  }

  #senderOf(event: Event, values: LabelValues): string {
    if (this.#senderPosition >= 0) return values[this.#senderPosition] ?? ''
    return shortened(
      this.#context.bundle.dialect.isolated === true ? processOf(event) : event.source,
    )
  }

  /** A condition is not evaluated for an event that its windows lack. */
  #drop(arrival: Arrival, windows: Windows): void {
    arrival.dropped = [...(arrival.dropped ?? []), windows.position]
    for (const { evaluator } of this.#rules) {
      if (evaluator.windows.includes(windows)) arrival.mark(evaluator.position, flag.denied)
    }
  }
}

/** Events without any key all go to one partition, so they split no lane. */
function checkKey(event: Event, value = '', health: BundleHealth, { partitionKey }: Bundle): void {
  const key = shortened(partitionKeyOf(event.headers))
  health.partitionKey.noteEvaluation()
  if (key === '' || value === '' || key === value) return
  health.partitionKey.fail(
    `events are not routed by the label ${partitionKey ?? ''}, so its lanes are split across partitions; send its value as partitionkey, or name its field with ?key= or --key`,
  )
}
