import { canonicalJson } from './canonical.js'
import { CratonError } from './errors.js'

/** A CloudEvent 1.0. `subject` names its stream. */
export interface CloudEvent {
  readonly specversion: '1.0'
  readonly id: string
  readonly source: string
  readonly type: string
  readonly subject: string
  readonly time: string
  readonly data?: unknown
  readonly [extension: string]: unknown
}

/** What only craton writes begins so. */
const systemPrefix = '$'
const nameBytesMax = 1024

/** What is missing in an event gets its value here. */
export interface EventDefaults {
  readonly newId: () => string
  readonly source: string
  readonly time: string
}

/** Completes an event that a client sent. @throws invalid_request naming the attribute. */
export function completeEvent(given: unknown, order: number, defaults: EventDefaults): CloudEvent {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw invalid(order, 'is not an object')
  }
  const { newId, source, time } = defaults
  const id = 'id' in given ? given.id : newId()
  const event: Record<string, unknown> = { specversion: '1.0', id, source, time, ...given }
  for (const name of ['type', 'subject', 'id', 'source', 'time']) {
    const value = event[name]
    if (typeof value !== 'string' || value === '') throw invalid(order, `has no ${name}`)
    if (value.length * 3 > nameBytesMax && Buffer.byteLength(value) > nameBytesMax)
      throw invalid(order, `has a ${name} over 1024 bytes`)
  }
  if (event['specversion'] !== '1.0') throw invalid(order, 'is not of specversion 1.0')
  if (String(event['subject']).startsWith(systemPrefix)) {
    throw invalid(order, 'names a stream that begins with $; those are written by craton itself')
  }
  if ('position' in event || 'version' in event) {
    throw invalid(
      order,
      'has an attribute position or version, which reading would replace; put it into data',
    )
  }
  if (event['time'] !== time && !isTime(String(event['time']))) {
    throw invalid(
      order,
      `has the time ${String(event['time'])}, which is not a valid RFC 3339 time`,
    )
  }
  return event as unknown as CloudEvent
}

const isTime = (text: string): boolean =>
  /^\d{4}-\d\d-\d\d[T ](?!24)\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i.test(text) &&
  !Number.isNaN(Date.parse(text)) &&
  // Date.parse takes 30 February for 2 March.
  new Date(text.slice(0, 10)).toISOString().startsWith(text.slice(0, 10))

/** The event as RFC 8785 JSON: what its hash is made of. */
export const canonicalText = (event: CloudEvent): string => canonicalJson(event)

const invalid = (order: number, what: string): CratonError =>
  new CratonError('invalid_request', `event ${order + 1} ${what}`, { event: order + 1 })
