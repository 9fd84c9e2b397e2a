/** Full disks under the partitions whose logs carry no pages. disk-budget.test.ts has the databases with page logs. */
import { test } from '../sim/world/virtual-test.js'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import type { ClustorError } from '../../src/base/errors.js'
import { defineMachine, KeyValueMachine, memory } from '../../src/index.js'
import type { Node } from '../../src/index.js'
import { defineDatabase, sqlClient, sqlite } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { mountDisks } from './fixtures/small-disks.js'

const mebibyte = 2 ** 20
const partition = 'default'
const alone = { names: ['n1'] }
const refused = { code: 'ERR_TIMEOUT', message: /nothing was changed: .*n\d needs \d+ MiB more/ }

interface Rows {
  put(id: number, value: string): Promise<unknown>
  remove(id: number): Promise<unknown>
  ids(): Promise<number[]>
}

interface Kind {
  readonly options: TestClusterOptions
  open(node: Node): Promise<Rows>
}

const inMemory = defineMachine({
  storage: memory(),
  initial: () => ({ rows: new Map<number, string>() }),
  commands: {
    put: ({ rows }, [id, value]: [number, string]) => void rows.set(id, value),
    remove: ({ rows }, id: number) => rows.delete(id),
  },
  queries: { ids: ({ rows }) => [...rows.keys()] },
})

const schema = 'CREATE TABLE a (id INTEGER PRIMARY KEY, v)'
const onSqlite = defineMachine({
  storage: sqlite(connectSimulated),
  initial: (db) => db.exec(schema),
  commands: {
    put: (db, row: [number, string]) => void db.prepare('INSERT INTO a VALUES (?, ?)').run(...row),
    remove: (db, id: number) => void db.prepare('DELETE FROM a WHERE id = ?').run(id),
  },
  queries: { ids: (db) => db.prepare<number>('SELECT id FROM a ORDER BY id').pluck().all() },
})

const database = defineDatabase({
  connect: connectSimulated,
  migrations: [{ name: 'schema', sql: schema }],
  commands: {
    put: (db, row: [number, string]) => void db.prepare('INSERT INTO a VALUES (?, ?)').run(...row),
    remove: (db, id: number) => void db.prepare('DELETE FROM a WHERE id = ?').run(id),
  },
  queries: { ids: (db) => db.prepare<number>('SELECT id FROM a ORDER BY id').pluck().all() },
})

interface RowsHandle {
  readonly commands: {
    put(row: [number, string]): Promise<unknown>
    remove(id: number): Promise<unknown>
  }
  readonly queries: { ids(): Promise<number[]> }
}

const rowsOf = ({ commands, queries }: RowsHandle): Rows => ({
  put: (id, value) => commands.put([id, value]),
  remove: (id) => commands.remove(id),
  ids: () => queries.ids(),
})

const keyValue: Kind = {
  options: { machines: { 'key-value': () => new KeyValueMachine() } },
  open(node) {
    const store = node.keyValue(partition)
    const keyOf = (id: number): string => String(id).padStart(5, '0')
    return Promise.resolve({
      put: (id, value) => store.put(keyOf(id), value),
      remove: (id) => store.delete(keyOf(id)),
      async ids() {
        const ids = []
        for await (const { key } of store.scan()) ids.push(Number(key))
        return ids
      },
    })
  },
}

const statementLog: Kind = {
  options: { machines: { database }, databaseFormat: 'wal' },
  open: (node) => node.replicate(partition, database).then(rowsOf),
}

const kinds: Record<string, Kind> = {
  'a key-value store': keyValue,
  'a machine in memory': {
    options: { machines: { inMemory } },
    open: (node) => node.replicate(partition, inMemory).then(rowsOf),
  },
  'a machine on SQLite': {
    options: { machines: { onSqlite } },
    open: (node) => node.replicate(partition, onSqlite).then(rowsOf),
  },
  'a statement log': statementLog,
}

const valueOf = (byteCount = mebibyte / 8): string => randomBytes(byteCount / 2).toString('hex')
const range = (count: number): number[] => Array.from({ length: count }, (_, id) => id)

async function onSmallDisks(
  t: ExecutionContext,
  kind: Kind,
  { hasWalDir = false, ...options }: TestClusterOptions & { hasWalDir?: boolean } = {},
) {
  const cluster = await TestCluster.start({
    segmentBytes: mebibyte / 2,
    ledgerBytesMax: mebibyte / 16,
    requestTimeoutMs: 6_000,
    ...kind.options,
    ...options,
  })
  t.teardown(() => cluster.remove())
  const open = (name = 'n1') => kind.open(cluster.node(name))
  await open()
  const disks = await mountDisks(t, cluster, { hasWalDir })
  const rows = await open()
  await rows.ids()
  return { cluster, open, rows, ...disks }
}

/** @returns how many rows were stored before one was refused. */
async function fill(t: ExecutionContext, rows: Rows): Promise<number> {
  let count = 0
  await t.throwsAsync(async () => {
    for (; count < 100; count++) await rows.put(count, valueOf())
  }, refused)
  return count
}

for (const [name, kind] of Object.entries(kinds)) {
  for (const { title, options, copiesOnWrite } of [
    { title: 'one disk', options: alone, copiesOnWrite: false },
    { title: 'three disks that copy on write', options: {}, copiesOnWrite: true },
  ]) {
    test(`after ${name} has filled ${title}, reads, deletions and a restart work`, async (t) => {
      const { cluster, open, rows, leaveFree, diskOf } = await onSmallDisks(t, kind, options)
      for (const each of cluster.names) diskOf(each).copiesOnWrite = copiesOnWrite
      leaveFree(5)

      const count = await fill(t, rows)

      t.true(count >= 6, `only ${count} rows fit`)
      t.deepEqual(await rows.ids(), range(count))
      await rows.remove(0)
      for (const each of cluster.names) await cluster.stop(each)
      leaveFree(0)
      for (const each of cluster.names) await cluster.open(each)
      const restarted = await open()
      t.deepEqual(await restarted.ids(), range(count).slice(1))
      for (const id of range(count - 2)) await restarted.remove(id)
      await restarted.put(count, valueOf())
      t.deepEqual(await restarted.ids(), [count - 2, count - 1, count])
    })
  }
}

for (const [name, kind] of Object.entries({
  'a store': keyValue,
  'a statement log': statementLog,
})) {
  test(`${name} takes writes while only one of three disks is full`, async (t) => {
    const { cluster, open, leaveFree } = await onSmallDisks(t, kind)
    const leader = await cluster.leaderOf()
    const rows = await open(cluster.names.find((each) => each !== leader))
    leaveFree(0, [leader])

    for (const id of range(40)) await rows.put(id, valueOf())

    t.deepEqual(await rows.ids(), range(40))
  })

  test(`a client repeats a write to ${name} until there is room for it`, async (t) => {
    const { rows, leaveFree, diskOf } = await onSmallDisks(t, kind, alone)
    leaveFree(2)
    const count = await fill(t, rows)

    const writing = Promise.all([count, count + 1].map((id) => rows.put(id, valueOf())))
    await sleep(3_000)
    diskOf('n1').free()
    await writing

    t.deepEqual(await rows.ids(), range(count + 2))
  })

  test(`every outcome of pipelined writes to ${name} is true while disks fill and leaders change`, async (t) => {
    const { cluster, open, leaveFree, diskOf } = await onSmallDisks(t, kind)
    const writers = await Promise.all(cluster.names.map(open))
    const outcomes: Promise<string>[] = []
    leaveFree(1)

    for (const id of range(90)) {
      const writing = writers[id % 3]!.put(id, valueOf(id % 2 === 0 ? 100_000 : 2_000))
      outcomes.push(
        writing.then(
          () => 'ok',
          (error: unknown) => (error as ClustorError).outcome,
        ),
      )
      if (id % 6 === 5) await sleep(1_500)
      if (id % 40 !== 39) continue
      const to = cluster.names[id % 3]!
      await cluster
        .node(to)
        .cluster.transferLeadership({ partition, to })
        .catch(() => null)
    }
    for (const each of cluster.names) diskOf(each).free()
    const told = await Promise.all(outcomes)
    for (const [at, writer] of writers.entries()) await writer.put(1_000 + at, 'last')

    const stored = new Set(await writers[0]!.ids())
    const isWrong = (id: number): boolean =>
      told[id] !== 'unknown' && stored.has(id) !== (told[id] === 'ok')
    t.deepEqual(range(90).filter(isWrong), [])
    t.true(told.includes('ok') && told.includes('not-applied'))
  })
}

test('a store whose values are replaced never fills a small disk', async (t) => {
  const { rows, leaveFree } = await onSmallDisks(t, keyValue, alone)
  // Two snapshots, with the changes for watches, and a few segments: that leaves nothing for a reserve.
  leaveFree(5)

  for (const round of range(60)) await rows.put(round % 2, valueOf())

  t.deepEqual(await rows.ids(), range(2))
})

test('a large write of a statement log that cannot fit fails at once, and holds back no other', async (t) => {
  const { cluster, rows, leaveFree, open } = await onSmallDisks(t, statementLog, alone)
  const sql = sqlClient(await cluster.node('n1').replicate(partition, database))
  leaveFree(2)

  const large = sql.execute('INSERT INTO a VALUES (0, zeroblob(20000000))')
  const behind = rows.put(1, 'small')

  await t.throwsAsync(large, { code: 'SQLITE_FULL', message: /nothing was changed/ })
  await behind
  await cluster.stop('n1')
  await cluster.open('n1')
  t.deepEqual(await (await open()).ids(), [1])
})

test('a transaction of a statement log that does not fit fails at once', async (t) => {
  const { cluster, rows, leaveFree } = await onSmallDisks(t, statementLog, alone)
  const sql = sqlClient(await cluster.node('n1').replicate(partition, database))
  const inTransaction = async (text: string): Promise<void> => {
    const transaction = await sql.transaction('write')
    await transaction.execute(text)
    await transaction.commit()
  }
  leaveFree(2)
  const count = await fill(t, rows)

  await t.throwsAsync(inTransaction('INSERT INTO a (v) VALUES (zeroblob(200000))'), {
    code: 'SQLITE_FULL',
  })
  await inTransaction('DELETE FROM a WHERE id < 2')
  await inTransaction('INSERT INTO a VALUES (0, zeroblob(100000))')

  t.deepEqual(await rows.ids(), range(count).toSpliced(1, 1))
})

for (const [title, hasWalDir] of Object.entries({ 'a disk': false, 'two disks': true })) {
  test(`a store starts on ${title} that another program has filled before space was short`, async (t) => {
    const options = { ...alone, hasWalDir }
    const { cluster, open, rows, leaveFree, reopen } = await onSmallDisks(t, keyValue, options)
    for (const id of range(2)) await rows.put(id, 'small')
    await sleep(1_000)
    await cluster.stop('n1')
    leaveFree(0)

    await reopen('n1')

    const restarted = await open()
    await restarted.remove(0)
    t.deepEqual(await restarted.ids(), [1])
  })
}

test('a store with a walDir keeps its reserves if its snapshot does not fit in dataDir', async (t) => {
  const options = { ...alone, hasWalDir: true }
  const { cluster, open, rows, leaveFree, diskOf, reopen } = await onSmallDisks(
    t,
    keyValue,
    options,
  )
  leaveFree(8)
  diskOf('n1').fill(0)

  const count = await fill(t, rows)

  await cluster.stop('n1')
  leaveFree(0)
  await reopen('n1')
  const restarted = await open()
  t.deepEqual(await restarted.ids(), range(count))
  for (const id of range(4)) await restarted.remove(id)
  await restarted.put(count, valueOf())
  t.deepEqual(await restarted.ids(), range(count + 1).slice(4))
})

test("a program's own machine is not admitted by the budget, and gets no empty command", async (t) => {
  const lengths = new Set<number>()
  class OwnMachine extends KeyValueMachine {
    override admit(payload: Uint8Array): void {
      lengths.add(payload.length)
    }
  }
  const own = { ...keyValue, options: { machines: { 'key-value': () => new OwnMachine() } } }
  const { cluster, rows, leaveFree, diskOf } = await onSmallDisks(t, own, alone)
  leaveFree(0)

  const error = await t.throwsAsync(async () => {
    for (const id of range(100)) await rows.put(id, valueOf())
  })
  diskOf('n1').free()
  await rows.put(1_000, 'last')

  t.notRegex(error.message, /nothing was changed/)
  t.false(lengths.has(0))
  t.is(await cluster.leaderOf(), 'n1')
})
