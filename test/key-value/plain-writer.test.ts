import test from 'ava'
import { Packr } from 'msgpackr'

import { SeededRandom, integerBetween } from '../../src/base/random.js'
import {
  decodeCommand,
  encodeAnswer,
  encodeCommand,
  encodeQuery,
  encodeResult,
  isPlainPut,
} from '../../src/key-value/codec.js'

const packr = new Packr({ useRecords: false, moreTypes: false, variableMapSize: true })
const packed = (value: unknown): string => packr.pack(value).toString('hex')
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

const positions = [
  0,
  63,
  64,
  127,
  128,
  255,
  256,
  65_535,
  65_536,
  2 ** 31,
  2 ** 32 - 1,
  2 ** 32,
  2 ** 53 - 1,
]
const keys = [0, 1, 24, 25, 31, 32, 33, 255, 256, 340].flatMap((length) =>
  ['k', 'é', '€'].map((letter) => letter.repeat(length)),
)
const values = [0, 1, 255, 256, 65_535, 65_536].map((length) => Buffer.alloc(length, 0xe9))

test('results have the bytes that msgpackr writes, so the session tables of all versions are equal', (t) => {
  for (const previousVersion of positions) {
    for (const version of positions) {
      const bytes = encodeResult({ outcome: 'version-differs', previousVersion, version })
      t.is(hex(bytes), packed([1, previousVersion, version]))
    }
  }
})

test('commands, gets and their answers have the bytes that msgpackr writes', (t) => {
  for (const key of [...keys, 'a😀b']) {
    t.is(hex(encodeCommand({ kind: 'delete', key })), packed([2, key]))
    t.is(hex(encodeQuery({ kind: 'get', key })), packed([1, key]))
    for (const value of values) {
      t.is(hex(encodeCommand({ kind: 'put', key, value })), packed([1, key, value]))
      const row = { key, value, version: 300 }
      t.is(hex(encodeAnswer({ kind: 'get', row })), packed([1, [key, value, 300]]))
    }
  }
})

test('whatever counts as a plain put decodes as a put (seed 1)', (t) => {
  const random = new SeededRandom(1)
  const between = (low: number, high: number): number => integerBetween(random, low, high)
  let plainCount = 0

  for (let round = 0; round < 20_000; round++) {
    const put = {
      kind: 'put',
      key: 'k'.repeat(between(0, 40)),
      value: Buffer.alloc(between(0, 300)),
    } as const
    const whole = Buffer.from(encodeCommand(put))
    whole[between(0, 50)] = between(0, 255)
    const bytes = whole.subarray(0, between(0, 3) === 0 ? between(0, whole.length) : undefined)
    if (!isPlainPut(bytes)) continue
    plainCount += 1
    if (decodeCommand(bytes)?.kind !== 'put') t.fail(hex(bytes))
  }

  t.true(plainCount > 5_000, `${plainCount}`)
})
