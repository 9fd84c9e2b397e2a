import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'

import { isLent, lend } from '../../src/os/lent-bytes.js'
import { FrameReader } from '../../src/transport/wire/frame-reader.js'
import { FrameWriter } from '../../src/transport/wire/frame-writer.js'

const intact = Buffer.alloc(100_000, 7)

/** Writes a lent block into a socket that is slow to take it. */
async function writeSlowly(): Promise<{ block: Buffer; written: (error?: Error) => void }> {
  let written: ((error?: Error) => void) | undefined
  const writer = new FrameWriter({
    writableLength: 0,
    write: (_, callback) => ((written ??= callback), false),
    cork: () => undefined,
    uncork: () => undefined,
  })
  const block = lend(intact.length).fill(7)
  writer.frame(block)
  await nextTurn()
  await nextTurn()
  return { block, written: (error) => written?.(error) }
}

test('a lent block is held until the socket has written it', async (t) => {
  const { block, written } = await writeSlowly()
  t.true(block.equals(intact))

  written()
  await nextTurn()

  t.throws(() => isLent(block), { message: /invariant B3/ })
})

test('a lent block whose write has failed is never used again', async (t) => {
  const { block, written } = await writeSlowly()

  written(new Error('reset'))
  await nextTurn()

  t.false(isLent(block))
  t.true(block.equals(intact))
})

test('a block that was returned is not sent', async (t) => {
  const sink = { writableLength: 0, write: () => true, cork: () => 0, uncork: () => 0 }
  const blocks = [lend(20), lend(100_000)]
  await nextTurn()

  for (const block of blocks)
    t.throws(() => new FrameWriter(sink).frame(block), { message: /invariant B3/ })
})

test('a reader holds lent chunks through a pause, and surrenders the bodies that are not borrowed', async (t) => {
  const frameOf = (type: number): Buffer => Buffer.of(20, 0, 0, 0, ...Buffer.alloc(20, type))
  const stream = Buffer.concat([1, 2, 1, 2].map(frameOf))
  const [copies, kept] = [[] as Buffer[], [] as Buffer[]]
  const reader = new FrameReader(1024, (body) => {
    copies.push(Buffer.from(body))
    if (body[0] === 2) kept.push(body)
  })
  reader.borrows = (type) => type === 1

  reader.pause()
  for (const part of [stream.subarray(0, 58), stream.subarray(58, 82), stream.subarray(82)])
    reader.push(lend(part.length).fill(part))
  await nextTurn()
  reader.resume()
  await nextTurn()

  t.deepEqual(
    copies,
    [1, 2, 1, 2].map((type) => Buffer.alloc(20, type)),
  )
  t.deepEqual(kept, [Buffer.alloc(20, 2), Buffer.alloc(20, 2)])
})
