import test from 'ava'
import { otlpEvents } from '../ingest/otlp.js'
import { range } from './support/fleet.js'
import { counter, forDataPoints, gauge, point, resourceOf } from './support/otlp.js'
import { bundleOf } from './support/rules.js'
import { VirtualServer } from './support/virtual-server.js'

const echo = 'name: r, when: w.a.value > 0, emit: {payload: {value: w.a.value}}'
const bundleWith = (query: string): string => forDataPoints(bundleOf([echo], [query]))
const seriesCount = bundleWith('count by (host) (last_over_time(v[1m]))')
const increase = bundleWith('sum by (host) (increase(v{kind="lost"}[1m]))')
const lastValueOf = ({ emitted }: VirtualServer): unknown => emitted.at(-1)?.event.data['value']

test('a series is its resource, scope, name and attributes, in any order', async (t) => {
  const server = new VirtualServer(seriesCount)
  const metrics = [gauge('g', point(0, 1))]

  await server.exportMetrics(
    ...[{}, { 'k8s.pod.name': 'a' }, { zone: 'b' }].map((each) => resourceOf(each, metrics)),
    ...[{ name: 's' }, { name: 's', version: '2' }].map((scope) => resourceOf({}, metrics, scope)),
    resourceOf({}, [gauge('g', point(0, 1, { a: 1, b: 2 }), point(0, 1, { b: 2, a: 1 }))]),
  )

  t.is(lastValueOf(server), 6)
})

for (const [name, start, others, fired] of [
  ['counts from its start time', -5, [], 1],
  ['does not count if it began before the window', -100, [], 0],
  ['does not count if its start is unknown', 0, [], 0],
  [
    'counts if a running process began it in that millisecond',
    0,
    [counter('old', point(0, 1, { start: -9 }))],
    1,
  ],
] as const) {
  test(`the first value of a counter ${name}`, async (t) => {
    const server = new VirtualServer(increase)

    const metrics = [counter('lost', point(0, 40, { start })), ...others]

    t.like(await server.exportMetrics(resourceOf({}, metrics)), { fired })
  })
}

test('the totals of workers that were already running do not dilute an error ratio', async (t) => {
  const rates = ['errors', 'requests'].map((name) => `sum by (host) (rate(v{kind="${name}"}[1m]))`)
  const rule = 'name: ratio, when: w.a.value / w.b.value > 0.05, for: 4s'
  const server = new VirtualServer(forDataPoints(bundleOf([rule], rates)))

  for (const second of range(0, 10)) {
    const metrics = [
      counter('errors', point(second, 50 * second, { start: -3_600 })),
      counter('requests', point(second, 1e6 + 100 * second, { start: -3_600 })),
    ]
    for (const pid of [1, 2])
      await server.exportMetrics(resourceOf({ 'process.pid': pid }, metrics))
    await server.wait(1)
  }

  t.like(server.emitted, [{ event: { rule: 'ratio', status: 'firing' } }])
})

test('a rate without an aggregation adds up the counters of its lane', async (t) => {
  const server = new VirtualServer(bundleWith('rate(v[1m])'))

  for (const second of range(-90, 1, 10)) {
    const points = [1, 2].map((step) => point(second, step * (1e6 + second), { step }))
    await server.exportMetrics(resourceOf({}, [counter('c', ...points)]))
    server.restoreFromSnapshot()
  }

  t.is(Number(lastValueOf(server)).toFixed(6), '3.000000')
})

test('series count toward the budget, and not toward lane_domains', async (t) => {
  const domains = 'lane_domains: {host: {max_per_partition: 1}, kind: {max_per_partition: 1}}'
  const server = new VirtualServer(seriesCount.replace('time:', `${domains}, time:`))
  await server.propose('settings', JSON.stringify({ patch: { state_bytes_max: 2 ** 18 } }))

  const points = range(0, 500).map((user) => point(0, 1, { user }))
  const { uncounted } = await server.exportMetrics(resourceOf({}, [gauge('g', ...points)]))

  t.true((uncounted[0]?.offset ?? 0) > 50)
  t.regex(uncounted[0]?.message ?? '', /state_bytes_max/)
})

for (const [query, metric, cause] of [
  [
    'sum(rate(v[1m]))',
    { sum: { aggregationTemporality: 1, dataPoints: [point(0, 1)] } },
    /deltas; use sum_over_time/,
  ],
  [
    'last_over_time(v[1m])',
    gauge('g', point(0, 1, { disk: 1 }), point(0, 0, { disk: 2 })),
    /several series/,
  ],
] as const) {
  test(`${query} fails for data points of which it cannot give the value`, async (t) => {
    const server = new VirtualServer(bundleWith(query))

    await server.exportMetrics(resourceOf({}, [metric]))

    t.regex(server.view.bundles[0]?.health[0]?.lastError ?? '', cause)
  })
}

test('infinity and NaN keep their names, and are reported as samples', async (t) => {
  const values = ['Infinity', '-Infinity', 'NaN']
  const resource = resourceOf({}, [gauge('g', ...values.map((value) => point(0, value)))])

  const events = otlpEvents(
    'metrics',
    'json',
    Buffer.from(JSON.stringify({ resourceMetrics: [resource] })),
  )
  const { uncounted } = await new VirtualServer(seriesCount).exportMetrics(resource)

  t.like(
    [...events],
    values.map((value) => ({ data: { value } })),
  )
  t.like(
    uncounted,
    values.map(() => ({ reason: 'not_a_number' })),
  )
})
