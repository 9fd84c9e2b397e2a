import { randomBytes } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { asIndex, asTerm } from '../../src/base/ids.js'
import { DurableLog, type LogEntry } from '../../src/log.js'
import { entryKinds } from '../../src/raft/entry-range.js'
import { flatten } from '../../src/wal/flatten.js'
import { openReplicaLog } from '../../src/wal/native-replica-log.js'
import { ReadAhead, type BatchRequest } from '../../src/wal/read-ahead.js'
import type { FrameBatch, ReplicaLog } from '../../src/wal/replica-log.js'
import { collect } from '../support/collect.js'
import { encodeFrames } from '../support/frame-codec.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const small = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024, durability: 'group' } as const

async function openLog(t: ExecutionContext, segmentBytes = 64 * 1024): Promise<DurableLog> {
  const directory = temporaryDirectory(t)
  const { log } = await DurableLog.open({ directory, ...small, segmentBytes })
  t.teardown(() => log.close())
  return log
}

const payloadsOf = (letters: string): Buffer[] => Array.from(letters, (text) => Buffer.from(text))
const textOf = (entries: LogEntry[]): string =>
  Buffer.concat(entries.map(({ payload }) => payload)).toString()

/** A reader that has returned two entries, and has read the third ahead. It waits for entries that replace others. */
async function readerAtThree(log: DurableLog): Promise<ReturnType<DurableLog['read']>> {
  const reader = log.read({ follow: true, to: 4, batchBytesMax: 1 })
  await reader.next()
  await reader.next()
  await collect(log.read({ from: 3, to: 3 }))
  return reader
}

test('an entry that was read ahead is not returned after a truncation has replaced it', async (t) => {
  const log = await openLog(t)
  await log.appendBatch(payloadsOf('abcd'))
  const [duringTruncation, afterTruncation] = [await readerAtThree(log), await readerAtThree(log)]

  const writes = Promise.all([log.truncateSuffix({ from: 3 }), log.appendBatch(payloadsOf('XY'))])
  const rest = collect(duringTruncation)
  await writes

  t.is(textOf(await rest), 'XY')
  t.is(textOf(await collect(afterTruncation)), 'XY')
})

const endings: [string, (log: DurableLog) => Promise<void>, string][] = [
  ['reset', (log) => log.reset({ startIndex: 3 }), 'ERR_LOG_TRUNCATED'],
  ['truncatePrefix', (log) => log.truncatePrefix({ before: 6 }), 'ERR_INDEX_COMPACTED'],
  ['close', (log) => log.close(), 'ERR_CLOSED'],
]

for (const [name, end, code] of endings) {
  test(`an entry that was read ahead is not returned after ${name}`, async (t) => {
    const log = await openLog(t)
    for (let count = 0; count < 6; count++) await log.append(Buffer.alloc(40_000))
    const reader = await readerAtThree(log)

    await end(log)

    await t.throwsAsync(reader.next(), { code })
  })
}

test('batches are whole whatever their size, and their buffers hold nothing else', async (t) => {
  const log = await openLog(t, 1024 * 1024)
  // The addon sizes a buffer by the entries of the read before.
  const sizes = [9_000, 10, 20_000, 300].flatMap((bytes) => Array<number>(16).fill(bytes))
  const payloads = sizes.map((bytes) => randomBytes(bytes))
  await log.appendBatch(payloads)

  for (const [count, batchBytesMax] of [
    [12, 1 << 20],
    [64, 50_000],
  ] as const) {
    for (let from = 1; from + count <= 65; from += count) {
      const batches = await collect(log.readBatches({ from, to: from + count - 1, batchBytesMax }))
      const read = batches.flat().map(({ payload }) => payload)
      t.true(Buffer.concat(read).equals(Buffer.concat(payloads.slice(from - 1, from - 1 + count))))
      for (const { payload } of batches.flatMap((batch) => batch.slice(-1))) {
        const rest = Buffer.from(payload.buffer, payload.byteOffset + payload.length + 4)
        t.true(rest.equals(Buffer.alloc(rest.length)))
      }
    }
  }
})

function persist(log: ReplicaLog, term: number, first: number, letters: string): Promise<unknown> {
  const frames = log.encode(asTerm(term), asIndex(first), entryKinds.normal, payloadsOf(letters))
  const write = first === 1 ? { frames } : { frames, truncateFrom: asIndex(first) }
  return new Promise((resolve) => log.persist(write, resolve))
}

test("a replica's log does not return what it read ahead before or during a truncation", async (t) => {
  const directory = temporaryDirectory(t)
  const log = await openReplicaLog({ directory, ...small, recentFramesBytesMax: 0 })
  t.teardown(() => log.close())
  const letterAt = async (index: number): Promise<string> =>
    Buffer.from(log.payload(await log.read(asIndex(index), asIndex(4), 1), 0)).toString()
  await persist(log, 1, 1, 'abcd')

  await letterAt(1)
  await Promise.all([persist(log, 2, 2, 'XYZ'), letterAt(2)])

  t.deepEqual([await letterAt(3), await letterAt(2)], ['Y', 'X'])
})

const requestAt = (firstIndex: number): BatchRequest => ({ firstIndex, lastIndex: 9, bytesMax: 99 })

function recordedReadAhead(failingCall = 0): { readAhead: ReadAhead; fetched: number[] } {
  const fetched: number[] = []
  const fetch = ({ firstIndex }: BatchRequest): Promise<FrameBatch> =>
    fetched.push(firstIndex) === failingCall
      ? Promise.reject(new Error('unreadable'))
      : Promise.resolve(
          encodeFrames(asTerm(1), asIndex(firstIndex), entryKinds.normal, payloadsOf('a')),
        )
  return { readAhead: new ReadAhead(fetch, 2), fetched }
}

test('only the newest batches that were read ahead are kept, and each is used once', async (t) => {
  const { readAhead, fetched } = recordedReadAhead()

  for (const index of [1, 2, 3]) readAhead.start(requestAt(index))
  for (const index of [1, 2, 3, 3]) await readAhead.read(requestAt(index))

  t.deepEqual(fetched, [1, 2, 3, 1, 3])
})

test('a batch that was read ahead is not used for a smaller request', async (t) => {
  const { readAhead, fetched } = recordedReadAhead()

  readAhead.start(requestAt(1))
  await readAhead.read({ ...requestAt(1), lastIndex: 8 })
  await readAhead.read({ ...requestAt(1), bytesMax: 98 })

  t.deepEqual(fetched, [1, 1, 1])
})

test('a failed read ahead is repeated when its batch is needed', async (t) => {
  const { readAhead, fetched } = recordedReadAhead(1)

  readAhead.start(requestAt(1))
  await setImmediate()
  const batch = await readAhead.read(requestAt(1))

  t.is<number, number>(batch.range.firstIndex, 1)
  t.deepEqual(fetched, [1, 1])
})

type Letters = AsyncGenerator<string, void, undefined>

async function* words(): Letters {
  for (const word of ['abc', '', 'de']) yield await Promise.resolve(word)
  throw new Error('no more words')
}

function* lettersOf(word: string): Generator<string, void, undefined> {
  for (const letter of word) yield letter
}

async function* plainLetters(): Letters {
  for await (const word of words()) for (const letter of word) yield letter
}

/** Makes a call for each of n, r and t, and waits for all calls at each dot. */
async function outcomesOf(letters: Letters, script: string): Promise<unknown> {
  const calls: Promise<unknown>[] = []
  for (const step of script) {
    if (step === '.') await Promise.allSettled(calls)
    else if (step === 'n') calls.push(letters.next())
    else calls.push(step === 'r' ? letters.return() : letters.throw(new Error('thrown')))
  }
  return await Promise.allSettled(calls)
}

test('flatten answers any sequence of calls as a plain async generator does', async (t) => {
  const scripts = ['n.n.n.n.n.n.n', 'nnnnnnn', 'n.nnnnnn', 'n.rn', 'n.r.n', 'n.tn', 'n.t.n', 'rn']

  for (const script of scripts) {
    const expected = await outcomesOf(plainLetters(), script)
    t.deepEqual(await outcomesOf(flatten(words(), lettersOf), script), expected, script)
  }
})
