import test from 'ava'

import { keepResult } from '../../src/apply/kept-result.js'

test('stored results keep no dead payloads alive', (t) => {
  const kept = Array.from({ length: 1000 }, (_, count) => {
    const payload = Buffer.from('x'.repeat(16_000) + String(count))
    return [keepResult(payload.subarray(16_000)), keepResult({ id: payload.subarray(16_000) })]
  }) as [Buffer, { id: Buffer }][]

  const memories = new Set(kept.flatMap(([bytes, { id }]) => [bytes.buffer, id.buffer]))
  t.true([...memories].reduce((sum, { byteLength }) => sum + byteLength, 0) <= 16 * 1024)
  t.true(
    kept.every(([bytes, { id }], count) => bytes.toString() === `${count}` && id.equals(bytes)),
  )
})

test('a stored result has the bytes and the class of the original, at any size', (t) => {
  for (const length of [0, 1, 4096, 4097, 8192, 70_000]) {
    for (const original of [Buffer.alloc(length, 7), new Uint8Array(length).fill(7)]) {
      const kept = keepResult(original)
      t.deepEqual(kept, original)
      original.fill(0)
      t.true((kept as Uint8Array).every((byte) => byte === 7))
    }
  }
})
