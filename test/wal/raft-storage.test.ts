// What a Raft node stores besides entries. model.test.ts mixes these calls at random.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import {
  createKeyFile,
  dumpDirectory,
  DurableLog,
  entryOfProof,
  KeyRing,
  rewriteDirectory,
  salvageDirectory,
  verifyDirectory,
  type LogEntry,
  type OpenLogOptions,
  type WriteRequest,
} from '../../src/log.js'
import { collect } from '../support/collect.js'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const sizes = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024 }
const payload = Buffer.from('entry')

async function open(
  t: ExecutionContext,
  options: Partial<OpenLogOptions> = {},
): Promise<DurableLog> {
  const { log } = await DurableLog.open({ directory: temporaryDirectory(t), ...sizes, ...options })
  t.teardown(() => log.close())
  return log
}

test('a truncation, entries of several terms, the hard state and a value share one sync', async (t) => {
  const log = await open(t)
  await log.appendBatch([payload, payload])
  const { segmentSyncs } = log.stats()
  const entries = [
    { index: 2, term: 2, payload },
    { index: 3, term: 4, payload, type: 7 },
  ]

  await log.write({
    truncateFrom: 2,
    entries,
    hardState: { term: 4, commitIndex: 3 },
    values: { id: Buffer.from('n1') },
  })

  t.is(log.stats().segmentSyncs, segmentSyncs + 1)
  t.deepEqual((await collect(log.readBatches({ from: 2 }))).flat(), entries)
  t.deepEqual(await collect(log.read({ from: 3 })), [{ index: 3, payload, type: 7 }])
})

test('a write with one bad part stores none, and later writes succeed', async (t) => {
  const log = await open(t)
  await log.append(payload, { term: 3 })
  const refusals: [code: string, request: unknown][] = [
    ['ERR_INDEX_MISMATCH', { entries: [{ payload }, { payload, index: 2 }] }],
    ['ERR_INDEX_OUT_OF_RANGE', { hardState: { commitIndex: 3 } }],
    ['ERR_INDEX_OUT_OF_RANGE', { truncateFrom: 3 }],
    ['ERR_INDEX_COMPACTED', { truncateFrom: 0 }],
    ['ERR_TOO_LARGE', { values: { a: Buffer.alloc(16 * 1024) } }],
    [
      'ERR_TOO_LARGE',
      { entries: [{ payload: Buffer.alloc(60_000) }], values: { a: Buffer.alloc(2_000) } },
    ],
    [
      'ERR_INVALID_ARGUMENT',
      {
        entries: [
          { payload, term: 5 },
          { payload, term: 4 },
        ],
      },
    ],
    ['ERR_INVALID_ARGUMENT', { entries: [{ payload, type: 256 }] }],
    ['ERR_INVALID_ARGUMENT', { entries: [payload] }],
    ['ERR_INVALID_ARGUMENT', { values: { a: 'text' } }],
    ['ERR_INVALID_ARGUMENT', { values: { '': payload } }],
    ['ERR_INVALID_ARGUMENT', { values: { '\ud800': payload } }],
    ['ERR_INVALID_ARGUMENT', { values: new Map([[1, payload]]) }],
    ['ERR_INVALID_ARGUMENT', { values: new Set(['a']) }],
    ['ERR_INVALID_ARGUMENT', { hardstate: { term: 9 } }],
  ]

  for (const [code, request] of refusals) {
    const valid = { entries: [{ payload }], values: { b: payload } }
    await t.throwsAsync(log.write({ ...valid, ...(request as WriteRequest) }), { code })
  }

  t.is(log.values.size, 0)
  t.deepEqual(await log.append(payload), { index: 2 })
})

test('write and reset take the values of another log, and any other Map', async (t) => {
  const [source, log] = [await open(t), await open(t)]
  await source.write({ values: { a: payload, b: payload } })

  await log.reset({ startIndex: 5, values: source.values })
  await log.write({
    values: new Map([
      ['a', null],
      ['c', payload],
    ]),
  })

  t.deepEqual([...log.values.keys()], ['b', 'c'])
})

test('payloads and values have the toString of a Buffer, and their type takes any Uint8Array', async (t) => {
  const log = await open(t)
  const request: WriteRequest = { entries: [{ payload }], values: { a: payload } }
  await log.write(request)
  const own: LogEntry = { index: 1, payload: new Uint8Array(request.values?.['a'] ?? []) }

  const [entry] = await collect(log.read())

  t.is(entry?.payload.toString('base64'), 'ZW50cnk=')
  t.is(log.values.get('a')?.toString('base64'), 'ZW50cnk=')
  t.is(entryOfProof(await log.prove(1))?.payload.toString('base64'), 'ZW50cnk=')
  t.regex((await log.merkleRoot(1)).toString('hex'), /^[0-9a-f]{64}$/)
  t.true(payload.equals(own.payload))
})

test('a value is copied when it is stored and when it is read', async (t) => {
  const log = await open(t)
  const value = Buffer.from('n1')

  const written = log.write({ values: { id: value } })
  value.fill(0)
  log.values.get('id')?.fill(0)
  await written

  t.deepEqual(log.values, new Map([['id', Buffer.from('n1')]]))
})

test('an empty change of values adds no metadata', async (t) => {
  const directory = temporaryDirectory(t)
  const log = await open(t, { directory })

  await log.write({ entries: [{ payload }], values: {} })
  await log.write({ values: {} })
  await log.reset({ startIndex: 9, values: {} })

  t.like(JSON.parse(readFileSync(join(directory, 'identity.json'), 'utf8')), { format: 1 })
})

test('an exact truncation records the term before a first index that it does not move', async (t) => {
  const directory = temporaryDirectory(t)
  const log = await open(t, { directory })
  for (let term = 1; term <= 4; term++) await log.append(Buffer.alloc(40_000), { term })
  await log.truncatePrefix({ before: 3 })
  t.deepEqual([log.firstIndex, log.previousTerm], [3, undefined])

  await log.truncatePrefix({ before: 3, exact: true })

  t.is(log.previousTerm, 2)
  await log.close()
  t.is((await open(t, { directory })).previousTerm, 2)
})

test('the offline tools keep the metadata, and no file shows a value of a log with keys', async (t) => {
  const [directory, salvaged] = [temporaryDirectory(t), temporaryDirectory(t)]
  const keyFile = join(temporaryDirectory(t), 'keys.json')
  createKeyFile(keyFile)
  const keys = KeyRing.fromFile(keyFile)
  const secret = Buffer.from('a secret membership')
  const log = await open(t, { directory, keys })
  await log.write({ values: { members: secret } })
  for (let term = 1; term <= 8; term++) await log.append(Buffer.alloc(20_000), { term, type: term })
  await log.truncatePrefix({ before: 6 })
  await log.close()

  const wal = join(directory, 'wal')
  t.false(readdirSync(wal).some((name) => readFileSync(join(wal, name)).includes(secret)))
  t.false(readdirSync(wal).includes('segment-0000000001.log'))
  t.like(await verifyDirectory(directory, { keys }), { verdict: null, recovery: { firstIndex: 6 } })
  const items = await collect(dumpDirectory(directory, { keys }))
  t.like(
    items.findLast(({ type }) => type === 'metadata'),
    { firstIndex: 6, term: 5 },
  )
  const form = { encoding: 'json', merkleLeaves: true, segmentBytes: sizes.segmentBytes } as const
  t.like(await rewriteDirectory(directory, { keys, ...form }), { firstIndex: 6 })
  t.like(await salvageDirectory(directory, salvaged, { keys }), { firstIndex: 6, loss: null })
  t.like(JSON.parse(readFileSync(join(salvaged, 'identity.json'), 'utf8')), { format: 2 })
  const copy = await open(t, { directory: salvaged, keys })
  t.deepEqual([copy.firstIndex, copy.previousTerm], [6, 5])
  t.deepEqual(copy.values.get('members'), secret)
  t.deepEqual(
    (await collect(copy.read())).map(({ type }) => type),
    [6, 7, 8],
  )
  await t.throwsAsync(collect(copy.read({ from: 5 })), { code: 'ERR_INDEX_COMPACTED' })
})

/** Windows refuses to remove the files of an open log. */
const posixTest = process.platform === 'win32' ? test.skip : test

posixTest(
  'queued entries are read before any sync returns, and their reader learns of their loss',
  async (t) => {
    const hold = join(temporaryDirectory(t), 'hold')
    const program = new URL('fixtures/read-queued.js', import.meta.url)

    const { stdout } = await runFixture(program, [join(temporaryDirectory(t), 'log'), hold], {
      environment: { CLUSTOR_TEST_HOLD_SYNCS: hold },
    })

    t.deepEqual(JSON.parse(stdout), {
      sizes: [1, 2, 100_000, 4, 5],
      durableIndex: 1,
      end: 'ERR_DIRECTORY_LOST',
    })
  },
)
