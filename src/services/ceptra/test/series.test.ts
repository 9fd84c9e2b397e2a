import test from 'ava'
import { otlpEvents } from '../ingest/otlp.js'
import { range } from './support/fleet.js'
import { counter, forDataPoints, gauge, point, resourceOf, staleMarker } from './support/otlp.js'
import { bundleOf, timeline } from './support/rules.js'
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

for (const [name, starts] of [
  ['began long ago', [-5_000, -4_000, -3_000]],
  ['begin one after another', [-5_000, -195, -143]],
] as const) {
  test(`the rates of processes that share a resource and ${name} add up`, async (t) => {
    const server = new VirtualServer(bundleWith('sum by (host) (rate(v[1m]))'))

    for (const second of range(-300, 0)) {
      const start = starts[-second % 10] ?? Infinity
      if (start >= second) continue
      await server.exportMetrics(
        resourceOf({}, [counter('c', point(second, second - start, { start }))]),
      )
      server.restoreFromSnapshot()
    }

    t.is(Number(lastValueOf(server)).toFixed(6), '3.000000')
    t.true(server.emitted.every(({ event }) => Number(event.data['value']) < 3.001))
    t.true(server.agreesWithReplica)
  })
}

type Export = readonly [second: number, value: number, start: number | undefined]
const inTurn = (values: readonly number[], start?: number, stepSeconds = 1): Export[] =>
  values.map((value, at) => [stepSeconds * (at - values.length), value, start])
const atOnce = (...values: number[]): Export[] =>
  [-2, -1].flatMap((second) => values.map((value): Export => [second, value + second, -900]))

for (const [name, exports, isFailing, query = 'sum(increase(v[1m]))'] of [
  ['two processes with one start time', inTurn([40, 10, 40, 10], -900), true],
  ['three processes with one start time', inTurn([40, 25, 10], -900), true],
  ['two processes that export once in a window', inTurn([40, 10, 41, 11], -900, 30), true],
  ['two processes that export in the same millisecond', atOnce(40, 10), true],
  ['two gauges of the same millisecond', atOnce(40, 10), true, 'sum(last_over_time(v[1m]))'],
  ['two processes without a start time', inTurn(range(0, 10).map((n) => (n % 2 ? 10 : 40))), true],
  ['a single fall', inTurn([40, 50, 1, 2, 60], -900), false],
  ['two restarts without a start time', inTurn([40, 1, 50, 2]), false],
  ['exports that arrive twice', atOnce(40, 40), false],
  ['exports that arrive in reverse', inTurn([40, 50, 60, 1, 2, 3], -900).reverse(), false],
  [
    'a restart and a fall',
    [
      [-9, 40, -900],
      [-7, 5, -8],
      [-6, 1, -8],
      [-5, 2, -8],
    ],
    false,
  ],
] as [string, Export[], boolean, string?][]) {
  test(`a rule is ${isFailing ? '' : 'not '}reported as failing for ${name}`, async (t) => {
    const server = new VirtualServer(bundleWith(query))

    for (const [second, value, start] of exports) {
      const sent = point(second, value, start === undefined ? {} : { start })
      await server.exportMetrics(resourceOf({}, [counter('c', sent)]))
    }

    const [health] = server.view.bundles[0]?.health ?? []
    t.is(health?.isFailing, isFailing)
    t.is(health?.lastError?.includes('service.instance.id') ?? false, isFailing)
  })
}

test('a total whose start a collector sets to its first point does not count', async (t) => {
  const server = new VirtualServer(increase)

  for (const second of [-20, -10, 0])
    await server.exportMetrics(
      resourceOf({}, [counter('lost', point(second, 1e6, { start: -20 }))]),
    )

  t.deepEqual(server.emitted, [])
})

for (const [name, earlier, fired] of [
  ['begins at zero if earlier exports lacked it', [-30, -20, -10], 1],
  ['does not count in the second part of a first export', [-0.1], 0],
  ['does not count after its sender was away', [-500, -490, -0.1], 0],
] as const) {
  test(`a counter with the start time of its process ${name}`, async (t) => {
    const server = new VirtualServer(
      increase.replace('{labels:', `{when: 'payload.name == "lost"', labels:`),
    )
    const start = -9_000
    for (const second of earlier)
      await server.exportMetrics(resourceOf({}, [counter('ok', point(second, 1, { start }))]))
    server.restoreFromSnapshot()

    const answer = await server.exportMetrics(
      resourceOf({}, [counter('lost', point(0, 40, { start }))]),
    )

    t.like(answer, { fired })
    t.true(server.agreesWithReplica)
  })
}

for (const [name, turns, hasPid, cause] of [
  ['fails for processes that take turns', [1, 2, 3, 1], true, /several series/],
  ['fails for processes that share a resource', [1, 2, 1], false, /service.instance.id/],
  ['does not fail for a process that is replaced', [1, 1, 2, 2], true, /^$/],
] as const) {
  test(`last_over_time ${name}`, async (t) => {
    const server = new VirtualServer(bundleWith('last_over_time(v[1m])'))

    for (const [second, pid] of turns.entries()) {
      const metrics = ['heap', 'load'].map((kind) =>
        gauge(kind, point(second, pid, { start: -pid })),
      )
      await server.exportMetrics(resourceOf(hasPid ? { 'process.pid': pid } : {}, metrics))
    }

    t.regex(server.view.bundles[0]?.health[0]?.lastError ?? '', cause)
  })
}

for (const query of ['sum by (host) (last_over_time(v[1m]))', 'last_over_time(v[1m])']) {
  test(`a stale marker ends the value of its own pod in ${query}`, async (t) => {
    const rules = [
      'name: twice, when: w.a.value > 100, for: 8s',
      'name: once, when: w.a.value > 50, for: 0s',
    ]
    const server = new VirtualServer(forDataPoints(bundleOf(rules, [query])))
    const exports = [
      ['a', point(0, 60)],
      ['b', point(5, 60)],
      ['a', staleMarker(10)],
      ['b', point(15, 60)],
      ['b', staleMarker(20)],
    ] as const

    for (const [pod, sent] of exports) {
      t.like(
        await server.exportMetrics(resourceOf({ 'k8s.pod.name': pod }, [gauge('open', sent)])),
        { accepted: 1, uncounted: [] },
      )
      await server.wait(5)
      server.restoreFromSnapshot()
    }
    await server.wait(90)

    t.deepEqual(timeline(server.emitted.map(({ event }) => event)), ['firing 0', 'resolved 20'])
    t.true(server.agreesWithReplica)
  })
}

test('a flood of series leaves another bundle its minimum share', async (t) => {
  const logs = bundleOf(
    ['name: burst, when: w.a.value >= 2, hold: 1m'],
    ['sum by (host) (count_over_time(one[1m]))'],
  )
    .replaceAll('echo', 'logs')
    .replace('{labels:', `{when: '!has(headers.type)', labels:`)
  const server = new VirtualServer(
    increase.replace('{labels:', `{when: 'has(headers.type)', labels:`),
    logs,
  )
  await server.propose('settings', JSON.stringify({ patch: { state_bytes_max: 2 ** 18 } }))
  const points = range(0, 500).map((path) => point(0, 1, { path }))
  await server.exportMetrics(resourceOf({}, [counter('lost', ...points)]))
  await server.propose('settings', JSON.stringify({ patch: { state_bytes_max: 2 ** 17 } }))
  t.true(server.view.memory.isFull)

  const { fired, uncounted } = await server.append(
    [1, 2].map((v) => ({ host: 'web', kind: 'login', v })),
  )

  t.deepEqual([fired, uncounted], [1, []])
})
