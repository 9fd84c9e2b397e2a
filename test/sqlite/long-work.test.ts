import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { numbers, slowApp } from './fixtures/slow-sql.js'

const test = ava.serial

const partition = 'default'
/** Large enough for a thread. */
const shop = `
  CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, photo BLOB);
  CREATE TABLE orders (user INTEGER REFERENCES users ON DELETE CASCADE, day TEXT);
  ${numbers(200)} INSERT INTO users SELECT i, 'same', zeroblob(10000) FROM n;
  INSERT INTO orders SELECT id, '2020-01-01' FROM users`
const endlessMigration = `${numbers(-1)} UPDATE users SET name = (SELECT count(*) FROM n)`
const appWith = (...texts: string[]) =>
  slowApp([shop, ...texts].map((sql, at) => ({ name: `step-${at}`, sql })))

async function start(t: ExecutionContext, options: TestClusterOptions = { names: ['n1'] }) {
  const app = appWith()
  const cluster = await TestCluster.start({ machines: { app }, ...options })
  t.teardown(() => cluster.remove())
  const handle = await cluster.node('n1').replicate(partition, app)
  const deploy = async (name: string, ...texts: string[]) => {
    const next = appWith(...texts)
    await cluster.stop(name)
    return (await cluster.open(name, { machines: { app: next } })).replicate(partition, next)
  }
  return { cluster, deploy, ...handle }
}

interface Work {
  readonly name: string
  readonly durationMs: number
  readonly statement?: string
  readonly endMs: number
}

/** Work on the event loop has a slowest statement, and work on a thread has none. */
function watchWork(t: ExecutionContext): Work[] {
  const work: Work[] = []
  const listener = (message: unknown): number =>
    work.push({ ...(message as Work), endMs: performance.now() })
  subscribe('clustor:call', listener)
  t.teardown(() => unsubscribe('clustor:call', listener))
  return work
}

test('an endless migration is named, stays out of the log, and ends with its deployment', async (t) => {
  const { cluster, deploy, commands } = await start(t, {})

  const deployed = deploy('n3', endlessMigration).catch((error: unknown) => error)
  const { sentence } = await until(
    async () => (await cluster.node('n3').why.reasons('database-busy'))[0],
  )
  const { why } = cluster.node('n3').partition(partition)!.status()
  t.is(await commands.tryEach(['DELETE FROM orders']), 0)
  const old = await deploy('n3')

  t.regex(
    sentence,
    /on n3 wait while it tries the migration step-1 \(statement 1 of 1, \d+ s so far/,
  )
  t.regex(why.join(), /tries the migration step-1/)
  t.like(await deployed, { code: 'ERR_CLOSED' })
  t.is(await old.version(), 2)
  t.deepEqual(await old.queries.column('SELECT count(*) FROM orders'), [0])
})

test('migrationTimeoutMs ends a trial, on a thread and on the event loop', async (t) => {
  const { cluster, deploy } = await start(t)

  for (const sql of [endlessMigration, `SELECT runs(); ${endlessMigration}`]) {
    const app = appWith(sql)
    await cluster.stop('n1')
    const node = await cluster.open('n1', { machines: { app }, migrationTimeoutMs: 300 })
    await t.throwsAsync(node.replicate(partition, app), {
      code: 'ERR_MIGRATION_FAILED',
      message: /step-1 was interrupted after migrationTimeoutMs/,
    })
  }

  t.is(await (await deploy('n1')).version(), 2)
})

test('an index and a table rebuild run on a thread, keep their children, and survive a restart', async (t) => {
  const { deploy } = await start(t)
  const work = watchWork(t)
  const migrations = [
    'CREATE INDEX by_name ON users (name)',
    `PRAGMA defer_foreign_keys=ON; PRAGMA foreign_keys=OFF; BEGIN;
     CREATE TABLE new_users (id INTEGER PRIMARY KEY, name TEXT NOT NULL, photo BLOB, age DEFAULT 7);
     INSERT INTO new_users (id, name, photo) SELECT * FROM users;
     DROP TABLE users; ALTER TABLE new_users RENAME TO users; COMMIT; PRAGMA foreign_keys=ON`,
  ]

  const { commands } = await deploy('n1', ...migrations)
  const statements = ['UPDATE users SET age = 8 WHERE id = 2', 'DELETE FROM users WHERE id = 1']
  t.is(await commands.tryEach(statements), 0)
  const restarted = await deploy('n1', ...migrations)
  const { queries } = restarted

  const ofMigrations = work.filter(({ name }) => name !== 'tryEach')
  t.true(ofMigrations.length >= 4 && ofMigrations.every((each) => each.statement === undefined))
  t.is(await restarted.version(), 4)
  t.deepEqual(await queries.column('SELECT sum(age) FROM orders JOIN users ON id = user'), [
    199 * 7 + 1,
  ])
  t.deepEqual(await queries.column('SELECT count(*) FROM orders'), [199])
})

test('the thread rejects what the event loop rejects, and leaves functions to it', async (t) => {
  const { deploy } = await start(t)

  for (const [sql, message] of [
    ['\nCREATE UNIQUE INDEX once ON users (name)', /UNIQUE constraint failed: users.name \(line 2/],
    ['DROP TABLE users', /would delete or change rows of orders/],
    ['PRAGMA foreign_keys=OFF; DELETE FROM users', /refers to a missing row of users/],
    [
      'CREATE TABLE a (b REFERENCES users DEFERRABLE INITIALLY DEFERRED); INSERT INTO a VALUES (0)',
      /deferred key/,
    ],
  ] as const)
    await t.throwsAsync(deploy('n1', sql), { code: 'ERR_MIGRATION_FAILED', message })
  const { queries } = await deploy('n1', 'UPDATE users SET name = trim(name)')

  t.deepEqual(await queries.column('SELECT DISTINCT name FROM users'), ['own same'])
})

async function vacuum(t: ExecutionContext, options: TestClusterOptions) {
  const { cluster, commands, queries } = await start(t, options)
  await commands.tryEach(['DELETE FROM users WHERE id < 190'])
  const work = watchWork(t)
  const endpoint = cluster.node('n1').status().clientListen

  const { stdout } = await runInProcess(['sql', 'vacuum', partition, '--json', '-e', endpoint], {})

  t.true((JSON.parse(stdout) as { bytes: number }).bytes < 500_000)
  t.deepEqual(await queries.column('SELECT min(rowid) FROM orders'), [190])
  t.deepEqual(await queries.column("SELECT name FROM sqlite_schema WHERE name GLOB '*vacuum*'"), [])
  return { cluster, vacuums: work.filter(({ name }) => name === 'vacuum') }
}

test('a vacuum keeps the row ids, and gives every replica the same pages', async (t) => {
  const { cluster } = await vacuum(t, {})

  const { majority } = await cluster.node('n1').cluster.compareReplicas({ partition })

  t.deepEqual(majority.toSorted(), cluster.names)
})

test('where the log carries statements, each replica is vacuumed once, one at a time', async (t) => {
  const { vacuums } = await vacuum(t, { databaseFormat: 'wal' })

  t.is(vacuums.length, 3)
  for (const [at, { endMs, durationMs }] of vacuums.entries())
    t.true(endMs - durationMs >= (vacuums[at - 1]?.endMs ?? 0))
})
