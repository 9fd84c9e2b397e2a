// OTLP from the OpenTelemetry SDK, and the answers that the specification asks for.
import { ROOT_CONTEXT, trace, ValueType } from '@opentelemetry/api'
import { OTLPLogExporter as JsonLogs } from '@opentelemetry/exporter-logs-otlp-http'
import { OTLPLogExporter as ProtobufLogs } from '@opentelemetry/exporter-logs-otlp-proto'
import { OTLPMetricExporter as JsonMetrics } from '@opentelemetry/exporter-metrics-otlp-http'
import { OTLPMetricExporter as ProtobufMetrics } from '@opentelemetry/exporter-metrics-otlp-proto'
import { resourceFromAttributes } from '@opentelemetry/resources'
import { BatchLogRecordProcessor, LoggerProvider } from '@opentelemetry/sdk-logs'
import {
  AggregationType,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import type { ViewOptions } from '@opentelemetry/sdk-metrics'
import test from 'ava'
import { range } from '../support/fleet.js'
import { LocalNode } from '../support/local-node.js'
import { counter, forDataPoints, point, resourceOf } from '../support/otlp.js'
import { blocksIn, readPage } from '../support/pages.js'
import { backtest, bundleOf, startMs, timeline } from '../support/rules.js'
import { otlpEvents } from '../../ingest/otlp.js'

const echoBundle = `
bundle: {name: echo}
workflow:
  phases:
    - {name: in, type: source.events}
    - {name: rules, type: classify.cel, options: {rules: [{name: echo, when: "true", emit: {payload: {p: payload, source: headers.source}}}]}}
`
const resource = resourceFromAttributes({ 'host.name': 'web-1', 'service.name': 'shop' })
const span = {
  traceId: '5b8efff798038103d269b633813fc60c',
  spanId: 'eee19b7ec3c1b174',
  traceFlags: 1,
}
const views: ViewOptions[] = [
  { instrumentName: 'size', aggregation: { type: AggregationType.EXPONENTIAL_HISTOGRAM } },
]
const sizes = {
  name: 'size',
  count: 4,
  scale: 20,
  zero_count: 1,
  positive: { offset: -1, bucket_counts: [2] },
  negative: { offset: -1, bucket_counts: [1] },
}

for (const [encoding, Logs, Metrics] of [
  ['protobuf', ProtobufLogs, ProtobufMetrics],
  ['JSON', JsonLogs, JsonMetrics],
] as const) {
  test(`the SDK's logs and metrics in ${encoding} become events`, async (t) => {
    const { services, client } = await LocalNode.start(t)
    await client.define(echoBundle)
    const exporter = new Logs({ url: `${services.url}/v1/logs`, compression: 'gzip' as never })
    const logs = new LoggerProvider({
      resource,
      processors: [new BatchLogRecordProcessor({ exporter })],
    })
    const reader = new PeriodicExportingMetricReader({
      exporter: new Metrics({ url: `${services.url}/v1/metrics` }),
    })
    const metrics = new MeterProvider({
      resource,
      readers: [reader],
      views,
    })
    const attributes = {
      user: 'zoë',
      tries: 3,
      share: 0.5,
      tags: ['a', 'b'],
      nested: { ok: false },
    }
    const context = trace.setSpanContext(ROOT_CONTEXT, span)

    logs.getLogger('auth').emit({
      body: 'denied',
      severityText: 'WARN',
      timestamp: new Date(startMs),
      attributes,
      context,
    })
    await logs.shutdown()
    metrics
      .getMeter('http')
      .createCounter('requests', { valueType: ValueType.INT })
      .add(7, { route: '/' })
    metrics.getMeter('http').createGauge('queue').record(0)
    metrics.getMeter('http').createHistogram('latency', { unit: 'ms' }).record(2.5)
    for (const size of [0, 1, 1, -1]) metrics.getMeter('http').createGauge('size').record(size)
    await metrics.shutdown()

    const [log, ...points] = (await client.events(9)).map(({ event }) => event)
    t.like(log, { time: '2024-01-01T00:00:00.000Z', data: { source: 'web-1/shop' } })
    t.deepEqual(log?.data['p'], {
      ...{ body: 'denied', severity: 'WARN', severity_number: 0, event_name: '', attributes },
      ...{
        trace_id: span.traceId,
        span_id: span.spanId,
        resource: resource.attributes,
        scope: 'auth',
      },
    })
    t.like(
      points.map(({ data }) => data['p']),
      [
        sizes,
        {
          name: 'requests',
          type: 'sum',
          temporality: 'cumulative',
          value: 7,
          attributes: { route: '/' },
        },
        { name: 'queue', type: 'gauge', value: 0 },
        { name: 'latency', type: 'histogram', unit: 'ms', count: 1, sum: 2.5, max: 2.5 },
      ],
    )
  })
}

const logsOf = (...logRecords: object[]): string =>
  JSON.stringify({ resourceLogs: [{ scopeLogs: [{ logRecords }] }] })
const nanoseconds = (timeMs: number): string => `${timeMs}000000`

test('answers have the partial success and the status codes of the specification', async (t) => {
  const { services, client } = await LocalNode.start(t)
  await client.define(echoBundle)
  const post = async (body: string | Buffer, type = 'application/json') => {
    const response = await fetch(`${services.url}/v1/logs`, {
      method: 'POST',
      body,
      headers: { 'content-type': type },
    })
    return {
      status: response.status,
      type: response.headers.get('content-type')?.split(';')[0],
      text: await response.text(),
    }
  }
  const protobuf = 'application/x-protobuf'
  const good = {
    timeUnixNano: nanoseconds(startMs),
    body: { intValue: '7000000000000000001' },
    future: 1,
  }
  const large = { timeUnixNano: nanoseconds(startMs), body: { stringValue: 'x'.repeat(2 ** 20) } }

  t.like(await post('{}'), { status: 200, text: '{}' })
  t.like(await post('', protobuf), { status: 200, type: protobuf, text: '' })
  for (const attempt of [1, 2]) {
    t.regex(
      (await post(logsOf(good, large))).text,
      /"rejectedLogRecords":"1".*item 2: .* larger/,
      `attempt ${attempt}`,
    )
  }
  t.like(await client.events(9), {
    length: 1,
    0: { event: { data: { p: { body: good.body.intValue } } } },
  })
  for (const body of [
    '{"resourceLogs":5}',
    '[]',
    '{',
    logsOf({ timeUnixNano: '' }),
    logsOf({ attributes: [null] }),
  ]) {
    t.like(await post(body), { status: 400, type: 'application/json' }, body)
  }
  const garbage = await post(Buffer.from([0x0a, 0x7f, 1]), protobuf)
  t.like(garbage, { status: 400, type: protobuf })
  t.is(garbage.text.codePointAt(0), 0x12, 'the message of a Status is its field 2')
  t.like(await post(Buffer.alloc(6_000_000, '\n\0'), protobuf), { status: 413 })
  t.like(await post('x', 'text/plain'), { status: 415 })
  await client.post('/admin/freeze', {})
  t.like(await post(logsOf({})), { status: 503 })
})

test('the error ratio of the guide fires for counters in OTLP', (t) => {
  const bundle = blocksIn(readPage('docs/senders.md'), 'yaml').at(-1) ?? ''
  const events = range(0, 20).flatMap((step) => {
    const timeUnixNano = nanoseconds(startMs + 30_000 * step)
    const metrics = Object.entries({ errors: 50, requests: 100 }).map(([name, count]) => ({
      name,
      sum: { dataPoints: [{ timeUnixNano, asInt: count * step }] },
    }))
    const body = Buffer.from(JSON.stringify({ resourceMetrics: [{ scopeMetrics: [{ metrics }] }] }))
    return [...otlpEvents('metrics', 'json', body)]
  })

  const alerts = backtest(
    bundle,
    events.map((event, id) => ({ ...event, id: `${id}` })),
  )

  t.deepEqual(timeline(alerts), ['firing 150'])
})

test('why computes an alert again from its series and their start times', async (t) => {
  const { services, client } = await LocalNode.start(t)
  await client.define(
    forDataPoints(bundleOf(['name: r, when: w.a.value > 0'], ['sum(increase(v[1m]))'])),
  )
  const points = [1, 2].map((route) => point(10, 20 * route, { start: 0, route }))

  await fetch(`${services.url}/v1/metrics`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ resourceMetrics: [resourceOf({}, [counter('lost', ...points)])] }),
  })

  const [alert] = await client.events(1)
  t.like(await client.get(`/v1/why/${alert?.event.id ?? ''}`), {
    confirmed: true,
    contributionCount: 2,
  })
})
