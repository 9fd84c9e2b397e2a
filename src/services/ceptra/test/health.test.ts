import test from 'ava'
import { decodeState, encodeState } from '../engine/codec.js'
import type { RuleHealth } from '../engine/bundle-health.js'
import { currentFlags } from '../engine/installed.js'
import { compileBundle } from '../language/bundle.js'
import { splitRulesOf } from '../language/partitioning.js'
import { RuleLog } from '../partition/rule-log.js'
import { SystemLog } from '../telemetry/system-log.js'
import { Fleet, range } from './support/fleet.js'
import { at, backtest, bundleOf } from './support/rules.js'

Error.stackTraceLimit = 0

const total = ['sum by (host) (sum_over_time(v[1m]))']

/** Sends 200 events that repeat the given payloads, and lets the watermark pass them. */
function feed(fleet: Fleet, ...payloads: object[]): RuleHealth | undefined {
  fleet.send(range(0, 200).map((n) => at(fleet.now + n / 1_000, payloads[n % payloads.length])))
  fleet.run(5)
  return fleet.view.bundles[0]?.health[0]
}

const broken = [
  [
    'a text for a number',
    'when: payload.n > 9',
    [{ n: '50.00' }],
    /in `payload.n > 9`; payload.n is a string/,
  ],
  [
    'one wrong producer of ten',
    'when: payload.n > 9',
    [{ n: '5' }, ...range(0, 9).map((n) => ({ n }))],
    /is a string/,
  ],
  [
    'a renamed field',
    'when: payload.n > 9',
    [{ n_cents: 5 }],
    /payload.n is missing in the last 200/,
  ],
  [
    'a renamed field of some events',
    'when: payload.kind == 1 && payload.n > 9',
    [{ kind: 1 }, { kind: 2 }],
    /payload.n is missing/,
  ],
  ['a renamed field under for', 'when: payload.n > 9, for: 1m', [{}], /payload.n is missing/],
  [
    'a condition that is no boolean',
    'when: payload.ok',
    [{ ok: 'true' }],
    /is a string, not true or false/,
  ],
  ['a renamed sample', 'when: w.a.value > 1e9', [{ host: 'a' }], /sample v: payload.v is missing/],
  [
    'a sample that is text',
    'when: w.a.value > 1e9',
    [{ host: 'a', v: '5' }],
    /sample v: .* not a number/,
  ],
  [
    'a text that should equal a number',
    'when: payload.n == 500',
    [{ n: '500' }],
    /payload.n is a string .* never equals a number/,
  ],
  [
    'a text that should differ from a number',
    'when: 200 != payload.n',
    [{ n: '200' }],
    /never equals a number/,
  ],
  [
    'a text in a list of numbers',
    'when: "payload.n in [500, 503]"',
    [{ n: '500' }],
    /never equals a number/,
  ],
  [
    'a text behind a default',
    'when: "coalesce(payload.n, 0) == 500"',
    [{ n: '500' }],
    /never equals a number/,
  ],
  ['a text for a boolean', 'when: payload.ok == true', [{ ok: 'true' }], /never equals a boolean/],
  [
    'a number for a text',
    `when: 'payload.host == "7"'`,
    [{ host: 7 }],
    /is a number .* never equals a string/,
  ],
  [
    'two fields of the wrong type',
    'when: payload.kind == 1 && payload.n == 2',
    [{ kind: '1', n: '2' }],
    /payload.kind is a string/,
  ],
  ['a renamed label', 'when: w.a.value > 1e9', [{ v: 1 }], /label host: payload.host is missing/],
] as const

for (const [name, rule, payloads, cause] of broken) {
  test(`a rule fails for ${name}, and recovers`, (t) => {
    const fleet = new Fleet(bundleOf([`name: r, by: [host], ${rule}`], total))
    const good = { host: 'a', kind: 1, n: 1, v: 1, ok: false }
    t.like(feed(fleet, good), { isFailing: false, failed: 0, lastError: null })

    const health = feed(fleet, ...payloads)
    decodeState(fleet.partition, encodeState(fleet.partition))

    t.like(health, { isFailing: true })
    t.regex(health?.lastError ?? '', cause)
    t.like(feed(fleet, good), { isFailing: false, failed: health?.failed })
  })
}

test('a label that no sender has fails the rules whose lanes need it', (t) => {
  const fleet = new Fleet(
    bundleOf(['name: silent, absent: 5m, by: [host]', 'name: any, when: "false"']),
  )

  const health = feed(fleet, ...range(0, 20).map((n) => ({ source: `h${n}`, hostname: `h${n}` })))

  t.regex(
    health?.lastError ?? '',
    /label host: payload.host is missing .*"h0" and 19 more.*misspelled/,
  )
  t.like(fleet.view.bundles[0]?.health, [{ isFailing: true }, { isFailing: false }])
})

test('a field that one sender lacks fails until that sender has it', (t) => {
  const fleet = new Fleet(bundleOf([`name: r, when: 'payload.message.contains("Failed")'`]))

  const health = feed(fleet, { source: 'old', message: 'ok' }, { source: 'new', log: 'Failed' })
  decodeState(fleet.partition, encodeState(fleet.partition))

  t.regex(health?.lastError ?? '', /payload.message is missing in the events of "new";/)
  t.like(feed(fleet, { source: 'old', message: 'ok' }), { isFailing: true, failed: 100 })
  t.like(feed(fleet, { source: 'new', message: 'ok' }), { isFailing: false })
})

test('senders beyond the bound share one record, and are still checked', (t) => {
  const fleet = new Fleet(bundleOf(['name: r, when: payload.n == 1']))

  fleet.send(range(0, 1_500).map((n) => at(0, { source: `s${n}`, n: '1' })))

  t.like(fleet.view.bundles[0]?.health, [{ isFailing: true }])
  t.is(fleet.partition.active.get('echo')?.pipeline.health?.fields.save().senders.length, 1_001)
})

test('samples that compare one field count by its value, and fail without it', (t) => {
  const samples = [7, 8, 7, 9].map((code, n) => `s${n}: payload.code == ${code}`).join()
  const text = bundleOf(
    ['name: r, when: w.a.value == 100, hold: 1h'],
    ['sum(count_over_time(s2[1m]))'],
  )
  const fleet = new Fleet(text.replace('v: payload.v', samples))

  t.like(feed(fleet, { code: 8 }, { code: 7 }), { matched: 1, failed: 0 })
  t.like(feed(fleet, {}), { isFailing: true })
  t.like(feed(fleet, { code: 1 }), { isFailing: false })
  t.regex(feed(fleet, { code: '7' })?.lastError ?? '', /sample s2: payload.code is a string/)
})

const optional = [
  [
    'a comparison with both types',
    `when: 'payload.n == 5 || payload.n == "5"'`,
    [{ n: 5 }, { n: '5' }],
  ],
  ['another type in other events', 'when: payload.kind == 2 && payload.n == 5', [{ n: 'text' }]],
  [
    'a sender that a condition excludes',
    'when: payload.kind == 2 && payload.n > 5',
    [{ source: 'a' }, { source: 'b', kind: 2, n: 1 }],
  ],
  [
    'a field that some events have',
    'when: payload.n > 9',
    [{ n: 1 }, ...range(0, 40).map(() => ({}))],
  ],
  ['a guarded field', 'when: has(payload.n) && payload.n > 9', [{}]],
  ['a field with a default', 'when: "coalesce(payload.n, 0) > 9"', [{}]],
  ['a query without samples', 'when: w.b.value > 9', [{ v: 1 }]],
  ['a sample that some events have', 'when: w.a.value > 1e9', [{ v: 1 }, {}]],
  ['a field of the payload', 'when: "true", hold: 1m, emit: {payload: {n: payload.n}}', [{}]],
] as const

for (const [name, rule, payloads] of optional) {
  test(`${name} is no failure`, (t) => {
    const queries = [...total, 'sum(sum_over_time(v{kind="rare"}[1m]))']
    const fleet = new Fleet(bundleOf([`name: r, ${rule}`], queries))

    const labelled = payloads.map((payload) => ({ host: 'a', kind: 1, ...payload }))

    t.like(feed(fleet, ...labelled), { failed: 0, isFailing: false })
  })
}

test('events without a type are no failure of a source that selects by type', (t) => {
  const when = `when: 'payload.name == "errors" && headers.type == "metric"'`
  const text = bundleOf(['name: r, when: payload.v > 9']).replace('{labels:', `{${when}, labels:`)
  const fleet = new Fleet(text)

  t.like(feed(fleet, { message: 'a log line' }), { isFailing: false, failed: 0 })
  t.regex(feed(fleet, { type: 'metric' })?.lastError ?? '', /payload.name is missing/)
})

test('the response names the rule and the cause for an event that fails', (t) => {
  const fleet = new Fleet(bundleOf(['name: large, when: payload.n > 9']))

  const { uncounted } = fleet.send([at(0, { n: 1 }), at(0), at(0, { n: '5' })])

  t.like(uncounted, { length: 1, 0: { offset: 2, reason: 'rule_failed' } })
  t.regex(uncounted[0]?.message ?? '', /^rule large: .*payload.n is a string$/)
})

test('the log names a failing rule and its cause once in ten minutes', (t) => {
  const fleet = new Fleet(bundleOf(['name: large, when: payload.n > 9']))
  const lines: string[] = []
  const log = new RuleLog('p0', new SystemLog((line) => lines.push(line)))

  t.like(feed(fleet, { n: 10 }, { n: 'x' }), { matched: 100, failed: 100 })
  for (const minute of [0, 1, 9, 10]) log.note(fleet.view, minute * 60_000)

  t.is(lines.length, 2)
  t.regex(lines[0] ?? '', /kind=rule_failing .*rule large of echo .*payload.n is a string/)
})

const keyed = (text: string): string =>
  text.replace('def_version: 2', 'def_version: 2, partition_key: host')

test('a rule whose lanes or queries lack the partition key is split', (t) => {
  const text = bundleOf(
    [
      'name: own, when: w.a.value > 1',
      'name: stateless, when: payload.v > 1, by: [kind]',
      'name: share, when: w.a.value > w.z.value / 2',
      'name: silent, absent: 1m, by: [kind]',
    ],
    total,
  )
  const split = (bundle: string) =>
    splitRulesOf(compileBundle(bundle)).map((line) => line.split(':')[0])

  t.deepEqual(split(keyed(text)), ['rule share', 'rule silent'])
  t.deepEqual(split(text), ['rule own', 'rule share', 'rule silent'])
  t.deepEqual(split(text.replace('payload.host', 'partition_key')), ['rule share', 'rule silent'])
  t.deepEqual(split(text.replace('payload.host', 'headers.source')), split(text))
})

test('rules fail when events are routed by another key than the bundle declares', (t) => {
  const text = keyed(bundleOf(['name: r, when: w.a.value > 1e9'], total))
  const fleet = new Fleet(text, { ...currentFlags, partitioned: true })

  t.like(feed(fleet, { host: 'a', v: 1, source: 'web', partitionkey: 'a' }), { isFailing: false })
  t.regex(
    feed(fleet, { host: 'a', v: 1, source: 'web' })?.lastError ?? '',
    /not routed by the label host/,
  )
})

test('every alert carries the labels of its lane, beside any field of its payload', (t) => {
  const rules = ['', ', emit: {payload: {labels: "1"}}'].map(
    (more, n) => `name: r${n}, absent: 5m, by: [host]${more}`,
  )

  const alerts = backtest(bundleOf(rules), [at(0, { host: 'a' }), at(400, { host: 'b' })])

  t.deepEqual(
    alerts.map(({ data }) => data),
    [{ labels: { host: 'a' } }, { labels: 1, lane: { host: 'a' } }],
  )
})
