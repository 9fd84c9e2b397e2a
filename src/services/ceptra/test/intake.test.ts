import test from 'ava'
import { shareOut } from '../cluster/routing.js'

import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { Dedup } from '../engine/dedup.js'
import { keyHash } from '../engine/hash.js'
import { IdKey, IdTable } from '../engine/id-table.js'
import { Partition } from '../engine/partition.js'
import { TestEngine } from './support/engine.js'
import { randomNumbers } from './support/random.js'

const minuteMs = 60_000

test('a key goes to the partition of its FNV-1a hash', (t) => {
  t.deepEqual(['tenant-42', 'tenant-43', ''].map(keyHash), [
    0x2944b77b49f24de2n,
    0x2944b87b49f24f95n,
    0xcbf29ce484222325n,
  ])
  t.like(
    shareOut(['{"source":"tenant-42"}', '{"source":"tenant-42","partitionkey":"tenant-43"}'], 3),
    [
      { partition: 'p1', offsets: [0] },
      { partition: 'p2', offsets: [1] },
    ],
  )
})

test('no event stops the engine, or leaves a state that a snapshot changes', (t) => {
  const engine = new TestEngine()

  const { accepted, refused } = engine.send([
    { id: 'before all dates', time: -9e15 },
    `{"id":"deep","user":${'['.repeat(50_000)}${']'.repeat(50_000)}}`,
    { id: 'no method', user: { toString: 1, valueOf: 1 }, amount: 1 },
    { id: 'no class', constructor: null, user: { constructor: 1 } },
    { id: 'large', amount: 1.7e308 },
    { id: 'larger', amount: 1.7e308 },
  ])

  t.is(accepted, 4)
  t.deepEqual(
    refused.map(({ offset }) => offset),
    [0, 1],
  )
  const restored = new Partition('p0')
  decodeState(restored, encodeState(engine.partition))
  t.is(digestOf(restored), digestOf(engine.partition))
  t.is(engine.valueAfter({ id: 'next', amount: 2 }), 3)
})

test('an id counts once whatever its payload is, until no window would count it again', (t) => {
  const engine = new TestEngine()
  const event = { id: 'a', time: engine.leaderMs, amount: 1 }
  engine.send([event])
  const wait = (minutes: number): void => {
    engine.leaderMs += minutes * minuteMs
    engine.send([{ id: `at ${engine.leaderMs}` }])
  }

  wait(29)
  t.like(engine.send([{ ...event, amount: 2 }]), { accepted: 0, duplicates: [{ index: 3 }] })
  wait(31)
  t.like(engine.send([event]), { accepted: 1, late: [0] })
})

test('an event from the future leaves nothing, and the repetition of its request does not call it known', (t) => {
  const engine = new TestEngine()
  const request = [{ id: 'now' }, { id: 'soon', time: engine.leaderMs + 10_000 }]

  t.like(engine.send(request, 'key'), { accepted: 1, refused: [{ reason: 'FUTURE_SKEW' }] })
  engine.leaderMs += 10_000
  t.like(engine.send(request, 'key'), { accepted: 1, duplicates: [{ offset: 0 }] })
})

test('a table of ids answers as a map does, also when it is made from its records', (t) => {
  const random = randomNumbers(5)
  const units = ['', '\0', 'a', 'b', '\x7f', '\x80', 'ý', 'þ', 'ÿ', '\ud800', '\uffff']
  const text = (): string => [0, 1].map(() => units[Math.floor(random() * units.length)]).join('')
  const known = new Map<string, number>()
  let table = new IdTable()

  for (let round = 1; round <= 5_000; round++) {
    if (round % 1_000 === 0) table = new IdTable(table.records.slice())
    const [source, id] = [text(), text()]
    const key = new IdKey().ofEvent(source, id)
    t.is(table.find(key)?.index, known.get(`${source}|${id}`))
    if (known.has(`${source}|${id}`)) continue
    table.add(key, { index: round ** 3, fingerprint: 2 ** 28 - round })
    known.set(`${source}|${id}`, round ** 3)
  }
})

test('ids are bounded by memory, and the window says how far back they reach', (t) => {
  const dedup = new Dedup()
  dedup.limits = { ...dedup.limits, dedup_bytes_max: 64 * 1024 }
  const key = (number: number): IdKey => new IdKey().ofEvent('web', `e${number}`)

  for (let ms = 0; ms < 10_000; ms++)
    dedup.add(key(ms), { index: ms, fingerprint: 0, eventMs: ms, leaderMs: ms })

  const oldest = 10_000 - dedup.windowMs(10_000)
  t.true(dedup.size > 1_000 && dedup.size < 2_000, `${dedup.size} ids`)
  t.deepEqual([dedup.find(key(oldest - 1)), dedup.find(key(oldest))?.index], [undefined, oldest])
})

test('a field named constructor hides no event from the rules, however it is spelt', (t) => {
  const engine = new TestEngine()
  engine.send(['{"id":"a","amount":1,"\\u0063onstructor":null}'])

  t.is(engine.valueAfter({ id: 'b', amount: 2, constructor: 'Ferrari' }), 3)
})

test('an id is known for as long as its pane counts, which is longer than the window', (t) => {
  const engine = new TestEngine('sum(sum_over_time(amount[1h]))')
  const event = { id: 'a', time: engine.leaderMs, amount: 1 }
  engine.send([event])

  for (const afterMs of [10 * minuteMs, 60 * minuteMs + 5_000]) {
    engine.leaderMs = event.time + afterMs
    engine.send([{ id: `after ${afterMs}` }])
  }

  t.like(engine.send([event]), { accepted: 0 })
})

test('a new version counts no repetition of an event from before its first entry, however late it reads the log', (t) => {
  const digests = [0, 1, 2].map((warmAt) => {
    const engine = new TestEngine()
    const old = { id: 'old', amount: 100 }
    engine.send([old])
    engine.leaderMs += 10 * minuteMs
    engine.send([{ id: 'a', amount: 1 }, old])
    engine.apply(
      'define',
      JSON.stringify({ text: engine.text.replace('def_version: 1', 'def_version: 2'), from: 4 }),
    )
    for (const step of [0, 1, 2]) {
      if (step === warmAt)
        engine.log.forEach((entry, at) => engine.partition.replay('echo', entry, at + 1))
      if (step > warmAt) decodeState(engine.partition, encodeState(engine.partition))
      engine.send([old, { id: `b${step}`, amount: 1 }])
    }
    const staged = digestOf(engine.partition)
    engine.apply('activate', 'echo')
    t.is(engine.valueAfter({ id: 'c', amount: 1 }), 5)
    return staged + digestOf(engine.partition)
  })

  t.is(new Set(digests).size, 1)
})

test('a sink that a version adds gets no old alerts, and a renamed one keeps its backlog', (t) => {
  const engine = new TestEngine()
  const withSink = (version: number, name: string): string =>
    `${engine.text.replace('def_version: 1', `def_version: ${version}`)}    - {name: ${name}, type: sink.http, options: {channel: alerts, url: "http://x"}}`
  engine.send([{ id: 'a' }])

  engine.install(withSink(2, 'out'))
  t.is(engine.view.backlog, 0)
  engine.send([{ id: 'b' }])
  engine.install(withSink(3, 'pager'))
  t.is(engine.view.backlog, 1)
})

test('with a long lateness, an event prevents a match that arrives long after it', (t) => {
  const engine = new TestEngine(undefined, '{lateness: 1m}')
  engine.install(
    engine.text
      .replace('def_version: 1', 'def_version: 2')
      .replace(
        'when: "true"',
        'when: has(payload.order), unless: {within: 1s, when: has(payload.paid)}',
      ),
  )
  const time = engine.leaderMs - 30_000

  engine.send([
    { id: 'p1', paid: 1, time: time + 500 },
    { id: 'p2', paid: 1 },
    { id: 'paid', order: 1, time },
    { id: 'unpaid', order: 1, time: time + 5_000 },
  ])
  for (const elapsedMs of [0, 10 * minuteMs]) engine.apply('tick', String(elapsedMs))

  t.deepEqual(
    engine.partition.outbox.latest(9).map(({ at }) => at),
    [time + 5_000],
  )
})
