import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { until } from 'clustor/testing'
import { textHash } from '../../core/record.js'
import type { Entry } from '../../core/state.js'
import { unlessDamaged } from '../../store/damage.js'
import type { KeyRange } from '../../store/leveldb/database.js'
import { Database } from '../../store/leveldb/database.js'
import { StateStore } from '../../store/state-store.js'
import { flipBit, seed, seededNumbers } from './flip.js'

const keysInRound = 600

/** Each round overwrites some keys and adds others. */
const entriesOf = (round: number): [string, string][] =>
  Array.from({ length: keysInRound }, (_, order) => [
    `stream/with/a/long/name/${String(round * 300 + order).padStart(5, '0')}`,
    textHash(`${round}/${order}`),
  ])

async function contentsOf(state: StateStore): Promise<string> {
  const entries = []
  for await (const batch of state.batches()) entries.push(...batch)
  const isFound = entries.every(([key, value]) => state.get(key) === value)
  return textHash(JSON.stringify([entries, isFound]))
}

test('a database with a flipped bit is refused, or has what it had after one of its last writes', async (t) => {
  const folder = temporaryFolder(t)
  const [intact, copy] = [path.join(folder, 'intact'), path.join(folder, 'copy')]
  const history: string[] = []
  // Opening turns the first three rounds into a table. The others stay in the write-ahead log.
  for (const rounds of [
    [0, 1, 2],
    [3, 4, 5],
  ]) {
    const state = await StateStore.open(intact)
    for (const round of rounds) {
      for (const entry of entriesOf(round)) state.put(...entry)
      await state.flush()
      history.push(await contentsOf(state))
    }
    await state.verify()
    await state.close()
  }
  const below = seededNumbers()
  const refused = new Set<string>()

  for (const name of readdirSync(intact).filter((each) => !/^LO(G|CK)/.test(each))) {
    for (let count = 0; count < 20; count += 1) {
      rmSync(copy, { recursive: true, force: true })
      cpSync(intact, copy, { recursive: true })
      const offset = below(statSync(path.join(copy, name)).size)
      flipBit(path.join(copy, name), offset, below(8))
      const place = `${name} at ${offset}, with SEED=${seed}`
      const state = await StateStore.open(copy).catch((error: unknown) => {
        t.like(error, { code: 'log_damaged' }, place)
        refused.add(name.replace(/[\d.-]/g, ''))
      })
      if (state === undefined) continue
      t.true(history.slice(name.endsWith('.log') ? 2 : -1).includes(await contentsOf(state)), place)
      await state.close()
    }
  }

  t.deepEqual([...refused].sort(), ['CURRENT', 'MANIFEST', 'ldb', 'log'])
})

function temporaryFolder(t: ExecutionContext): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'craton-leveldb-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

const tablesIn = (folder: string): string[] =>
  readdirSync(folder)
    .filter((name) => name.endsWith('.ldb'))
    .map((name) => path.join(folder, name))

function scanned(database: Database, ...ranges: KeyRange[]): Entry[] {
  const scan = database.scan(ranges)
  try {
    return [...scan.entries].filter((entry) => entry !== null)
  } finally {
    scan.close()
  }
}

const byBytes = (a: string, b: string): number => Buffer.from(a).compare(Buffer.from(b))

test('lookups and scans agree with a map, through compactions and restarts', async (t) => {
  const folder = temporaryFolder(t)
  let database = await Database.open(folder)
  t.teardown(() => database.close())
  const below = seededNumbers()
  // UTF-16 sorts the last two differently.
  const prefixes = ['a/', "b\\x41'\n 7:/", 'é/', '\uFFFC/', '😀/']
  const anyKey = (): string => `${prefixes[below(prefixes.length)]}${below(300)}`
  const model = new Map<string, string>()

  for (let round = 0; round < 60; round += 1) {
    const changes = new Map<string, string | null>()
    for (let count = below(200); count >= 0; count -= 1)
      changes.set(anyKey(), below(4) === 0 ? null : `ü${round}`.repeat(below(3) * 40))
    // These make LevelDB begin new logs and tables by itself, and split a level into several tables.
    if (round % 4 === 0) changes.set(`${anyKey()}/large`, noise(round, 1_200_000))
    await database.write(changes)
    for (const [key, value] of changes) {
      if (value === null) model.delete(key)
      else model.set(key, value)
    }
    const [from, to] = [anyKey(), anyKey()].sort(byBytes) as [string, string]
    const action = below(12)
    if (action === 0) await database.compact(from, to)
    if (action === 1) database = await database.close().then(() => Database.open(folder))

    const place = `round ${round}, with SEED=${seed}`
    const all = [...model].sort(([a], [b]) => byBytes(a, b))
    const within = all.filter(([key]) => byBytes(from, key) <= 0 && byBytes(key, to) < 0)
    const limit = below(40)
    const lookups = [...model.keys(), ...changes.keys(), ...Array.from({ length: 50 }, anyKey)]
    const pairs = [
      [scanned(database), all],
      [scanned(database, { from, to, limit }), within.slice(0, limit)],
      [scanned(database, { from, to, reverse: true }), within.toReversed()],
      [scanned(database, { from, to, limit, reverse: true }), within.toReversed().slice(0, limit)],
      [lookups.map((key) => database.get(key)), lookups.map((key) => model.get(key))],
    ]
    for (const [order, [actual, expected]] of pairs.entries())
      t.true(isDeepStrictEqual(actual, expected), `read ${order} in ${place}`)
  }
})

test('reads see each write whole, while writes, compactions and a scrub run', async (t) => {
  const database = await Database.open(temporaryFolder(t))
  t.teardown(() => database.close())
  const names = Array.from({ length: 200 }, (_, number) => `key/${1000 + number}`)
  const range = { from: 'key/', to: 'key0' }
  // Each round removes another half of the keys, so an old version that came back would show.
  const versionsOf = (round: number): [string, string | null][] =>
    names.map((key, order) => [key, (order + round) % 2 === 0 ? String(round) : null])
  const truthOf = (round: number): unknown =>
    versionsOf(round).filter(([, value]) => value !== null)
  let written = 0
  await database.write(new Map(versionsOf(written)))
  const early = database.scan([range])
  const rounds = 60
  const repeat = async (work: () => Promise<unknown>): Promise<void> => {
    while (written < rounds) await work()
  }
  const wrongRounds = new Set<number>()

  await Promise.all([
    repeat(async () => {
      const round = written + 1
      await database.write(new Map([...versionsOf(round), [`large/${round}`, noise(round, 3e5)]]))
      written = round
    }),
    repeat(() => database.compact('key/', 'large0')),
    repeat(() => database.verify()),
    repeat(async () => {
      await setImmediate()
      const lookups = names.map((key) => [key, database.get(key) ?? null])
      const reads = [lookups, scanned(database, range)]
      if (!isDeepStrictEqual(reads, [versionsOf(written), truthOf(written)]))
        wrongRounds.add(written)
    }),
  ])

  t.deepEqual([...wrongRounds], [])
  t.deepEqual([...early.entries].filter(Boolean), truthOf(0))
  early.close()
  t.is(database.damage, null)
})

/** Text that does not compress. */
const noise = (round: number, bytes: number): string =>
  createHash('shake128', { outputLength: bytes / 2 })
    .update(String(round))
    .digest('hex')

/** Two overlapping tables, so that damage in the newer one could uncover an old value. @returns what they hold. */
async function writeTables(folder: string): Promise<Map<string, string>> {
  for (const round of [0, 1]) {
    const database = await Database.open(folder)
    await database.write(new Map(entriesOf(round)))
    await database.close()
  }
  await (await Database.open(folder)).close()
  return new Map([...entriesOf(0), ...entriesOf(1)])
}

test('after a bit is flipped in a table of an open database, every read is true or an error', async (t) => {
  const folder = temporaryFolder(t)
  const [intact, copy] = [path.join(folder, 'intact'), path.join(folder, 'copy')]
  const truth = await writeTables(intact)
  const below = seededNumbers()
  let noticedCount = 0

  for (let count = 0; count < 40; count += 1) {
    rmSync(copy, { recursive: true, force: true })
    cpSync(intact, copy, { recursive: true })
    const database = await Database.open(copy)
    const file = tablesIn(copy)[count % 2] as string
    const offset = below(statSync(file).size)
    flipBit(file, offset, below(8))
    const place = `${path.basename(file)} at ${offset}, with SEED=${seed}`

    const wrong = [...truth].filter(
      ([key, value]) => unlessDamaged(() => database.get(key) === value) === false,
    )
    const all = unlessDamaged(() => scanned(database))

    t.deepEqual(wrong, [], place)
    t.true(all === undefined || isDeepStrictEqual(all, [...truth]), place)
    if (database.damage !== null) noticedCount += 1
    await database.close()
  }

  t.true(noticedCount > 20)
})

const small = new Map([['other', '']])

/** After `writeTables`, two more tables start a compaction. Each needs a full write buffer, and a write after that. */
async function startCompaction(database: Database): Promise<void> {
  const large = new Map([['stream/with/a/long/name/00400', 'x'.repeat(4_200_000)]])
  for (const changes of [large, large, small]) await database.write(changes)
}

test('damage that stops a compaction is not taken for a full disk', async (t) => {
  const folder = temporaryFolder(t)
  await writeTables(folder)
  const database = await Database.open(folder)
  t.teardown(() => database.close())
  // The first block begins with its uncompressed length.
  flipBit(tablesIn(folder)[0] as string, 0)

  await startCompaction(database)
  await until(() => database.write(small).then(Boolean, Boolean))

  t.deepEqual([database.damage?.code, database.hasFailed], ['log_damaged', false])
})

for (const ending of ['a write', 'a stop'] as const) {
  test(`damage that LevelDB has compacted into a valid table is found by ${ending}`, async (t) => {
    const folder = temporaryFolder(t)
    await writeTables(folder)
    const database = await Database.open(folder)
    const damaged = tablesIn(folder)[0] as string
    // The value of the first key, which is stored as it is.
    flipBit(damaged, readFileSync(damaged).indexOf(textHash('0/0').slice(0, 8)))

    await startCompaction(database)
    await until(() => !existsSync(damaged))

    if (ending === 'a write') await t.throwsAsync(database.write(small), { code: 'log_damaged' })
    await database.close()
    await t.throwsAsync(Database.open(folder), { code: 'log_damaged' })
  })
}

test('an erasure does not give a damaged table a valid checksum', async (t) => {
  const folder = temporaryFolder(t)
  const state = await StateStore.open(folder)
  t.teardown(() => state.close())
  for (const entry of entriesOf(0)) state.put(...entry)
  await state.flush()
  await state.compact('stream/', 'stream0')
  for (const file of tablesIn(folder)) flipBit(file, 50)

  await t.throwsAsync(state.compact('stream/', 'stream0'), { code: 'log_damaged' })
  await t.throwsAsync(state.verify(), { code: 'log_damaged' })
})
