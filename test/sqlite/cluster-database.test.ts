import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { encodeTask } from '../../src/database/tasks/task-entry.js'
import { encodeCommand } from '../../src/machine/entries/entries.js'
import type { AnyDefinition } from '../../src/machine/handle.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import { told } from '../support/told.js'
import { untilAccepted } from '../support/until-accepted.js'
import { connect } from './fixtures/driver.js'
import { defineNotes, init, notes, texts } from './fixtures/notes.js'
import { defineShop, shop } from './fixtures/shop.js'

const test = ava.serial
const partition = 'default'

async function start<Definition extends AnyDefinition>(
  t: ExecutionContext,
  app: Definition,
  names = ['n1', 'n2', 'n3'],
) {
  const cluster = await TestCluster.start({ names, machines: { app }, requestTimeoutMs: 60_000 })
  t.teardown(() => cluster.remove())
  const deploy = async <Next extends AnyDefinition>(name: string, next: Next) => {
    await cluster.stop(name)
    return (await cluster.open(name, { machines: { app: next } })).replicate(partition, next)
  }
  const lead = (to: string) =>
    untilAccepted(() => cluster.node(to).cluster.transferLeadership({ partition, to }))
  return { cluster, deploy, lead, ...(await cluster.node('n1').replicate(partition, app)) }
}

test('pipelined calls apply once and in order while other code is deployed and leads', async (t) => {
  const { commands, deploy, lead } = await start(t, notes)
  const edited = defineNotes('!', [init, { name: 'more', sql: 'ALTER TABLE notes ADD n' }])
  const calls: Promise<string>[] = []
  const writing = setInterval(() => {
    for (let count = 0; count < 5; count++) calls.push(commands.add(String(calls.length)))
  }, 20)
  t.teardown(() => clearInterval(writing))

  await deploy('n2', edited)
  await lead('n2')
  const handles = [await deploy('n3', edited), await deploy('n2', notes)]
  clearInterval(writing)

  const ids = await Promise.all(calls)
  for (const { queries } of handles)
    t.deepEqual(await queries.column('SELECT id FROM notes ORDER BY rowid'), ids)
})

test('a node whose migration fails is refused, and the others go on', async (t) => {
  const { cluster, commands, queries, deploy } = await start(t, notes)
  await commands.add('a')
  const migrating = (sql: string) => defineNotes('!', [init, { name: 'next', sql }])

  await t.throwsAsync(deploy('n2', migrating('DELETE FROM notes; DROP TABLE missing')), {
    code: 'ERR_MIGRATION_FAILED',
    message: /next .*no such table: missing/,
  })
  await told('migration-failed', cluster.node('n2'))
  await cluster
    .node('n1')
    .cluster.transferLeadership({ partition, to: 'n2' })
    .catch(() => null)
  await commands.add('b')

  await deploy('n2', migrating('UPDATE notes SET text = upper(text)'))
  t.deepEqual(await queries.column(texts), ['A', 'B'])
})

test('nodes with and without a replica recognize a renamed migration, and refuse an earlier one', async (t) => {
  const adding = (name: string, text = name) => ({
    name,
    sql: `INSERT INTO notes VALUES (1, '${text}')`,
  })
  const app = defineNotes('', [init, adding('a')])
  const names = ['n1', 'n2']
  const cluster = await TestCluster.start({ names, machines: { app }, requestTimeoutMs: 60_000 })
  t.teardown(() => cluster.remove())
  await cluster.node('n1').replicate('single', app, { replicas: 1 })
  const deploy = async (name: string, next: typeof app) => {
    await cluster.stop(name)
    return (await cluster.open(name, { machines: { app: next } })).replicate('single', next)
  }
  const migrations = [init, adding('renamed', 'a')]

  for (const [position, name] of names.entries()) {
    const merged = defineNotes('', migrations.toSpliced(1, 0, adding('early')))
    await t.throwsAsync(deploy(name, merged), {
      code: 'ERR_MIGRATION_FAILED',
      message: /early comes before/,
    })
    migrations.push(adding(name))
    const { queries } = await deploy(name, defineNotes('', migrations))

    t.deepEqual(await queries.column(texts), ['a', ...names.slice(0, position + 1)])
  }
})

test('within one batch, repeats are folded and what the applier skips does not run', async (t) => {
  const { cluster, commands, queries, live } = await start(t, notes, ['n1'])
  const replica = await cluster.node('n1').whenOpen(partition)
  const { id: session } = await replica.openSession()
  const propose = (input: string, sequence: number) =>
    replica.propose(encodeCommand({ name: 'add', input, key: null, fence: 0 }), {
      session: { session, sequence, acknowledgedSequence: 0 },
    })

  const settled = await Promise.allSettled([
    propose('a', 1),
    propose('b', 1),
    propose('b', 3),
    propose('b', 2),
  ])
  const ids = await Promise.all([1, 2].map(() => commands.add('c', { idempotencyKey: 'k' })))
  await Promise.all(['d', 'e'].map((text) => commands.addLater(text)))
  for await (const rows of live.column(texts)) if (rows.includes('e')) break

  t.deepEqual(
    settled.map(({ status }) => status),
    ['fulfilled', 'fulfilled', 'rejected', 'fulfilled'],
  )
  t.is(ids[0], ids[1])
  t.deepEqual((await queries.column(texts)).slice(0, 3), ['a', 'b', 'c'])
  const failing = "INSERT INTO notes (text) VALUES ('f'); SELECT missing"
  const mixed = await Promise.allSettled([
    commands.exec(failing),
    commands.exec(failing),
    commands.add('f'),
  ])
  t.deepEqual(
    mixed.map(({ status }) => status),
    ['rejected', 'rejected', 'fulfilled'],
  )
  const raw = encodeTask({ op: 'script', sql: 'DROP TABLE notes', key: 'raw' })
  await t.throwsAsync(replica.propose(raw), { code: 'ERR_COMMAND_INVALID' })
})

test('a state machine becomes a database in a rolling deployment, and previous can go', async (t) => {
  const { commands, deploy } = await start(t, shop)
  await commands.order('tea', { idempotencyKey: 'k' })
  const options = { connect, migrations: [init], commands: shop.commands, queries: shop.queries }
  const converted = defineDatabase({ ...options, previous: shop, baseline: 'none' })

  for (const name of ['n3', 'n2']) await (await deploy(name, converted)).commands.order(name)
  const { queries } = await deploy('n1', converted)
  await until(() => queries.select('SELECT count(*) FROM notes'))
  const alone = await deploy('n1', defineDatabase(options))

  t.is(await alone.commands.order('tea', { idempotencyKey: 'k' }), 1)
  t.deepEqual(await alone.queries.items(), ['tea', 'n3', 'n2'])
})

test('acknowledged calls survive a commit of their group that fails', async (t) => {
  let failureCount = 0
  const failing = (file: string): SqliteConnection => {
    const connection = connect(file)
    const prepare = connection.prepare.bind(connection)
    const run = () => {
      if (failureCount-- > 0)
        throw Object.assign(new Error('disk is full'), { code: 'SQLITE_FULL' })
      return prepare('COMMIT').run()
    }
    connection.prepare = (sql) =>
      sql === 'COMMIT' ? Object.assign(prepare(sql), { run }) : prepare(sql)
    return connection
  }
  const migrations = [{ name: 'orders', sql: 'CREATE TABLE orders (id INTEGER PRIMARY KEY, item)' }]
  const database = defineDatabase({
    connect: failing,
    migrations,
    commands: shop.commands,
    queries: shop.queries,
  })

  for (const definition of [defineShop(failing), database]) {
    const { commands, queries } = await start(t, definition, ['n1'])
    for (const item of ['tea', 'jam']) await commands.order(item, { idempotencyKey: item })
    failureCount = 4

    t.deepEqual(await queries.items(), ['tea', 'jam'])
    t.deepEqual(
      [await commands.order('jam', { idempotencyKey: 'jam' }), await commands.order('bun')],
      [2, 3],
    )
    failureCount = 0
  }
})

test('a command beyond max_page_count is refused at once, and holds back no later one', async (t) => {
  const limited = defineDatabase({
    connect(file) {
      const connection = connect(file)
      connection.exec('PRAGMA max_page_count = 50')
      return connection
    },
    migrations: [{ name: 'init', sql: 'CREATE TABLE blobs (bytes)' }],
    commands: {
      add: (db, size: number) =>
        db.prepare('INSERT INTO blobs VALUES (zeroblob(?))').run(size).lastInsertRowid,
    },
    queries: {},
  })
  const { commands } = await start(t, limited, ['n1'])
  const once = { idempotencyKey: 'large' }

  const [first, large, second] = [commands.add(1), commands.add(500_000, once), commands.add(1)]

  await t.throwsAsync(large, { code: 'ERR_DISK_FULL', message: /max_page_count/ })
  t.deepEqual([await first, await second], [1, 2])
  t.is(await commands.add(1, once), 3)
})
