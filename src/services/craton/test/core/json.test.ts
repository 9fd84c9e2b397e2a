import test from 'ava'
import { exactJson } from '../../client/exact-json.js'
import { CratonError } from '../../core/errors.js'
import { parseJson, parseKeepingDigits } from '../../core/json.js'

test('a number is accepted only if it is read back with the same value', (t) => {
  const exact =
    '19.90 -0 0.000 0e999 1E2 1e23 9.007199254740992e15 0.30000000000000004 5e-324 100000000000000000000 1.50000000000000000000'
  const inexact =
    '98765432109876.543 12345678901234567890.0 9.007199254740993e15 1e-400 -1e999 0.10000000000000001 4e-324'
  for (const text of exact.split(' ')) t.deepEqual(parseJson(`[${text}]`), [Number(text)], text)
  for (const text of inexact.split(' ')) {
    t.throws(() => parseJson(`[${text}]`), { message: /send it as a string/ }, text)
    t.is(parseJson(`"${text}"`), text)
  }
})

test('a repeated key is refused, however it is written', (t) => {
  for (const text of ['{"a":1,"a":1}', '{"a":1,"b":{"c":[]}, "\\u0061" :2}', '[{"x":{"":1,"":2}}]'])
    t.throws(() => parseJson(text), { message: /occurs twice/ }, text)
})

test('whatever JSON.stringify writes is accepted unchanged', (t) => {
  let seed = 7
  const next = (below: number) => (seed = (seed * 48_271) % 2_147_483_647) % below
  const text = () => Array.from({ length: next(5) }, () => '"\\:,{}[]1e é\n'[next(13)]).join('')
  const many = <T>(make: () => T) => Array.from({ length: next(5) }, make)
  const value = (depth: number): unknown => {
    const kind = next(depth === 0 ? 2 : 4)
    if (kind < 2) return kind === 0 ? text() : (next(1e9) / 7 - 1e7) * 10 ** (next(580) - 290)
    if (kind === 2) return many(() => value(depth - 1))
    return Object.fromEntries(many(() => [text(), value(depth - 1)]))
  }
  for (let round = 0; round < 2000; round++) {
    const sent = value(4)
    const canonicalBytes = Buffer.byteLength(JSON.stringify(sent))
    const limits = { ...limitsOf(canonicalBytes), eventDepth: 0 }
    t.deepEqual(parseJson(JSON.stringify(sent, null, next(3)), limits), sent)
  }
})

const limitsOf = (bytesMax: number) => ({
  eventDepth: 2,
  eventsMax: 3,
  eventBytesMax: bytesMax,
  bytesMax: 2 * bytesMax,
  refuse: (limit: string, event: number) => new CratonError('limit_exceeded', `${limit} ${event}`),
})

test('size and depth are refused before the text is parsed', (t) => {
  // None of these is complete, so JSON.parse would report a syntax error.
  const refused = (text: string, message: string | RegExp) =>
    t.throws(() => parseJson(`{"events":[${text}`, limitsOf(200)), { message })

  refused(`{},{"data":[${'{},'.repeat(80)}`, 'event 2')
  refused('{},{},{},{}', 'events 4')
  refused('0,'.repeat(300), 'total 0')
  refused('['.repeat(200), /levels of nesting/)
  refused('"never closed', /invalid JSON/)
})

test('the client refuses values that JSON would change', (t) => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  const values = [
    NaN,
    -Infinity,
    1n,
    new Set([1]),
    new Map(),
    /a/,
    new Error('a'),
    new Uint8Array(1),
    new Date(NaN),
    () => 1,
    Symbol('a'),
    [undefined],
    cycle,
  ]
  for (const value of values) t.throws(() => exactJson({ value }), { code: 'invalid_request' })

  t.is(
    exactJson({ a: undefined, b: new Date(0), c: null }),
    '{"b":"1970-01-01T00:00:00.000Z","c":null}',
  )
})

test('size is also refused in text without commas', (t) => {
  const keys = Array.from({ length: 300 }, (_, order) => `"${order}":`).join('')
  for (const text of ['1e1 '.repeat(300), keys])
    t.throws(() => parseJson(`{"events":[{${text}`, limitsOf(200)), { message: 'event 1' })
})

test.serial('the scan stops decoding keys at the first invalid escape', (t) => {
  const { parse } = JSON
  let calls = 0
  JSON.parse = (text: string): unknown => {
    calls += 1
    return parse(text)
  }
  t.teardown(() => (JSON.parse = parse))
  const members = Array.from({ length: 100 }, (_, order) => `"\\x${order}":1`)

  t.throws(() => parseJson(`{${members.join(',')}}`), { message: /invalid JSON/ })
  t.is(calls, 2)
})

test('a result keeps every digit: what a double cannot hold becomes a string', (t) => {
  const text = String.raw`[{"n":-9007199254740993},1e400,0.30000000000000004,1e+100,"\\","a\" 12345678901234567890"]`

  t.deepEqual(parseKeepingDigits(text), [
    { n: '-9007199254740993' },
    '1e400',
    0.1 + 0.2,
    1e100,
    '\\',
    'a" 12345678901234567890',
  ])
})
