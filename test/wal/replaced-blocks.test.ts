// Valid bytes in the wrong place: a lost or misdirected write, or a file that somebody copied over a segment of an open log.
import { copyFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { asIndex } from '../../src/base/ids.js'
import { createKeyFile, DurableLog, KeyRing, type OpenLogOptions } from '../../src/log.js'
import { openReplicaLog } from '../../src/wal/native-replica-log.js'
import { collect } from '../support/collect.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const sizes = { segmentBytes: 128 * 1024, ledgerBytesMax: 64 * 1024 }
const corrupt = { code: 'ERR_LOG_CORRUPT' }
/** The size of a segment's header, and of a block with one small entry. */
const pageBytes = 4096

const segmentOf = (directory: string, number: number): string =>
  join(directory, 'wal', `segment-${String(number).padStart(10, '0')}.log`)

function newKeys(t: ExecutionContext): KeyRing {
  const file = join(temporaryDirectory(t), 'keys.json')
  createKeyFile(file)
  return KeyRing.fromFile(file)
}

async function open(t: ExecutionContext, options: OpenLogOptions): Promise<DurableLog> {
  const { log } = await DurableLog.open({ ...sizes, ...options })
  t.teardown(() => log.close())
  return log
}

async function fill(log: DurableLog, text: string, count: number): Promise<void> {
  for (let done = 0; done < count; done++) await log.append(Buffer.alloc(100, text))
}

/** The scrub comes last, because it quarantines the log. */
async function assertRefused(
  t: ExecutionContext,
  log: DurableLog,
  { index, segment }: { readonly index: number; readonly segment: number },
): Promise<void> {
  const range = { from: index, to: index }
  await t.throwsAsync(collect(log.read(range)), corrupt)
  await t.throwsAsync(collect(log.readBatches({ ...range, queued: true })), corrupt)
  await t.throwsAsync(log.prove(index), corrupt)
  await t.throwsAsync(log.merkleRoot(segment), corrupt)
  await t.throwsAsync(log.scrub(), corrupt)
}

const forms: Record<string, (t: ExecutionContext) => Partial<OpenLogOptions>> = {
  'a plain log': () => ({}),
  'a log in JSON': () => ({ encoding: 'json' }),
  'a log with keys': (t) => ({ keys: newKeys(t) }),
}

for (const [form, optionsOf] of Object.entries(forms)) {
  for (const isReopened of [false, true]) {
    test(`${form}${isReopened ? ', reopened,' : ''} refuses a truncated block in the place of its replacement`, async (t) => {
      const options = { directory: temporaryDirectory(t), ...optionsOf(t) }
      let log = await open(t, options)
      await log.append(Buffer.from('pay ann'))
      await log.write({ truncateFrom: 1, entries: [{ payload: Buffer.from('pay bob') }] })
      await log.truncateSuffix({ from: 1 })
      await log.write({ truncateFrom: 1, entries: [{ payload: Buffer.from('pay eve') }] })
      if (isReopened) {
        await log.close()
        log = await open(t, options)
      }

      const bytes = readFileSync(segmentOf(options.directory, 1))
      bytes.copy(bytes, 4 * pageBytes, 2 * pageBytes, 3 * pageBytes)
      writeFileSync(segmentOf(options.directory, 1), bytes, { flag: 'r+' })

      await assertRefused(t, log, { index: 1, segment: 1 })
    })
  }

  for (const [state, count] of [['open', 3] as const, ['sealed', 40] as const]) {
    test(`${form} refuses another log's ${state} segment`, async (t) => {
      const [own, other] = [temporaryDirectory(t), temporaryDirectory(t)]
      const options = optionsOf(t)
      const log = await open(t, { directory: own, ...options })
      await fill(log, 'a', count)
      await fill(await open(t, { directory: other, ...options }), 'b', count)

      copyFileSync(segmentOf(other, 1), segmentOf(own, 1))

      await assertRefused(t, log, { index: 2, segment: 1 })
    })
  }

  test(`${form} refuses the segment of a copy of itself that has continued differently`, async (t) => {
    const [own, copy] = [temporaryDirectory(t), temporaryDirectory(t)]
    const options = optionsOf(t)
    const original = await open(t, { directory: own, ...options })
    await fill(original, 'a', 2)
    await original.close()
    cpSync(own, copy, { recursive: true })
    const log = await open(t, { directory: own, ...options })
    await fill(log, 'b', 1)
    await fill(await open(t, { directory: copy, ...options }), 'c', 1)

    copyFileSync(segmentOf(copy, 1), segmentOf(own, 1))

    t.is((await collect(log.read({ to: 2 }))).length, 2)
    await assertRefused(t, log, { index: 3, segment: 1 })
  })
}

test('a segment that was written under other keys is damage, not a wrong key', async (t) => {
  const [own, other] = [temporaryDirectory(t), temporaryDirectory(t)]
  const log = await open(t, { directory: own, keys: newKeys(t) })
  await fill(log, 'a', 3)
  await fill(await open(t, { directory: other, keys: newKeys(t) }), 'b', 3)

  copyFileSync(segmentOf(other, 1), segmentOf(own, 1))

  await assertRefused(t, log, { index: 2, segment: 1 })
})

test("a log refuses another log's large block, which it reads in chunks", async (t) => {
  const [own, other] = [temporaryDirectory(t), temporaryDirectory(t)]
  const batch = (text: string): Buffer[] =>
    Array.from({ length: 100 }, () => Buffer.alloc(1000, text))
  const log = await open(t, { directory: own })
  await log.appendBatch(batch('a'))
  await (await open(t, { directory: other })).appendBatch(batch('b'))

  copyFileSync(segmentOf(other, 1), segmentOf(own, 1))

  await assertRefused(t, log, { index: 50, segment: 1 })
})

test('a log refuses an earlier segment of its own, as a recycled file holds it', async (t) => {
  const directory = temporaryDirectory(t)
  const log = await open(t, { directory })
  await fill(log, 'a', 40)
  const earlier = readFileSync(segmentOf(directory, 1))
  await log.truncatePrefix({ before: 40 })
  await fill(log, 'b', 40)
  const { segment } = await log.prove(80)

  writeFileSync(segmentOf(directory, segment), earlier, { flag: 'r+' })

  await assertRefused(t, log, { index: 80, segment })
})

test("the log of a leader gives a follower no entries of another log's segment", async (t) => {
  const [own, other] = [temporaryDirectory(t), temporaryDirectory(t)]
  for (const [directory, text] of [[own, 'a'] as const, [other, 'b'] as const]) {
    const log = await open(t, { directory })
    await fill(log, text, 3)
    await log.close()
  }
  const leader = await openReplicaLog({ directory: own, ...sizes })
  t.teardown(() => leader.close())

  copyFileSync(segmentOf(other, 1), segmentOf(own, 1))

  await t.throwsAsync(leader.read(asIndex(1), asIndex(3), 1024 * 1024), corrupt)
})
