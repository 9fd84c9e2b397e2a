import test from 'ava'
import { pack, toCloudEvent } from '../delivery/messages.js'
import { parseRetryAfter } from '../delivery/post.js'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { channelMax } from '../engine/outbox.js'
import { Partition } from '../engine/partition.js'
import { compileBundle } from '../language/bundle.js'
import { redact, unredact } from '../language/redaction.js'
import { queries } from '../partition/queries.js'
import { TestEngine } from './support/engine.js'
import { noteBundle, notes } from './support/sinks.js'

const url = 'https://pager.example/in'
const held = { rule: { hold: '1h' } }

/** An engine whose only bundle is the given one. */
function engineWith(text: string): TestEngine {
  const engine = new TestEngine()
  engine.apply('remove', '{"name":"echo"}')
  install(engine, text)
  return engine
}

function install(engine: TestEngine, text: string): void {
  const from = engine.log.length + 2
  engine.apply('define', JSON.stringify({ text, from, bounded: true, ordered: true }))
  engine.apply('activate', compileBundle(text).name)
}

test('alerts that overflow a channel are counted, and can still be looked up', (t) => {
  const engine = engineWith(noteBundle([{ url }, { url }]))
  const [first] = engine.send(notes(['first'])).derived
  engine.apply('delivered', '[["notes/out1",1]]')

  engine.send(notes(Array<string>(channelMax + 1).fill('more')))

  t.like(engine.view, { dropped: 2, sinks: [{ dropped: 2 }, { dropped: 1 }] })
  const restored = new Partition('p0')
  decodeState(restored, encodeState(engine.partition))
  t.is(digestOf(restored), digestOf(engine.partition))
  t.like(queries.deliveries(restored, first?.id ?? ''), [
    { sink: 'notes/out0', state: 'dropped' },
    { sink: 'notes/out1', state: 'delivered' },
  ])
})

test('a refusal that is recorded twice counts once', (t) => {
  const engine = engineWith(noteBundle([{ url }]))
  engine.send(notes(['a', 'b']))
  const receipt = JSON.stringify([['notes/out0', 1, { problem: '400', isRefusal: true }]])

  engine.apply('delivered', receipt)
  engine.apply('delivered', receipt)

  t.like(engine.view, { setAside: 1, sinks: [{ backlog: 1, refused: 1, problem: '400' }] })
})

test('a version that drops a sink counts its backlog, and one that renames it does not', (t) => {
  const engine = engineWith(noteBundle([{ url }, { url }]))
  engine.send(notes(['a', 'b']))

  install(engine, noteBundle([{ url }], { version: 2 }))
  t.like(engine.view, { dropped: 2, backlog: 2 })
  install(engine, noteBundle([{ url }], { version: 3 }).replace('out0', 'renamed'))
  t.like(engine.view, { dropped: 2, sinks: [{ key: 'notes/renamed', backlog: 2 }] })
})

test('the sink of a removed bundle gets the ends of its alerts, and nothing later', (t) => {
  const engine = engineWith(noteBundle([{ url }], held))
  engine.send(notes(['a']))

  engine.apply('remove', '{"name":"notes"}')
  engine.apply('remove', '{"name":"notes"}')
  install(engine, noteBundle([], { name: 'other' }))
  engine.send(notes(['b']))

  const wanted = { key: 'notes/out0', channel: 'alerts', limit: 9 }
  t.deepEqual(
    queries.pending(engine.partition, wanted).map(({ event }) => event.status),
    ['firing', 'resolved'],
  )
  engine.apply('remove', '{"name":"notes","discard":true}')
  t.like(engine.view, { dropped: 2, backlog: 0 })
  t.deepEqual(engine.view.sinks, [])
})

test('a bundle that is defined again after its removal has new ids, and old alerts keep their text', (t) => {
  const [before, after] = [noteBundle([{ url }], held), noteBundle([{ url: `${url}2` }], held)]
  const engine = engineWith(before)
  const [first] = engine.send(notes(['a'])).derived
  engine.apply('remove', '{"name":"notes"}')

  engine.apply('define', JSON.stringify({ text: after, from: 1, bounded: true, ordered: true }))
  for (const [at, entry] of engine.log.entries()) engine.partition.replay('notes', entry, at + 1)
  engine.apply('activate', 'notes')

  const events = engine.partition.outbox.latest(9).map(({ event }) => event)
  t.deepEqual(
    events.map(({ status }) => status),
    ['firing', 'resolved', 'firing'],
  )
  t.is(new Set(events.map(({ id }) => id)).size, 3)
  t.like(engine.view.sinks, [{ backlog: 3, draining: false }])
  t.is(queries.derived(engine.partition, first?.id ?? '')?.version?.text, before)
  t.is(queries.derived(engine.partition, events[2]?.id ?? '')?.version?.text, after)
})

test('a version from before the gate keeps its state and its messages', (t) => {
  const partition = new Partition('p0')
  const text = noteBundle([{ url }])
  const entries = [
    ['define', JSON.stringify({ text, from: 2, bounded: true })],
    ['activate', 'notes'],
    ['events', `\n${notes(['a']).join()}`],
  ] as const
  for (const [at, [kind, body]] of entries.entries())
    partition.apply({ kind, body, leaderMs: 1e12 }, at + 1)

  const [work] = queries.sinks(partition, null)
  if (work === undefined) return t.fail()
  const context = { ...work, nodeUrl: '', partition: 'p0' }
  t.regex(pack(partition.outbox.latest(1), context, { url, bytesMax: 1 }).body, /"windowend":\d/)
  t.false('ledger' in partition.save().outbox)
})

test('a schema key becomes a URI, and a URI stays', (t) => {
  const schemaOf = (key: string): unknown => {
    const engine = engineWith(noteBundle([], { rule: { emit: { schema_key: key } } }))
    return engine.send(notes(['a'])).derived.map(toCloudEvent)[0]
  }

  t.like(schemaOf('alert v1'), { dataschema: 'urn:ceptra:schema:alert%20v1' })
  t.like(schemaOf('https://example.com/a.json'), { dataschema: 'https://example.com/a.json' })
})

test('Retry-After is seconds or a date, and at most an hour', (t) => {
  const nowMs = Date.parse('2026-01-01T00:00:00Z')
  const headers = ['60', 'Thu, 01 Jan 2026 00:00:30 GMT', '999999', '-1', 'Soon', '']

  t.deepEqual(
    headers.map((header) => parseRetryAfter(header, nowMs)),
    [60_000, 30_000, 3_600_000, null, null, null],
  )
})

for (const [options, message] of [
  [{ headers: { 'a b': 'x' } }, /not a valid HTTP header name/],
  [{ headers: { a: 'x\r\nb: y' } }, /line break/],
  [{ headers: { 'Content-Length': '1' } }, /ceptra sets the header/],
  [{ headers: { A: '1', a: '2' } }, /given twice/],
  [{ headers: { a: { file: '../key.pem' } } }, /CEPTRA_SECRETS_DIR/],
  [{ headers: { a: { env: 'HOME' } } }, /no option "env"/],
  [{ ca: 'ca.pem' }, /write ca as/],
  [{ url: 'http://a', ca: { file: 'ca.pem' } }, /needs an https/],
  [{ mode: 'binary' }, /mode must be/],
  [{ mode: 'structured', format: 'alertmanager' }, /only to format/],
] as const) {
  test(`a sink with ${JSON.stringify(options)} is refused`, (t) => {
    t.throws(() => compileBundle(noteBundle([{ url, ...options }])), { message })
  })
}

test('new sink options are refused while the gate is closed', (t) => {
  for (const options of [{ headers: null }, { mode: 'batch' }, { url: { file: 'url' } }])
    t.throws(() => compileBundle(noteBundle([{ url, ...options }]), { legacy: true }))
})

test('credentials are redacted in every style of YAML, and nothing else changes', (t) => {
  const text = `bundle: {name: a}
workflow:
  phases:
    - {name: feed, type: source.events}
    - name: out # the pager
      type: sink.http
      options:
        channel: alerts
        headers:
          a: 's3cr3t' # one
          b: "s3c\\x723t"
          c: >-
            s3cr3t
            s3cr3t
          d: {file: token}
        url: https://me:s3cr3t@pager.example/in?team=a&api_key=s3cr3t
`
  const redacted = redact(text)

  t.notRegex(redacted, /s3c/)
  t.regex(redacted, /# the pager[^]*# one[^]*{file: token}[^]*me:REDACTED@.*team=a/)
  const edited = unredact(redacted.replace('the pager', 'ours'), text)
  t.deepEqual(compileBundle(edited).sinks, compileBundle(text).sinks)
  t.throws(() => unredact(redacted, null), { message: /^line \d+: .* is REDACTED/ })
})
