/** Turns the log records and data points of an OTLP request into CloudEvents. docs/senders.md lists their fields. */
import { staleAttribute } from '../engine/data-points.js'
import type { Encoding, Signal } from './otlp-messages.js'
import { decodeRequest } from './otlp-messages.js'

/** A 64-bit integer of protobufjs. */
interface Long {
  toString(): string
}

interface AnyValue {
  /** The name of the field that is set. */
  readonly value?: Exclude<keyof AnyValue, 'value'>
  readonly stringValue: string
  readonly boolValue: boolean
  readonly intValue: Long
  readonly doubleValue: number
  readonly bytesValue: Uint8Array
  readonly arrayValue: { readonly values: readonly AnyValue[] }
  readonly kvlistValue: { readonly values: Attributes }
}

type Attributes = readonly { readonly key: string | null; readonly value: AnyValue | null }[]

interface LogRecord {
  readonly timeUnixNano: Long | null
  readonly observedTimeUnixNano: Long | null
  readonly severityNumber: number | null
  readonly severityText: string | null
  readonly body: AnyValue | null
  readonly attributes: Attributes
  readonly traceId: Uint8Array | null
  readonly spanId: Uint8Array | null
  readonly eventName: string | null
}

/** The fields of all kinds of data points. */
interface DataPoint {
  readonly startTimeUnixNano: Long | null
  readonly timeUnixNano: Long | null
  readonly attributes: Attributes
  readonly flags: number | null
  readonly asDouble?: number | null
  readonly asInt?: Long | null
  readonly count?: Long | null
  readonly sum?: number | null
  readonly min?: number | null
  readonly max?: number | null
  readonly bucketCounts?: readonly Long[]
  readonly explicitBounds?: readonly number[]
  readonly scale?: number
  readonly zeroCount?: Long
  readonly zeroThreshold?: number
  readonly positive?: Buckets | null
  readonly negative?: Buckets | null
  readonly quantileValues?: readonly { quantile: number | null; value: number | null }[]
}

interface Buckets {
  readonly offset: number
  readonly bucketCounts: readonly Long[]
}

const metricTypes = {
  gauge: 'gauge',
  sum: 'sum',
  histogram: 'histogram',
  exponentialHistogram: 'exponential_histogram',
  summary: 'summary',
} as const

type Points = {
  readonly dataPoints: readonly DataPoint[]
  readonly aggregationTemporality?: number | null
}
type Metric = Readonly<Record<keyof typeof metricTypes, Points>> & {
  readonly name: string | null
  readonly unit: string | null
  /** The name of the field that is set. */
  readonly data?: keyof typeof metricTypes
}

interface Scoped {
  readonly scope: {
    readonly name: string
    readonly version: string
    readonly attributes: Attributes
  } | null
  readonly logRecords?: readonly LogRecord[]
  readonly metrics?: readonly Metric[]
}

interface Resourced {
  readonly resource: { readonly attributes: Attributes } | null
  readonly scopeLogs?: readonly Scoped[]
  readonly scopeMetrics?: readonly Scoped[]
}

interface Item {
  readonly id?: unknown
  readonly time: number | undefined
  readonly data: object
  readonly isStale?: boolean
}

/** The attributes of a resource that together name a sender. */
const senderAttributes = ['host.name', 'service.name', 'service.instance.id']
/** A point with this flag marks a series as stale. */
const noRecordedValue = 1

/** The events of a request, one by one. They have no id unless a log record has `log.record.uid`.
 *  @throws as `decodeRequest`. */
export function* otlpEvents(
  signal: Signal,
  encoding: Encoding,
  body: Buffer,
  { keepsStaleMarkers = false } = {},
): Generator<Record<string, unknown>> {
  const request = decodeRequest(signal, encoding, body) as Partial<
    Record<'resourceLogs' | 'resourceMetrics', Resourced[]>
  >
  const type = signal === 'logs' ? 'otlp.log' : 'otlp.metric'
  for (const group of request.resourceLogs ?? request.resourceMetrics ?? []) {
    const resource = objectOf(group.resource?.attributes ?? [])
    const names = senderAttributes
      .map((name) => resource[name])
      .filter((name) => typeof name === 'string')
    const source = names.join('/') || 'unknown'
    const earliestStartMs = earliestStartOf(group)
    for (const scoped of group.scopeLogs ?? group.scopeMetrics ?? []) {
      const scope = scoped.scope?.name ?? ''
      const items =
        signal === 'logs' ? logItems(scoped, encoding) : pointItems(scoped, earliestStartMs)
      for (const { id, time, data, isStale = false } of items) {
        if (isStale && !keepsStaleMarkers) continue
        yield {
          specversion: '1.0',
          id,
          source,
          type,
          time: time ?? null,
          partitionkey: '',
          ...(isStale && { [staleAttribute]: true }),
          data: { ...data, resource, scope },
        }
      }
    }
  }
}

function* logItems({ logRecords = [] }: Scoped, encoding: Encoding): Generator<Item> {
  for (const record of logRecords) yield logItem(record, encoding)
}

function* pointItems({ scope, metrics = [] }: Scoped, earliestStartMs: number): Generator<Item> {
  const { version = '', attributes = [] } = scope ?? {}
  for (const metric of metrics) {
    if (metric.data === undefined) continue
    const { dataPoints, aggregationTemporality } = metric[metric.data]
    const temporality = [undefined, 'delta', 'cumulative'][aggregationTemporality ?? 0]
    const head = {
      name: metric.name ?? '',
      type: metricTypes[metric.data],
      unit: metric.unit ?? '',
      temporality,
      ...(version !== '' && { scope_version: version }),
      ...(attributes.length > 0 && { scope_attributes: objectOf(attributes) }),
    }
    for (const point of dataPoints) {
      const isStale = ((point.flags ?? 0) & noRecordedValue) !== 0
      const data = {
        ...head,
        ...(!isStale && valuesOf(point)),
        start_time: startOf(point, earliestStartMs),
        attributes: objectOf(point.attributes),
      }
      yield { time: millisecondsOf(point.timeUnixNano), data, isStale }
    }
  }
}

function earliestStartOf({ scopeMetrics = [] }: Resourced): number {
  let earliestMs = Infinity
  for (const metric of scopeMetrics.flatMap(({ metrics = [] }) => metrics)) {
    for (const point of metric.data === undefined ? [] : metric[metric.data].dataPoints) {
      earliestMs = Math.min(earliestMs, millisecondsOf(point.startTimeUnixNano) ?? Infinity)
    }
  }
  return earliestMs
}

/** In OTLP, a start that equals the time of the point means that the real start is unknown. But an SDK with a coarse clock sends
 *  the same for a series that has just begun. That is the case if its resource has been measuring for longer. */
function startOf(
  { startTimeUnixNano, timeUnixNano }: DataPoint,
  earliestStartMs: number,
): number | undefined {
  const [startMs, timeMs] = [millisecondsOf(startTimeUnixNano), millisecondsOf(timeUnixNano)]
  if (startMs === undefined || startMs !== timeMs) return startMs
  const isKnown =
    earliestStartMs < startMs || startTimeUnixNano?.toString() !== timeUnixNano?.toString()
  return isKnown ? startMs - 1 : undefined
}

function logItem(record: LogRecord, encoding: Encoding): Item {
  const attributes = objectOf(record.attributes)
  // OTLP's JSON has hexadecimal ids where protobuf's has Base64, so encoding them as Base64 again gives the text that was sent.
  const hex = (bytes: Uint8Array | null): string =>
    Buffer.from(bytes ?? [])
      .toString(encoding === 'json' ? 'base64' : 'hex')
      .toLowerCase()
  const data = {
    body: plainOf(record.body) ?? '',
    severity: record.severityText ?? '',
    severity_number: record.severityNumber ?? 0,
    event_name: record.eventName ?? '',
    trace_id: hex(record.traceId),
    span_id: hex(record.spanId),
    attributes,
  }
  const time = millisecondsOf(record.timeUnixNano) ?? millisecondsOf(record.observedTimeUnixNano)
  return { id: attributes['log.record.uid'], time, data }
}

const numberOf = (long: Long): number => Number(long.toString())

/** JSON has no infinity and no NaN, so they keep the names that OTLP's JSON gives them. */
const doubleOf = (value: number): number | string =>
  Number.isFinite(value) ? value : String(value)

const bucketsOf = (buckets: Buckets | null = null): object => ({
  offset: buckets?.offset ?? 0,
  bucket_counts: buckets?.bucketCounts.map(numberOf) ?? [],
})

function valuesOf(point: DataPoint): object {
  // A field that was not sent has its default on the prototype.
  const sent = (name: 'asDouble' | 'asInt' | 'sum' | 'min' | 'max'): number | string | undefined =>
    Object.hasOwn(point, name) ? doubleOf(numberOf(point[name] ?? 0)) : undefined
  if (point.count === undefined) return { value: sent('asInt') ?? sent('asDouble') ?? null }
  return {
    count: numberOf(point.count ?? 0),
    sum: sent('sum'),
    min: sent('min'),
    max: sent('max'),
    bucket_counts: point.bucketCounts?.map(numberOf),
    explicit_bounds: point.explicitBounds?.map(doubleOf),
    ...(point.scale !== undefined && {
      scale: point.scale,
      zero_count: numberOf(point.zeroCount ?? 0),
      zero_threshold: point.zeroThreshold,
      positive: bucketsOf(point.positive),
      negative: bucketsOf(point.negative),
    }),
    quantiles:
      point.quantileValues &&
      Object.fromEntries(
        point.quantileValues.map(({ quantile, value }) => [quantile ?? 0, doubleOf(value ?? 0)]),
      ),
  }
}

/** Zero means that the time is unknown. */
function millisecondsOf(nanoseconds: Long | null): number | undefined {
  const timeMs = Number(BigInt(nanoseconds?.toString() ?? 0) / 1_000_000n)
  return timeMs === 0 ? undefined : timeMs
}

const objectOf = (attributes: Attributes): Record<string, unknown> =>
  Object.fromEntries(attributes.map(({ key, value }) => [key ?? '', plainOf(value)]))

/** An integer that a double would change keeps its digits as a string. */
function plainOf(any: AnyValue | null): unknown {
  switch (any?.value) {
    case undefined:
      return null
    case 'intValue': {
      const digits = any.intValue.toString()
      return Number.isSafeInteger(Number(digits)) ? Number(digits) : digits
    }
    case 'doubleValue':
      return doubleOf(any.doubleValue)
    case 'bytesValue':
      return Buffer.from(any.bytesValue).toString('base64')
    case 'arrayValue':
      return any.arrayValue.values.map(plainOf)
    case 'kvlistValue':
      return objectOf(any.kvlistValue.values)
    default:
      return any?.[any.value]
  }
}
