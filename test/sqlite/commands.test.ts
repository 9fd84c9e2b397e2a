import { cpSync, mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { Readable } from 'node:stream'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { asIndex } from '../../src/base/ids.js'
import { defineMachine, memory, syncState } from '../../src/index.js'
import { assertCapturable } from '../../src/replica/snapshots/capture-machine.js'
import { sqlite } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { checkMachine } from '../../src/testing.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { connect } from './fixtures/driver.js'
import { defineShop, shop } from './fixtures/shop.js'

function newDirectory(t: ExecutionContext): string {
  const directory = mkdtempSync(path.join(diskTmpdir(), 'clustor-sqlite-'))
  t.teardown(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

function open(t: ExecutionContext, directory = newDirectory(t), definition = shop) {
  const replica = loneReplica(definition, directory)
  t.teardown(() => replica.machine.close())
  return { ...replica, directory }
}

const at = (index: number) => ({ index: asIndex(index), signal: new AbortController().signal })

test('a command is a transaction, and a query cannot write', async (t) => {
  const { commands, queries } = open(t)
  await commands.order('tea')

  const twice = commands.exec(
    "INSERT INTO orders (item) VALUES ('jam'); INSERT INTO orders (item) VALUES ('tea')",
  )
  await t.throwsAsync(twice, { code: 'ERR_REJECTED', message: /UNIQUE/ })
  await t.throwsAsync(queries.select('DELETE FROM orders RETURNING id'), { message: /readonly/ })

  t.false(await queries.first())
  t.is(await commands.order('jam'), 2)
  t.deepEqual(await queries.items(), ['tea', 'jam'])
})

test('text without a statement is refused by both drivers', async (t) => {
  const { queries } = open(t)

  for (const sql of [
    '',
    ' ;\n; ',
    '-- a\n/* b */',
    '/* open',
    '\ufeff',
    '--\n\v',
    '\0SELECT 1',
    '-- \0\nSELECT 1',
  ])
    await t.throwsAsync(queries.select(sql), { message: /contains no statements/ }, sql)

  t.deepEqual(await queries.select('/* a */ SELECT 1 AS one /* b */'), { one: 1 })
})

test('SQL that would escape its transaction or differ between replicas is refused', async (t) => {
  const { commands } = open(t)

  for (const sql of [
    'SELECT 1; /* ; */ commit',
    'END',
    'RELEASE command',
    "INSERT OR ROLLBACK INTO orders (item) VALUES ('a')",
    'PRAGMA synchronous = OFF',
    "ATTACH ':memory:' AS other",
    'CREATE TEMP TABLE t (a)',
    'CREATE TABLE temp.t (a)',
    'DELETE FROM "_clustor_records"',
    "DROP TABLE '_clustor_header'",
    "ALTER TABLE main.'_CLUSTOR_records' RENAME TO mine",
    "CREATE TABLE t (a); CREATE TRIGGER d AFTER INSERT ON t BEGIN DELETE FROM '_clustor_header'; END",
    "SELECT 'dbstat' FROM orders, 'dbstat'",
    "CREATE TABLE 'temp'.t (a)",
    'PRAGMA foreign_keys = OFF',
    'SELECT total_changes()',
    'SELECT * FROM pragma_page_count',
    "SELECT datetime('now', 'localtime')",
    'CREATE TRIGGER t AFTER DELETE ON orders BEGIN SELECT 1; END; COMMIT',
  ]) {
    await t.throwsAsync(commands.exec(sql), { code: 'ERR_REJECTED', message: /cannot use/ }, sql)
  }
  await commands.exec(`
    INSERT INTO orders (item) VALUES ('temp'), ('dbstat'), ('_clustor''s');
    SELECT name FROM sqlite_schema WHERE name NOT GLOB '_clustor*';
    CREATE TABLE notes ("rollback" TEXT DEFAULT 'commit; rollback'); -- ; COMMIT
    CREATE TRIGGER t AFTER DELETE ON orders BEGIN SELECT CASE WHEN 1 THEN 2 END; SELECT 1; END;`)
})

test("SQL's clock and random functions are those of the command", async (t) => {
  await checkMachine(shop, async ({ commands }) => {
    await commands.exec(`
      CREATE TABLE log (at DEFAULT CURRENT_TIMESTAMP, id DEFAULT (randomblob(4)), n DEFAULT (random()));
      CREATE INDEX by_day ON log (date(at));
      INSERT INTO log DEFAULT VALUES; INSERT INTO log DEFAULT VALUES`)

    const row = await commands.select(`
      SELECT min(at) AS at, count(DISTINCT id) AS ids, typeof(n) AS n, unixepoch() / 7 AS seconds,
        date('NOW', '+1 day') AS day, strftime('%Y') AS year, time('subsec') AS time,
        last_insert_rowid() AS rowid, x'01' AS blob FROM log`)

    t.deepEqual(row, {
      ...{ at: '2000-01-01 00:00:00', ids: 2, n: 'integer', seconds: 135_240_685 },
      ...{ day: '2000-01-02', year: '2000', time: '00:00:00.000', rowid: 0, blob: Buffer.of(1) },
    })
  })
})

test('a state moves from memory to SQLite with its keys and timers, and migrates there', async (t) => {
  const first = defineMachine({
    storage: memory(),
    initial: () => ({ items: ['tea'] }),
    commands: {
      order(state, item: string, { schedule }) {
        if (item === 'jam') schedule('order', 'bun', { afterMs: 5 })
        return state.items.push(item)
      },
    },
  })
  const { storage, initial, commands, queries } = { ...shop, storage: sqlite(connect) }
  const second = defineMachine({
    ...{ storage, initial, commands, queries },
    previous: first,
    migrate(state, db) {
      for (const item of state.items) db.prepare('INSERT INTO orders (item) VALUES (?)').run(item)
    },
  })
  const third = defineMachine({
    ...{ storage, initial, commands, queries },
    previous: second,
    migrate: (db) => db.exec('UPDATE orders SET item = upper(item)'),
  })

  await checkMachine(first, async (inMemory) => {
    await inMemory.commands.order('jam', { idempotencyKey: 'k' })
    const onDisk = await (await inMemory.upgrade(second)).upgrade(third)
    onDisk.advanceTime(5)

    t.is(await onDisk.commands.order('jam', { idempotencyKey: 'k' }), 2)
    t.deepEqual(await onDisk.queries.items(), ['TEA', 'JAM', 'bun'])
  })
})

test('a copy and a digest show one moment, while commands go on', async (t) => {
  const source = open(t)
  const target = open(t)
  const digestOf = async (
    chunks: AsyncIterable<Uint8Array>,
    meanwhile?: () => Promise<unknown>,
  ) => {
    const all: Uint8Array[] = []
    for await (const chunk of chunks) if (all.push(chunk) === 1) await meanwhile?.()
    return Buffer.concat(all)
  }
  const fill = (table: string) => () =>
    source.commands.exec(`CREATE TABLE ${table} AS SELECT zeroblob(5000000); DELETE FROM orders`)
  await source.commands.order('tea')
  const before = await digestOf(source.machine.stateDigest(at(2)))

  const copy = await digestOf(source.machine.snapshot(at(2)), fill('a'))
  await target.machine.restore(Readable.from([copy]), at(2))

  t.deepEqual(await target.queries.items(), ['tea'])
  t.deepEqual(
    await digestOf(target.machine.stateDigest(at(2)), () => target.commands.order('x')),
    before,
  )
  t.notDeepEqual(await digestOf(target.machine.stateDigest(at(3))), before)
})

test('no snapshot is taken of an entry that the database is ahead of', async (t) => {
  const before = open(t)
  for (const item of ['tea', 'jam']) await before.commands.order(item)
  before.machine.close()

  const { machine } = open(t, before.directory)

  t.throws(() => assertCapturable(machine, at(2)), { code: 'ERR_SNAPSHOT_UNAVAILABLE' })
  t.notThrows(() => assertCapturable(machine, at(3)))
})

test('a database is copied if its connections read integers as BigInts', async (t) => {
  const withBigInts = (file: string): SqliteConnection => {
    const connection: SqliteConnection & { defaultSafeIntegers?: () => unknown } = connect(file)
    connection.defaultSafeIntegers?.()
    return connection
  }
  const source = open(t, undefined, defineShop(withBigInts))
  const target = open(t)
  await source.commands.order('tea')

  await target.machine.restore(source.machine.snapshot(at(2)), at(2))

  t.deepEqual(await target.queries.items(), ['tea'])
})

test('a full disk defers the command even if it catches the error, and loses nothing', async (t) => {
  const connections: SqliteConnection[] = []
  const full = open(
    t,
    undefined,
    defineShop((file) =>
      file === ':memory:' ? connect(file) : connections[connections.push(connect(file)) - 1]!,
    ),
  )
  connections[0]!.exec('PRAGMA max_page_count = 50')
  await full.commands.order('tea')

  const large = full.commands.swallow('INSERT INTO orders (item) VALUES (hex(zeroblob(500000)))')
  await t.throwsAsync(large, {
    code: 'ERR_DISK_FULL',
    message: /its database failed: database or disk is full/,
  })
  full.machine.close()

  const { machine, queries } = open(t, full.directory)
  t.is(machine.durableIndex?.(), asIndex(2))
  machine.apply(full.log.slice(2))
  t.is((await queries.items()).length, 2)
})

test('after a power failure that tears the unsynced tail, a replay gives the same state', async (t) => {
  const { commands, queries, machine, log, directory } = open(t)
  const wal = (root: string): string => path.join(root, 'state.db-wal')
  await commands.order('synced')
  await machine[syncState](at(2))
  const syncedBytes = statSync(wal(directory)).size
  for (const item of 'abc') await commands.order(item, { idempotencyKey: item })
  const stepBytes = Math.ceil((statSync(wal(directory)).size - syncedBytes) / 7)
  const survivors = new Set<number>()

  for (let step = 0; step <= 7; step++) {
    const image = newDirectory(t)
    cpSync(directory, image, { recursive: true })
    truncateSync(wal(image), syncedBytes + step * stepBytes)
    const after = open(t, image)
    const durableIndex = after.machine.durableIndex!()
    survivors.add(durableIndex)
    if (durableIndex < log.length) after.machine.apply(log.slice(durableIndex))

    t.deepEqual(await after.queries.items(), await queries.items())
    t.deepEqual(after.machine.metadata.contents, machine.metadata.contents)
  }
  t.deepEqual([...survivors], [2, 3, 4, 5])
})

test('an edited command is detected by the values that it writes', async (t) => {
  const { commands, log } = open(t)
  await commands.order('tea')
  await commands.order('jam')

  const { machine, directory } = open(t, undefined, defineShop(connect, '!'))

  machine.apply(log.slice(1))
  machine.close()

  const { queries } = open(t, directory)
  await t.throwsAsync(queries.items(), { message: /results differ .* after the command order/ })
})

test('an edit of the SQL text alone is detected', async (t) => {
  const adding = (amount: number) =>
    defineMachine({
      storage: sqlite(connect),
      initial: (db) => db.exec('CREATE TABLE total AS SELECT 0 AS n'),
      commands: { add: (db) => db.prepare(`UPDATE total SET n = n + ${amount}`).run() },
    })
  const [original, edited] = [1, 2].map((amount) => loneReplica(adding(amount), newDirectory(t)))
  for (const { machine } of [original!, edited!]) t.teardown(() => machine.close())
  for (let count = 0; count < 2; count++) await original!.commands.add()

  edited!.machine.apply(original!.log.slice(1))

  t.true(edited!.machine.checks.isDisputed)
})
