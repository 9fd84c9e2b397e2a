import { setTimeout as sleep } from 'node:timers/promises'
import ava from 'ava'
import type { ExecutionContext } from 'ava'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { currentFlags } from '../engine/installed.js'
import { bestRunOf } from '../engine/rules/patterns/best-run.js'
import type { Group, Link } from '../engine/rules/patterns/links.js'
import { reserveMax, testsMax, testsMin } from '../engine/rules/patterns/test-allowance.js'
import { Backtest } from '../explain/backtest.js'
import { compileBundle } from '../language/bundle.js'
import { Fleet, range } from './support/fleet.js'
import { randomNumbers } from './support/random.js'
import { at, backtest, bundleOf, LiveEngine } from './support/rules.js'
import type { LaneEvent, ModelSequence } from './support/sequence-oracle.js'
import { alertsOf, openCountAt, ruleOf } from './support/sequence-oracle.js'

Error.stackTraceLimit = 0

/** Lets ava report each result before the next test blocks the event loop. Together they take longer than it waits on busy cores. */
function test(title: string, run: (t: ExecutionContext) => void): void {
  ava.serial(title, async (t) => {
    await sleep(1)
    run(t)
  })
}

const linesOf = (events: readonly LaneEvent[]): object[] => [
  ...events.map((event) => at(event.n, { host: 'h', ...event })),
  at(1_000_000, { host: 'end', kind: 'none', key: 0, v: 0, n: 0 }),
  at(1_000_001, { host: 'end', kind: 'none', key: 0, v: 0, n: 0 }),
]

/** Sends the events in two requests. @returns the alerts as the oracle writes them, and the digest of the final state. */
function runLive(
  sequence: ModelSequence,
  events: readonly LaneEvent[],
  { restores }: { restores: boolean },
): { alerts: string[]; digest: string; failed: number } {
  const engine = new LiveEngine(bundleOf([ruleOf(sequence)]))
  engine.leaderMs += 2_000_000_000
  const lines = linesOf(events).map((line, n) => ({ ...line, id: `e${n}` }))
  engine.send(lines.slice(0, lines.length >> 1))
  if (restores) decodeState(engine.partition, encodeState(engine.partition))
  engine.send(lines.slice(lines.length >> 1))
  return {
    alerts: engine.said.map(({ data }) => String(data['events'])).sort(),
    digest: digestOf(engine.partition),
    failed: engine.view.bundles[0]?.uncounted.no_room ?? -1,
  }
}

function randomEvents(random: () => number, count: number, keyCount: number): LaneEvent[] {
  const below = (limit: number): number => Math.floor(random() * limit)
  return range(0, count).map((n) => ({
    n,
    kind: 'abc'.charAt(below(3)),
    key: below(keyCount),
    v: below(4),
  }))
}

function randomSequence(random: () => number): ModelSequence {
  const pick = <Item>(...items: Item[]): Item => items[Math.floor(random() * items.length)] as Item
  const readsSteps = random() < 0.8
  const conditionAfter = (count: number) => ({
    kind: pick('a', 'b', 'c'),
    ...(readsSteps && count > 0 && random() < 0.6 && { sameKeyAs: pick(...range(0, count)) }),
    ...(readsSteps && count > 0 && random() < 0.3 && { above: pick(...range(0, count)) }),
  })
  const length = pick(1, 2, 3, 3, 4)
  const steps = range(0, length).map((step) => {
    const option = step === 0 ? null : pick(null, null, null, 'next', 'not')
    return {
      ...conditionAfter(step),
      ...(option === 'next' && { isNext: true }),
      ...(option === 'not' && { notBefore: conditionAfter(step) }),
    }
  })
  const hasEnd = length === 1 || random() < 0.3
  return {
    withinSeconds: pick(6, 15, 30),
    steps,
    ...(hasEnd && { notAfter: conditionAfter(length) }),
  }
}

test('random sequences give the alerts of a search through all events, also after a snapshot', (t) => {
  let alertCount = 0
  for (let seed = 1; seed <= 120; seed++) {
    const random = randomNumbers(seed)
    const sequence = randomSequence(random)
    const events = randomEvents(random, 80, 2)
    const expected = alertsOf(sequence, events)

    const restored = runLive(sequence, events, { restores: true })

    t.deepEqual(restored.alerts, expected, `seed ${seed}`)
    t.deepEqual(restored, runLive(sequence, events, { restores: false }), `seed ${seed}`)
    alertCount += expected.length
  }
  t.true(alertCount > 500)
})

const same = (kind: string) => ({ kind, sameKeyAs: 0 })

/** A sequence of three to five steps. Most middle steps read no other step, and no condition reads those. */
function randomSharingSequence(random: () => number): ModelSequence {
  const pick = <Item>(...items: Item[]): Item => items[Math.floor(random() * items.length)] as Item
  const any = () => ({ kind: pick('a', 'b', 'c') })
  const condition = () => pick(any(), any(), same(any().kind))
  const forbidding = <Step>(step: Step) => pick(step, step, { ...step, notBefore: condition() })
  const middle = range(0, pick(1, 2, 3)).map(() => forbidding(condition()))
  return {
    withinSeconds: pick(8, 15, 30),
    steps: [any(), ...middle, forbidding(same(any().kind))],
  }
}

test('random sequences with middle steps that read no other give the alerts of a search, also after a snapshot', (t) => {
  let alertCount = 0
  for (let seed = 1; seed <= 120; seed++) {
    const random = randomNumbers(seed)
    const sequence = randomSharingSequence(random)
    const events = randomEvents(random, 80, 4)
    const expected = alertsOf(sequence, events)

    const restored = runLive(sequence, events, { restores: true })

    t.deepEqual(restored.alerts, expected, `seed ${seed}`)
    t.deepEqual(restored, runLive(sequence, events, { restores: false }), `seed ${seed}`)
    alertCount += expected.length
  }
  t.true(alertCount > 300)
})

test('1,000 open sequences all match through 1,000 events of a middle step that reads no other', (t) => {
  const sequence = { withinSeconds: 5_000, steps: [{ kind: 'a' }, { kind: 'b' }, same('c')] }
  const events = range(0, 3_000).map((n) => ({
    n,
    kind: 'abc'.charAt(Math.floor(n / 1_000)),
    key: n % 1_000,
    v: 0,
  }))

  const { alerts, failed } = runLive(sequence, events, { restores: true })

  t.is(alerts.length, 1_000)
  t.deepEqual([alerts, failed], [alertsOf(sequence, events), 0])
})

const crowded: Record<string, Omit<ModelSequence, 'withinSeconds'>> = {
  'four steps': { steps: [{ kind: 'a' }, same('b'), same('b'), same('c')] },
  'a middle step that reads no other': { steps: [{ kind: 'a' }, { kind: 'b' }, same('c')] },
  'two middle steps that read no other': {
    steps: [{ kind: 'a' }, { kind: 'b' }, { kind: 'b' }, same('c')],
  },
  'steps that must not intervene, around one that reads no other': {
    steps: [
      { kind: 'a' },
      { kind: 'b', notBefore: same('a') },
      { ...same('c'), above: 0, notBefore: same('b') },
    ],
  },
  'a step that must not follow': { steps: [{ kind: 'a' }], notAfter: same('c') },
  'a step that must not intervene': {
    steps: [{ kind: 'a' }, same('b'), { ...same('a'), above: 1, notBefore: same('c') }],
  },
}

for (const [name, shape] of Object.entries(crowded)) {
  test(`a lane with 1,000 open sequences gives the alerts of a search through all events: ${name}`, (t) => {
    const sequence = { ...shape, withinSeconds: 5_000 }
    const events = randomEvents(randomNumbers(name.length), 7_000, 2_000)
    const expected = alertsOf(sequence, events)

    const { alerts, failed } = runLive(sequence, events, { restores: true })

    t.true(openCountAt(sequence, events, 5_000) >= 1_000)
    t.true(expected.length >= 20)
    t.deepEqual([alerts, failed], [expected, 0])
  })
}

const fromSameAddress = (kind: string): string =>
  `'payload.kind == "${kind}" && payload.ip == steps.first.payload.ip'`
const guessed = `name: guessed, by: [host], sequence: {within: 1h, steps: [{name: first, when: 'payload.kind == "failed"'}, ${['failed', 'failed', 'ok'].map(fromSameAddress).join()}]}, emit: {payload: {ip: payload.ip}}`

const logins = (kind: string, ip: string, count: number): object[] =>
  range(0, count).map(() => ({ host: 'ada', kind, ip }))

for (const count of [9, 2_000]) {
  test(`${count} failed logins from another address do not hide a guessed password`, (t) => {
    const events = [
      ...logins('failed', 'A', 3),
      ...logins('failed', 'B', count),
      ...logins('ok', 'A', 1),
    ]

    const alerts = backtest(
      bundleOf([guessed]),
      events.map((event, second) => at(second, event)),
    )

    t.like(alerts, [{ data: { ip: 'A' } }])
    t.is(alerts.length, 1)
  })
}

test('a version from before ceptra-0-8 replays to the state that 0.7.0 computes', (t) => {
  const fleet = new Fleet(bundleOf([guessed]), { ...currentFlags, scaled: undefined })
  const events = [...logins('failed', 'A', 3), ...logins('failed', 'B', 9), ...logins('ok', 'A', 1)]

  fleet.send(events.map((event, n) => ({ ...at(n / 10, event), id: `e${n}` })))
  fleet.run(5)

  t.deepEqual(fleet.said, [])
  t.is(
    digestOf(fleet.partition),
    'aaf542b96df5e0d8a6e2cf59c47efb74441e746a23f0ed602f4ec4e9be3c552f',
  )
})

test('steps that differ only in values which JSON confuses are told apart', (t) => {
  const steps = `{name: a, when: has(payload.x)}, '!has(payload.x) && steps.a.payload.x.y == payload.y && steps.a.time < timestamp("2025-01-01T00:00:00Z")'`
  const run = new Backtest(
    compileBundle(bundleOf([`name: r, by: [host], sequence: {within: 1m, steps: [${steps}]}`])),
  )
  const values = ['1e999', 'null', '{"constructor":1}', '[1]', '"1"', '1']
  const lines = [
    ...values.map((value) => `"x":{"y":${value}}`),
    ...values.flatMap((value) => [`"y":${value}`, `"y":${value}`]),
  ].map((fields, second) => JSON.stringify(at(second, { host: 'h' })).replace('}', `,${fields}}`))

  const alerts = [...lines.flatMap((line) => run.take(line)), ...run.finish()]

  t.deepEqual(
    alerts.map(({ time }) => new Date(time).getUTCSeconds()),
    [6, 8, 10, 12, 14, 16],
  )
})

test('a lane that outgrows its share makes its rule fail, and leaves room for other rules', (t) => {
  const fleet = new Fleet(bundleOf([guessed, 'name: silent, by: [host], absent: 10s']))
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 4 * 1024 ** 2 } }))
  const flood = (host: string): void => {
    for (const n of range(0, 20)) {
      fleet.send(range(0, 100).map((m) => at(fleet.now, { host, kind: 'failed', ip: `${n}.${m}` })))
      fleet.run(1)
    }
  }

  for (const host of range(0, 8)) flood(`crowded${host}`)
  fleet.send([at(fleet.now, { host: 'new', kind: 'ok' })])
  fleet.run(30)

  t.true(fleet.pages.includes('silent new'))
  t.like(fleet.view, { memory: { isFull: false } })
  t.like(fleet.view.bundles[0]?.health, [{ isFailing: true }, { isFailing: false }])
  t.regex(fleet.view.bundles[0]?.health[0]?.lastError ?? '', /share of the memory budget/)

  fleet.run(3_700)
  fleet.send([at(fleet.now, { host: 'new', kind: 'ok' })])
  fleet.run(5)

  t.like(fleet.view.bundles[0]?.health, [{ isFailing: false }])
  t.true(fleet.view.memory.usedBytes < 100_000)
})

test('a flood of a middle step that reads no other stays within the share, and leaves the open match', (t) => {
  const steps = `{name: first, when: 'payload.kind == "failed"'}, 'payload.kind == "probe"', ${fromSameAddress('ok')}`
  const fleet = new Fleet(sequenceOf(steps))
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 2 * 1024 ** 2 } }))
  const send = (kind: string, count: number): void => {
    fleet.send(logins(kind, 'A', count).map((event) => at(fleet.now, event)))
    fleet.run(5)
  }

  send('failed', 1)
  for (let round = 0; round < 10; round++) send('probe', 500)

  t.true(fleet.view.memory.usedBytes < 512 * 1024)
  t.regex(fleet.view.bundles[0]?.health[0]?.lastError ?? '', /share of the memory budget/)

  send('ok', 1)

  t.is(fleet.pages.length, 1)
})

test('a backtest says why a lane without an index dropped a match', (t) => {
  const steps = `{name: a, when: 'payload.kind == "a"'}, 'payload.kind == "b" && payload.v < steps.a.payload.v'`
  const run = new Backtest(
    compileBundle(bundleOf([`name: r, by: [host], sequence: {within: 1d, steps: [${steps}]}`])),
  )

  for (const v of range(0, testsMax + 2))
    run.take(JSON.stringify(at(v, { host: 'h', kind: v > testsMax ? 'b' : 'a', v })))
  run.finish()

  t.like(run.health, [{ isFailing: true, failed: 1 }])
  t.like(run.uncounted, [{ reason: 'no_room', count: 1 }])
  t.regex(run.uncounted[0]?.first ?? '', /rule r: .* every event is tested against/)
})

const larger = 'payload.card == steps.a.payload.card && payload.v > 100.0 * steps.a.payload.v'
const sequenceOf = (steps: string): string =>
  bundleOf([`name: r, by: [host], sequence: {within: 1h, steps: [${steps}]}`])

for (const [name, step] of Object.entries({ step: `'${larger}'`, not: `{not: '${larger}'}` })) {
  test(`matches that share a key of the index cost a bounded number of tests: ${name}`, (t) => {
    const count = 4_000
    const run = ({ restores }: { restores: boolean }): Fleet => {
      const fleet = new Fleet(sequenceOf(`{name: a, when: "true"}, ${step}`))
      for (const from of range(0, count, 1_000)) {
        const amounts = range(from, from + 1_000)
        fleet.send(
          amounts.map((n) => at(fleet.now, { id: `e${n}`, host: 'h', card: 'c', v: 1e4 + n })),
        )
        fleet.run(3)
        if (restores) decodeState(fleet.partition, encodeState(fleet.partition))
      }
      return fleet
    }

    const fleet = run({ restores: true })

    const [health] = fleet.view.bundles[0]?.health ?? []
    t.true((health?.evaluated ?? Infinity) < reserveMax + 2 * testsMin * count)
    t.like(health, { isFailing: true })
    t.regex(health?.lastError ?? '', /every event is tested against/)
    t.is(digestOf(fleet.partition), digestOf(run({ restores: false }).partition))
  })
}

test('1,000 open sequences that no index tells apart all match', (t) => {
  const sequence = { withinSeconds: 5_000, steps: [{ kind: 'a' }, { ...same('b'), above: 0 }] }
  const events = range(0, 2_000).map((n) => ({ n, kind: n < 1_000 ? 'a' : 'b', key: 0, v: n }))

  const { alerts, failed } = runLive(sequence, events, { restores: true })

  t.is(alerts.length, 1_000)
  t.deepEqual([alerts, failed], [alertsOf(sequence, events), 0])
})

const put = `{name: a, when: 'payload.kind == "put"'}`
const changed = (step: string): string =>
  `'payload.kind == "get" && payload.n == steps.${step}.payload.n && payload.doc != steps.${step}.payload.doc'`
const documents = (kind: string, count: number, length: number): object[] =>
  range(0, count).map((n) => ({ kind, n, doc: 'x'.repeat(length) }))
const large: Record<string, [steps: string, events: object[], alertCount: number]> = {
  'open matches': [
    `${put}, ${changed('a')}`,
    [...documents('put', 100, 6_000), ...documents('get', 100, 1)],
    100,
  ],
  'matches that wait': [`${put}, {not: ${changed('a')}}`, documents('put', 100, 6_000), 100],
  'matches with a middle step that reads no other': [
    `${put}, {name: b, when: 'payload.kind == "edit"'}, ${changed('a')}`,
    [...documents('put', 50, 6_000), ...documents('edit', 1, 1), ...documents('get', 1, 1)],
    1,
  ],
  'matches with one first event': [
    `${put}, {name: b, when: 'payload.kind == "edit"'}, ${changed('b')}`,
    [...documents('put', 1, 1), ...documents('edit', 130, 6_000), ...documents('get', 1, 1)],
    1,
  ],
}

for (const [name, [steps, events, alertCount]] of Object.entries(large)) {
  test(`a lane keeps 100 large matches wherever a version from before ceptra-0-8 does: ${name}`, (t) => {
    const alertCountWith = (flags: object): number => {
      const rule = `name: r, by: [host], sequence: {within: 200s, steps: [${steps}]}, emit: {payload: {size: size(steps.a.payload.doc)}}`
      const fleet = new Fleet(bundleOf([rule]), flags)
      fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 2 * 1024 ** 2 } }))
      for (const event of events) {
        fleet.send([at(fleet.now, { host: 'h', ...event })])
        fleet.run(1)
      }
      fleet.run(220)
      return fleet.pages.length
    }

    t.is(alertCountWith({ ...currentFlags, scaled: undefined }), alertCount)
    t.is(alertCountWith(currentFlags), alertCount)
  })
}

test('an idle rule stops failing 15 minutes after it has dropped a match', (t) => {
  const rule = `name: r, by: [host], sequence: {within: 10s, steps: [${put}, ${changed('a')}]}`
  const fleet = new Fleet(bundleOf([rule]))
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: 2 * 1024 ** 2 } }))
  fleet.send(documents('put', 150, 1_000).map((event) => at(fleet.now, { host: 'h', ...event })))

  fleet.run(14 * 60)

  t.like(fleet.view.bundles[0]?.health, [{ isFailing: true }])
  t.true(fleet.partition.waiting)

  fleet.run(2 * 60)

  t.like(fleet.view.bundles[0]?.health, [{ isFailing: false }])
  t.false(fleet.partition.waiting)
})

test('the search for a match does not visit the older events of its lane', (t) => {
  const groupOf = (step: number): Group => ({
    step,
    text: '',
    steps: {},
    links: [],
    children: [],
    span: null,
    heirs: [],
    isOpen: true,
  })
  const [first, second] = [groupOf(0), groupOf(1)]
  let visitCount = 0
  for (const order of range(0, 10_000)) {
    const event = { order, time: order, index: order, offset: 0, text: '', links: [] }
    const link: Link = {
      group: order % 2 === 0 ? first : second,
      parents: order % 2 === 0 ? [] : [first],
      get event() {
        visitCount++
        return event
      },
    }
    link.group.links.push(link)
    link.parents[0]?.children.push(link)
  }

  const orders = bestRunOf([second]).map(({ order }) => order)

  t.deepEqual(orders, [9_998, 9_999])
  t.true(visitCount < 100)
})
