import { Arrival, noSamples } from '../engine/arrivals.js'
import { EventClock, unsetClock } from '../engine/clock.js'
import type { DataPoint } from '../engine/data-points.js'
import { dataPointOf, isStaleMarker } from '../engine/data-points.js'
import type { Entry, WireEntry } from '../engine/entries.js'
import { decodeEntry, resetsClock, tickOf } from '../engine/entries.js'
import type { Event } from '../engine/event.js'
import { restamped } from '../engine/event.js'
import { ExportHistory } from '../engine/export-history.js'
import { compileVersion } from '../engine/installed.js'
import { LabelSet } from '../engine/label-sets.js'
import type { LabelValues } from '../engine/lanes.js'
import { Account, ownBudget } from '../engine/memory.js'
import { paneOf } from '../engine/panes.js'
import { readingsOf } from '../engine/payload.js'
import type { QueryReader } from '../engine/query-reader.js'
import { readersOf } from '../engine/query-reader.js'
import { Rereader } from '../engine/rereading.js'
import { Judgement, ruleWindowOf, variablesOf } from '../engine/scope.js'
import { Sources } from '../engine/sources.js'
import type { Position, RefusedRun } from '../engine/uncounted.js'
import {
  domainMessage,
  lateMessage,
  notNumberMessage,
  overtakenMessage,
} from '../engine/uncounted.js'
import type { Windows } from '../engine/windows.js'
import type { Bundle } from '../language/bundle.js'
import { toPlain } from '../language/cel.js'
import type { Rule } from '../language/rules.js'
import type { Contribution, Explanation, Question } from './evidence.js'
import { contributionsMax, coursesOf, provisosOf, told } from './evidence.js'
import { partsOf } from './parts.js'

type Found = Contribution & { readonly timeMs: number }

/** Explains a rule of an ordered version: it reads the log again, and fills windows with only the samples that the evaluation saw. */
export class OrderedEvidence {
  readonly #question: Question
  readonly #bundle: Bundle
  readonly #rule: Rule
  readonly #reader: Rereader
  readonly #clock: EventClock
  readonly #queries: readonly QueryReader[]
  readonly #judgement: Judgement
  readonly #sources: Sources<Windows>
  readonly #target: Arrival
  readonly #event: Event
  readonly #at: number
  readonly #uncounted: Explanation['uncounted'][number][] = []
  readonly #exports: ExportHistory | null
  readonly #seenSeries = new Set<string>()
  #isTaken = false
  #isComplete = false
  #found: Found[] = []
  #foundCount = 0

  constructor(question: Question) {
    const bundle = compileVersion(question)
    const rule = bundle.rules.find(({ name }) => name === question.rule)
    if (rule === undefined) throw new Error(`${bundle.name} has no rule ${question.rule}`)
    this.#question = question
    this.#bundle = bundle
    this.#rule = rule
    this.#exports = ExportHistory.of(bundle, new Account(ownBudget()))
    this.#reader = new Rereader(question.omitted)
    this.#clock = new EventClock(bundle.time.latenessMs)
    this.#clock.load(question.clock)
    // A limit that refused a series is known from the question, and must not be applied again.
    const unlimited = { ...bundle, laneDomains: new Map<string, number>() }
    this.#queries = readersOf(unlimited, new Account(ownBudget()), this.#clock)
    this.#judgement = new Judgement(bundle.labels, bundle.version, this.#queries)
    const read = new Set(rule.queries.flatMap((at) => this.#queries[at]?.lanes ?? []))
    const targetsOf = (metric: string): Windows[] =>
      [...read].filter(({ named }) => named.query.range.metric === metric)
    const ports = { judgement: this.#judgement, counts: { errors: 0 }, targetsOf, bounded: true }
    this.#sources = new Sources(bundle, ports)
    const { entry, offset } = question
    const decoded = decodeEntry(entry.payload)
    const events = new Rereader(question.omitted).follow(decoded, entry.index)
    const event = events.find((each) => each.offset === offset)
    if (event === undefined) throw new Error(`entry ${entry.index} has no event ${offset + 1}`)
    this.#event = event
    this.#at = question.at ?? event.time
    this.#enter(event, [])
    const values = withSeries(
      this.#sources.labelsOf(this.#sources.matching()),
      this.#pointOf(event),
    )
    this.#target = new Arrival(event, new LabelSet(values), noSamples(0), decoded.leaderMs)
  }

  /** Reads the next entries. @returns the explanation once no further entry can change it. */
  take(entries: readonly WireEntry[]): Explanation | null {
    for (const { index, payload } of entries) {
      this.#follow(decodeEntry(payload), index)
      if (this.#isComplete || index >= this.#question.last) return this.#explain()
    }
    return null
  }

  #follow(entry: Entry, index: number): void {
    const events = this.#reader.follow(entry, index)
    const { basis } = this.#question
    if (entry.kind === 'tick') this.#clock.tick(tickOf(entry).elapsedMs, { hasTimers: true })
    if (resetsClock(entry, this.#bundle.name)) this.#clock.load(unsetClock)
    for (const event of events) {
      if (this.#isComplete || (basis !== undefined && order(event, basis.until) > 0)) return
      this.#apply(restamped(event, { leaderMs: this.#reader.leaderMs, stampMs: entry.leaderMs }))
      const isPast = order(event, this.#target) >= 0 && this.#clock.watermark >= this.#completeAt
      this.#isComplete = basis === undefined && isPast
    }
  }

  /** This clock follows the most advanced sender, and others may be `lag` behind it. */
  get #completeAt(): number {
    return this.#at + (this.#isFleet ? this.#bundle.time.lagMs : 0)
  }

  /** The watermark of such a version cannot be computed from a part of the log, so the question lists its late events. */
  get #isFleet(): boolean {
    return this.#bundle.dialect.fleet === true
  }

  #enter(event: Event, values: LabelValues, at = event.time): void {
    const leaderMs = this.#reader.leaderMs
    this.#judgement.moment = { event, values, at, watermark: -Infinity, leaderMs, view: 'all' }
  }

  #apply(event: Event): void {
    this.#enter(event, [])
    const sources = this.#sources.matching()
    const point = this.#pointOf(event)
    if (point !== null && isStaleMarker(event)) this.#endSeries(point, event)
    else if (point !== null) this.#noteExport(point, event)
    if (sources.length === 0) return
    const values = withSeries(this.#sources.labelsOf(sources), point)
    this.#clock.observe(event.time, this.#reader.leaderMs)
    const isTarget = order(event, this.#target) === 0
    const counted: Windows[] = []
    for (const sample of sources.flatMap(({ samples }) => samples)) {
      const value = this.#sources.sampleOf(sample)
      if (value === null || sample.targets.length === 0) continue
      if (Number.isNaN(value)) {
        if (isTarget) this.#report('not_a_number', notNumberMessage(sample.metric))
        continue
      }
      for (const windows of sample.targets) {
        if (!this.#isWanted(windows, event, values) || !this.#wasCounted(windows, event)) continue
        windows.add(new LabelSet(values), event.time, value, point)
        counted.push(windows)
      }
    }
    if (isTarget) this.#noteTarget(event)
    const role = this.#roleOf(event, values, counted)
    if (counted.length > 0 || role !== undefined) this.#note(event, counted, role)
  }

  #pointOf(event: Event): DataPoint | null {
    return this.#bundle.dialect.isolated === true ? dataPointOf(event) : null
  }

  /** These windows get only the samples of one evaluation, so they cannot tell by themselves whether a series is new. */
  #noteExport(point: DataPoint, { time }: Event): void {
    if (this.#exports === null) return
    const previousExportMs = this.#exports.observe(point, time)
    if (!this.#seenSeries.has(point.series)) point.previousExportMs = previousExportMs
    this.#seenSeries.add(point.series)
  }

  #endSeries(point: DataPoint, { time }: Event): void {
    const labels = new LabelSet(withSeries(this.#sources.labelsOfMarker(), point))
    for (const { lanes } of this.#queries) lanes.end(labels, time, point)
  }

  #isWanted(windows: Windows, event: Event, values: LabelValues): boolean {
    const target = this.#target
    const { paneMs, count } = windows.window
    const { offsetMs } = windows.named.query.range
    const age = paneOf(this.#at, paneMs) - paneOf(event.time + offsetMs, paneMs)
    if (age < 0 || age >= count || !windows.selects(values)) return false
    if (windows.keyOf(values) !== windows.keyOf(target.values)) return false
    const { forMs, condition } = this.#rule
    const seesInstants = forMs !== null || !(condition.isMonotonic || condition.readsEvent)
    const cut = this.#question.basis?.cut ?? (this.#isFleet && seesInstants ? 'time' : 'event')
    if (cut === 'pane' || offsetMs > 0 || event.time < this.#at) return true
    return event.time === this.#at && (cut === 'time' || order(event, target) <= 0)
  }

  #wasCounted(windows: Windows, event: Event): boolean {
    const { watermark } = this.#clock
    const subject = `query ${windows.named.name}`
    const isTarget = order(event, this.#target) === 0
    const refusal = this.#refusalOf(event, subject)
    const isLate = this.#isFleet
      ? refusal?.cause === 'late'
      : !windows.accepts(event.time, watermark)
    if (isLate && isTarget) {
      this.#report('late', lateMessage(subject, event.time, watermark, this.#bundle.dialect))
    }
    return !isLate && refusal === undefined
  }

  #refusalOf({ index, offset }: Position, subject: string): RefusedRun | undefined {
    return this.#question.refused.find(
      (run) =>
        run.index === index && run.subject === subject && run.from <= offset && offset < run.to,
    )
  }

  #noteTarget(event: Event): void {
    this.#isTaken = true
    const { name, unless, sequence, absentMs, queries } = this.#rule
    const { watermark } = this.#clock
    const endMs = event.time + ((unless ?? sequence)?.withinMs ?? absentMs ?? Infinity)
    if (this.#refusalOf(event, `rule ${name}`)?.cause === 'late') {
      this.#report('late', overtakenMessage(name))
    } else if (!this.#isFleet && endMs < watermark) {
      this.#report('late', lateMessage(`rule ${name}`, event.time, watermark))
    }
    const limits = readersOf(this.#bundle, new Account(ownBudget()), this.#clock)
    const windows = new Set(queries.flatMap((at) => limits[at]?.lanes ?? []))
    const subjects = [...windows].map(({ named, bound }) => [`query ${named.name}`, bound] as const)
    for (const [subject, bound] of [...subjects, [`rule ${name}`, 0] as const]) {
      const cause = this.#refusalOf(event, subject)?.cause
      const detail = cause === 'budget' ? 'state_bytes_max was used up' : domainMessage(bound)
      if (cause !== undefined && cause !== 'late') this.#report('no_room', `${subject}: ${detail}`)
    }
  }

  #report(reason: Explanation['uncounted'][number]['reason'], message: string): void {
    this.#uncounted.push({ reason, message })
  }

  /** What an event did for the alert, besides being counted. */
  #roleOf(event: Event, values: LabelValues, counted: readonly Windows[]): string | undefined {
    const { basis } = this.#question
    const { by, absentMs, unless, condition } = this.#rule
    const step = basis?.steps?.findIndex((each) => order(each, event) === 0) ?? -1
    if (step >= 0) return `step ${step + 1}`
    if (basis !== undefined && order(event, this.#target) === 0) {
      if (unless !== null) return 'the match'
      if (absentMs !== null) return 'the last event'
    }
    if (counted.some(({ named }) => named.query.range.offsetMs > 0)) return 'earlier window'
    const isPending = event.time >= (basis?.pendingSince ?? Infinity) && event.time <= this.#at
    if (!isPending || condition.queries.length > 0) return undefined
    const positions = by.map((label) => this.#bundle.labels.indexOf(label))
    return positions.every((at) => values[at] === this.#target.values[at]) ? 'pending' : undefined
  }

  #note(event: Event, counted: readonly Windows[], role: string | undefined): void {
    if (this.#found.length === 2 * contributionsMax) this.#found = this.#newestFound()
    const queries = this.#rule.queries
      .filter((at) => counted.some((windows) => windows === this.#queries[at]?.lanes))
      .map((at) => this.#bundle.queries[at]?.name ?? '')
    const { index, time: timeMs } = event
    const payload = toPlain(event.payload ?? null)
    this.#found.push({ ...told(event), index, timeMs, queries, payload, ...(role && { role }) })
    this.#foundCount++
  }

  #newestFound(): Found[] {
    return this.#found.toSorted((a, b) => a.timeMs - b.timeMs).slice(-contributionsMax)
  }

  #explain(): Explanation {
    const [rule, judgement, { values }] = [this.#rule, this.#judgement, this.#target]
    this.#enter(this.#event, values, this.#at)
    judgement.window = ruleWindowOf(rule.queries.flatMap((at) => this.#queries[at]?.lanes ?? []))
    const variables = variablesOf(judgement, rule.bindings)
    const { labels } = judgement
    const found = this.#newestFound()
    const cause = this.#cause()
    const isStep = this.#question.basis?.steps !== undefined
    const conditions = rule.sequence?.steps ?? [rule.when]
    return {
      event: told(this.#event),
      taken: this.#isTaken,
      late: this.#uncounted.some(({ reason }) => reason === 'late'),
      uncounted: this.#uncounted,
      matched: this.#isTaken && conditions.some((each) => each.attempt(variables) === true),
      provisos: provisosOf(rule),
      ...(cause !== null && { cause }),
      labels,
      // Each step of a completed sequence was true for its own event.
      parts: isStep
        ? conditions.map(({ source }) => ({ expression: source, value: true }))
        : partsOf(rule, variables),
      readings: readingsOf(rule, judgement),
      contributions: found,
      contributionCount: this.#foundCount,
      courses: coursesOf(rule, [found.map(({ timeMs }) => timeMs), this.#at], (at) => ({
        labels,
        read: (position) => this.#queries[position]?.read(values, at, -Infinity),
      })),
    }
  }

  #cause(): string | null {
    const { basis } = this.#question
    const { absentMs, unless, sequence } = this.#rule
    const iso = (timeMs: number): string => new Date(timeMs).toISOString()
    if (basis === undefined) return null
    if (absentMs !== null) {
      return `the lane had no matching event for ${absentMs / 1_000} s after ${iso(this.#event.time)}`
    }
    if (unless !== null) {
      return `no event with \`${unless.when.source}\` followed within ${unless.withinMs / 1_000} s`
    }
    if (sequence !== null) {
      const isAwaited = (sequence.pattern?.forbiddenAfter.length ?? 0) > 0
      return `all steps matched${isAwaited ? ', and no forbidden event followed,' : ''} within ${sequence.withinMs / 1_000} s`
    }
    if (basis.pendingSince !== undefined) {
      return `the condition held from ${iso(basis.pendingSince)} to ${iso(this.#at)}`
    }
    const isByTime = basis.cut === 'time' && this.#at !== this.#event.time
    return isByTime ? `the window changed without an event at ${iso(this.#at)}` : null
  }
}

const withSeries = (values: LabelValues, point: DataPoint | null): LabelValues =>
  point === null ? values : [...values, point.series]

/** Compares two places in the log. */
const order = (a: Position, b: Position): number => a.index - b.index || a.offset - b.offset
