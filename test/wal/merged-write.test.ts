import { rmSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { DurableLog, type OpenLogOptions, type TermEntry } from '../../src/log.js'
import { collect } from '../support/collect.js'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const sizes = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024, appendQueueBytesMax: 1 << 20 }
const offsetOf = (count: number): Buffer => Buffer.from(String(count).padEnd(12_000))

async function open(t: ExecutionContext, options: OpenLogOptions): Promise<DurableLog> {
  const { log } = await DurableLog.open({ ...sizes, ...options })
  t.teardown(() => log.close())
  return log
}

/** Queues so many values that the following writes of this turn are merged. */
const startMerging = (log: DurableLog): Promise<unknown>[] =>
  Array.from({ length: 100 }, (_, count) => log.write({ values: { offset: offsetOf(count) } }))

const entriesOf = async (log: DurableLog): Promise<TermEntry[]> =>
  (await collect(log.readBatches())).flat()

for (const pattern of ['values', 'entries with values', 'appends between values']) {
  test(`unawaited writes of ${pattern} keep few of the values in memory`, async (t) => {
    const program = new URL('fixtures/queue-values.js', import.meta.url)

    const { stdout } = await runFixture(program, [temporaryDirectory(t), pattern], {
      nodeFlags: ['--expose-gc'],
    })

    const { keptMiB, submitted, stored } = JSON.parse(stdout) as Record<string, number>
    t.is(stored, 4999)
    t.true(Number(keptMiB) < 8, `${keptMiB} of 76 MiB were kept`)
    t.true(Number(submitted) < 200, `${submitted} writes reached the addon`)
  })
}

for (const form of [{}, { encoding: 'json', merkleLeaves: true }] as const) {
  test(`merged calls have the results of single ones, in ${JSON.stringify(form)}`, async (t) => {
    const results: unknown[] = []
    const syncs: number[] = []
    for (const isAwaited of [true, false]) {
      const options = { directory: temporaryDirectory(t), ...form }
      const log = await open(t, options)
      const calls = startMerging(log)
      const payload = Buffer.alloc(700)
      const steps = [
        (count: number) => log.write({ values: { offset: offsetOf(count) } }),
        () => log.append(payload),
        (term: number) => log.appendBatch([payload, payload], { term }),
        (count: number) =>
          log.write({ entries: [{ payload, type: 3 }], values: { [count % 5]: payload } }),
        () => log.truncateSuffix({ from: log.nextIndex - 1 }),
        (term: number) => log.saveHardState({ term, vote: 1 }),
        () => log.truncatePrefix({ before: Math.max(1, log.nextIndex - 90), exact: true }),
        (count: number) => log.truncateSuffix({ from: log.nextIndex - (count % 3 === 0 ? 3 : 0) }),
      ]
      for (let count = 1; count <= 400; count++) {
        payload.fill(count)
        calls.push(steps[(count - 1) % steps.length]!(count))
        if (isAwaited) await calls.at(-1)
      }
      const answers = await Promise.all(calls)
      syncs.push(log.stats().segmentSyncs)
      await log.close()
      const reopened = await open(t, options)
      const { firstIndex, previousTerm, hardState, values } = reopened
      results.push([
        answers,
        firstIndex,
        previousTerm,
        hardState,
        values,
        await entriesOf(reopened),
      ])
    }

    t.deepEqual(results[1], results[0])
    t.true(syncs[1]! < syncs[0]! / 2, `syncs: ${syncs.join(' and ')}`)
  })
}

const endings: Record<string, (log: DurableLog) => unknown> = {
  appendSync: (log) => log.appendSync(Buffer.from('last')),
  'appendSync with a type': (log) => log.appendSync(Buffer.from('last'), { type: 1 }),
  reset: (log) => log.reset({ startIndex: 3 }),
  close: (log) => log.close(),
}

for (const [name, end] of Object.entries(endings)) {
  test(`${name} comes after a merged write`, async (t) => {
    const directory = temporaryDirectory(t)
    const log = await open(t, { directory })
    const calls = [...startMerging(log), log.append(Buffer.from('merged'))]

    await end(log)
    await log.close()

    t.deepEqual((await Promise.all(calls)).at(-1), { index: 1 })
    const reopened = await open(t, { directory })
    t.deepEqual(reopened.values.get('offset'), offsetOf(99))
    t.is(reopened.nextIndex, name === 'close' ? 2 : 3)
  })
}

test('merged appends resolve in order, and a reader of queued entries gets them', async (t) => {
  const log = await open(t, { directory: temporaryDirectory(t) })
  const payload = Buffer.from('entry')
  const order: number[] = []
  const calls = [
    ...startMerging(log),
    log.append(payload).then(({ index }) => order.push(index)),
    log.appendBatch([payload]).then(({ firstIndex }) => order.push(firstIndex)),
    log.append(payload).then(({ index }) => order.push(index)),
  ]

  const read = await collect(log.read({ queued: true }))
  await Promise.all(calls)

  t.is(read.length, 3)
  t.deepEqual(order, [1, 2, 3])
})

test('queued values take no room from appends', async (t) => {
  const log = await open(t, { directory: temporaryDirectory(t), appendQueueBytesMax: 64 * 1024 })
  const payload = Buffer.alloc(30_000)

  const calls = [log.append(payload), ...startMerging(log), log.append(payload)]

  await t.throwsAsync(log.append(payload), { code: 'ERR_BUSY' })
  t.deepEqual((await Promise.all(calls)).at(-1), { index: 2 })
})

const posixTest = process.platform === 'win32' ? test.skip : test

posixTest('a merged write fails with the writes before it, and leaves no trace', async (t) => {
  const directory = temporaryDirectory(t)
  const log = await open(t, { directory })
  rmSync(join(directory, 'wal'), { recursive: true })

  const outcomes = await Promise.allSettled([...startMerging(log), log.append(Buffer.from('a'))])

  const codes = outcomes.map(
    (each) => each.status === 'rejected' && (each.reason as { code: string }).code,
  )
  t.deepEqual([...new Set(codes)], ['ERR_DIRECTORY_LOST'])
  t.deepEqual([log.nextIndex, log.values.size], [1, 0])
  await log.waitForRoom(Buffer.alloc(sizes.appendQueueBytesMax))
})
