import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'

import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'

const schema = `
  CREATE TABLE a (id INTEGER PRIMARY KEY, v UNIQUE);
  CREATE TABLE child (v REFERENCES a);
  CREATE TABLE typed (v INT) STRICT;
  CREATE TRIGGER refuse BEFORE INSERT ON typed WHEN new.v = 13
    BEGIN INSERT INTO a (v) VALUES ('refused'); SELECT RAISE(FAIL, 'unlucky'); END`
const reset = `DROP TABLE IF EXISTS b; DELETE FROM child; DELETE FROM typed; DELETE FROM a; INSERT INTO a VALUES (1, 'first')`
const contents = `SELECT id, v FROM a UNION ALL SELECT 'child', v FROM child UNION ALL SELECT 'typed', v FROM typed`
/** Longer than a leader commits calls separately after a lost batch. */
const recoveryMs = 10_100

async function start(t: ExecutionContext) {
  const counts = { runs: 0, shared: 0 }
  const definition = defineDatabase({
    connect(file) {
      const connection = connectSimulated(file)
      const options = { deterministic: false, varargs: true }
      connection.function('counted', options, (value: unknown) => {
        const state = connection as { isTransaction?: boolean; inTransaction?: boolean }
        counts.runs += 1
        if (state.isTransaction ?? state.inTransaction) counts.shared += 1
        return value
      })
      return connection
    },
    migrations: [{ name: 'schema', sql: schema }],
    commands: {
      attempt(db, sql: string) {
        try {
          db.exec(sql)
          return 'done'
        } catch {
          return 'failed'
        }
      },
      run: (db, sql: string) => db.exec(sql),
      exec(db, sql: string) {
        const before = db.prepare<unknown>('SELECT last_insert_rowid()').pluck().get()
        db.exec(sql)
        return [
          before,
          db.prepare<unknown>('SELECT count(*) FROM sqlite_temp_schema').pluck().get(),
        ]
      },
    },
  })
  const cluster = await TestCluster.start({ machines: { definition }, names: ['n1'] })
  t.teardown(() => cluster.remove())
  const handle = await cluster.node('n1').replicate('default', definition)
  const { exec } = handle.commands
  // A session sends more calls at once after it has had answers.
  await Promise.all(Array.from({ length: 50 }, () => exec(reset)))
  await new Promise((resolve) => setTimeout(resolve, recoveryMs))
  const add = (v: string) => sqlClient(handle).execute(`INSERT INTO a (v) VALUES (counted('${v}'))`)
  const rows = async () => (await sqlClient(handle).execute(contents)).rows
  return { handle, exec, add, rows, counts }
}

const outcomeOf = (call: () => Promise<unknown>) =>
  call().then(
    (value) => JSON.stringify(value),
    (error: unknown) => (error as Error).message,
  )

const statements = [
  "INSERT INTO a (v) VALUES ('odd'), ('first')",
  "INSERT OR FAIL INTO a (v) VALUES ('odd'), ('first')",
  "INSERT OR ROLLBACK INTO a (v) VALUES ('odd'), ('first')",
  "INSERT OR IGNORE INTO a VALUES (50, 'odd'), ('text', 'mismatch')",
  "INSERT OR REPLACE INTO typed VALUES (1), ('text')",
  'INSERT INTO typed VALUES (13)',
  'INSERT INTO child VALUES (1), (99)',
  "UPDATE a SET v = v || '!' RETURNING v",
  'CREATE TABLE b (v)',
]
const scripts = [
  "INSERT INTO a (v) VALUES ('odd'); SELECT * FROM missing",
  "SAVEPOINT _clustor_call; INSERT INTO a (v) VALUES ('odd'); SELECT * FROM missing",
  "CREATE TABLE b (v); INSERT INTO a (v) VALUES ('odd'); SELECT * FROM missing",
  "CREATE TEMP TABLE a (v); INSERT INTO a (v) VALUES ('odd')",
  'CREATE TEMP TABLE a (v); SELECT * FROM missing',
  'CREATE TABLE b (v REFERENCES a DEFERRABLE INITIALLY DEFERRED); INSERT INTO b VALUES (5)',
  'PRAGMA defer_foreign_keys = ON; INSERT INTO child VALUES (5)',
  'PRAGMA query_only = ON',
]

test('calls in one batch have the results that they have one after the other', async (t) => {
  const { handle, exec, add, rows, counts } = await start(t)
  const batch = (sql: string) => ["INSERT INTO a (v) VALUES ('batch')", sql, 'SELECT changes()']
  const cases = [
    ...[...statements, ...scripts].map((sql) => ({ sql, call: () => exec(sql) })),
    ...statements.map((sql) => ({ sql, call: () => sqlClient(handle).execute(sql) })),
    ...statements.map((sql) => ({ sql, call: () => sqlClient(handle).batch(batch(sql), 'write') })),
  ]
  for (const { sql, call } of cases) {
    const neighbours = (name: string) => [
      () => add(`${name} 1`),
      () => exec(`INSERT INTO a (v) VALUES ('${name} 2')`),
      () => add(`${name} 3`),
    ]
    const calls = [...neighbours('before'), call, ...neighbours('after')]
    await exec(reset)
    const expected = []
    for (const each of calls) expected.push(await outcomeOf(each))
    const expectedRows = await rows()
    await exec(reset)
    counts.shared = counts.runs = 0

    t.deepEqual(await Promise.all(calls.map(outcomeOf)), expected, sql)
    t.deepEqual(await rows(), expectedRows, sql)
    t.true(counts.shared >= 2, sql)
    if (counts.runs > 4) await new Promise((resolve) => setTimeout(resolve, recoveryMs))
  }
})

test('a batch that SQLite rolls back keeps its error as the first of several calls', async (t) => {
  const { handle, add, rows } = await start(t)
  const batch = sqlClient(handle).batch(["INSERT OR ROLLBACK INTO a VALUES (1, 'odd')"], 'write')

  await Promise.all([t.throwsAsync(batch, { code: 'SQLITE_CONSTRAINT' }), add('x'), add('y')])

  t.like(await rows(), [{ v: 'first' }, { v: 'x' }, { v: 'y' }])
})

test('the lock of an earlier call does not fail a command', async (t) => {
  const { handle, add } = await start(t)
  const { attempt, run } = handle.commands
  const sql = 'PRAGMA wal_checkpoint'

  await t.notThrowsAsync(Promise.all([add('a'), run(sql), add('b')]))
  await new Promise((resolve) => setTimeout(resolve, recoveryMs))
  const [, outcome] = await Promise.all([add('c'), attempt(sql), add('d')])

  t.is(outcome, 'done')
})

test('a rejected call does not make its neighbours run again', async (t) => {
  const { exec, add, counts } = await start(t)

  const results = await Promise.allSettled([add('x'), add('x'), exec('SELECT missing'), add('y')])

  t.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'rejected', 'rejected', 'fulfilled'],
  )
  t.like(counts, { runs: 3, shared: 3 })
})

test('a later call cannot satisfy the deferred key of an earlier one', async (t) => {
  const { exec, add } = await start(t)
  await exec('CREATE TABLE b (v REFERENCES a (v) DEFERRABLE INITIALLY DEFERRED)')

  const orphan = () => exec("INSERT INTO b VALUES ('parent')")
  await Promise.all([add('a'), t.throwsAsync(orphan(), { message: /FOREIGN KEY/ }), add('parent')])
})
