/** Turns the log records and data points of an OTLP request into CloudEvents. docs/senders.md lists their fields. */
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
  readonly quantileValues?: readonly { quantile: number | null; value: number | null }[]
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
  readonly scope: { readonly name: string | null } | null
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
    for (const scoped of group.scopeLogs ?? group.scopeMetrics ?? []) {
      const scope = scoped.scope?.name ?? ''
      for (const { id, time, data } of itemsOf(scoped, encoding)) {
        yield {
          specversion: '1.0',
          id,
          source,
          type,
          time: time ?? null,
          partitionkey: '',
          data: { ...data, resource, scope },
        }
      }
    }
  }
}

function* itemsOf({ logRecords = [], metrics = [] }: Scoped, encoding: Encoding): Generator<Item> {
  for (const record of logRecords) yield logItem(record, encoding)
  for (const metric of metrics) {
    if (metric.data === undefined) continue
    const { dataPoints, aggregationTemporality } = metric[metric.data]
    const temporality = [undefined, 'delta', 'cumulative'][aggregationTemporality ?? 0]
    const head = {
      name: metric.name ?? '',
      type: metricTypes[metric.data],
      unit: metric.unit ?? '',
      temporality,
    }
    for (const point of dataPoints) {
      if (((point.flags ?? 0) & noRecordedValue) !== 0) continue
      const data = { ...head, ...valuesOf(point), attributes: objectOf(point.attributes) }
      yield { time: millisecondsOf(point.timeUnixNano), data }
    }
  }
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

function valuesOf(point: DataPoint): object {
  const numberOf = (long: Long): number => Number(long.toString())
  const { asDouble, asInt, count, sum, min, max } = point
  if (count === undefined) return { value: asInt ? numberOf(asInt) : asDouble }
  return {
    count: numberOf(count ?? 0),
    sum: sum ?? undefined,
    min: min ?? undefined,
    max: max ?? undefined,
    bucket_counts: point.bucketCounts?.map(numberOf),
    explicit_bounds: point.explicitBounds,
    quantiles:
      point.quantileValues &&
      Object.fromEntries(
        point.quantileValues.map(({ quantile, value }) => [quantile ?? 0, value ?? 0]),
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
