import test from 'ava'

import { ApplyPace } from '../../src/replica/loop/apply-pace.js'

const kibibyte = 1024
const bytesMax = 4096 * kibibyte

function applyRounds(pace: ApplyPace, count: number, msPerKibibyte: number): void {
  for (let round = 0; round < count; round++)
    pace.noteBatch(pace.roundBytes, (pace.roundBytes / kibibyte) * msPerKibibyte)
}

test('one slow round shrinks the next to 20 ms, and quick ones grow to the limit', (t) => {
  const pace = new ApplyPace(bytesMax)

  applyRounds(pace, 1, 0.5)
  t.is(pace.roundBytes, 40 * kibibyte)

  applyRounds(pace, 7, 0)
  t.is(pace.roundBytes, bytesMax)
})

test('small quick batches leave the size of a round as it is', (t) => {
  const pace = new ApplyPace(bytesMax)
  const before = pace.roundBytes

  for (const durationMs of [0, 1, 19]) pace.noteBatch(100, durationMs)

  t.is(pace.roundBytes, before)
})

test('a round has at least 16 KiB, unless the configured limit is lower', (t) => {
  const paces = [new ApplyPace(bytesMax), new ApplyPace(4 * kibibyte)]

  for (const pace of paces) applyRounds(pace, 3, 1_000)

  t.deepEqual(
    paces.map(({ roundBytes }) => roundBytes / kibibyte),
    [16, 4],
  )
})
