import test from 'ava'

import { packShortList, unpackShortList } from '../../src/machine/codec/short-lists.js'
import { decodePlain, encodePlain } from '../../src/transport/wire/control-codec.js'

const edges = [5, 7, 8, 15, 16, 31, 32, 53].flatMap((bits) =>
  [-1, 0, 1].flatMap((step) => [2 ** bits + step, -(2 ** bits) + step]),
)
const items = [
  ...[
    null,
    true,
    false,
    0,
    0.5,
    NaN,
    -Infinity,
    [8, 127],
    [2, '-ff'],
    [2, 'f'.repeat(31)],
    ...edges,
  ],
  ...[0, 13, 31, 32, 255].flatMap((length) => ['x'.repeat(length), Buffer.alloc(length, 200)]),
]

test('a short list has the bytes that msgpackr gives it, and reads back', (t) => {
  for (const list of [
    [],
    items,
    items.slice(0, 15),
    items.slice(0, 16),
    ...items.map((item) => [item]),
  ]) {
    const bytes = encodePlain(list)
    t.deepEqual(packShortList(list, 0), bytes)
    t.deepEqual(unpackShortList(bytes, 0), list)
  }
})

test('whatever it reads from changed bytes, msgpackr reads too', (t) => {
  const original = encodePlain([[8, 2], [2, 'ff'], -300, 'a', 1.5, Buffer.of(1), 70_000])
  for (let at = 0; at < original.length; at++) {
    t.is(unpackShortList(original, 0, at), null)
    for (let byte = 0; byte < 256; byte++) {
      const bytes = Buffer.from(original).fill(byte, at, at + 1)
      const list = unpackShortList(bytes, 0)
      if (list !== null) t.is(JSON.stringify(list), JSON.stringify(decodePlain(bytes)))
    }
  }
})

test('short strings read back after many others of the same length', (t) => {
  const texts = Array.from({ length: 3_000 }, (_, at) => `k${at % 1_500}`)
  t.deepEqual(
    texts.map((text) => unpackShortList(encodePlain([text]), 0)![0]),
    texts,
  )
})
