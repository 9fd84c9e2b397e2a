// A healthy fleet gives the same alerts with and without a faulty sender, within the delays that docs/time.md states.
import test from 'ava'
import { describeFault, describeSenders } from '../cli/health.js'
import { describeUncounted } from '../cli/uncounted.js'
import type { DerivedEvent } from '../engine/outbox.js'
import { hostOf, range } from './support/fleet.js'
import { randomNumbers } from './support/random.js'
import { bundleOf, startMs } from './support/rules.js'
import { VirtualServer } from './support/virtual-server.js'

Error.stackTraceLimit = 0

const [idle, lag, duration] = [10, 90, 300]
const time = `{idle: ${idle}s, lag: ${lag}s}`
const rules = [
  'name: burst, when: w.a.value >= 5, hold: 20s',
  'name: each, when: w.c.value > 16',
  'name: mean, when: w.b.value > 5.01, hold: 5s',
  'name: high, when: w.b.value > 4.01, for: 6s',
  'name: silent, absent: 15s, by: [host]',
  'name: unpaid, when: payload.v == 1, by: [host], unless: {within: 5s, when: payload.v > 7}',
  'name: steps, by: [host], sequence: {within: 9s, steps: [payload.v < 3, payload.v > 6]}',
]
const queries = [
  'sum by (host) (count_over_time(one{kind="burst"}[10s]))',
  'avg by (host) (avg_over_time(v[10s]))',
  'sum by (host) (sum_over_time(v{kind="0"}[10s]))',
]
const bundles = [
  bundleOf(rules, queries, time),
  bundleOf(['name: other, absent: 15s, by: [host]'], [], time)
    .replaceAll('echo', 'other')
    .replace('{labels:', `{when: 'headers.source != "bad"', labels:`),
]

type Random = () => number
/** What a sender posts in each second. */
type Sender = (second: number) => (object | string)[]

const record = (host: string, second: number, fields: object): object => ({
  host,
  timestamp: new Date(startMs + Math.round(second * 1_000)),
  ...fields,
})

/** Hosts that send every few seconds. They pause, have bursts, and die one after another. */
function healthyFleet(random: Random): Sender[] {
  return range(0, 4).map((number) => {
    const requests = new Map<number, object[]>()
    for (let second = 0; second < duration - 20 - 30 * number;) {
      const isBurst = random() < 0.04
      const records = range(0, isBurst ? 5 : 1).map((step) =>
        record(`h${number}`, second - 0.5 + step / 100 + number / 1_000, {
          kind: isBurst ? 'burst' : Math.floor(random() * 2),
          v: Math.floor(random() * 10),
        }),
      )
      requests.set(second, records)
      second += random() < 0.06 ? 12 + Math.floor(random() * 8) : 1 + Math.floor(random() * 3)
    }
    return (second) => requests.get(second) ?? []
  })
}

/** The faulty sender has one burst, which spans two of its chunks. */
const faulty = (second: number, dated = second): object =>
  record('bad', dated, { kind: second >= 198 && second < 203 ? 'burst' : 1, v: 1, second })

const skewed =
  (seconds: number): Sender =>
  (second) => [faulty(second, second + seconds)]
const jumping =
  (from: number, seconds: number): Sender =>
  (second) => [faulty(second, second < from ? second : second + seconds)]

interface Fault {
  readonly make: (random: Random) => Sender
  /** The longest delay of other senders' alerts, in seconds, beyond `idle`. */
  readonly delay?: number
  /** What `status` says about it at some time. */
  readonly status?: RegExp
  readonly losesBurst?: true
}

const ahead = /^bad sent .* ahead of the leader; correct its clock/m
const late = /^bad sent .* too late .* correct its clock, make it send in order/m
const faults: Record<string, Fault> = {
  'a clock that is slightly ahead': { make: (random) => skewed(3 + 2 * random()) },
  'a clock that is far ahead': { make: (random) => skewed(6 + 1e8 * random() ** 9), status: ahead },
  'a clock that is behind': {
    make: (random) => skewed(-20 - 60 * random()),
    delay: lag,
    status: /waits for bad/,
  },
  'a clock that is far behind': {
    make: (random) => skewed(-200 - 1e8 * random() ** 9),
    status: /bad stays .* correct its clock/,
  },
  'a clock that jumps ahead': { make: (random) => jumping(150 * random(), 3_600), status: ahead },
  'a clock that jumps back': {
    make: (random) => jumping(160 + 30 * random(), -60),
    delay: lag,
    status: late,
  },
  'a clock that jumps far back': {
    make: (random) => jumping(10 + 150 * random(), -7_200),
    status: late,
  },
  'a clock that stands still': {
    make: () => (second) => [faulty(second, Math.min(second, 150))],
    status: late,
  },
  'a clock that is erratic': {
    make: (random) => (second) => [faulty(second, second + 4_000 * (random() - 0.6) ** 3)],
    delay: 2 * lag,
    status: late,
    losesBurst: true,
  },
  'shuffled chunks': {
    make: (random) => {
      const starts = [160, 180, 200, 220]
        .map((from) => ({ from, rank: random() }))
        .sort((a, b) => a.rank - b.rank)
      return (second) => {
        const from = starts[second - 240]?.from
        if (from !== undefined) return range(from, from + 20).map((each) => faulty(each))
        return second >= 160 && second < 240 ? [] : [faulty(second)]
      }
    },
  },
  duplicates: {
    make: (random) => (second) =>
      [second, Math.floor(second * random())].map((each) => ({
        ...faulty(each),
        id: each,
        source: 'bad',
        v: second % 2,
      })),
    status: /^bad sent .* id of a different event.*id=none/m,
  },
  garbage: {
    make: (random) => (second) => {
      const junk = [
        '{',
        '[]',
        { host: 'bad', time: 'soon' },
        ...['x', [], null, 1e300].map((v) => record('bad', second, { v })),
      ]
      return [junk[Math.floor(random() * junk.length)] ?? '', faulty(second)]
    },
    status: /^bad sent .* could not be read/m,
  },
}

async function simulate(
  senders: readonly Sender[],
): Promise<{ server: VirtualServer; status: string }> {
  const server = new VirtualServer(...bundles)
  const lines: string[] = []
  for (const second of range(0, duration + 2 * lag)) {
    for (const records of senders.map((sender) => sender(second))) {
      if (records.length > 0) await server.append(records)
    }
    await server.wait(1)
    if (second % 50 !== 0) continue
    const { view } = server
    lines.push(
      ...view.faults.map(describeFault),
      ...view.bundles.flatMap((each) => [
        ...describeSenders(each.senders),
        ...each.faults.map(describeFault),
        ...describeUncounted(each),
      ]),
    )
    server.restoreFromSnapshot()
  }
  return { server, status: lines.join('\n') }
}

/** Disorder makes an average wait for the watermark. Its alert may then begin where a sample left, and not at the next event. */
const timeOf = ({ rule, status, time }: DerivedEvent): string =>
  rule === 'mean' && status === 'firing' ? '' : time

const laneOf = (event: DerivedEvent): string => `${event.rule} ${hostOf(event)}`

const healthyAlertsOf = ({ emitted }: VirtualServer): { text: string; atMs: number }[] =>
  emitted
    .filter(({ event }) => hostOf(event) !== 'bad')
    .sort((a, b) => laneOf(a.event).localeCompare(laneOf(b.event)))
    .map(({ event, atMs }) => ({ text: `${laneOf(event)} ${timeOf(event)} ${event.status}`, atMs }))

for (const seed of [1, 3]) {
  let baseline: ReturnType<typeof simulate> | undefined
  for (const [name, { make, delay = 0, status, losesBurst }] of Object.entries(faults)) {
    test.serial(`a sender with ${name} harms only itself (seed ${seed})`, async (t) => {
      const random = randomNumbers(seed)
      const fleet = healthyFleet(random)
      const expected = healthyAlertsOf((await (baseline ??= simulate(fleet))).server)

      const { server, status: shown } = await simulate([...fleet, make(random)])

      const actual = healthyAlertsOf(server)
      t.is(new Set(expected.map(({ text }) => text.split(' ')[0])).size, rules.length + 1)
      t.deepEqual(
        actual.map(({ text }) => text),
        expected.map(({ text }) => text),
      )
      const overdue = actual.flatMap(({ text, atMs }, position) => {
        const seconds = (atMs - (expected[position]?.atMs ?? 0)) / 1_000
        return seconds > (text.startsWith('other') ? 0 : idle + delay + 5)
          ? `${text}: ${seconds} s`
          : []
      })
      t.deepEqual(overdue, [])
      const bursts = server.emitted.filter(
        ({ event }) => `${event.rule} ${hostOf(event)} ${event.status}` === 'burst bad firing',
      )
      if (!losesBurst) t.is(bursts.length, 1)
      if (status) t.regex(shown, status)
      t.notRegex(shown, /reset-clock/)
      t.true(server.agreesWithReplica)
    })
  }
}

for (const [name, sent, dated] of [
  ['a backlog from the future keeps its distances', [3_420, 3_510, 3_600], [-180, -90, 0]],
  [
    'a backlog that reaches into the past keeps them too',
    [-10, 0, 10, 20, 30],
    [-40, -30, -20, -10, 0],
  ],
  ['a stray date moves no other event', [-2, -1, 1e9], [-2, -1, 0]],
] as const) {
  test(name, async (t) => {
    const server = new VirtualServer(bundleOf(['name: each, when: payload.v == 1']))

    const { derived } = await server.append(sent.map((second) => record('east', second, { v: 1 })))

    t.deepEqual(
      derived.map((event) => (Date.parse(event.time) - startMs) / 1_000),
      [...dated],
    )
  })
}

test('a sender that catches up is awaited beside one whose clock is wrong', async (t) => {
  const server = new VirtualServer(bundleOf(['name: silent, absent: 15s, by: [host]'], [], time))

  for (const second of range(0, 60)) {
    await server.append([record('live', second, {}), record('west', second - 18_000, {})])
    t.deepEqual((await server.append([record('slow', 1.5 * second - 900, {})])).late, [])
    await server.wait(1)
  }

  t.like(server.view.bundles, [{ senders: { cutOff: 'west', active: 2 } }])
})
