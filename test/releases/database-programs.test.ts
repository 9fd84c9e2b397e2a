/** What programs could do with a database of 0.3.0, through the public interface and with default options. */
import { copyFileSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { KeyRing } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { checkMachine, TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { folderWith } from '../machine/fixtures/migration-folder.js'
import { machineOn } from '../sqlite/fixtures/alter.js'
import { connect, connectWithoutAddon } from '../sqlite/fixtures/driver.js'
import { defineNotes, newDirectory } from '../sqlite/fixtures/notes.js'
import { told } from '../support/told.js'
import { untilAccepted } from '../support/until-accepted.js'

const test = ava.serial

const table = 'CREATE TABLE items (value);'
const count = 'SELECT count(*) AS n FROM items'
const add = 'INSERT INTO items VALUES (1)'

/** Runs SQL, which can be interrupted, for a duration. */
function work(db: Pick<SqliteConnection, 'prepare'>, durationMs: number): string {
  const step = db.prepare(
    'WITH RECURSIVE s(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM s LIMIT 5000) SELECT max(i) FROM s',
  )
  for (const endMs = performance.now() + durationMs; performance.now() < endMs;) step.get()
  return 'finished'
}

const define = (open = connect) =>
  defineDatabase({
    connect: open,
    migrations: [{ name: 'items', sql: table }],
    commands: {
      exec: (db, sql: string) => db.exec(sql),
      work: (db, ms: number) => work(db, ms),
    },
    queries: {
      count: (db) => db.prepare<number>(count).pluck().get(),
      work: (db, ms: number) => work(db, ms),
    },
  })

async function start(t: ExecutionContext, options: TestClusterOptions = {}, app = define()) {
  const cluster = await TestCluster.start({ names: ['n1'], machines: { app }, ...options })
  t.teardown(() => cluster.remove())
  const on = (name = 'n1') => cluster.node(name).replicate('default', app)
  const fileOf = (name = 'n1'): string =>
    path.join(cluster.dataDir(name), 'default/machine/state.db')
  const partition = (name = 'n1') => cluster.node(name).partition('default')
  const readerOf = (name = 'n1'): (() => unknown) => {
    const reader = connect(fileOf(name))
    t.teardown(() => void reader.close())
    reader.exec('PRAGMA query_only = ON; PRAGMA busy_timeout = 20000')
    return () => (reader.prepare(count).get() as { n: number }).n
  }
  const format = () => partition()?.status().databaseFile?.format
  return { cluster, app, on, fileOf, partition, readerOf, format, ...(await on()) }
}

const cutOff = { message: /not a database/, any: true } as const
const key = { 1: Buffer.alloc(32, 1) }
const keys = KeyRing.fromBytes({ dek: key, mac: key, activeDek: 1, activeMac: 1 })

test('a folder with hand-written SQL, a script or a comment that looks like an undo creates a database', async (t) => {
  const folders = [
    {
      '0000_a.sql': table,
      'meta/_journal.json': '{"entries":[{"tag":"0000_a"}]}',
      'rows.sql': add,
    },
    { '001_a.sql': table, '002_by_hand.js': '', '003_b.sql': add },
    { '001_a.sql': `${table}\n-- Undo\nCREATE TABLE undo_log (a); ${add}` },
  ]

  for (const files of folders)
    await checkMachine(defineNotes('', folderWith(t, files)), async ({ queries }) =>
      t.deepEqual(await queries.column(count), [1]),
    )
})

test('a sole voter finishes a command with an idempotency key within sqlTimeoutMs, and a retry gets its result', async (t) => {
  const { cluster, commands, on } = await start(t)
  const briefly = { idempotencyKey: 'first', timeoutMs: 100 }

  await commands.work(1_200, briefly).catch(() => undefined)

  t.is(await untilAccepted(() => commands.work(1_200, briefly)), 'finished')
  await cluster.stop('n1')
  await cluster.open('n1', { sqlTimeoutMs: 1 })
  const limited = await on()
  await t.throwsAsync(limited.commands.work(Infinity, { ...briefly, idempotencyKey: 'endless' }), {
    code: 'ERR_TIMEOUT',
  })
  t.is(await limited.queries.count(), 0)
})

test('a query keeps its whole timeout if no other node could answer', async (t) => {
  const { cluster, app } = await start(t, { names: ['n1', 'n2'] })
  await using client = await Client.connect({
    endpoints: cluster.names.map((name) => cluster.endpoint(name)),
  })
  const { queries } = await client.machine('default', app)
  const limitsMs: number[] = []
  for (const name of cluster.names) {
    const { disk } = machineOn(cluster, name).state
    const read = disk.read.bind(disk)
    disk.read = (query, timeoutMs) => (limitsMs.push(timeoutMs ?? 0), read(query, timeoutMs))
  }

  await queries.count(undefined, { timeoutMs: 1_000_000 })

  t.true(
    limitsMs.some((ms) => ms > 900_000),
    limitsMs.join(),
  )
})

test("a reader on the node's own thread never waits for the event loop", async (t) => {
  const { commands, partition, readerOf } = await start(t)
  await partition()!.snapshot()
  const read = readerOf()
  await until(() => read() === 0)

  await commands.exec('INSERT INTO items VALUES (zeroblob(4000000))', { timeoutMs: 60_000 })
  const snapshot = partition()!.snapshot()
  while (read() === 0) await nextTurn()

  await t.notThrowsAsync(snapshot)
})

for (const [from, to] of [
  ['wal', 'checksummed'],
  ['checksummed', 'wal'],
] as const) {
  test(`a reader that stays connected through a conversion from ${from} gets an error`, async (t) => {
    const { cluster, commands, on, partition, readerOf, format } = await start(t, {
      databaseFormat: from,
    })
    await commands.exec(add)
    await partition()!.snapshot()
    const read = readerOf()
    await until(() => read() === 1)

    await cluster.stop('n1')
    await cluster.open('n1', { databaseFormat: to })
    await until(() => format() === to)

    t.throws(read, cutOff)
    t.is(await (await on()).queries.count(), 1)
    t.is(readerOf()(), 1)
  })
}

test('a reader that stays connected through a repair gets an error, and the old file is kept', async (t) => {
  const { cluster, commands, on, partition, readerOf, fileOf } = await start(t, {
    names: ['n1', 'n2', 'n3'],
  })
  await commands.exec(add)
  await (await on('n2')).queries.count()
  await partition('n2')!.snapshot()
  const read = readerOf('n2')
  await until(() => read() === 1)
  await cluster.stop('n2')
  const foreign = path.join(newDirectory(t), 'foreign.db')
  const source = connect(foreign)
  source.exec(`${table} ${add}; ${add}`)
  source.close()
  copyFileSync(foreign, fileOf('n2'))

  const node = await cluster.open('n2')
  await until(() => node.repairs.list()[0]?.state === 'done')

  t.throws(read, cutOff)
  t.is(await (await on('n2')).queries.count(undefined, { consistency: 'local' }), 1)
  const aside = readdirSync(cluster.dataDir('n2')).find((name) => name.startsWith('damaged-'))!
  const kept = connect(path.join(cluster.dataDir('n2'), aside, 'default/machine/state.db'))
  t.like(kept.prepare(count).get(), { n: 2 })
  kept.close()
})

test('a subclass of the driver gets an encrypted file', async (t) => {
  const sample = connect(':memory:')
  sample.close()
  const Driver = sample.constructor as new (file: string) => SqliteConnection
  class Tuned extends Driver {
    constructor({ file }: { readonly file: string }) {
      super(file)
      this.exec('PRAGMA cache_size = -4000')
    }
  }

  const { format } = await start(
    t,
    { keys },
    define((file) => new Tuned({ file })),
  )

  t.is(format(), 'encrypted')
})

test('why first says that encryption cannot be had, and what is missing', async (t) => {
  for (const [options, open, remedy] of [
    [{ keys }, connectWithoutAddon, /Let `connect` return/],
    [{}, connect, /keysFile/],
  ] as const) {
    const { cluster } = await start(t, { ...options, databaseFormat: 'encrypted' }, define(open))

    const reason = await told('database-unencrypted', cluster.node('n1'))

    t.regex(reason.help, remedy)
    t.is(reason.rank, 'data')
  }
})
