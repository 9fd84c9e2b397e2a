import { setImmediate as nextTurn } from 'node:timers/promises'

import test from 'ava'

import {
  adopt,
  assertOwned,
  drop,
  hold,
  isLent,
  lend,
  lendJoined,
  overwrittenByte,
  partOf,
  surrender,
} from '../../src/os/lent-bytes.js'
import { spareBytes, spareBytesMax, trimSpares } from '../../src/os/spare-buffers.js'

const isAll = (bytes: Uint8Array, value: number): boolean =>
  bytes.length > 0 && bytes.every((byte) => byte === value)

const stale = { message: /invariant B3/ }

test.serial('tests lend a few bytes, which are overwritten after the microtasks', async (t) => {
  const bytes = lend(16).fill(1)
  for (let count = 0; count < 100; count++) await Promise.resolve()
  t.true(isAll(bytes, 1))

  await nextTurn()

  t.true(isAll(bytes, overwrittenByte))
})

test.serial('a tick that precedes the return of other bytes keeps its own', async (t) => {
  const seen = await new Promise<boolean>((resolve) => {
    const lendInTick = (): void => {
      const bytes = lend(16).fill(1)
      queueMicrotask(() => resolve(isAll(bytes, 1)))
    }
    queueMicrotask(() => process.nextTick(lendInTick))
    lend(16)
  })

  t.true(seen)
})

test.serial('bytes stay until their last hold is dropped, also through a part', async (t) => {
  const bytes = lend(100).fill(1)
  const part = partOf(bytes, 10, 20)
  hold(bytes)
  hold(part)
  await nextTurn()
  drop(bytes)
  await nextTurn()
  drop(part)
  t.true(isAll(bytes, 1))
  t.throws(() => drop(part), { message: /invariant B4/ })

  await nextTurn()

  t.true(isAll(bytes, overwrittenByte))
})

test.serial('surrendered bytes are never used again', async (t) => {
  const bytes = lend(100).fill(1)
  hold(bytes)
  surrender(bytes.subarray(50))
  drop(bytes)

  await nextTurn()

  t.not(lend(100).fill(2).buffer, bytes.buffer)
  t.true(isAll(bytes, 1))
  t.false(isLent(bytes))
})

test.serial('a stale view is refused, although its memory is lent again', async (t) => {
  const bytes = lend(5_000)
  const part = partOf(bytes, 10, 20)
  await nextTurn()
  t.throws(() => assertOwned(bytes.subarray(1)), stale)

  const next = lend(5_100)

  t.is(next.buffer, bytes.buffer)
  t.true(isLent(next))
  for (const use of [assertOwned, hold, drop, surrender]) t.throws(() => use(part), stale)
  t.throws(() => lendJoined([bytes]), stale)
})

test.serial('an adopted buffer is freed, unless it shares its memory', async (t) => {
  const [own, shared] = [Buffer.alloc(100, 1), Buffer.alloc(200, 1).subarray(100)]
  adopt(own)
  adopt(shared)

  await nextTurn()

  t.is(own.length, 0)
  t.true(isAll(shared, 1))
})

test.serial('a spare whose memory was transferred is not lent', async (t) => {
  const { buffer } = lend(7_000)
  await nextTurn()
  structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })

  t.is(lend(7_000).length, 7_000)
})

test.serial('spares are bounded, and go when they are not needed', async (t) => {
  const mebibyte = 1024 * 1024
  const held: Buffer[] = []
  for (let count = 0; count < 60; count++) {
    held.push(lend(mebibyte))
    hold(held[count] as Buffer)
    await nextTurn()
  }
  held.forEach(drop)
  await nextTurn()
  t.true(spareBytes() > spareBytesMax - mebibyte && spareBytes() <= spareBytesMax)

  trimSpares()
  lend(mebibyte)
  await nextTurn()
  trimSpares()
  t.true(spareBytes() <= mebibyte)
  trimSpares()

  t.is(spareBytes(), 0)
})

test.serial('a loop that never yields gets ordinary memory in the end', async (t) => {
  await nextTurn()

  const areLent = Array.from({ length: 60 }, () => isLent(lend(1024 * 1024)))

  t.deepEqual([areLent[0], areLent.at(-1)], [true, false])
})
