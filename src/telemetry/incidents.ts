/** What went wrong earlier: one record for each cause, with its repeats folded in. Pure. */
import { isEventCode } from './event-reasons.js'
import type { Reason } from './explanations.js'
import { effectsOf, rankOf } from './ranking.js'
import type { Problem } from './ranking.js'

/** A problem that has lasted for a while. Times are ms since 1970. */
export interface Incident {
  readonly code: string
  readonly subject: string
  /** The first report of the cause, its consequences, and its remedy. */
  readonly sentence: string
  readonly effects: readonly string[]
  readonly help: string
  readonly evidence: Readonly<Record<string, unknown>>
  /** The nodes that have reported it. */
  readonly nodes: readonly string[]
  readonly startMs: number
  /** Null while it lasts. */
  readonly endMs: number | null
  /** How often it has begun between these times. */
  readonly count: number
}

/** The incidents of a cluster, the oldest first. */
export interface IncidentReport {
  readonly incidents: readonly Incident[]
  /** The nodes whose records are missing, because they do not answer or run an older version. */
  readonly unheard: readonly string[]
}

export const incidentsMax = 200
/** A cause that returns within this time continues its incident. */
const repeatMs = 15 * 60_000
/** A fault in each of a thousand partitions must not displace all earlier incidents. */
const causesMax = 20
const textLengthMax = 1_000

/** Each call has incidents of its own. */
function keyOf({ code, subject, evidence }: Pick<Reason, 'code' | 'subject' | 'evidence'>): string {
  return `${code} ${subject} ${isEventCode(code) ? String(evidence?.['name']) : ''}`
}

/** What an incident and its copies on other nodes have in common. */
export const identityOf = ({ nodes, code, subject, startMs }: Incident): string =>
  `${nodes.join()} ${code} ${subject} ${startMs}`

/** Whether 0.5.0 has recorded it during an upgrade to that release. Until such an upgrade is finalized, the data has no other trace of it. */
export function isUpgradeToPageLogs({ code, evidence: { closedGates } }: Incident): boolean {
  if (code !== 'upgrade-unfinished' || !Array.isArray(closedGates)) return false
  return closedGates.includes('page-log') && !closedGates.includes('compatibility-marks')
}

/** The incidents of one node. */
export class IncidentLog {
  #incidents: Incident[]
  /** When each cause of the previous look was first seen. */
  #seen = new Map<string, number>()

  constructor(earlier: readonly Incident[] = []) {
    this.#incidents = [...earlier]
  }

  get incidents(): readonly Incident[] {
    return this.#incidents
  }

  /** A cause becomes an incident when two looks in a row find it. Events are added as they happen.
   *  @returns whether the record has changed. */
  observe(problems: readonly Problem[], nowMs: number): boolean {
    const causes = problems
      .filter(({ cause }) => rankOf(cause) !== 'note' && !isEventCode(cause.code))
      .slice(0, causesMax)
    const before = this.#seen
    this.#seen = new Map(
      causes.map(({ cause }) => [keyOf(cause), before.get(keyOf(cause)) ?? nowMs]),
    )
    let hasChanged = this.end(nowMs, (incident) => !this.#seen.has(keyOf(incident)))
    for (const problem of causes) {
      const key = keyOf(problem.cause)
      const startMs = before.get(key)
      const isOpen = this.#incidents.some((each) => each.endMs === null && keyOf(each) === key)
      if (startMs === undefined || isOpen) continue
      this.add(incidentOf(problem, startMs))
      hasChanged = true
    }
    return hasChanged
  }

  /** Ends open incidents, by default all. @returns whether there were any. */
  end(atMs: number, isOver: (incident: Incident) => boolean = () => true): boolean {
    const ended = this.#incidents.filter((each) => each.endMs === null && isOver(each))
    this.#incidents = this.#incidents.map((each) =>
      ended.includes(each) ? { ...each, endMs: Math.max(each.startMs, atMs) } : each,
    )
    return ended.length > 0
  }

  add(incident: Incident): void {
    const earlier = this.#incidents.findLast(
      (each) => keyOf(each) === keyOf(incident) && !endsBefore(each, incident.startMs - repeatMs),
    )
    const others = this.#incidents.filter((each) => each !== earlier)
    const folded = earlier && {
      ...describeBoth(earlier, incident),
      startMs: earlier.startMs,
      endMs: incident.endMs,
      count: earlier.count + 1,
    }
    const evicted = others.length < incidentsMax ? null : oldestDisposable(others)
    this.#incidents = [...others.filter((each) => each !== evicted), folded ?? incident]
  }
}

function oldestDisposable(incidents: readonly Incident[]): Incident | undefined {
  const needed = incidents.findLast(isUpgradeToPageLogs)
  return incidents.find((each) => each.endMs !== null && each !== needed)
}

/** Repeated events are described by the longest, and anything else by the first. The elections of all partitions share an incident. */
function describeBoth(first: Incident, next: Incident): Incident {
  if (first.code === 'leader-lost' && first.evidence['partition'] !== next.evidence['partition'])
    return {
      ...first,
      sentence: `Several partitions lost their leader and elected ${first.subject}.`,
    }
  if (
    first.code === 'leader-replaced' &&
    first.evidence['partition'] !== next.evidence['partition']
  )
    return {
      ...first,
      sentence: first.sentence.replace(/^The leader of \S+ was/, 'Several leaders were'),
    }
  return Number(next.evidence['longestMs']) > Number(first.evidence['longestMs']) ? next : first
}

export function incidentOf(problem: Problem, startMs: number): Incident {
  const { code, subject, sentence, help, evidence = {}, toldBy } = problem.cause
  const cut = (text: string): string => text.slice(0, textLengthMax)
  return {
    ...{ code, subject: cut(subject), sentence: cut(sentence), help: cut(help) },
    effects: effectsOf(problem).slice(0, 3).map(cut),
    evidence: boundedCopy(evidence),
    ...{ nodes: [toldBy], startMs, endMs: null, count: 1 },
  }
}

/** A program's evidence may be large, or not be JSON at all. */
function boundedCopy(evidence: object): Incident['evidence'] {
  try {
    const text = JSON.stringify(evidence)
    return text.length > textLengthMax ? {} : (JSON.parse(text) as Incident['evidence'])
  } catch {
    return {}
  }
}

export const endsBefore = ({ endMs }: Incident, atMs: number): boolean =>
  endMs !== null && endMs < atMs

/** Joins the records of several nodes: overlapping incidents with one cause become one. The oldest comes first. */
export function mergeIncidents(incidents: readonly Incident[]): Incident[] {
  const merged: Incident[] = []
  for (const next of withoutFalseCrashes(incidents).toSorted((a, b) => a.startMs - b.startMs)) {
    const at = merged.findLastIndex(
      (each) => keyOf(each) === keyOf(next) && !endsBefore(each, next.startMs),
    )
    const first = merged[at]
    if (first === undefined) merged.push(next)
    else merged[at] = joined(first, next)
  }
  return merged
}

/** A node that cannot write cannot record its clean shutdown either, but it has told its peers. */
function withoutFalseCrashes(incidents: readonly Incident[]): Incident[] {
  const stops = incidents.filter(({ code }) => code === 'node-stopped')
  const wasClean = ({ subject, startMs }: Incident): boolean =>
    stops.some((stop) => stop.subject === subject && stop.evidence['stateAtMs'] === startMs)
  return incidents.filter(
    (each) => each.code !== 'node-crashed' || each.count > 1 || !wasClean(each),
  )
}

const joined = (first: Incident, next: Incident): Incident => ({
  ...first,
  nodes: [...new Set([...first.nodes, ...next.nodes])].sort(),
  endMs: first.endMs === null || next.endMs === null ? null : Math.max(first.endMs, next.endMs),
  count: Math.max(first.count, next.count),
})

/** The newest incidents whose JSON fits a size. */
export function newestIncidents(incidents: readonly Incident[], bytesMax: number): Incident[] {
  let bytes = 0
  const fits = (incident: Incident): boolean =>
    (bytes += Buffer.byteLength(JSON.stringify(incident)) + 1) < bytesMax
  return incidents.toReversed().filter(fits).reverse()
}

export const isTime = (value: unknown): boolean =>
  typeof value === 'number' && !Number.isNaN(new Date(value).getTime())

export function isIncident(value: unknown): value is Incident {
  const found = (value ?? {}) as Partial<Incident>
  return (
    [found.code, found.subject, found.sentence, found.help].every((is) => typeof is === 'string') &&
    [found.nodes, found.effects].every(Array.isArray) &&
    Object(found.evidence) === found.evidence &&
    isTime(found.startMs) &&
    (found.endMs === null || isTime(found.endMs))
  )
}
