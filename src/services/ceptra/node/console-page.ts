import type { ItemFacts, Mark, PageFacts, Picture, SectionFacts, Track } from 'clustor/admin'
import { shellWord } from 'clustor/service'
import type { Derived } from '../engine/outbox.js'
import { isRetryable } from '../errors.js'
import type { Course } from '../explain/evidence.js'
import type { DerivedExplanation } from '../partition/explainer.js'
import { explainDerived } from '../partition/explainer.js'
import type { Partitions } from '../partition/partitions.js'
import type { BundleStatus } from '../partition/queries.js'
import { latestEvents, totalsOf } from '../partition/totals.js'
import { failingRules, figure, ruleLimits, startOfDay, watermarkOf } from './console-outlook.js'
import { ConsoleReplicas } from './console-replicas.js'
import type { Services } from './services.js'

const alertsMax = 30
const listedMax = 8
const evidenceMax = 3
/** Numbers of more events would stand on each other. */
const numberedMax = 12
const payloadCharactersMax = 52
/** Reading the log again takes its time; who looks at a page looks at one alert for a while. */
const keptMax = 20

/** What the console of a node says about alerts: which there are, and one of them with its evidence. */
export class ConsolePage {
  readonly #partitions: Partitions
  readonly #replicas: ConsoleReplicas
  readonly #explained = new Map<string, Promise<DerivedExplanation | null>>()

  constructor(services: Services) {
    this.#partitions = services.partitions
    this.#replicas = new ConsoleReplicas(services)
  }

  /** How many alerts fire, as of the last look. */
  get firing(): number {
    return this.#bundles.reduce((sum, each) => sum + each.alerts, 0)
  }

  /** @param about the id of an alert; the newest one when it is empty. */
  async show(about: string): Promise<PageFacts> {
    const partitions = await this.#partitions.forReading()
    const today = startOfDay(Date.now())
    const outlook = (await Promise.all(partitions.map((each) => each.ask('outlook', today)))).flat()
    const alerts = (await latestEvents(partitions, alertsMax)).toReversed()
    const chosen =
      alerts.find(({ event }) => event.id === about) ??
      alerts.find(({ event }) => event.status === 'firing')
    const explained = chosen && (await this.#explain(chosen.event.id))
    const { firing } = this
    return {
      state: firing === 0 ? 'No alert is firing.' : `${firing} ${plural(firing, 'alert')} firing.`,
      note: judgedUntil(this.#bundles),
      broad: [
        ...failingRules(partitions.map(({ view }) => view)),
        ...(explained ? [pictured(explained), ...evidence(explained)] : []),
        ruleLimits(outlook),
      ],
      narrow: [
        alertList(alerts, chosen),
        ...this.#bundles.map((each) => watermarkOf(each, outlook)),
        await this.#replicas.show(partitions),
      ],
    }
  }

  get #bundles(): BundleStatus[] {
    return totalsOf(this.#partitions.open.flatMap(({ view }) => view.bundles))
  }

  #explain(id: string): Promise<DerivedExplanation | null> {
    const known = this.#explained.get(id)
    if (known !== undefined) return known
    // What the log does not tell any more is shown without its evidence.
    const found = explainDerived(this.#partitions.open, id).catch((error: unknown) => {
      if (isRetryable(error)) this.#explained.delete(id)
      return null
    })
    this.#explained.set(id, found)
    const [oldest = ''] = this.#explained.keys()
    if (this.#explained.size > keptMax) this.#explained.delete(oldest)
    return found
  }
}

function judgedUntil(bundles: readonly BundleStatus[]): string {
  const watermarks = bundles.flatMap(({ watermark }) => watermark ?? [])
  if (watermarks.length === 0) return 'No events evaluated yet.'
  return `Results are final up to the watermark, ${moment(Math.min(...watermarks))}.`
}

/** The events that count, and the moment at which they were too many. */
function pictured(explanation: DerivedExplanation): SectionFacts {
  const { derived } = explanation
  const { event, labels } = derived
  const what = Object.values(labels).join(', ')
  return {
    title: `Why ${event.rule} fired${what === '' ? '' : ` for ${what}`}`,
    aside: `event time, ${moment(derived.at).slice(0, 10)}`,
    picture: draw(explanation),
  }
}

function draw({
  derived: { at, event },
  contributions,
  contributionCount,
  courses,
}: DerivedExplanation): Picture {
  const times = contributions.map(({ time }) => Date.parse(time))
  const first = Math.min(at, ...times)
  const room = Math.max(1_000, (at - first) / 6)
  const [from, to] = [first - room / 2, at + room]
  const seen = times.map((time): Mark => ({ kind: 'once', from: time, to: time }))
  const numbers = times.map((time, at): Mark => ({
    kind: 'label',
    from: time,
    to: null,
    text: String(at + 1),
  }))
  const says = `evaluated: ${figure(contributionCount)} ${contributionCount === 1 ? 'event' : 'events'}`
  return {
    from,
    to,
    ticks: [from, (from + to) / 2, to].map((time) => ({ at: time, label: moment(time).slice(11) })),
    tracks: [
      {
        name: 'events',
        note: 'that count',
        marks: [
          { kind: 'pencil', from, to: at },
          ...seen,
          ...(times.length > numberedMax ? [] : numbers),
        ],
      },
      ...courses.map((course) => trackOf(course, { from, to })),
      {
        name: 'alert',
        note: event.status,
        marks: [
          { kind: 'pencil', from, to: at },
          { kind: 'ink', from: at, to },
        ],
      },
    ],
    messages: [],
    line: { at, says },
  }
}

function trackOf(
  { query, limit, steps }: Course,
  { from, to }: Pick<Picture, 'from' | 'to'>,
): Track {
  const values = [0, limit, ...steps.map(([, value]) => value)]
  const [bottom, top] = [Math.min(...values), Math.max(...values)]
  const heightOf = (value: number): number => (value - bottom) / (top - bottom || 1)
  const levels = steps.map(([at, value], order): Mark => ({
    kind: 'level',
    from: at,
    to: steps[order + 1]?.[0] ?? to,
    height: heightOf(value),
  }))
  return {
    name: query,
    note: `limit ${figure(limit)}`,
    marks: [...levels, { kind: 'limit', from, to, height: heightOf(limit) }],
  }
}

function evidence(explanation: DerivedExplanation): SectionFacts[] {
  const { derived, confirmed, parts, readings, contributions, contributionCount } = explanation
  const values = Object.entries(readings).map(
    ([name, value]) => [name, String(value ?? 'no value')] as const,
  )
  const conditions = parts.map(
    ({ expression, value }) => [expression, JSON.stringify(value)] as const,
  )
  const same = 'computed again from the log, its values are the same'
  return [
    {
      title: 'Because',
      aside: confirmed ? same : 'computed again from the log, its values DIFFER',
      facts: [...conditions, ...values],
    },
    {
      title: 'Its evidence',
      aside: `${Math.min(evidenceMax, contributionCount)} of ${contributionCount}`,
      table: {
        head: ['event', 'time', '#entry', 'what it says'],
        rows: contributions.slice(-evidenceMax).map(({ id, time, index, payload }) => ({
          cells: [id, moment(Date.parse(time)), index.toLocaleString('en-US'), shorten(payload)],
        })),
      },
      command: `ceptra why ${shellWord(derived.event.id)}`,
    },
  ]
}

/** One item for each time that a rule fired, with its end when it has one. @param alerts the newest first. */
function alertList(alerts: readonly Derived[], chosen: Derived | undefined): SectionFacts {
  const nameOf = ({ event, labels }: Derived): string =>
    [event.rule, ...Object.values(labels)].join(', ')
  const items = alerts.flatMap((alert, at): ItemFacts[] => {
    if (alert.event.status !== 'firing') return []
    const end = alerts
      .slice(0, at)
      .findLast((later) => later.event.status === 'resolved' && nameOf(later) === nameOf(alert))
    const note =
      end === undefined
        ? `since ${moment(alert.at)}`
        : `${moment(alert.at)} to ${moment(Date.parse(end.event.time))}`
    const says = { text: nameOf(alert), about: alert.event.id }
    return [{ says, note, isOver: end !== undefined, isCurrent: alert === chosen }]
  })
  return {
    title: 'Alerts',
    aside: 'the newest',
    items: items.slice(0, listedMax),
    ...(items.length === 0 && { note: 'None lately.' }),
  }
}

function shorten(payload: unknown): string {
  const text = JSON.stringify(payload)
  return text.length > payloadCharactersMax ? `${text.slice(0, payloadCharactersMax)}…` : text
}

const plural = (many: number, what: string): string => (many === 1 ? `${what} is` : `${what}s are`)

const moment = (atMs: number): string => new Date(atMs).toISOString().slice(0, 19).replace('T', ' ')
