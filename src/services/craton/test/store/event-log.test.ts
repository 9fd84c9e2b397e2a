import { cp, mkdtemp, rm, truncate } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import type { LogIndex } from 'clustor'
import type { Command } from '../../core/command.js'
import { EventLog } from '../../store/event-log.js'
import type { FetchSegment } from '../../store/snapshot.js'
import { verifyLog } from '../../store/verify.js'
import { append, entries, founding } from './commands.js'
import { flipBit } from './flip.js'

const fetchNothing: FetchSegment = () => {
  throw new Error('nothing is fetched here')
}

async function directoryOf(t: ExecutionContext): Promise<string> {
  const directory = await mkdtemp(path.join(tmpdir(), 'craton-log-'))
  t.teardown(() => rm(directory, { recursive: true, force: true }))
  return directory
}

const open = (directory: string, fetchSegment = fetchNothing): Promise<EventLog> =>
  EventLog.open({
    directory,
    checkpointInterval: 1_000_000,
    checkpointMs: 1_000_000,
    fetchSegment,
  })

/** Some segments: every tenth append ends one. */
const commands: Command[] = [
  founding,
  ...Array.from({ length: 50 }, (_, order) =>
    append(['a', `b${order % 7}`], order % 10 === 9 ? { seal: Math.floor(order / 10) } : {}),
  ),
]

test('a log that ended without a last word is the same after replay, wherever it was synced', async (t) => {
  const whole = await open(await directoryOf(t))
  await whole.apply(entries(commands))
  for (const syncedAt of [0, 1, 9, 10, 11, 25, 51]) {
    const directory = await directoryOf(t)
    const log = await open(directory)
    await log.apply(entries(commands.slice(0, syncedAt)))
    await log.flush()
    await log.apply(entries(commands.slice(syncedAt), syncedAt + 1))

    // What a killed process leaves: files without a last sync, and nobody who holds them.
    const left = await directoryOf(t)
    await cp(directory, left, { recursive: true })
    const again = await open(left)
    t.is(Number(again.durableIndex()), syncedAt)
    await again.apply(entries(commands))
    t.deepEqual(again.root(), whole.root())
    t.deepEqual(again.end, whole.end)
    await again.close()
    t.like(verifyLog(left), { ok: true, positions: 100 })
    await log.close()
  }
  await whole.close()
})

test('a snapshot makes the same log elsewhere, and fetches only what is missing there', async (t) => {
  const source = await open(await directoryOf(t))
  await source.apply(entries(commands))
  const fetched: number[] = []
  const target = await open(await directoryOf(t), async function* (segment, from, to) {
    fetched.push(segment)
    yield* source.readSegment(segment, from, to)
    await Promise.resolve()
  })
  await target.apply(entries(commands.slice(0, 25)))

  const at = { index: commands.length as LogIndex }
  const snapshot = source.snapshot(at)
  const first = await snapshot.next()
  await source.apply(entries([append(['later'])], commands.length + 1))
  await target.restore(
    (async function* () {
      yield first.value as Uint8Array
      yield* snapshot
    })(),
    at,
  )

  t.is(target.size, 100)
  t.deepEqual(fetched, [2, 3, 4])
  t.deepEqual(target.root(), source.root(100))
  t.deepEqual(await target.apply(entries([append(['later'])], commands.length + 1)), [
    { kind: 'stored', position: 100, versions: [['later', 1]], duplicate: false },
  ])
  t.deepEqual(target.root(), source.root())
  await Promise.all([source.close(), target.close()])
})

test('a snapshot that the engine abandons ends its read of the state, so an erasure does not wait for it', async (t) => {
  const log = await open(await directoryOf(t))
  t.teardown(() => log.close())
  for (let number = 0; number < 25_000; number++) log.state.put(`key/${number}`, '')
  await log.apply(entries(commands))
  const abandoned = new AbortController()
  const snapshot = log.snapshot({ index: commands.length as LogIndex, signal: abandoned.signal })
  await snapshot.next()

  abandoned.abort(new Error('abandoned'))

  await log.compactState('key/', 'key0')
  await t.throwsAsync(snapshot.next(), { message: 'abandoned' })
})

test('places and tree are made again when they are lost; lost records are refused', async (t) => {
  const directory = await directoryOf(t)
  const log = await open(directory)
  await log.apply(entries(commands))
  const root = log.root()
  await log.close()

  await rm(path.join(directory, 'log', 'tree'), { recursive: true })
  await truncate(path.join(directory, 'log', 'positions'), 10)
  const again = await open(directory)
  t.deepEqual(again.root(), root)
  t.is(again.read(99, 1)[0]?.position, 99)
  await again.apply(entries([append(['a'])], commands.length + 1))
  await again.close()

  await truncate(path.join(directory, 'log', 'current.segment'), 1)
  await t.throwsAsync(open(directory), {
    code: 'log_damaged',
    message: /current\.segment has 1 bytes/,
  })
})

test('a snapshot is installed over damaged records, and a damaged member sends none of them', async (t) => {
  const [sourceDirectory, directory] = [await directoryOf(t), await directoryOf(t)]
  const source = await open(sourceDirectory)
  await source.apply(entries(commands))
  const target = await open(directory, async function* (segment, from, to) {
    yield* source.readSegment(segment, from, to)
    await Promise.resolve()
  })
  await target.apply(entries(commands.slice(0, 25)))
  flipBit(path.join(directory, 'log', '00000000.segment'), 30)
  const at = { index: commands.length as LogIndex }

  await target.restore(source.snapshot(at), at)
  flipBit(path.join(sourceDirectory, 'log', '00000001.segment'), 30)

  t.like(verifyLog(directory), { ok: true, positions: 100 })
  t.throws(() => [...source.readSegment(1, 0, 100)], {
    code: 'log_damaged',
    message: /position 20 /,
  })
  await Promise.all([source.close(), target.close()])
})

test('records without a state are kept if the replay does not begin with the founding', async (t) => {
  const directory = await directoryOf(t)
  const log = await open(directory)
  await log.apply(entries(commands))
  await log.close()
  await rm(path.join(directory, 'meta', 'state'), { recursive: true })

  const again = await open(directory)
  t.throws(() => again.apply(entries([append(['a'])])), { code: 'log_damaged' })
  await again.close()

  t.like(verifyLog(directory), { ok: true, positions: 100 })
})
