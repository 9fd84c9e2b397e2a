import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { asIndex, asTerm } from '../../src/base/ids.js'
import type { ClustorError } from '../../src/log.js'
import { DurableLog, type OpenLogOptions } from '../../src/log.js'
import { entryKinds } from '../../src/raft/entry-range.js'
import { openReplicaLog } from '../../src/wal/native-replica-log.js'
import { mountingTest } from '../support/mounting.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const options = {
  segmentBytes: 256 * 1024,
  ledgerBytesMax: 64 * 1024,
  durability: 'group',
  unsafeFileSystem: true,
} as const

/** A file system of 2 MiB of its own; native/test fills a disk everywhere. */
function smallDisk(t: ExecutionContext): string {
  const directory = join(temporaryDirectory(t), 'disk')
  mkdirSync(directory)
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', directory])
  t.is(mounted.status, 0)
  t.teardown(() => {
    spawnSync('umount', ['--lazy', directory])
  })
  return directory
}

async function texts(log: DurableLog): Promise<string[]> {
  const found: string[] = []
  for await (const { payload } of log.read()) found.push(Buffer.from(payload).toString().trim())
  return found
}

mountingTest(
  'W13: a full disk refuses appends by code, and they go on when space returns',
  async (t) => {
    const disk = smallDisk(t)
    writeFileSync(join(disk, 'filler'), Buffer.alloc(1024 * 1024))
    const { log } = await DurableLog.open({ directory: join(disk, 'log'), ...options })
    t.teardown(() => log.close())
    const payload = (text: string): Buffer => Buffer.alloc(20_000, text.padEnd(16))
    const stored: string[] = []
    let failure: ClustorError | null = null

    for (let round = 0; failure === null && round < 100; round++) {
      const burst = Array.from({ length: 4 }, (_, position) => `${round}/${position}`)
      const outcomes = await Promise.allSettled(burst.map((text) => log.append(payload(text))))
      for (const [position, outcome] of outcomes.entries()) {
        if (outcome.status === 'fulfilled') stored.push(burst[position] ?? '')
        else failure = outcome.reason as ClustorError
      }
    }
    const readable = await texts(log)
    rmSync(join(disk, 'filler'))
    const { index } = await log.append(payload('after'))

    t.like(failure, { code: 'ERR_DISK_FULL', retryable: true, outcome: 'not-applied' })
    t.is(readable.length, stored.length)
    t.is(index, stored.length + 1)
    t.true(log.stats().shortages > 0)
    t.is(log.stats().poisoned, null)
    await log.close()
    const { log: reopened } = await DurableLog.open({ directory: join(disk, 'log'), ...options })
    t.teardown(() => reopened.close())
    const found = (await texts(reopened)).map((text) => text.slice(0, 16).trim())
    t.deepEqual(found, [...stored, 'after'])
  },
)

mountingTest('W13: after a full disk the log of a replica ends where it is durable', async (t) => {
  const disk = smallDisk(t)
  writeFileSync(join(disk, 'filler'), Buffer.alloc(1024 * 1024))
  const log = await openReplicaLog({ directory: join(disk, 'log'), ...options })
  t.teardown(() => log.close())
  const persist = (index: number): Promise<string> =>
    new Promise((resolve) => {
      const payloads = [Buffer.alloc(20_000)]
      const frames = log.encode(asTerm(1), asIndex(index), entryKinds.normal, payloads)
      log.persist({ frames }, (error) => resolve(error?.code ?? 'durable'))
    })

  const outcomes = await Promise.all(
    Array.from({ length: 100 }, (_, position) => persist(position + 1)),
  )
  const durable = outcomes.filter((outcome) => outcome === 'durable').length
  const { lastIndex, durableIndex } = log.status()
  rmSync(join(disk, 'filler'))
  const again = await persist(durable + 1)

  t.true(durable > 0 && durable < 100)
  t.deepEqual(new Set(outcomes.slice(durable)), new Set(['ERR_DISK_FULL']))
  t.deepEqual([Number(lastIndex), Number(durableIndex)], [durable, durable])
  t.is(
    log.cached(asIndex(durable + 1), asIndex(durable + 1), 1e6)?.range.firstIndex,
    asIndex(durable + 1),
  )
  t.is(again, 'durable')
})

mountingTest('W13: opening on a full disk is refused by code', async (t) => {
  const disk = smallDisk(t)
  writeFileSync(join(disk, 'filler'), Buffer.alloc(1920 * 1024))

  await t.throwsAsync(DurableLog.open({ directory: join(disk, 'log'), ...options }), {
    code: 'ERR_DISK_FULL',
  })
  rmSync(join(disk, 'filler'))

  const { log } = await DurableLog.open({ directory: join(disk, 'log'), ...options })
  t.deepEqual(await log.append(Buffer.from('a')), { index: 1 })
  await log.close()
})

mountingTest(
  'a full disk: appendSync throws the shortage, and goes on when space returns',
  async (t) => {
    const disk = smallDisk(t)
    writeFileSync(join(disk, 'filler'), Buffer.alloc(1024 * 1024))
    const { log } = await DurableLog.open({ directory: join(disk, 'log'), ...options })
    t.teardown(() => log.close())
    const stored: string[] = []
    const fill = (): void => {
      for (let entry = 0; entry < 200; entry++) {
        log.appendSync(Buffer.alloc(20_000, String(entry).padEnd(16)))
        stored.push(String(entry))
      }
    }

    t.throws(fill, { code: 'ERR_DISK_FULL' })
    const waiting = log.append(Buffer.alloc(20_000))
    t.throws(() => log.appendSync(Buffer.alloc(20_000)), { code: 'ERR_DISK_FULL' })
    await t.throwsAsync(waiting, { code: 'ERR_DISK_FULL' })
    rmSync(join(disk, 'filler'))

    t.is(log.appendSync(Buffer.from('behind')).index, stored.length + 1)
    t.deepEqual(await texts(log).then((found) => found.map((text) => text.trim().split(' ')[0])), [
      ...stored,
      'behind',
    ])
  },
)

async function openSmall(
  t: ExecutionContext,
  disk: string,
  more: Partial<OpenLogOptions> = {},
): Promise<DurableLog> {
  const directory = join(disk, 'log')
  const { log } = await DurableLog.open({
    directory,
    ...options,
    headroomBytes: 64 * 1024,
    ...more,
  })
  t.teardown(() => log.close())
  return log
}

async function repeatUntilFull(t: ExecutionContext, write: () => Promise<unknown>): Promise<void> {
  const repeat = async (): Promise<void> => {
    for (let round = 0; round < 5_000; round++) await write()
  }
  await t.throwsAsync(repeat, { code: 'ERR_DISK_FULL' })
}

function takeFreeSpace(t: ExecutionContext, disk: string): void {
  t.throws(() => writeFileSync(join(disk, 'filler'), Buffer.alloc(2 << 20)), { code: 'ENOSPC' })
}

const offset = Buffer.from('4711')

/** Two calls fill a segment. The term of each entry is its index. */
const appendLarge = (log: DurableLog): Promise<unknown> =>
  log.append(Buffer.alloc(100_000), { term: log.nextIndex })

/** Leaves no room for any block. The headroom is replaced in the background, so only a failure right after an open is final. */
async function openExhausted(t: ExecutionContext, disk: string): Promise<DurableLog> {
  let log = await openSmall(t, disk)
  const storeValue = (): Promise<unknown> => log.write({ values: { offset } })
  await storeValue()
  await repeatUntilFull(t, () => appendLarge(log))
  do {
    await repeatUntilFull(t, storeValue)
    await log.close()
    log = await openSmall(t, disk)
  } while (
    await storeValue().then(
      () => true,
      () => false,
    )
  )
  return log
}

mountingTest('a truncation frees a log whose values have used up the headroom', async (t) => {
  const disk = smallDisk(t)
  const log = await openExhausted(t, disk)

  await t.throwsAsync(log.truncatePrefix({ before: 2 }), { code: 'ERR_DISK_FULL' })
  await log.truncatePrefix({ before: 6 })
  await appendLarge(log)

  await log.close()
  const reopened = await openSmall(t, disk)
  t.deepEqual([reopened.firstIndex, reopened.previousTerm], [6, 5])
  t.deepEqual(reopened.values.get('offset'), offset)
})

mountingTest('the previous term survives when segments go without a metadata record', async (t) => {
  const disk = smallDisk(t)
  await (await openExhausted(t, disk)).close()
  const log = await openSmall(t, disk)

  // Entry 5 begins a segment, so no block follows the removal: the files are as after a crash.
  await log.truncatePrefix({ before: 5 })

  t.deepEqual([log.firstIndex, log.previousTerm, log.stats().segmentSyncs], [5, 4, 0])
  await log.close()
  const reopened = await openSmall(t, disk)
  t.deepEqual([reopened.firstIndex, reopened.previousTerm], [5, 4])
  t.deepEqual(reopened.values.get('offset'), offset)
})

mountingTest('values leave room in the ledger for a truncation', async (t) => {
  const disk = smallDisk(t)
  // The headroom holds more blocks than the ledger holds records.
  const log = await openSmall(t, disk, { headroomBytes: 1024 * 1024, blockAlignmentBytes: 512 })
  await log.write({ values: { offset } })
  await repeatUntilFull(t, () => appendLarge(log))
  takeFreeSpace(t, disk)
  await repeatUntilFull(t, () => log.write({ values: { offset } }))

  await log.truncatePrefix({ before: 3 })

  t.deepEqual([log.firstIndex, log.previousTerm], [3, 2])
})

mountingTest('a reset works on a disk without a free byte', async (t) => {
  const disk = smallDisk(t)
  const log = await openSmall(t, disk)
  await repeatUntilFull(t, () => appendLarge(log))
  takeFreeSpace(t, disk)

  await log.reset({ startIndex: 1000 })
  await log.append(Buffer.from('after'))

  await log.close()
  const reopened = await openSmall(t, disk)
  t.deepEqual([reopened.firstIndex, await texts(reopened)], [1000, ['after']])
})

mountingTest('votes and a truncation go on when the ledger is full', async (t) => {
  const disk = smallDisk(t)
  // The tail holds more blocks than the ledger holds records.
  const log = await openSmall(t, disk, { blockAlignmentBytes: 512, ledgerCodec: 'json' })
  for (let count = 0; count < 4; count++) await appendLarge(log)
  await log.append(Buffer.alloc(60_000), { term: 5 })
  takeFreeSpace(t, disk)

  for (let term = 6; term < 350; term++) await log.saveHardState({ term })
  await log.truncatePrefix({ before: 3 })

  t.is(log.firstIndex, 3)
})

mountingTest('the first value needs a free block, and its error says what works', async (t) => {
  const disk = smallDisk(t)
  const log = await openSmall(t, disk)
  await repeatUntilFull(t, () => appendLarge(log))
  takeFreeSpace(t, disk)
  const refusal = { code: 'ERR_DISK_FULL', message: /first use.*truncatePrefix without exact/ }

  await t.throwsAsync(log.write({ values: { offset } }), refusal)
  await t.throwsAsync(log.truncatePrefix({ before: 6, exact: true }), refusal)

  t.is(log.firstIndex, 1)
  await log.saveHardState({ term: 99 })
  await log.truncatePrefix({ before: 3 })
  rmSync(join(disk, 'filler'))
  await log.truncatePrefix({ before: 6, exact: true })
  t.is(log.previousTerm, 5)
})

mountingTest(
  'merged writes on a full disk store what they acknowledge, and nothing else',
  async (t) => {
    const disk = smallDisk(t)
    const directory = join(disk, 'log')
    writeFileSync(join(disk, 'filler'), Buffer.alloc(1024 * 1024))
    const { log } = await DurableLog.open({ directory, ...options })
    t.teardown(() => log.close())
    const write = (text: string): Promise<unknown> =>
      log.write({
        entries: [{ payload: Buffer.from(text.padEnd(2000)) }],
        values: { last: Buffer.from(text.padEnd(12_000)) },
      })

    const outcomes = await Promise.allSettled(
      Array.from({ length: 1000 }, (_, at) => write(`${at}`)),
    )

    const stored = outcomes.flatMap(({ status }, at) => (status === 'fulfilled' ? `${at}` : []))
    const codes = outcomes.flatMap((each) =>
      each.status === 'rejected' ? (each.reason as ClustorError).code : [],
    )
    t.deepEqual([...new Set(codes)], ['ERR_DISK_FULL'])
    t.is(log.values.get('last')?.toString().trim(), `${stored.length - 1}`)
    rmSync(join(disk, 'filler'))
    await write('after')
    t.deepEqual(await texts(log), [...stored, 'after'])
  },
)
