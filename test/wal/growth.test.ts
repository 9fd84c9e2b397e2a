import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'

import { DurableLog, salvageDirectory } from '../../src/log.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const KiB = 1024

const sizesOf = (directory: string, names: RegExp): number[] =>
  readdirSync(join(directory, 'wal'))
    .filter((name) => names.test(name) && !name.endsWith('.idx'))
    .sort()
    .map((name) => statSync(join(directory, 'wal', name)).size / KiB)

async function append(directory: string, sizes: readonly number[]): Promise<void> {
  const { log } = await DurableLog.open({ directory, startSmall: true, segmentBytes: 2048 * KiB })
  for (const size of sizes) await log.append(Buffer.alloc(size * KiB, 'x'))
  await log.close()
}

test('a log that starts small takes less than 1 MiB, and its segments double over restarts up to their full size', async (t) => {
  const directory = temporaryDirectory(t)
  await append(directory, [1])
  t.true(sizesOf(directory, /./).reduce((sum, size) => sum + size) < 1024)

  for (let life = 0; life < 5; life++) await append(directory, [200, 200, 200, 200])

  // A size repeats if the log was closed before its thread had prepared the next segment.
  const sizes = sizesOf(directory, /^segment/)
  const steps = sizes.filter((size, position) => size !== sizes[position - 1])
  t.deepEqual(steps, [256, 512, 1024, 2048])
})

test('a long entry gets a segment that holds it, in a salvaged log too', async (t) => {
  const [directory, copy] = [temporaryDirectory(t), temporaryDirectory(t)]
  await append(directory, [1500, 1])

  await salvageDirectory(directory, copy)

  t.deepEqual(sizesOf(directory, /^segment/), [256, 2048])
  for (const each of [directory, copy]) {
    const { log } = await DurableLog.open({ directory: each })
    t.is(Number(log.stats().lastIndex), 2)
    await log.close()
  }
})
