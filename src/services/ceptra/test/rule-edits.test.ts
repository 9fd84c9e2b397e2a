import test from 'ava'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { currentFlags } from '../engine/installed.js'
import { openAlertWarnings } from '../engine/open-alerts.js'
import type { Derived } from '../engine/outbox.js'
import { Partition } from '../engine/partition.js'
import { compileBundle } from '../language/bundle.js'
import { at, bundleOf, LiveEngine } from './support/rules.js'

type Sinks = readonly (readonly [name: string, channel: string, receiver: string])[]

const separate: Sinks = [
  ['one', 'tickets', 'tickets'],
  ['two', 'pager', 'pager'],
]
const toPager = { emit: { channel: 'pager' } }
const common = {
  name: 'r',
  by: ['host', 'kind'],
  labels: { team: 'a', severity: 'low' },
  emit: { channel: 'tickets' },
}

function textOf(version: number, rule: object, sinks: Sinks): string {
  const phases = sinks.map(
    ([name, channel, receiver]) =>
      `    - {name: ${name}, type: sink.http, options: {channel: ${channel}, url: "http://${receiver}.example"}}\n`,
  )
  const text = bundleOf([JSON.stringify({ ...common, ...rule }).slice(1, -1)])
  return text.replace('def_version: 2', `def_version: ${version}`) + phases.join('')
}

/** One rule, one host, and what the receivers of the sinks have got. No request is sent. */
class Site {
  readonly engine: LiveEngine
  readonly received = new Map<string, Derived[]>()
  readonly #rule: object
  readonly #flags: object
  readonly #firstIndex: number
  #version = 2
  #seconds = 0

  constructor(rule: object, sinks = separate, flags: object = currentFlags) {
    this.engine = new LiveEngine(textOf(2, rule, sinks), flags)
    this.#rule = rule
    this.#flags = flags
    this.#firstIndex = this.engine.log.length + 1
  }

  /** Sends a value, and lets time pass. */
  report(v: number, seconds: number): void {
    this.engine.send([at(this.#seconds, { host: 'h', kind: 'h', v })])
    this.wait(seconds)
  }

  wait(seconds: number): void {
    this.engine.idle(seconds - 1)
    this.#seconds += seconds
  }

  /** Without `readsLog`, all events are older than what the new version reads. */
  edit(change: object, { sinks = separate, readsLog = true } = {}): void {
    const { engine } = this
    const text = textOf(++this.#version, { ...this.#rule, ...change }, sinks)
    const from = readsLog ? this.#firstIndex : engine.log.length + 2
    engine.apply('define', JSON.stringify({ text, from, ...this.#flags }))
    for (const [position, entry] of engine.log.entries())
      engine.partition.replay('echo', entry, position + 1)
    engine.apply('activate', 'echo')
  }

  deliver(): void {
    const { sinks, outbox } = this.engine.partition
    for (const { key, sink } of sinks) {
      const receiver = /(\w+)\.example/.exec(JSON.stringify(sink.url))?.[1] ?? ''
      for (let left = outbox.backlog(key, sink.channel); left > 0; left -= 2) {
        const events = outbox.pending(key, sink.channel, 2)
        this.received.set(receiver, [...(this.received.get(receiver) ?? []), ...events])
        this.engine.apply('delivered', JSON.stringify([[key, events.at(-1)?.sequence]]))
      }
    }
  }

  /** The statuses of each alert, which a receiver knows by its rule and labels. */
  alertsAt(receiver: string): string[] {
    this.deliver()
    const alerts = new Map<string, string[]>()
    for (const { event, labels } of this.received.get(receiver) ?? []) {
      const key = JSON.stringify([event.rule, Object.entries(labels).sort()])
      alerts.set(key, [...(alerts.get(key) ?? []), event.status])
    }
    return [...alerts.values()].map((statuses) => statuses.join())
  }
}

const editsOfAnyRule = [
  { name: 'renamed' },
  { by: ['kind', 'host'] },
  { by: ['host'] },
  { labels: { team: 'a', severity: 'high' } },
  { labels: { severity: 'low', team: 'a' } },
  { labels: { ...common.labels, host: '{{ $labels.host }}' } },
  { annotations: { summary: '{{ $labels.host }}' } },
  toPager,
  { emit: { channel: 'tickets', payload: { v: 'payload.v' } } },
  { emit: { channel: 'tickets', schema_key: 'v2' } },
  { emit: { channel: 'tickets', metadata: { region: 'eu' } } },
]
const lasting = { when: 'payload.v > 5', for: '20s' }
const unless = { within: '20s', when: 'payload.v == 0' }
const sequence = { within: '20s', steps: ['payload.v > 5', { not: 'payload.v == 0' }] }
const when = { when: 'payload.v > 6' }

/** After a value of 9, each rule fires within 30 s. After a value of 0, it resolves. */
const kinds = {
  for: {
    rule: lasting,
    edits: [when, { for: '2s' }, { for: '30s' }, { hold: '2s' }, { forget: '1h' }],
  },
  absent: {
    rule: { absent: '20s' },
    edits: [{ when: 'payload.v >= 0' }, { absent: '12s' }, { absent: '30s' }, { forget: '1h' }],
  },
  hold: {
    rule: { when: lasting.when, hold: '80s' },
    edits: [when, { hold: '70s' }, { hold: '90s' }],
  },
  unless: {
    rule: { when: lasting.when, unless, hold: '80s' },
    edits: [
      when,
      { unless: { ...unless, within: '2s' } },
      { unless: { ...unless, within: '30s' } },
      { unless: { ...unless, when: 'payload.v < 1' } },
      { unless: undefined },
    ],
  },
  sequence: {
    rule: { sequence, hold: '80s' },
    edits: [
      { sequence: { ...sequence, within: '2s' } },
      { sequence: { ...sequence, within: '30s' } },
      { sequence: { ...sequence, steps: [when.when, { not: 'payload.v < 1' }] } },
    ],
  },
}

for (const [kind, { rule, edits }] of Object.entries(kinds)) {
  const keepsLanes = kind === 'for' || kind === 'absent'
  for (const [state, seconds] of [
    ['is pending', 10],
    ['fires', 40],
  ] as const) {
    if (kind === 'hold' && state === 'is pending') continue
    test(`no edit of a rule with ${kind} loses or leaves open an alert that ${state}`, (t) => {
      for (const edit of [...editsOfAnyRule, ...edits]) {
        for (const readsLog of keepsLanes ? [true, false] : [true]) {
          const site = new Site(rule)
          const description = JSON.stringify({ edit, readsLog })
          site.report(9, seconds)
          site.deliver()

          site.edit(edit, { readsLog })
          site.wait(50 - seconds)

          t.is(site.alertsAt(edit === toPager ? 'pager' : 'tickets').at(-1), 'firing', description)
          for (let count = 0; count < 16; count++) site.report(0, 5)
          const alerts = new Set([...site.alertsAt('tickets'), ...site.alertsAt('pager')])
          t.deepEqual([...alerts], ['firing,resolved'], description)
        }
      }
    })
  }
}

for (const kind of ['unless', 'sequence'] as const) {
  test(`a pending match of ${kind} without hold fires once after any edit`, (t) => {
    for (const edit of [...editsOfAnyRule, ...kinds[kind].edits]) {
      const site = new Site({ ...kinds[kind].rule, hold: undefined })
      site.report(9, 10)

      site.edit(edit)
      site.wait(40)

      t.deepEqual(
        [...site.alertsAt('tickets'), ...site.alertsAt('pager')],
        ['firing'],
        JSON.stringify(edit),
      )
    }
  })
}

test('a match fires once wherever its shortened deadline lies', (t) => {
  for (let withinMs = 6_000; withinMs <= 11_000; withinMs += 200) {
    const site = new Site({ when: lasting.when, unless })
    site.report(9, 10)

    site.edit({ unless: { ...unless, within: `${withinMs}ms` } })
    site.wait(20)

    t.deepEqual(site.alertsAt('tickets'), ['firing'], `${withinMs} ms`)
  }
})

test('an alert whose lane gets another label with the same value is another alert', (t) => {
  const site = new Site({ ...lasting, by: ['host'] })
  site.report(9, 40)

  site.edit({ by: ['kind'] })

  t.deepEqual(site.alertsAt('tickets'), ['firing,resolved', 'firing'])
})

const onTickets: Sinks = [['out', 'tickets', 'desk']]
const onPager: Sinks = [['out', 'pager', 'desk']]
const onBoth: Sinks = [...onTickets, ['other', 'pager', 'desk']]
const layouts: Record<string, readonly [before: Sinks, after: Sinks]> = {
  'moves with the rule': [onTickets, onPager],
  'moves under another name': [onTickets, [['renamed', 'pager', 'desk']]],
  'moves beside sinks that stay': [
    [...separate, ...onTickets],
    [...separate, ...onPager],
  ],
  'has both channels': [onBoth, onBoth],
  'gives up the old channel': [onBoth, onPager],
}

for (const [layout, [before, sinks]] of Object.entries(layouts)) {
  test(`a receiver that ${layout} sees each alert once, also when it is behind`, (t) => {
    for (const isBehind of [false, true]) {
      for (const [change, count] of [
        [{}, 1],
        [{ labels: { team: 'b' } }, 2],
      ] as const) {
        const site = new Site(lasting, before)
        site.report(9, 40)
        if (!isBehind) site.deliver()

        site.edit({ ...toPager, ...change }, { sinks })
        site.report(0, 10)

        t.deepEqual(site.alertsAt('desk'), Array(count).fill('firing,resolved'))
        t.is(site.engine.partition.outbox.dropped, 0)
      }
    }
  })
}

test('a definition warns exactly if a change of sinks leaves an alert open', (t) => {
  const replaced: Sinks = [['out', 'tickets', 'other']]
  const renamed: Sinks = [['renamed', 'tickets', 'desk']]
  for (const sinks of [[], onTickets, onPager, onBoth, separate, replaced, renamed]) {
    for (const change of [{}, toPager, { name: 'renamed' }, { ...toPager, name: 'renamed' }]) {
      const site = new Site(lasting, onTickets)
      site.report(9, 40)
      site.deliver()

      const warnings = openAlertWarnings(
        compileBundle(textOf(2, lasting, onTickets)),
        compileBundle(textOf(3, { ...lasting, ...change }, sinks)),
        [],
      )
      site.edit(change, { sinks })
      site.report(0, 10)

      const isOpen = site.alertsAt('desk').includes('firing')
      const expected = isOpen ? /^sink out: .* tickets .* alerts of r / : /^$/
      t.regex(warnings.join(), expected, JSON.stringify({ sinks, change }))
    }
  }
})

test("a definition warns of another bundle's alerts, unless that bundle has the same sink", (t) => {
  const quiet = { when: 'false', emit: { channel: 'unused' } }
  const routing = (version: number, sinks: Sinks) => compileBundle(textOf(version, quiet, sinks))
  const rules = (sinks: Sinks) =>
    compileBundle(textOf(1, lasting, sinks).replace('name: echo', 'name: rules'))
  const warningsFor = (after: Sinks, other: Sinks = []): string =>
    openAlertWarnings(routing(2, onTickets), routing(3, after), [rules(other)]).join()

  for (const after of [[], onPager, [['out', 'tickets', 'other']]] satisfies Sinks[])
    t.regex(warningsFor(after), /^sink out: .* alerts of r \(bundle rules\) /)
  t.is(warningsFor(onBoth), '')
  t.is(warningsFor([], onTickets), '')
})

test('the backlog of a moved sink outlasts a renaming, a removal and a snapshot', (t) => {
  const site = new Site(lasting, onTickets, {
    ...currentFlags,
    overlaps: undefined,
    scaled: undefined,
  })
  const { partition } = site.engine
  site.report(9, 40)
  site.edit(toPager, { sinks: onPager })
  site.edit(toPager, { sinks: [['renamed', 'pager', 'desk']] })
  site.engine.apply('remove', '{"name":"echo"}')
  const copy = new Partition('p0')

  decodeState(copy, encodeState(partition))

  t.is(digestOf(copy), digestOf(partition))
  t.regex(String(encodeState(copy)[0]), /^\{"format":9,/)
  t.deepEqual(site.alertsAt('desk'), ['firing,resolved'])
  t.deepEqual(partition.sinks, [])
})

test('an event of its former channel that a sink refuses is set aside once', (t) => {
  const site = new Site(lasting, onTickets)
  site.report(9, 40)
  site.edit(toPager, { sinks: onPager })
  const receipt = ['echo/out', 1, { problem: '400', isRefusal: true }]

  site.engine.apply('delivered', JSON.stringify([receipt, receipt]))

  t.like(site.engine.view.sinks, [{ refused: 1, backlog: 0 }])
})

test('a version from before the gate changes its channel without an event', (t) => {
  const site = new Site(lasting, separate, {
    ...currentFlags,
    edits: undefined,
    overlaps: undefined,
    scaled: undefined,
  })
  site.report(9, 40)

  site.edit(toPager)
  site.report(0, 10)

  t.deepEqual([site.alertsAt('tickets'), site.alertsAt('pager')], [['firing'], ['resolved']])
  t.regex(String(encodeState(site.engine.partition)[0]), /^\{"format":8,/)
})

test('a bundle keeps numbers as they are written, and names an alias or a merge key as the fault', (t) => {
  const first = 'name: a, when: "true", emit: &emit {channel: 007, metadata: &more {v: 1.10}}'

  t.like(compileBundle(bundleOf([first])).rules, [{ channel: '007', attributes: { v: '1.10' } }])
  for (const option of ['emit: *emit', 'emit: {<<: *emit}', 'labels: {<<: *more}', 'by: *more']) {
    t.throws(() => compileBundle(bundleOf([first, `name: b, when: "true", ${option}`])), {
      message: /^line 8: .*cannot use YAML aliases or merge keys/,
    })
  }
})
