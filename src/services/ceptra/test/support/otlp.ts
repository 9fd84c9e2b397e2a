/** Builders for the JSON of OTLP. Times are seconds after `startMs`. */
import { startMs } from './rules.js'

const attributesOf = (values: object): object[] =>
  Object.entries(values).map(([key, value]) => ({ key, value: { stringValue: String(value) } }))

const nanoseconds = (seconds: number): string => `${startMs + Math.round(seconds * 1_000)}000000`

export const point = (
  second: number,
  value: number | string,
  { start, ...attributes }: { start?: number; [name: string]: unknown } = {},
): object => ({
  timeUnixNano: nanoseconds(second),
  ...(start !== undefined && { startTimeUnixNano: nanoseconds(start) }),
  asDouble: value,
  attributes: attributesOf(attributes),
})

export const counter = (name: string, ...dataPoints: object[]): object => ({
  name,
  sum: { aggregationTemporality: 2, isMonotonic: true, dataPoints },
})

export const gauge = (name: string, ...dataPoints: object[]): object => ({
  name,
  gauge: { dataPoints },
})

export const resourceOf = (attributes: object, metrics: object[], scope: object = {}): object => ({
  resource: { attributes: attributesOf({ 'service.name': 'shop', ...attributes }) },
  scopeMetrics: [{ scope, metrics }],
})

/** Lets a bundle of `bundleOf` read data points: `host` is the service, and `kind` the metric. */
export const forDataPoints = (text: string): string =>
  text
    .replace('payload.host', `'payload.resource["service.name"]'`)
    .replace('payload.kind', 'payload.name')
    .replace('payload.v,', 'payload.value,')

export const staleMarker = (second: number): object => ({
  timeUnixNano: nanoseconds(second),
  flags: 1,
})
