import test from 'ava'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { lastTick } from '../engine/entries.js'
import type { DerivedEvent } from '../engine/outbox.js'
import { Partition } from '../engine/partition.js'
import { Stopwatch } from '../partition/stopwatch.js'
import { randomNumbers } from './support/random.js'
import { at, backtest, bundleOf, LiveEngine, timeline } from './support/rules.js'

Error.stackTraceLimit = 0

const count = 'sum by (host) (count_over_time(one[1m]))'
const burst = bundleOf(['name: burst, when: w.a.value >= 3, hold: 5m'], [count], '{lateness: 30s}')
const burstAt = (second: number, host: string) =>
  [0, 1, 2].map((step) => at(second + step, { host }))

const queries = [
  'sum by (host) (count_over_time(v[20s]))',
  'avg by (host) (avg_over_time(v[20s]))',
  'max by (host) (quantile_over_time(0.5, v[20s]))',
  'sum by (host) (count_over_time(v[20s] offset 20s))',
  'max by (host) (rate(v[20s]))',
]
const rules = [
  'name: every, when: w.a.value >= 9, emit: {payload: {n: w.a.value}}',
  'name: held, when: w.a.value >= 8, hold: 5s',
  'name: few, when: "coalesce(w.a.value, 0) < 3", hold: 5s',
  'name: mean, when: w.b.value > 6.01, hold: 3s',
  'name: above, when: payload.v > w.c.value + 1',
  'name: spike, when: w.a.value > 2 * w.d.value',
  'name: fast, when: w.e.value > 0.7, for: 4s, hold: 2s',
  'name: silent, absent: 8s, by: [host]',
  'name: unpaid, when: payload.v == 1, by: [host], unless: {within: 9s, when: payload.v > 7}',
  'name: steps, by: [host], sequence: {within: 20s, steps: [payload.v < 3, payload.v == 5, payload.v > 6]}',
].map((rule) => `${rule}, labels: {of: "{{ labels.host }}"}`)

/** Sends events with delays of up to 10 s, through outages, steps of the leader's clock and snapshots. */
function runLive(text: string, sorted: readonly { time: number }[], random: () => number) {
  const engine = new LiveEngine(text)
  const arrivals = sorted
    .map((event) => ({ event, atMs: event.time + random() * 9_900 }))
    .sort((a, b) => a.atMs - b.atMs)
  let [tickMs, downUntilMs] = [arrivals[0]?.atMs ?? 0, 0]
  for (const { event, atMs } of arrivals) {
    for (; tickMs < atMs; tickMs += 1_000) if (tickMs > downUntilMs) engine.apply('tick', '1000')
    if (random() < 0.01) downUntilMs = atMs + 30_000
    if (random() < 0.02) engine.leaderMs += (random() < 0.5 ? 1 : -1) * 3_600_000
    if (random() < 0.01) decodeState(engine.partition, encodeState(engine.partition))
    engine.send([event])
  }
  engine.idle(120)
  return engine
}

for (const seed of [1, 2, 3]) {
  for (const wait of [true, false]) {
    test(`live alerts are those of the sorted events (seed ${seed}, wait: ${wait})`, (t) => {
      const random = randomNumbers(seed)
      const pick = (choices: number): number => Math.floor(random() * choices)
      let second = 0
      const sorted = Array.from({ length: 500 }, () =>
        at((second += 0.001 + random() * 2), { host: `h${pick(3)}`, kind: pick(2), v: pick(10) }),
      )
      const text = bundleOf(rules, queries, `{lateness: 10s, wait: ${wait}}`)
      // Without `wait`, an alert that was announced early may name a later event and a lower count.
      const summary = (events: readonly DerivedEvent[]): string[] =>
        events
          .map(({ rule, status, time, data }) => {
            const isExact = wait || !['every', 'held'].includes(rule)
            const when = isExact || status === 'resolved' ? time : ''
            return JSON.stringify([rule, status, when, isExact ? data : data['labels']])
          })
          .sort()

      const engine = runLive(text, sorted, random)

      // The backtest's last events take its clock past all timers of the others.
      const expected = backtest(text, [...sorted, at(second + 100, { host: 'end' })])
      const own = expected.filter(({ data }) => !JSON.stringify(data).includes('"end"'))
      t.deepEqual(summary(engine.said), summary(own))
      t.is(new Set(own.map(({ rule }) => rule)).size, rules.length)
      t.is(new Set(engine.said.map(({ id }) => id)).size, own.length)
      const replica = new Partition('p0')
      for (const [position, entry] of engine.log.entries()) replica.apply(entry, position + 1)
      t.is(digestOf(replica), digestOf(engine.partition))
    })
  }
}

for (const [name, before] of [
  ['first', []],
  ['later', burstAt(0, 'a')],
] as const) {
  for (const pause of [0, 90]) {
    test(`a ${name} event without a time does not switch off a delayed feed (${pause} s pause)`, (t) => {
      const engine = new LiveEngine(burst)
      engine.send([...before, { id: 'probe', host: 'test' }])
      engine.idle(pause)

      t.like(engine.send(burstAt(100, 'b')), { fired: 1, late: [] })
    })
  }
}

test('a leader whose clock was an hour ahead neither resolves alerts nor makes events late', (t) => {
  const engine = new LiveEngine(burst)
  engine.send(burstAt(86_390, 'a'))
  for (let second = 0; second < 3; second++)
    engine.apply('tick', '1000', engine.leaderMs + 3_600_000)

  engine.send(['1', '2', '3'].map((id) => ({ id, host: 'b' })))

  t.deepEqual(timeline(engine.said), ['firing 86392', 'firing 86400'])
})

test('a reset brings back a clock that several events took ahead', (t) => {
  const engine = new LiveEngine(burst)
  engine.send(burstAt(3_600, 'a'))
  t.like(engine.send([...burstAt(0, 'b'), at(3)]), { fired: 0, late: [0, 1, 2, 3] })
  t.like(engine.view.bundles, [{ mostlyLate: true }])

  t.deepEqual(engine.apply('reset', 'echo'), { bundles: ['echo'] })

  t.like(engine.send(burstAt(10, 'b')), { fired: 1, late: [] })
  engine.idle(340)
  t.like(engine.view.bundles, [{ mostlyLate: false, alerts: 0 }])
})

test('a delayed event that completes a match fires at once, and one that is too late does not', (t) => {
  const engine = new LiveEngine(burst)
  engine.send([at(0, { host: 'a' }), at(59, { host: 'a' }), at(60.2, { host: 'b' })])

  t.is(engine.send([at(58.5, { host: 'a' })]).fired, 1)
  engine.send([at(1_000, { host: 'c' }), at(1_001, { host: 'c' })])
  t.like(engine.send([at(1, { host: 'c' })]), { fired: 0, uncounted: [{ reason: 'late' }] })
})

test('an alert that the first delayed event undoes resolves, and hides no later one', (t) => {
  const engine = new LiveEngine(
    bundleOf(['name: r, when: w.a.value > 5, hold: 1h'], ['avg(avg_over_time(v[10s]))']),
  )
  engine.send([at(0, { v: 4 }), at(1, { v: 8 })])

  engine.send([at(0.5, { v: 0 }), at(30, { v: 9 }), at(31, { v: 9 })])
  engine.idle(5)

  t.deepEqual(timeline(engine.said), ['firing 1', 'resolved 1', 'firing 10'])
})

for (const rule of ['absent: 10s', 'when: "true", unless: {within: 10s, when: "true"}']) {
  for (const [kind, firesAt] of [
    ['lost', 74],
    ['resent', 14],
  ] as const) {
    test(`after an outage whose heartbeats are ${kind}, only a dead host fires (${rule})`, (t) => {
      const engine = new LiveEngine(
        bundleOf([`name: r, by: [host], ${rule}, labels: {of: "{{ labels.host }}"}`]),
      )
      const beat = (second: number, ...hosts: string[]): void => {
        engine.send(hosts.map((host) => at(second, { host })))
      }
      const pass = (from: number, to: number, ...hosts: string[]): void => {
        for (let second = from; second < to; second++, engine.leaderMs += 1_000) {
          beat(second, ...hosts)
          engine.apply('tick', '1000')
        }
      }
      pass(0, 5, 'a', 'b', 'dead')

      engine.leaderMs += 59_000
      engine.apply('tick', '0')
      decodeState(engine.partition, encodeState(engine.partition))
      if (kind === 'resent') for (let second = 5; second < 64; second++) beat(second, 'a', 'b')
      pass(64, 130, 'a', 'b')

      t.deepEqual(timeline(engine.said), [`firing ${firesAt}`])
      t.like(engine.said[0]?.data, { labels: { of: 'dead' } })
    })
  }
}

for (const upSeconds of [15, 40, 70, 130]) {
  test(`outages ${upSeconds} s apart do not count as silence of a slow heartbeat`, (t) => {
    const engine = new LiveEngine(bundleOf(['name: r, by: [host], absent: 5m']))
    const pass = (seconds: number): void => {
      for (let second = 0; second < seconds; second++, engine.leaderMs += 1_000) {
        if (second % 60 === 10) engine.send([{ id: `${engine.leaderMs}`, host: 'a' }])
        engine.apply('tick', second === 0 ? '0' : '1000')
      }
    }
    pass(200)

    for (const downMs of [900_000, 600_000, 400_000]) {
      engine.leaderMs += downMs
      pass(upSeconds)
    }
    pass(200)

    t.deepEqual(timeline(engine.said), [])
    engine.idle(310)
    t.like(engine.said, [{ status: 'firing' }])
  })
}

test('a clock that trails a slow heartbeat catches up before the host counts as silent', (t) => {
  const engine = new LiveEngine(bundleOf(['name: r, by: [host], absent: 5m']))
  for (let minute = 0; minute < 10; minute++) {
    engine.idle(55)
    engine.send([at(60 * minute, { host: 'a' })])
  }

  engine.idle(299)
  t.deepEqual(timeline(engine.said), [])
  engine.idle(4)
  t.deepEqual(timeline(engine.said), ['firing 840'])
})

test('the second event after a jump brings the clock to the present', (t) => {
  const engine = new LiveEngine(bundleOf(['name: r, by: [host], absent: 5m']))
  engine.send([at(0, { host: 'dead' }), at(0, { host: 'dead' })])
  engine.send([at(260, { host: 'a' })])
  engine.idle(50)

  engine.send([at(310, { host: 'a' })])

  t.deepEqual(timeline(engine.said), ['firing 300'])
})

test('a pause of the ticks after the last one is no outage', (t) => {
  const engine = new LiveEngine(bundleOf(['name: r, by: [host], absent: 10s']))
  engine.send([at(0, { host: 'a' }), at(0, { host: 'a' })])
  engine.apply('tick', '1000')
  engine.apply('tick', lastTick)

  engine.leaderMs += 60_000
  engine.send([at(60, { host: 'b' }), at(60, { host: 'b' })])

  t.deepEqual(timeline(engine.said), ['firing 10'])
})

for (const hold of ['', ', hold: 1m']) {
  for (const ordered of [undefined, true]) {
    test(`a version that waits does not repeat an alert (ordered: ${ordered}${hold})`, (t) => {
      const engine = new LiveEngine(burst.replace('name: echo', 'name: other'))
      const activate = (version: number, time: string, flags: object): void => {
        const text = bundleOf(
          [`name: r, when: w.a.value > 5${hold}`],
          ['avg(avg_over_time(v[1m]))'],
          time,
        ).replace('def_version: 2', `def_version: ${version}`)
        engine.apply('define', JSON.stringify({ text, from: engine.log.length + 2, ...flags }))
        if (version === 3) engine.send([at(0, { host: 'a', v: 1 }), at(1, { host: 'b', v: 20 })])
        engine.apply('activate', 'echo')
      }
      activate(2, '{}', { bounded: true, ordered })

      activate(3, '{lateness: 5s}', { bounded: true, ordered: true })
      engine.idle(10)

      t.deepEqual(timeline(engine.said.filter(({ rule }) => rule === 'r')), ['firing 1'])
    })
  }
}

for (const seed of [1, 4]) {
  test(`a new version amid delayed events neither loses nor repeats an alert (seed ${seed})`, (t) => {
    const random = randomNumbers(seed)
    const pick = (choices: number): number => Math.floor(random() * choices)
    const textOf = (version: number): string =>
      bundleOf(rules, queries, `{lateness: ${10 + pick(10)}s, wait: ${pick(2) === 0}}`).replace(
        'def_version: 2',
        `def_version: ${version}`,
      )
    const sorted = Array.from({ length: 300 }, (_, second) =>
      at(second + random(), { host: `h${pick(3)}`, kind: pick(2), v: pick(10) }),
    )
    const delayed = sorted.map((event) => ({ event, atMs: event.time + random() * 9_000 }))
    const end = [at(400, { host: 'end' }), at(400, { host: 'end' })]
    const engine = new LiveEngine(textOf(2))
    const from = engine.log.length + 1

    for (const [position, { event }] of delayed.sort((a, b) => a.atMs - b.atMs).entries()) {
      engine.send([event])
      if (position % 40 !== 39) continue
      const version = { text: textOf(position), from, bounded: true, ordered: true }
      engine.apply('define', JSON.stringify(version))
      for (const [before, entry] of engine.log.entries()) {
        engine.partition.replay('echo', entry, before + 1)
      }
      engine.apply('activate', 'echo')
    }
    engine.send(end)

    const summary = (events: readonly DerivedEvent[]): string[] =>
      events
        .map(({ rule, status, data }) => JSON.stringify([rule, status, data['labels']]))
        .filter((line) => !line.includes('"end"'))
        .sort()
    t.deepEqual(summary(engine.said), summary(backtest(textOf(2), [...sorted, ...end])))
  })
}

test('ticks leave out time without office, a paused process and a frozen partition', (t) => {
  const stopwatch = new Stopwatch()
  const lap = (nowMs: number, leads = true, frozen: { epoch: 1; routes: [] } | null = null) =>
    stopwatch.lap({ leads, view: { frozen, futureSkew: 0, taken: 0 } }, nowMs)

  t.deepEqual(
    [
      lap(0, false),
      lap(30_000),
      lap(31_000),
      lap(90_000),
      lap(91_000, true, { epoch: 1, routes: [] }),
    ],
    [0, 0, 1_000, 2_000, 0],
  )
})

test('ticks leave out time in which all events were refused, but not for one sender', (t) => {
  const stopwatch = new Stopwatch()
  const lap = (nowMs: number, futureSkew: number, taken: number) =>
    stopwatch.lap({ leads: true, view: { frozen: null, futureSkew, taken } }, nowMs)

  t.deepEqual([lap(0, 0, 0), lap(1_000, 5, 1), lap(2_000, 9, 1)], [0, 1_000, 0])
})
