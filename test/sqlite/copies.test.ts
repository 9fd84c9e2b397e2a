import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { pinState } from '../../src/apply/pinned-state.js'
import { asIndex } from '../../src/base/ids.js'
import type { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import { streamedSnapshot } from '../../src/snapshot/streamed-snapshot.js'
import { defineMachine } from '../../src/index.js'
import { sqlite } from '../../src/sqlite.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { connect } from './fixtures/driver.js'
import { shop } from './fixtures/shop.js'

function open(t: ExecutionContext, directory = temporaryDirectory(t)) {
  const replica = loneReplica(shop, directory)
  t.teardown(() => replica.machine.close())
  return replica
}

const pin = (machine: TypedMachine) =>
  machine[pinState]({
    index: asIndex(machine.state.savedIndex),
    signal: new AbortController().signal,
  })!

test('a streamed snapshot holds the pinned state while commands go on', async (t) => {
  const [source, target] = [open(t), open(t)]
  await source.commands.exec('CREATE TABLE ballast AS SELECT zeroblob(2500000)')
  await source.commands.order('tea')
  const pinned = pin(source.machine)
  const replicaState = Buffer.from('sessions')
  const snapshot = await streamedSnapshot(
    {
      index: 3,
      term: 1,
      replicaState,
      readMachineState: (offset, count) => pinned.read(offset, count),
    },
    { owner: { cluster: 'test', partition: 'default' }, keys: undefined, nowMs: 0 },
  )
  // This is enough for an automatic checkpoint.
  await source.commands.exec('INSERT INTO ballast VALUES (zeroblob(5000000))')
  await source.commands.order('jam')

  await target.machine.restore(snapshot.machineState())

  t.deepEqual(await snapshot.replicaState(), replicaState)
  t.deepEqual(await target.queries.items(), ['tea'])
  t.false(pinned.isOutgrown())
  await source.commands.exec('INSERT INTO ballast VALUES (zeroblob(64000000))')
  t.true(pinned.isOutgrown())
})

test('the check of a copy accepts every kind of table and index', async (t) => {
  const { commands, machine } = open(t)
  await commands.order('tea')
  await commands.exec(`
    CREATE TABLE "a""b" (id INTEGER PRIMARY KEY AUTOINCREMENT, r REAL, s TEXT COLLATE NOCASE, v, g AS (r * 2));
    CREATE INDEX plain ON "a""b" (r DESC, s, v, id);
    CREATE INDEX part ON "a""b" (s) WHERE r > 1;
    CREATE INDEX expression ON "a""b" (lower(s));
    CREATE INDEX computed ON "a""b" (g);
    INSERT INTO "a""b" (r, s, v) VALUES (1, 'a', 1.0), (0.1, 'A', x'00ff'), (NULL, '', 9223372036854775807), (-0.0, 2, 1), (1e15, 'b', 2);
    UPDATE "a""b" SET s = upper(s), v = 1 WHERE id = 1;
    ALTER TABLE "a""b" ADD COLUMN late REAL DEFAULT 3;
    CREATE INDEX added ON "a""b" (late);
    CREATE TABLE pairs (k TEXT, n REAL UNIQUE, more, PRIMARY KEY (n, k)) WITHOUT ROWID;
    INSERT INTO pairs VALUES ('x', 1, 2), ('y', 1.5, NULL);
    CREATE VIEW seen AS SELECT * FROM pairs;
    CREATE VIRTUAL TABLE search USING fts5(item, content=orders, content_rowid=id);
    ANALYZE`)

  await t.notThrowsAsync(pin(machine).verify())
})

const zeroPage = (bytes: Buffer, at: number): unknown => bytes.fill(0, at & ~4095, (at | 4095) + 1)

for (const [what, damage] of Object.entries<(bytes: Buffer) => unknown>({
  'a zeroed page': (bytes) => zeroPage(bytes, bytes.indexOf('oolong')),
  'a zeroed overflow page': (bytes) => zeroPage(bytes, bytes.indexOf('0'.repeat(4090))),
  'a changed value in a row': (bytes) => bytes.write('n', bytes.indexOf('oolong')),
  'a changed value in an index': (bytes) => bytes.write('n', bytes.lastIndexOf('oolong')),
})) {
  test(`a database with ${what} is not copied, and counts as damaged`, async (t) => {
    const directory = temporaryDirectory(t)
    const { commands, machine } = open(t, directory)
    await commands.order('oolong')
    await commands.exec('CREATE TABLE notes AS SELECT hex(zeroblob(10000))')
    const pinned = pin(machine)
    const file = path.join(directory, 'state.db')
    const bytes = readFileSync(file)
    damage(bytes)
    writeFileSync(file, bytes, { flag: 'r+' })

    await t.throwsAsync(pinned.verify(), { code: 'ERR_SNAPSHOT_UNAVAILABLE' })

    t.regex(machine.state.inspect() ?? '', /state\.db is damaged/)
  })
}

test('iterators of one statement are independent, also after one has ended', async (t) => {
  const numbers = defineMachine({
    storage: sqlite(connect),
    initial: (db) => db.exec('CREATE TABLE numbers (n); INSERT INTO numbers VALUES (1), (2), (3)'),
    commands: { widen: (db) => db.exec('ALTER TABLE numbers ADD m DEFAULT 0') },
    queries: {
      interleave(db) {
        const from = db.prepare<object>('SELECT * FROM numbers WHERE n >= ?')
        const ended = from.iterate(3)
        const rows = [...ended]
        for (const row of from.iterate(2)) {
          ended.next()
          ended.return?.()
          rows.push(row, ...from.iterate(3))
        }
        return rows.map((row) => Object.values(row).join('')).join()
      },
    },
  })
  const { commands, queries, machine } = loneReplica(numbers, temporaryDirectory(t))
  t.teardown(() => machine.close())

  t.is(await queries.interleave(), '3,2,3,3,3')
  await commands.widen()
  t.is(await queries.interleave(), '30,20,30,30,30')
})

test('a loop that copies rows into their own table sees only the earlier ones', async (t) => {
  const numbers = defineMachine({
    storage: sqlite(connect),
    initial: (db) => db.exec('CREATE TABLE numbers (n); INSERT INTO numbers VALUES (1), (2), (3)'),
    commands: {
      extend(db) {
        const all = db.prepare<{ n: number }>('SELECT n FROM numbers LIMIT 10')
        for (const { n } of all.iterate()) db.prepare('INSERT INTO numbers VALUES (?)').run(n + 3)
        return all.all().map(({ n }) => n)
      },
    },
  })
  const { commands, machine } = loneReplica(numbers, temporaryDirectory(t))
  t.teardown(() => machine.close())

  t.deepEqual(await commands.extend(), [1, 2, 3, 4, 5, 6])
})
