import test from 'ava'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import type { DerivedEvent } from '../engine/outbox.js'
import { Partition } from '../engine/partition.js'
import { compileBundle } from '../language/bundle.js'
import { Fleet, range } from './support/fleet.js'
import { randomNumbers } from './support/random.js'
import { at, backtest, bundleOf, timeline } from './support/rules.js'

Error.stackTraceLimit = 0

const burst = 'name: burst, when: w.a.value >= 3, hold: 5m'
const counted = ['sum by (host) (count_over_time(v[1m]))']
const watch = (absent: string, time = '{}'): string =>
  bundleOf([burst, `name: silent, absent: ${absent}, by: [host]`], counted, time)
const burstOf = (fleet: Fleet, host: string, second: number) =>
  fleet.sendFrom(host, [second, second + 0.001, second + 0.002], { v: 1 })

for (const order of ['oldest', 'newest']) {
  test(`hosts that deliver their backlogs one after another, ${order} first, cause no false alert`, (t) => {
    const fleet = new Fleet(watch('5m'))
    const hosts = range(0, 20).map((number) => `h${number}`)
    const punctual = Object.fromEntries(hosts.map((host) => [host, 0]))
    fleet.run(5, { ...punctual, dead: 0 })

    fleet.stop(600)
    for (const host of hosts) {
      const halves = [range(5, 300, 20), range(300, 605, 20)]
      for (const half of order === 'oldest' ? halves : halves.reverse()) fleet.sendFrom(host, half)
      if (host === 'h7') burstOf(fleet, host, 100)
      fleet.run(4)
    }
    fleet.run(45, punctual)

    t.deepEqual(fleet.pages, ['burst h7', 'silent dead'])
    t.like(fleet.view.bundles, [{ uncounted: { late: 0 } }])
  })
}

test('a host that lost its events in an outage is not silent, although another has a backlog', (t) => {
  const fleet = new Fleet(watch('5m'))
  fleet.run(5, { shipper: 0, cron: 0, dead: 0 })

  fleet.stop(600)
  fleet.sendFrom('shipper', range(5, 605, 20))
  fleet.run(150, { shipper: 0, cron: 0 })

  t.deepEqual(fleet.pages, ['silent dead'])
})

for (const [delay, senders] of [
  [180, { active: 2, slowest: { name: 'slow' } }],
  [3_600, { active: 1, cutOff: 'slow' }],
] as const) {
  test(`a sender that joins ${delay} s behind the others is evaluated at once`, (t) => {
    const fleet = new Fleet(watch('30s'))
    fleet.run(100, { fast: 0 })

    t.like(burstOf(fleet, 'slow', fleet.now - delay), { fired: 1, late: [] })
    fleet.run(200, { fast: 0, slow: delay - 1 })

    t.deepEqual(fleet.pages, ['burst slow'])
    t.like(fleet.view.bundles, [{ senders }])
    fleet.run(70, { fast: 0 })
    t.deepEqual(fleet.pages, ['burst slow', 'silent slow'])
  })
}

test('every kind of rule is evaluated for a sender that is behind', (t) => {
  const text = bundleOf(
    [
      'name: high, when: w.a.value > 5, for: 20s',
      'name: mean, when: w.a.value > 5, hold: 1m',
      'name: unpaid, when: payload.v == 1, by: [host], unless: {within: 5s, when: payload.v == 2}',
      'name: steps, by: [host], sequence: {within: 9s, steps: [payload.v == 2, payload.v == 9]}',
    ],
    ['avg by (host) (avg_over_time(v[10s]))'],
  )
  const fleet = new Fleet(text)
  fleet.run(300, { fast: 0 })

  for (const [second, v] of [
    1,
    2,
    ...range(0, 30).map(() => 9),
    1,
    ...range(0, 9).map(() => 9),
  ].entries()) {
    fleet.sendFrom('slow', [100 + second], { v })
    fleet.run(1, { fast: 0 })
  }

  t.deepEqual(fleet.pages, ['steps slow', 'mean slow', 'high slow', 'unpaid slow'])
})

test('punctual test events do not switch off a delayed feed', (t) => {
  const fleet = new Fleet(watch('1m'))
  fleet.run(5, { feed: 300 })

  fleet.send([1, 2].map((id) => ({ id: `probe${id}`, source: 'test', host: 'feed' })))
  fleet.run(100, { feed: 300 })

  t.like(
    fleet.sendFrom(
      'feed',
      [0, 0.1, 0.2].map((step) => fleet.now - 300 + step),
      { v: 1 },
    ),
    { fired: 1 },
  )
  t.deepEqual(fleet.pages, ['burst feed'])
})

test('a host that returns with its newest chunk first has its burst evaluated', (t) => {
  const fleet = new Fleet(watch('5m'))
  fleet.run(240, { other: 0 })
  fleet.sendFrom('back', range(180, 240))

  t.like(fleet.sendFrom('back', [60, 61], { v: 1 }), { fired: 0, late: [] })
  fleet.run(100, { other: 0, back: 0 })
  t.like(fleet.sendFrom('back', [59], { v: 1 }), { fired: 1 })
})

test('a backlog is reported as late if its window was freed for lack of memory', (t) => {
  const fleet = new Fleet(bundleOf([burst], counted))
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 2 ** 16 } }))
  for (const second of range(0, 400)) {
    fleet.sendFrom('busy', [second], { v: 1 })
    fleet.run(1, { back: 0 })
  }

  t.like(burstOf(fleet, 'back', 100), { fired: 0, late: [0, 1, 2] })
})

test('an event evaluates only the rules that it feeds, and those that are still true', (t) => {
  const byKind = [0, 1].map((kind) => `sum by (host) (count_over_time(v{kind="${kind}"}[1m]))`)
  const fleet = new Fleet(
    bundleOf(['name: a, when: w.a.value > 99', 'name: b, when: w.b.value > 0'], byKind),
  )

  fleet.sendFrom('h', [0, 1, 2], { kind: 0, v: 1 })
  t.like(fleet.view.bundles[0]?.health, [{ evaluated: 3 }, { evaluated: 0 }])

  t.like(fleet.sendFrom('h', [3], { kind: 1, v: 1 }), { fired: 1 })
  t.like(fleet.sendFrom('h', [4], { kind: 0, v: 1 }), { fired: 1 })
})

test('a label can name the sender', (t) => {
  const fleet = new Fleet(watch('5m', '{sender: host}'))
  fleet.run(5, { fast: 0 })

  const events = [0, 1, 2].map((step) => at(step - 180, { source: 'fast', host: 'slow', v: 1 }))

  t.like(fleet.send(events), { fired: 1, late: [] })
})

test('a silent sender holds the others back for time.idle', (t) => {
  const fleet = new Fleet(
    bundleOf(['name: r, by: [host], when: payload.v == 1, for: 5s'], [], '{idle: 40s}'),
  )
  fleet.run(5, { a: 0, quiet: 0 })
  fleet.sendFrom('a', [fleet.now], { v: 1 })

  fleet.run(38, { a: 0 })
  t.deepEqual(fleet.pages, [])
  fleet.run(3, { a: 0 })

  t.deepEqual(timeline(fleet.said), ['firing 10'])
})

test('a sender with a wrong clock holds the others back for time.idle, and is then reported', (t) => {
  const fleet = new Fleet(watch('20s', '{lag: 1m}'))
  fleet.run(5, { a: 0, dead: 0, wrong: 7_200 })

  fleet.run(25, { a: 0, wrong: 7_200 })

  t.deepEqual(fleet.pages, ['silent dead'])
  t.like(fleet.view.bundles, [{ senders: { cutOff: 'wrong' } }])
  t.like(burstOf(fleet, 'wrong', fleet.now - 7_200), { fired: 1, late: [0, 1, 2] })
})

test('an old event does not make a window that others share look empty', (t) => {
  const fleet = new Fleet(
    bundleOf(['name: few, when: w.a.value < 3'], ['sum(count_over_time(one[10s]))']),
  )
  fleet.run(100, { a: 0 })

  const { uncounted } = fleet.sendFrom('old', [20, 35, 50])
  fleet.run(30, { a: 0 })

  t.deepEqual(fleet.pages, [])
  t.regex(uncounted[0]?.message ?? '', /rule few: .* time\.idle/)
})

test('a match from a sender that is behind is prevented by an event that another has sent', (t) => {
  const rule =
    'name: unpaid, when: payload.v == 1, by: [kind], unless: {within: 5s, when: payload.v == 2}'
  const fleet = new Fleet(bundleOf([rule]))
  fleet.sendFrom('payments', [1], { v: 2, kind: 'paid' })
  fleet.run(100, { payments: 0 })

  for (const kind of ['paid', 'open']) fleet.sendFrom('orders', [0], { v: 1, kind })
  fleet.run(30, { payments: 0 })

  t.deepEqual(
    fleet.said.map(({ data }) => data),
    [{ labels: { kind: 'open' } }],
  )
})

test('backlogs that overflow the room for waiting events cause no false alert', (t) => {
  const fleet = new Fleet(watch('30s'))
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 2 ** 20 } }))
  fleet.run(5, { a: 0, b: 0 })

  fleet.stop(600)
  fleet.sendFrom('a', [...range(5, 100, 0.5), ...range(200, 605, 0.5)])
  fleet.sendFrom('b', range(5, 605, 0.5))
  fleet.run(125, { a: 0, b: 0 })

  t.deepEqual(timeline(fleet.said), ['firing 129', 'resolved 200'])
})

test('the table of senders is charged to the budget, and leaves room for series', (t) => {
  const fleet = new Fleet(watch('5m'))
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 2 ** 20 } }))
  fleet.run(5, { a: 0 })
  const before = fleet.view.memory.usedBytes

  fleet.send(range(0, 3_000).map((number) => at(5, { source: `s${number}`, host: 'a' })))
  fleet.run(70, { a: 0 })

  const grownBytes = fleet.view.memory.usedBytes - before
  t.true(grownBytes > 50_000 && grownBytes < 100_000, `${grownBytes} bytes`)
  t.like(burstOf(fleet, 'new', 0), { fired: 1, uncounted: [] })
})

test('the options for senders need their gate', (t) => {
  t.throws(() => compileBundle(watch('5m', '{idle: 1m}'), { legacy: false }), {
    message: /idle needs the feature gate ceptra-fleets/,
  })
  t.throws(() => compileBundle(watch('5m', '{sender: hots}')), { message: /the label hots/ })
})

const queries = [
  'sum by (host) (count_over_time(v[20s]))',
  'avg by (kind) (avg_over_time(v[20s]))',
  'max by (host) (last_over_time(v{kind="0"}[20s]))',
  'max by (host) (last_over_time(v{kind="1"}[20s]))',
  'sum(rate(v[20s]))',
]
const rules = [
  'name: held, when: w.a.value >= 16, hold: 5s',
  'name: few, when: "coalesce(w.a.value, 0) < 9", hold: 5s',
  'name: mean, when: w.b.value > 5.01, hold: 3s',
  'name: apart, when: w.c.value > w.d.value + 6',
  'name: above, when: w.c.value > w.d.value, for: 6s',
  'name: fast, when: w.e.value > 10.001, for: 4s, hold: 2s',
  'name: silent, absent: 6s, by: [host]',
  'name: unpaid, when: payload.v == 1, by: [kind], unless: {within: 3s, when: payload.v > 7}',
  'name: steps, by: [kind], sequence: {within: 9s, steps: [payload.v < 3, payload.v == 5, payload.v > 6]}',
  'name: same, by: [kind], sequence: {within: 9s, steps: [{name: a, when: payload.v > 6}, {when: payload.v == steps.a.payload.v, next: true}, {not: payload.v == 0}]}',
]

type Timed = ReturnType<typeof at>

/** Scrapes of two events every few seconds. No two hosts share a millisecond, whose events would count in the order of the log. */
function scrapesOf(number: number, random: () => number): Timed[] {
  const host = `h${number}`
  const events: Timed[] = []
  for (let second = 0; second < 240; second += 1 + Math.floor(random() ** 3 * 8)) {
    for (const kind of [0, 1]) {
      const v = Math.floor(random() * 10)
      events.push(at(second + number / 1_000, { source: host, host, kind, v }))
    }
  }
  return events
}

/** Each host has its own delay and outages, and keeps what it cannot deliver. The partition has outages and restarts too. */
function deliver(fleet: Fleet, backlogs: Timed[][], random: () => number): void {
  const hosts = backlogs.map((backlog) => ({ backlog, delayMs: random() * 30_000, downUntil: 0 }))
  for (const { backlog } of hosts) fleet.send(backlog.splice(0, 2))
  while (hosts.some(({ backlog }) => backlog.length > 0)) {
    if (fleet.now > 5 && random() < 0.01) fleet.stop(30 + random() * 30)
    if (random() < 0.03) decodeState(fleet.partition, encodeState(fleet.partition))
    for (const host of hosts.filter(({ downUntil }) => downUntil <= fleet.now)) {
      if (random() < 0.02) host.downUntil = fleet.now + random() * 40
      const due = host.backlog.filter(({ time }) => time + host.delayMs <= fleet.leaderMs).length
      const count = Math.min(due, 1 + Math.floor(random() * 30))
      if (count > 0) fleet.send(host.backlog.splice(0, count))
    }
    fleet.run(1)
  }
}

for (const seed of [1, 2, 3, 4]) {
  test(`senders with delays, outages and backlogs give the alerts of the sorted events (seed ${seed})`, (t) => {
    const random = randomNumbers(seed)
    const backlogs = range(0, 5).map((number) => scrapesOf(number, random))
    const sorted = backlogs.flat().sort((a, b) => a.time - b.time)
    const text = bundleOf(rules, queries, '{idle: 2m, wait: true}')
    const fleet = new Fleet(text)
    const summary = (events: readonly DerivedEvent[]): string[] =>
      events
        .filter(({ time }) => Date.parse(time) < (sorted.at(-1)?.time ?? 0))
        .map(({ rule, status, time, data }) => JSON.stringify([rule, status, time, data]))
        .sort()

    deliver(fleet, backlogs, random)
    fleet.run(130)

    const expected = backtest(text, sorted)
    t.deepEqual(summary(fleet.said), summary(expected))
    t.is(new Set(expected.map(({ rule }) => rule)).size, rules.length)
    const replica = new Partition('p0')
    for (const [position, entry] of fleet.log.entries()) replica.apply(entry, position + 1)
    t.is(digestOf(replica), digestOf(fleet.partition))
  })
}

for (const [release, flags, digest] of [
  ['f03d8f4b', {}, '78e04bdc8d060eea2603b5dd212bd96bc82f126b0b34e239cd14160540d644d6'],
  ['20e631eb', { fleet: true }, '27fc32edb55060e85cb8e6f5dae63c2cb53ef65801050653104a12ac62824804'],
] as const) {
  test(`a version of release ${release} replays to the state that the release computes`, (t) => {
    const random = randomNumbers(9)
    const fleet = new Fleet(bundleOf(rules.slice(0, -1), queries), {
      bounded: true,
      ordered: true,
      ...flags,
    })
    const backlogs = range(0, 5).map((number) =>
      scrapesOf(number, random).map((event, position) => ({ ...event, id: `${position}` })),
    )

    deliver(fleet, backlogs, random)

    t.is(digestOf(fleet.partition), digest)
  })
}
