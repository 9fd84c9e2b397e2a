import { pbkdf2 } from 'node:crypto'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { DurableLog, proveEntry, verifyProof, type LogOptions } from '../../src/log.js'
import { collect } from '../support/collect.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const small = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024, durability: 'group' } as const
const invalid = { code: 'ERR_INVALID_ARGUMENT' }
const entry = Buffer.from('x')

async function openLog(
  t: ExecutionContext,
  options: LogOptions = {},
  directory = temporaryDirectory(t),
): Promise<DurableLog> {
  const { log } = await DurableLog.open({ directory, ...small, ...options })
  t.teardown(() => log.close())
  return log
}

/** Appends an entry for each letter. */
const appendLetters = (log: DurableLog, letters: string): Promise<unknown> =>
  log.appendBatch(Array.from(letters, (letter) => Buffer.from(letter)))

const lettersOf = async (reader: ReturnType<DurableLog['read']>): Promise<string> =>
  Buffer.concat((await collect(reader)).map(({ payload }) => payload)).toString()

const outcomesOf = async (writes: Promise<unknown>[]): Promise<string[]> =>
  (await Promise.allSettled(writes)).map((write) =>
    write.status === 'fulfilled' ? 'stored' : (write.reason as { code: string }).code,
  )

test('a truncation fails only the readers that would join dropped entries to new ones', async (t) => {
  const log = await openLog(t)
  await appendLetters(log, 'abcd')
  const ahead = log.read({ from: 2, batchBytesMax: 1 })
  const behind = log.read({ batchBytesMax: 1 })
  const buffered = log.read()
  await Promise.all([ahead.next(), behind.next(), buffered.next()])

  await Promise.all([log.truncateSuffix({ from: 2 }), appendLetters(log, 'XYZ')])

  t.like(await t.throwsAsync(ahead.next()), {
    code: 'ERR_LOG_TRUNCATED',
    fields: { truncatedFrom: 2, nextIndex: 3 },
  })
  t.is(await lettersOf(behind), 'XYZ')
  t.is(await lettersOf(buffered), 'bcd')
})

for (const [cause, drop, retained] of [
  ['truncation', (log) => log.truncateSuffix({ from: 2 }), 'a'],
  ['reset', (log) => log.reset({ startIndex: 2 }), ''],
] as [string, (log: DurableLog) => Promise<void>, string][]) {
  test(`a reader starts after a ${cause} that was queued before it`, async (t) => {
    const log = await openLog(t)
    await appendLetters(log, 'abcd')

    const writes = [drop(log), appendLetters(log, 'XY')]
    const readers = [
      log.read(),
      log.read({ follow: true, to: 3 }),
      log.read({ follow: true, from: 3, to: 3 }),
    ]

    t.deepEqual(await Promise.all(readers.map(lettersOf)), [retained, `${retained}XY`, 'Y'])
    await Promise.all(writes)
  })

  test(`a delayed prefix truncation keeps the entries that follow a later ${cause}`, async (t) => {
    const log = await openLog(t)
    await appendLetters(log, 'abcd')
    // The prefix truncation waits for one of the four threads of libuv's pool.
    const busy = Array.from({ length: 4 }, () => promisify(pbkdf2)('', '', 100_000, 32, 'sha256'))

    const writes = [log.truncatePrefix({ before: 5 }), drop(log)]
    for (let count = 0; count < 3; count++) log.appendSync(Buffer.alloc(40_000))
    await Promise.all([...writes, ...busy])

    t.is((await collect(log.read({ from: 2 }))).length, 3)
  })
}

test('a following reader waits for entries until its end', async (t) => {
  const log = await openLog(t)
  const letters = lettersOf(log.read({ follow: true, to: 4 }))

  await appendLetters(log, 'ab')
  log.appendSync(entry)
  await appendLetters(log, 'de')

  t.is(await letters, 'abxd')
})

for (const [cause, code, end] of [
  ['a truncation', 'ERR_LOG_TRUNCATED', (log) => log.truncateSuffix({ from: 2 })],
  ['a reset', 'ERR_LOG_TRUNCATED', (log) => log.reset({ startIndex: 3 })],
  ['close', 'ERR_CLOSED', (log) => log.close()],
  ['its signal', 'ERR_ABORTED', (_, controller) => controller.abort()],
] as [string, string, (log: DurableLog, controller: AbortController) => unknown][]) {
  test(`${cause} ends a waiting reader`, async (t) => {
    const log = await openLog(t)
    const controller = new AbortController()
    await appendLetters(log, 'ab')
    const reader = log.read({ from: 3, follow: true, signal: controller.signal })

    const failed = t.throwsAsync(reader.next(), { code })
    await end(log, controller)

    await failed
  })
}

test('an append that names its index does not take the place of a refused one', async (t) => {
  const log = await openLog(t, { appendQueueBytesMax: 64 * 1024 })

  const outcomes = await outcomesOf(
    [40_000, 40_000, 1].map((bytes, at) =>
      log.append(Buffer.alloc(bytes), { expectedIndex: at + 1 }),
    ),
  )

  t.deepEqual(outcomes, ['stored', 'ERR_BUSY', 'ERR_INDEX_MISMATCH'])
  t.throws(() => log.appendSync(entry, { expectedIndex: 1 }), { code: 'ERR_INDEX_MISMATCH' })
  t.deepEqual(log.appendSync(entry, { expectedIndex: 2 }), { index: 2 })
})

test('a write that fails after it was queued takes back the index, term and hard state built on it', async (t) => {
  // Only the committer finds that the entry is too large as JSON. The last append is still staged then.
  const log = await openLog(t, { encoding: 'json', groupWaitMsMax: 200 })

  const outcomes = await outcomesOf([
    log.append(Buffer.alloc(55_000), { term: 5 }),
    log.saveHardState({ term: 5, commitIndex: 1 }),
    log.append(entry, { expectedIndex: 2 }),
  ])

  t.false(outcomes.includes('stored'))
  t.deepEqual(log.hardState, { term: 0, vote: 0, commitIndex: 0 })
  t.deepEqual(log.appendSync(entry, { expectedIndex: 1, term: 2 }), { index: 1 })
})

test('writers that wait for room are admitted in order and never refused', async (t) => {
  const log = await openLog(t, { appendQueueBytesMax: 64 * 1024, segmentBytes: 1024 * 1024 })

  await Promise.all(
    Array.from({ length: 40 }, async (_, at) => {
      const payload = Buffer.alloc((at * 7919) % 80_000)
      await log.waitForRoom(payload)
      await log.append(payload, { expectedIndex: at + 1 })
    }),
  )

  t.is(log.nextIndex, 41)
})

test('waiting for room ends with its signal and with the log', async (t) => {
  const log = await openLog(t, { appendQueueBytesMax: 64 * 1024 })
  const payload = Buffer.alloc(40_000)
  const controller = new AbortController()
  const outcomes = outcomesOf([
    log.append(payload),
    log.waitForRoom(payload, { signal: controller.signal }),
    log.waitForRoom([payload]),
  ])

  controller.abort()
  await log.close()

  t.deepEqual(await outcomes, ['stored', 'ERR_ABORTED', 'ERR_CLOSED'])
})

test('a hard state keeps omitted fields, and a new term clears the vote', async (t) => {
  const log = await openLog(t)

  await Promise.all([
    log.append(entry),
    log.saveHardState({ term: 2, vote: 3 }),
    log.saveHardState({ commitIndex: 1 }),
  ])
  const voted = log.hardState
  await log.saveHardState({ term: 3 })

  t.deepEqual(voted, { term: 2, vote: 3, commitIndex: 1 })
  t.deepEqual(log.hardState, { term: 3, vote: 0, commitIndex: 1 })
})

test('terms do not decrease, and committed entries are not replaced', async (t) => {
  const log = await openLog(t)
  await log.appendBatch([entry, entry], { term: 2 })
  await log.saveHardState({ term: 2, commitIndex: 2 })

  await t.throwsAsync(log.append(entry, { term: 1 }), invalid)
  await t.throwsAsync(log.saveHardState({ term: 1 }), invalid)
  await t.throwsAsync(log.saveHardState({ commitIndex: 1 }), invalid)
  await t.throwsAsync(log.saveHardState({ commitIndex: 3 }), { code: 'ERR_INDEX_OUT_OF_RANGE' })
  await t.throwsAsync(log.truncateSuffix({ from: 2 }), invalid)
  await t.throwsAsync(log.reset({ startIndex: 2 }), invalid)

  t.is(await lettersOf(log.read()), 'xx')
})

test('malformed indexes, terms, counts and options are refused', async (t) => {
  const log = await openLog(t)

  for (const value of [-1, 1.5, NaN, 2 ** 53, '1', 1n, null] as never[]) {
    await t.throwsAsync(log.append(entry, { expectedIndex: value }), invalid)
    await t.throwsAsync(log.append(entry, { term: value }), invalid)
    await t.throwsAsync(log.saveHardState({ vote: value }), invalid)
    await t.throwsAsync(log.reset({ startIndex: value }), invalid)
    await t.throwsAsync(log.prove(1, { count: value }), invalid)
    await t.throwsAsync(log.waitForRoom(value), invalid)
    t.throws(() => log.read({ follow: value }), invalid)
    t.throws(() => log.readBatches({ batchBytesMax: value }), invalid)
  }
  await t.throwsAsync(log.reset(undefined as never), invalid)
  await t.throwsAsync(log.saveHardState({ votedFor: 1 } as never), invalid)
  t.throws(() => log.termAt(0), { code: 'ERR_INDEX_COMPACTED' })
  t.throws(() => log.termAt(1), { code: 'ERR_INDEX_OUT_OF_RANGE' })
})

test('a proof with a count fits the root that the segment had at that count', async (t) => {
  const directory = temporaryDirectory(t)
  const growing = await openLog(t)
  const log = await openLog(t, {}, directory)
  await appendLetters(log, 'abcd')
  await appendLetters(log, 'efg')

  for (const letter of 'abcdefg') {
    const { index: count } = await growing.append(Buffer.from(letter))
    const root = await growing.merkleRoot(1)
    t.deepEqual(await log.merkleRoot(1, { count }), root)
    t.true(verifyProof(await proveEntry(directory, 1, { count }), root))
    for (let index = 1; index <= count; index++)
      t.true(verifyProof(await log.prove(index, { count }), root))
  }
  await t.throwsAsync(log.prove(3, { count: 2 }), { code: 'ERR_INDEX_OUT_OF_RANGE' })
  await t.throwsAsync(log.merkleRoot(1, { count: 8 }), { code: 'ERR_INDEX_OUT_OF_RANGE' })
})
