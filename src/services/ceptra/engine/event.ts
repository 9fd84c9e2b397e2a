/** An event as the engine judges it. */
export interface Event {
  readonly id: string
  readonly source: string
  /** Event time, ms. */
  readonly time: number
  /** The attributes of the CloudEvent. Here and in the payload, an object with a field `constructor` is a Map. */
  readonly headers: unknown
  readonly payload: unknown
  /** Where it stands: the entry of the log, and its position therein. */
  readonly index: number
  readonly offset: number
  /** Its JSON. */
  readonly line: string
  /** If it was dated in the future: by how much `time` was moved back. */
  readonly aheadMs?: number
}

/** Where an event stands in the log, and when the leader took it. */
export interface EventPlace {
  readonly index: number
  readonly offset: number
  readonly leaderMs: number
}

/** The moments that RFC 3339 can write: from the year 0 to the year 9999. */
const timeMsMin = -62_167_219_200_000
const timeMsMax = 253_402_300_799_999
/** Whatever walks a deeper event might exhaust the stack, and not on every replica alike. */
const depthMax = 128

/** Reads a line of JSON: a CloudEvent (with `specversion`), or any other object with an `id`, which is its own payload. Without a time, an event
 *  happened when the leader took it.
 *  @returns what is wrong with it, when it is no event. */
export function readEvent(line: string, place: EventPlace): Event | string {
  const value = parseLine(line)
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return 'is no JSON object'
  if (line.length > 2 * depthMax && isDeeper(value, depthMax)) {
    return `is nested deeper than ${depthMax} levels`
  }
  // The attributes are the event itself: a copy without `data` would cost more than everything else here.
  const headers = value as Record<string, unknown>
  const isCloudEvent = 'specversion' in headers
  const { id, source = '' } = headers
  if (id === undefined || id === '') return 'has no id'
  if (typeof id !== 'string') return 'has an id that is no string'
  if (typeof source !== 'string' || (isCloudEvent && source === '')) return 'has no source'
  const time = readTime(headers['time'], place.leaderMs)
  if (!(time >= timeMsMin && time <= timeMsMax))
    return 'has a time that is none: RFC 3339, or milliseconds since 1970'
  const payload = isCloudEvent ? headers['data'] : value
  const isUsual = !line.includes('constructor') && !line.includes('\\u00')
  return {
    id,
    source,
    time,
    headers: isUsual ? headers : withMaps(headers),
    payload: isUsual ? payload : withMaps(payload),
    index: place.index,
    offset: place.offset,
    line,
  }
}

/** A line that is no JSON is answered as `undefined`, which is no event. */
export function parseLine(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}

/** CEL's library tells types by `constructor`. With a field of that name, a sender could hide an event from every rule. */
export function withMaps(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(withMaps)
  const fields = Object.entries(value).map(([name, item]) => [name, withMaps(item)] as const)
  return Object.hasOwn(value, 'constructor') ? new Map(fields) : Object.fromEntries(fields)
}

/** The fields of an object in an event. */
export const fieldsOf = (value: object): Readonly<Record<string, unknown>> =>
  (value instanceof Map ? Object.fromEntries(value) : value) as Record<string, unknown>

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((item) => isDeeper(item, levels - 1))
}

/** NaN for what is no time. One without a zone is UTC: replicas may stand in different zones. */
function readTime(value: unknown, otherwise: number): number {
  if (typeof value === 'number') return Math.trunc(value)
  if (value === undefined || value === null) return otherwise
  const parts = typeof value === 'string' ? timePattern.exec(value) : null
  if (parts === null) return Number.NaN
  return Date.parse(parts[1] === undefined ? `${parts[0]}Z` : parts[0])
}

const timePattern = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(Z|[+-]\d\d(?::?\d\d)?)?$/i

/** Which partition an event goes to, before it is read any further. */
export function partitionKeyOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return ''
  const { partitionkey, source } = fieldsOf(value)
  const key = partitionkey ?? source
  return typeof key === 'string' ? key : ''
}

/** An event without a time is dated by the largest leader time in the log, which a clock that was once ahead keeps in the future.
 *  Here it gets the time of its own entry. */
export function restamped(
  event: Event,
  { leaderMs, stampMs }: { leaderMs: number; stampMs: number },
): Event {
  if (stampMs === leaderMs || event.time !== leaderMs) return event
  const hasTime = (fieldsOf(event.headers as object)['time'] ?? null) !== null
  return hasTime ? event : { ...event, time: stampMs }
}
