import { Readable } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { runInNewContext } from 'node:vm'
import test from 'ava'

import { integerBetween, SeededRandom } from '../../src/base/random.js'
import { inactive } from '../../src/machine/metadata/machine-code.js'
import { objectStamps } from '../../src/machine/codec/object-numbers.js'
import {
  decodeContents,
  encodeContents,
  splitFormat,
} from '../../src/machine/state/state-snapshot.js'
import { packTokens, unpackTokens } from '../../src/machine/codec/tokens.js'
import { readValue } from '../../src/machine/codec/value-reader.js'
import { writeValue } from '../../src/machine/codec/value-writer.js'
import { encodePlain } from '../../src/transport/wire/control-codec.js'

const encode = (value: unknown): Buffer => Buffer.from(packTokens(writeValue([], value, 'input')))
const copy = <Value>(value: Value): Value =>
  readValue(unpackTokens(encode(value)), 0, Infinity) as Value

async function throughSnapshot<State>(state: State, numbering = objectStamps()): Promise<State> {
  const contents = { activation: inactive, nowMs: 0, keys: new Map<string, string>(), state }
  const bytes = Buffer.concat(await encodeContents(contents, numbering(), undefined))
  const chunks = [bytes.subarray(0, 3), bytes.subarray(3, 70_001), bytes.subarray(70_001)]
  const { format, rest } = await splitFormat(Readable.from(chunks))
  return (await decodeContents(format!, rest)).state as State
}

const leaves: readonly unknown[] = [
  ...[undefined, null, true, 0, -0, NaN, -Infinity, 0.1, -(2 ** 31) - 1, 2 ** 32, 2 ** 53, 5e-324],
  ...[0n, -1n, 2n ** 64n, -(7n ** 99n)],
  ...[
    '',
    'é',
    '\0',
    '\ufeffa',
    `\ufeff${'é'.repeat(99)}`,
    '😀',
    '\ud83d',
    `${'a'.repeat(99)}\udc00`,
  ],
  ...[new Date(-1), new Date(8.64e15), Buffer.from('abc'), Buffer.alloc(0)],
  ...[Uint8Array.of(1, 2, 3).subarray(1), Uint8Array.of(7).buffer],
  Object.assign(Object.create(null) as object, { a: 1 }),
  Object.assign(new Array(3), { 1: undefined }),
  JSON.parse('{"__proto__":{"admin":true},"constructor":1,"toJSON":2,"hasOwnProperty":3}'),
]

test('values that MessagePack would change come back as they were', async (t) => {
  for (const leaf of leaves)
    t.true(isDeepStrictEqual(copy(leaf), leaf), String(leaves.indexOf(leaf)))
  t.true(isDeepStrictEqual(await throughSnapshot(leaves), leaves))
  t.is(copy(new Date(NaN)).getTime(), NaN)
  t.deepEqual(Object.keys(copy({ b: 1, a: 2, 1: 3 })), ['1', 'b', 'a'])
  t.deepEqual(
    copy(runInNewContext('new Map([[1, [{ a: new Date(5) }]]])')),
    new Map([[1, [{ a: new Date(5) }]]]),
  )
})

test('random graphs keep their values, their order and their shared references', async (t) => {
  for (let seed = 1; seed <= 100; seed++) {
    const random = new SeededRandom(seed)
    const made = [...leaves]
    const pick = (): unknown => made[integerBetween(random, 0, made.length - 1)]
    const some = (): unknown[] => Array.from({ length: integerBetween(random, 0, 5) }, pick)
    const kinds = [
      some,
      () => new Set(some()),
      () => new Map(some().map((key) => [key, pick()])),
      () => Object.fromEntries(some().map((value, at) => [`k${(at * seed) % 7}`, value])),
    ]
    for (let count = 0; count < 20; count++) made.push(kinds[integerBetween(random, 0, 3)]?.())
    made.push(made)

    t.deepEqual(encode(copy(made)), encode(made), `seed ${seed}`)
    t.deepEqual(encode(await throughSnapshot(made)), encode(made), `seed ${seed}`)
  }
})

test('shared and frozen objects stay shared through repeated snapshots', async (t) => {
  const [order, frozen] = [{ id: 1 }, Object.freeze({ id: 2 })]
  const state = { byId: new Map([[1, order]]), queue: [frozen, order, frozen] }
  const numbering = objectStamps()
  await throughSnapshot(state, numbering)
  state.queue.unshift({ id: 3 })

  const restored = await throughSnapshot(state, numbering)

  t.deepEqual(restored, state)
  t.is(restored.queue[2], restored.byId.get(1))
  t.is(restored.queue[1], restored.queue[3])
  t.deepEqual(Reflect.ownKeys(order), ['id'])
})

test('a snapshot yields to the event loop within one deep or large value', async (t) => {
  let list: object | null = null
  for (let count = 0; count < 50_000; count++) list = { next: list }
  const state = { list, bytes: Buffer.alloc(3_000_000, 'abcdefg') }
  let turns = 0
  let next = setImmediate(function count() {
    turns += 1
    next = setImmediate(count)
  })

  const restored = await throughSnapshot(state)
  clearImmediate(next)

  t.true(turns > 10)
  t.true(encode(restored).equals(encode(state)))
})

test('what cannot be encoded is refused with its place', (t) => {
  class Money {
    cents = 0
  }
  class Tagged extends Map {}
  const refused: readonly (readonly [unknown, RegExp])[] = [
    [{ a: [1, new Money()] }, /^input\.a\[1\] is an instance of Money/],
    [new Map([[1, () => 1]]), /^input<value 0> is a function/],
    [new Set([Symbol('s')]), /^input<member 0> is a symbol/],
    [new Tagged(), /instance of Tagged/],
    [Object.create({ inherited: 1 }), /anonymous class/],
    [
      Object.defineProperty({}, 'total', { get: () => 1, enumerable: true }),
      /getter or setter total/,
    ],
    [{ [Symbol('s')]: 1 }, /symbol property/],
    [/a/.exec('a'), /array with the property/],
    ...[/a/, new Error('e'), new Float64Array(1), Promise.resolve(), new WeakMap()].map(
      (value) => [value, /an instance of/] as const,
    ),
  ]
  for (const [value, message] of refused) t.throws(() => encode(value), { message })
})

test('short lists have the bytes that msgpackr gives them', (t) => {
  const numbers = [0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32, -1, 0.5]
  const lengths = [0, 1, 12, 13, 16, 17, 31, 32, 255, 256, 65_535, 65_536]
  const texts = lengths.flatMap((length) => ['a'.repeat(length), `${'a'.repeat(length)}é`])

  for (const item of [null, ...numbers, ...texts]) {
    const list = ['name', item, 7]
    t.true(packTokens(list, 3).subarray(3).equals(encodePlain(list)))
    t.deepEqual(unpackTokens(encodePlain(list)), list)
    t.throws(() => unpackTokens(encodePlain(['name', item]).subarray(0, -1)))
  }
})
