/** What a statement has done, and what it has left open, comes from SQLite and not from its text. */
import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'

import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import type { SqlClient, SqliteConnection } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { testNeeding } from '../support/needs.js'
import { hasBuiltInDriver } from './fixtures/driver.js'

type Body = (t: ExecutionContext) => Promise<void>

const functionTest = (title: string, body: Body): void =>
  testNeeding('node:sqlite, whose functions may run SQL', hasBuiltInDriver, title, body, test)

const series = (count: number) =>
  `WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ${count})`
const draw = "SELECT run('UPDATE counter SET n = n + 1 RETURNING n')"

function addFunctions(connection: SqliteConnection): SqliteConnection {
  const options = { deterministic: false, varargs: true }
  const firstValue = (row: unknown): unknown => Object.values(row ?? {})[0] ?? null
  const run = (sql: string) => firstValue(connection.prepare(sql).all()[0])
  const unfinished: unknown[] = []
  connection.function('run', options, run)
  connection.function('attempt', options, (sql: string) => {
    try {
      return run(sql)
    } catch {
      return 'failed'
    }
  })
  connection.function('peek', options, (sql: string) => {
    const rows = connection.prepare(sql).iterate()[Symbol.iterator]()
    unfinished.push(rows)
    return firstValue(rows.next().value)
  })
  return connection
}

const app = defineDatabase({
  connect: (file) => addFunctions(connectSimulated(file)),
  migrations: [
    { name: 'schema', sql: 'CREATE TABLE counter (n UNIQUE); INSERT INTO counter VALUES (0)' },
  ],
  commands: { exec: (db, sql: string) => db.exec(sql) },
  queries: { value: (db, sql: string) => db.prepare<unknown>(sql).pluck().get() },
})

/** The handle of a follower, with a client whose transactions run there, and one whose transactions run on the leader. */
async function start(t: ExecutionContext) {
  const cluster = await TestCluster.start({ machines: { app } })
  t.teardown(() => cluster.remove())
  await cluster.node('n1').replicate('default', app)
  const leader = await cluster.leaderOf()
  const handle = await cluster.node(leader === 'n1' ? 'n2' : 'n1').replicate('default', app)
  const [client, remote] = [sqlClient(handle), sqlClient(handle, { localTransactions: false })]
  const lastIndex = () => cluster.node(leader).partition('default')!.status().lastIndex
  const value = async (sql: string) => (await client.execute(sql)).rows[0]?.[0]
  return { exec: handle.commands.exec, queries: handle.queries, client, remote, value, lastIndex }
}

async function inTransaction(client: SqlClient, ...statements: string[]): Promise<unknown> {
  const transaction = await client.transaction()
  try {
    let value: unknown
    for (const sql of statements) value = (await transaction.execute(sql)).rows[0]?.[0]
    await transaction.commit()
    return value
  } finally {
    transaction.close()
  }
}

functionTest(
  'what a function writes within a SELECT is committed once, however it is sent',
  async (t) => {
    const { client, remote, value } = await start(t)

    const drawn = [
      await inTransaction(client, draw),
      await inTransaction(remote, draw),
      await value(draw),
      await value(draw.replace('run', 'attempt')),
      (await client.batch(['PRAGMA case_sensitive_like = ON', draw]))[1]!.rows[0]![0],
    ]

    t.deepEqual(drawn, [1, 2, 3, 4, 5])
    t.is(await value('SELECT n FROM counter'), 5)
  },
)

functionTest('the counters of a library follow what a function has inserted', async (t) => {
  const { value } = await start(t)

  await value("SELECT run('INSERT INTO counter VALUES (7), (8)')")

  t.is(await value("SELECT last_insert_rowid() || ' ' || changes()"), '3 2')
})

functionTest('a SELECT whose functions only read adds nothing to the log', async (t) => {
  const { value, lastIndex } = await start(t)
  const before = lastIndex()

  t.is(await value("SELECT run('SELECT n FROM counter')"), 0)
  await value('SELECT * FROM pragma_journal_mode')

  t.is(lastIndex(), before)
})

functionTest(
  'a function cannot write in a query, a read-only transaction, or under query_only',
  async (t) => {
    const { client, queries, value } = await start(t)
    const refusal = { code: 'SQLITE_READONLY' }
    const snapshot = await client.transaction('read')

    await t.throwsAsync(queries.value(draw), { message: /readonly/ })
    await t.throwsAsync(snapshot.execute(draw), refusal)
    await t.throwsAsync(client.batch([draw], 'read'), refusal)
    await value('PRAGMA query_only = ON')
    await t.throwsAsync(value(draw), refusal)
    await t.throwsAsync(inTransaction(client, draw), refusal)

    snapshot.close()
    t.is(await value('SELECT n FROM counter'), 0)
  },
)

functionTest(
  'rows have the columns that a function has added, also within its transaction',
  async (t) => {
    const { client, exec } = await start(t)
    const select = 'SELECT *, 42 AS total FROM counter'
    await client.execute(select)

    await exec("SELECT run('ALTER TABLE counter ADD a')")
    const after = await client.execute(select)
    const [, , within] = await client.batch([
      select,
      "SELECT run('ALTER TABLE counter ADD b')",
      select,
    ])

    t.deepEqual(
      [after.columns, within!.columns],
      [
        ['n', 'a', 'total'],
        ['n', 'a', 'b', 'total'],
      ],
    )
    t.deepEqual([after.rows[0]!['total'], within!.rows[0]!['total']], [42, 42])
  },
)

functionTest('a read that a function leaves open keeps no old rows', async (t) => {
  const { client, exec, value } = await start(t)
  const peek = "SELECT peek('SELECT n FROM counter')"

  await value(peek)
  await inTransaction(client, peek)
  await exec(`${peek}; UPDATE counter SET n = 1`)
  await inTransaction(client, 'UPDATE counter SET n = n + 1')
  await exec('UPDATE counter SET n = n + 1')

  t.is(await value('SELECT n FROM counter'), 3)
})

functionTest('a write that a function leaves open fails its call, and no other', async (t) => {
  const { client, exec, value } = await start(t)
  const sql = draw.replace('run', 'peek')
  const senders = [
    exec,
    value,
    (each: string) => inTransaction(client, each),
    (each: string) => exec(`BEGIN; ${each}; COMMIT`),
    (each: string) => exec(`${each}; SAVEPOINT next`),
    (each: string) => client.batch(['UPDATE counter SET n = 5', each], 'write'),
  ]

  for (const send of senders)
    await t.throwsAsync(send(sql), { message: /left a writing statement unfinished/ })

  t.is(await value(draw), 1)
})

functionTest(
  'a function may list the schemas, and a refusal that it hides reaches no later call',
  async (t) => {
    const { exec, value } = await start(t)

    t.is(await value("SELECT run('PRAGMA database_list')"), 0)
    await t.throwsAsync(value('SELECT file FROM pragma_database_list'), { message: /cannot use/ })
    await exec("SELECT attempt('DETACH other')")

    await t.throwsAsync(exec('INSERT INTO counter VALUES (0)'), { message: /UNIQUE/ })
  },
)

test('an integrity check finds no damage in a full-text index that another connection has changed', async (t) => {
  const { client, exec, queries, value } = await start(t)
  await exec("CREATE VIRTUAL TABLE f USING fts5(x); INSERT INTO f VALUES ('tea')")

  for (const run of [value, queries.value, (sql: string) => inTransaction(client, sql)]) {
    for (const check of ['PRAGMA integrity_check', 'PRAGMA quick_check(1)']) {
      await run("SELECT * FROM f('tea')")
      await exec("INSERT INTO f VALUES ('cake')")

      t.is(await run(check), 'ok')
    }
  }
})

test("an integrity check follows its client's ignore_check_constraints", async (t) => {
  const { client, value } = await start(t)
  await client.executeMultiple(
    'CREATE TABLE c (v CHECK (v > 0)); PRAGMA ignore_check_constraints = ON; INSERT INTO c VALUES (0)',
  )

  t.is(await value('PRAGMA integrity_check'), 'ok')
  await value('PRAGMA ignore_check_constraints = OFF')
  t.is(await value('PRAGMA integrity_check'), 'CHECK constraint failed in c')
})

for (const sender of ['command', 'library']) {
  test(`PRAGMA optimize of a ${sender} corrects the plans of queries`, async (t) => {
    const { client, exec } = await start(t)
    const plan = async () =>
      (await client.execute('EXPLAIN QUERY PLAN SELECT c FROM t WHERE a = 1 AND b = 1')).rows[0]![
        'detail'
      ] as string
    await exec(`CREATE TABLE t (a, b, c); CREATE INDEX by_a ON t (a); CREATE INDEX by_b ON t (b);
    ${series(50)} INSERT INTO t SELECT i, 1, 1 FROM s; ANALYZE`)
    await exec(`${series(5_000)} INSERT INTO t SELECT 1, i, 1 FROM s`)
    await client.batch(['PRAGMA optimize'], 'read')
    t.regex(await plan(), /by_a/)

    await (sender === 'command' ? exec('PRAGMA optimize') : client.execute('PRAGMA optimize'))

    t.regex(await plan(), /by_b/)
  })
}

test("neither the statistics nor a copy of the schema show the engine's tables", async (t) => {
  const { client, value } = await start(t)

  await client.executeMultiple(
    "ANALYZE; CREATE TABLE names (name); INSERT INTO names SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'",
  )

  t.is(await value('SELECT group_concat(tbl) FROM sqlite_stat1'), 'counter')
  t.is(await value('SELECT group_concat(name) FROM names'), 'counter,names')
  await value(`CREATE TABLE "as" AS WITH s AS (SELECT * FROM main.sqlite_master) SELECT * FROM s`)
  t.is(
    await value(`SELECT group_concat(name) FROM "as" WHERE name NOT LIKE 'sqlite%'`),
    'counter,names',
  )
})

test('a query of the statistics and a copy of the schema may use hidden columns', async (t) => {
  const { client } = await start(t)
  await client.executeMultiple('ANALYZE; CREATE TABLE copy AS SELECT * FROM sqlite_schema WHERE 0')

  for (const id of ['rowid', '_rowid_', '"oid"']) {
    const { columns } = await client.execute(`SELECT * FROM sqlite_stat1 ORDER BY ${id}`)
    const { rowsAffected } = await client.execute(
      `INSERT INTO copy SELECT * FROM sqlite_schema WHERE name = 'counter' ORDER BY ${id}`,
    )

    t.deepEqual([columns, rowsAffected], [['tbl', 'idx', 'stat'], 1])
  }
})
