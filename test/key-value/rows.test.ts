import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'

import { SeededRandom, integerBetween } from '../../src/base/random.js'
import { boundsOf, isWithin } from '../../src/key-value/bounds.js'
import { Rows } from '../../src/key-value/rows.js'
import { loadAddon } from '../../src/native/addon.js'

const contentOf = (rows: Rows, range = {}): string[] =>
  rows.page(range, Infinity).rows.map(({ key, value, version }) => `${key}=${value[0]}@${version}`)

test('a copy keeps its rows while the original is updated in place and compacted (seed 1)', async (t) => {
  const random = new SeededRandom(1)
  const rows = new Rows()
  const copies: [Rows, string[]][] = []

  for (let version = 1; version <= 3_000; version++) {
    const key = `k${integerBetween(random, 0, 200)}`
    if (integerBetween(random, 0, 9) === 0) rows.delete(key)
    else rows.set(key, Buffer.alloc(integerBetween(random, 1, 300), version), version)
    if (integerBetween(random, 0, 99) === 0) copies.push([rows.copy(), contentOf(rows)])
    rows.tidy()
  }
  const last = contentOf(rows)

  t.true(copies.length > 10)
  for (const [copy, content] of copies) {
    t.deepEqual(contentOf(copy), content)
    copy.clear()
    await nextTurn()
  }
  t.deepEqual(contentOf(rows), last)
})

test('keys and ranges are ordered as JavaScript orders strings (seed 1)', (t) => {
  const random = new SeededRandom(1)
  const pick = (items: readonly string[]): string =>
    items[integerBetween(random, 0, items.length - 1)]!
  const whole = [
    '',
    '\0',
    'a',
    'é',
    '\ud7ff',
    '😀',
    '\u{10ffff}',
    '\ue000',
    '\uffff',
    'x'.repeat(254),
  ]
  const halves = [...whole, '\ud83d', '\ude00']
  const rows = new Rows()
  const keys = [
    ...new Set(Array.from({ length: 500 }, () => pick(whole) + pick(whole) + pick(whole))),
  ]
  for (const key of keys) rows.set(key, Uint8Array.of(7), 1)
  keys.sort()

  for (let round = 0; round < 200; round++) {
    const [first, second] = [pick(halves) + pick(halves), pick(halves) + pick(halves)]
    const range = round % 2 === 0 ? { prefix: first } : { from: first, to: second }
    const expected = keys.filter((key) => isWithin(boundsOf(range), key)).map((key) => `${key}=7@1`)
    t.deepEqual(contentOf(rows, range), expected)
    t.is(rows.countRange(range), expected.length)
  }
  t.is(
    rows.bytes,
    keys.reduce((sum, key) => sum + 160 + key.length + 1, 0),
  )
})

test('the addon refuses arguments that would make it read or write outside their memory', (t) => {
  const { RowTable } = loadAddon()
  const table = new RowTable()
  const put = Uint8Array.of(0x93, 1, 0xa1, 0x6b, 0xc4, 1, 0)
  const apply = (changes: Record<number, unknown>) => (): boolean => {
    const valid = [put, Uint32Array.of(0, 7), Float64Array.of(1), new Uint8Array(20)]
    const rest = [new Float64Array(2), new Uint8Array(64), Float64Array.of(0, 1, 0, 0, 0)]
    const given = Object.assign([...valid, ...rest], changes)
    return table.applyPlain(...(given as unknown as Parameters<typeof table.applyPlain>))
  }
  const calls = [
    () => new RowTable({} as never),
    () => table.get('k', new Uint8Array(7)),
    () => table.put(1 as never, put, 1),
    () => table.put('k'.repeat(70_000), put, 1),
    () => table.put('k', put, NaN),
    () => table.page('', 5 as never, 1, 1),
    apply({ 0: 'text' }),
    apply({ 1: Uint32Array.of(0, 8) }),
    apply({ 1: Uint32Array.of(7, 0) }),
    apply({ 1: Uint32Array.of(0) }),
    apply({ 2: Float64Array.of(-1) }),
    apply({ 3: new Uint8Array(19) }),
    apply({ 4: new Float64Array(1) }),
    apply({ 4: Float64Array.of(1e9, 0) }),
    apply({ 6: Float64Array.of(0, 2, 0, 0, 0) }),
    apply({ 6: Float64Array.of(0, 1, 65, 0, 0) }),
    apply({ 6: Float64Array.of(0, 1) }),
  ]

  for (const [at, call] of calls.entries())
    t.throws(call, { code: 'ERR_INVALID_ARGUMENT' }, `${at}`)

  t.is(table.count(), 0)
  t.false(apply({})())
  t.is(table.count(), 1)
})
