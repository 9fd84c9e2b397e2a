import test from 'ava'
import { encodeEntry } from '../engine/entries.js'
import { OrderedEvidence } from '../explain/ordered-evidence.js'
import { compileBundle } from '../language/bundle.js'
import { queries } from '../partition/queries.js'
import { at, backtest, bundleOf, LiveEngine, timeline } from './support/rules.js'

const count = 'sum by (host) (count_over_time(one[10m]))'
const last = 'max by (host) (last_over_time(v[1m]))'
const minutes = (length: number, fields: object) =>
  Array.from({ length }, (_, minute) => at(60 * minute, fields))
const oneDies = [...minutes(40, { host: 'alive' }), ...minutes(16, { host: 'dies' })].sort(
  (a, b) => a.time - b.time,
)
const values = (...numbers: number[]) => numbers.map((v, step) => at(10 * step, { host: 'a', v }))

const cases = [
  [
    'a window that empties',
    'when: "coalesce(w.a.value, 0) < 5", hold: 5m',
    count,
    oneDies,
    ['firing 1262', 'resolved 1562'],
  ],
  [
    'absent',
    'absent: 2m, by: [host]',
    count,
    [...oneDies, at(2_350, { host: 'dies' })],
    ['firing 1020', 'resolved 2350'],
  ],
  [
    'forget',
    'absent: 2m, forget: 10m, by: [host]',
    count,
    oneDies,
    ['firing 1020', 'resolved 1500'],
  ],
  [
    'for',
    'when: w.a.value > 5, for: 20s',
    last,
    values(9, 9, 1, 9, 9, 9, 9, 1),
    ['firing 50', 'resolved 70'],
  ],
  [
    'for with hold',
    'when: payload.v > 5, for: 0s, hold: 15s',
    last,
    values(9, 1, 9, 1, 1, 1),
    ['firing 0', 'resolved 45'],
  ],
  [
    'a sequence',
    'by: [host], sequence: {within: 30s, steps: [payload.v == 1, payload.v == 2, payload.v == 3]}',
    last,
    values(1, 2, 0, 0, 3, 1, 0, 2, 3),
    ['firing 80'],
  ],
  [
    'offset',
    'when: w.a.value < payload.v',
    'max by (host) (max_over_time(v[10s] offset 10s))',
    values(1, 5, 5, 9, 2),
    ['firing 30'],
  ],
  [
    'unless',
    'when: payload.v == 1, unless: {within: 15s, when: payload.v == 2}',
    last,
    [at(0, { v: 1 }), at(0, { v: 2 }), at(20, { v: 1 }), at(60)],
    ['firing 35'],
  ],
] as const

/** What `why` says about an alert. */
function explain(engine: LiveEngine, id: string) {
  const { derived, version, start } = queries.derived(engine.partition, id) ?? {}
  if (!derived?.basis || !version || !start) throw new Error(`${id} is unknown`)
  const log = engine.log.map((entry, position) => ({
    index: position + 1,
    payload: encodeEntry(entry),
  }))
  const entry = log[derived.index - 1] as (typeof log)[number]
  const place = { partition: 'p0', rule: 'r', entry, last: derived.basis.until.index }
  const question = { ...derived, ...version, ...start, ...place, omitted: { after: 0, runs: [] } }
  return { derived, explanation: new OrderedEvidence(question).take(log.slice(start.index - 1)) }
}

for (const [name, rule, query, events, expected] of cases) {
  const text = bundleOf([`name: r, ${rule}`], [query])
  test(`${name} fires and resolves on time, and why finds its events`, (t) => {
    const engine = new LiveEngine(text)
    for (const event of events) engine.send([event])
    engine.idle(70)

    const { derived, explanation } = explain(engine, engine.said[0]?.id ?? '')

    t.deepEqual(timeline(backtest(text, events)), [...expected])
    t.deepEqual(explanation?.readings, derived.readings)
    t.true((explanation?.contributionCount ?? 0) > 0)
  })
}

test('a page for a silent host has its labels, and outlasts a new version', (t) => {
  const text = bundleOf([
    'name: r, absent: 5s, by: [host], labels: {severity: critical}, annotations: {summary: "{{ $labels.host }} is silent"}',
  ])
  const engine = new LiveEngine(text)
  engine.send([at(0, { host: 'a' })])
  engine.idle(10)

  engine.install(text.replace('def_version: 2', 'def_version: 3'))

  const data = {
    labels: { host: 'a', severity: 'critical' },
    annotations: { summary: 'a is silent' },
  }
  t.deepEqual(
    engine.said.map((event) => event.data),
    [data],
  )
  engine.send([at(11, { host: 'a' })])
  engine.idle(4)
  t.deepEqual(timeline(engine.said), ['firing 5', 'resolved 11'])
})

const steps = 'by: [host], sequence: {within: 1m, steps: [payload.v == 1, payload.v == 2]}'
for (const [name, rule, before, after, expected] of [
  ['without wait', 'when: payload.v == 3', '{wait: true}', '{}', 'firing 20'],
  ['with wait', 'when: payload.v == 3', '{}', '{wait: true}', 'firing 20'],
  ['with less lateness', steps, '{lateness: 30s}', '{}', 'firing 10'],
  ['with more lateness', steps, '{}', '{lateness: 30s}', 'firing 10'],
  [
    'of absent with more lateness',
    'absent: 5s, when: payload.v == 1',
    '{}',
    '{lateness: 30s}',
    'firing 5',
  ],
] as const) {
  test(`a new version ${name} neither loses nor repeats an alert`, (t) => {
    const engine = new LiveEngine(bundleOf([`name: r, ${rule}`], [], before))
    const text = bundleOf([`name: r, ${rule}`], [], after).replace('version: 2', 'version: 3')
    const from = engine.log.length + 1
    engine.apply('define', JSON.stringify({ text, from: from + 1, bounded: true, ordered: true }))
    engine.send(values(1, 2, 3))
    engine.send([at(20.5, { host: 'a', v: 0 })])

    engine.apply('activate', 'echo')
    engine.idle(40)

    t.deepEqual(timeline(engine.said), [expected])
  })
}

test('a new version takes over an alert that only hold keeps firing', (t) => {
  const text = bundleOf(['name: r, by: [host], when: payload.v > 5, for: 15s, hold: 30s'])
  const engine = new LiveEngine(text)
  engine.send(values(9, 9, 9, 1, 9, 1))
  engine.idle(5)

  engine.install(text.replace('def_version: 2', 'def_version: 3'))
  engine.idle(40)

  t.deepEqual(timeline(engine.said), ['firing 15', 'resolved 80'])
})

test('the budget refuses new series with a reason, counts the known ones, and is freed again', (t) => {
  const engine = new LiveEngine(bundleOf(['name: r, when: w.a.value > 1'], [last]))
  engine.apply('settings', JSON.stringify({ patch: { state_bytes_max: 200_000 } }))

  const { uncounted } = engine.send(Array.from({ length: 200 }, (_, host) => at(0, { host, v: 0 })))

  t.like(uncounted.at(-1), { offset: 199, reason: 'no_room' })
  t.true(engine.view.memory.usedBytes <= 200_000)
  t.like(engine.send([at(1, { host: 0, v: 2 })]), { fired: 1, uncounted: { length: 0 } })
  t.like(engine.send([at(1, { host: 0, v: '2' })]).uncounted, [{ reason: 'not_a_number' }])
  engine.send([at(10_000), at(10_001)])
  t.true(engine.view.memory.usedBytes < 5_000)
})

test('the response names every event of a burst for whose lane there is no room', (t) => {
  const rules = [
    'name: silent, absent: 5s, by: [host]',
    'name: hot, when: payload.v > 0, for: 1h, by: [host]',
    `name: steps, ${steps}`,
  ]
  const engine = new LiveEngine(bundleOf(rules))
  engine.apply('settings', JSON.stringify({ patch: { state_bytes_max: 200_000 } }))

  // Ids count toward the budget, so their length must not depend on the tests that ran before.
  const burst = Array.from({ length: 200 }, (_, host) => at(0, { id: `e${host}`, host, v: 1 }))

  const { uncounted } = engine.send(burst)
  engine.idle(10)

  t.true(uncounted.length > 0 && uncounted.length < 200)
  t.is(engine.said.length, 200 - uncounted.length)
  t.is(engine.partition.active.get('echo')?.pipeline.overflows, uncounted.length)
})

test('increase extrapolates as current Prometheus does, and a zone may be an offset', (t) => {
  const payload = `{n: w.a.value, hour: 'timestamp("2024-01-01T23:30:00Z").getHours("+02:00")'}`
  const text = bundleOf(
    [`name: r, when: payload.v == 110, emit: {payload: ${payload}}`],
    ['increase(v[100m])'],
  )
  const events = Array.from({ length: 11 }, (_, step) =>
    at(300 * step - 0.001, { v: 10 * step + 10 }),
  )

  t.like(backtest(text, events)[0]?.data, { n: 105, hour: 1 })
})

test('new options are refused before their gate, and in combinations without a meaning', (t) => {
  t.throws(() => compileBundle(bundleOf(['name: r, absent: 5m']), { legacy: true }), {
    message: /feature gate/,
  })
  for (const text of [bundleOf(['name: r, when: "true", for: ']), bundleOf([], [], '{wait: }')]) {
    t.throws(() => compileBundle(text, { legacy: true }), { message: /has no value/ })
  }
  t.throws(() => compileBundle(bundleOf(['name: r, absent: 5m, labels: {host: all}'])), {
    message: /the label host tells the rule's lanes apart/,
  })
  t.throws(
    () => compileBundle(bundleOf(['name: r, absent: 5m, annotations: {a: "{{ $labels.hots }}"}'])),
    { message: /no source declares the label hots; there are host, kind/ },
  )
  t.notThrows(() =>
    compileBundle(bundleOf(['name: r, absent: 5m, labels: {host: "{{ $labels.host }}:22"}'])),
  )
  t.throws(() => compileBundle(bundleOf(['name: r, absent: 5m, hold: 1m'])), {
    message: /cannot be combined/,
  })
})
