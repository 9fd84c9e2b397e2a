import { test } from '../sim/world/virtual-test.js'

import { describeEntry } from '../../src/database/describe-entry.js'
import { sqlClient } from '../../src/sqlite.js'
import type { TestCluster } from '../../src/testing.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'

const series = (count: number) =>
  `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ${count})`

/** Writes that another connection could not repeat, each with the query that shows what it has stored. */
const unrepeatable: [string, string][] = [
  [
    "CREATE TABLE users (id PRIMARY KEY DEFAULT (uuid()), name); INSERT INTO users (name) VALUES ('ann')",
    'SELECT id FROM users',
  ],
  [
    `CREATE VIRTUAL TABLE f USING fts5(x); CREATE VIRTUAL TABLE terms USING fts5vocab(f, 'row');
     INSERT INTO f VALUES ('a'), ('b'), ('c'); SELECT * FROM terms; INSERT INTO a VALUES (1, changes())`,
    'SELECT v FROM a WHERE id = 1',
  ],
  [`INSERT INTO a VALUES (2, '${'ok 😀'.slice(0, 4)}')`, 'SELECT hex(v) FROM a WHERE id = 2'],
  [
    `CREATE VIRTUAL TABLE docs USING fts4(x); INSERT INTO docs VALUES ('a');
     SELECT optimize(docs) FROM docs LIMIT 1; UPDATE docs SET x = 'b'`,
    'SELECT x FROM docs',
  ],
  [
    "INSERT INTO a VALUES (3, coalesce(date(1767225600000000000, 'unixepoch'), 'none'))",
    'SELECT v FROM a WHERE id = 3',
  ],
  [
    `CREATE TABLE jobs (id INTEGER PRIMARY KEY, queue, due, owner);
     CREATE INDEX by_due ON jobs (due); CREATE INDEX by_queue ON jobs (queue, id DESC);
     ${series(200)} INSERT INTO jobs SELECT i, i % 20, unixepoch() - 1, NULL FROM s; ANALYZE;
     UPDATE jobs SET owner = 'me' WHERE id = (SELECT id FROM jobs WHERE due < unixepoch() AND queue = 1 LIMIT 1)`,
    'SELECT id FROM jobs WHERE owner NOT NULL',
  ],
  [
    "INSERT INTO a VALUES (4, sqlite_version() || datetime('now', 'localtime') || random())",
    'SELECT v FROM a WHERE id = 4',
  ],
]

/** The entries that a subscriber gets, from the first one of a command to one of `last`. */
async function callsOn(cluster: TestCluster, name: string, last: string) {
  const calls: Record<string, unknown>[] = []
  for await (const { payload } of cluster.node(name).partition(partition)!.subscribe()) {
    const entry = describeEntry(payload)!
    if (calls.length > 0 || 'command' in entry) calls.push(entry)
    if (entry['command'] === last) break
  }
  return calls
}

test('every replica and restart has what a command has seen', async (t) => {
  const { cluster, on, follower, restart, assertEqualReplicas } = await pageCluster(t)
  const { commands } = await on(follower)
  const told: unknown[] = []

  for (const statements of unrepeatable) told.push(await commands.tell(statements))

  for (const name of cluster.names) {
    const { queries } = await restart(name)
    t.deepEqual(await Promise.all(unrepeatable.map(([, read]) => queries.column(read))), told)
  }
  await assertEqualReplicas()
})

test('a write and its value may be larger than a proposal', async (t) => {
  const { on, follower, other, assertEqualReplicas } = await pageCluster(t, {
    proposalBytesMax: 100_000,
  })
  const handle = await on(follower)
  const client = sqlClient(handle)
  const document = 'x'.repeat(1_500_000)

  await handle.commands.exec(`${series(300)} INSERT INTO a SELECT i, randomblob(2000) FROM s`)
  const { rows } = await client.execute('INSERT INTO a (v) VALUES (?) RETURNING v', [document])

  t.true(rows[0]!['v'] === document)
  t.deepEqual(await (await on(other)).queries.column('SELECT sum(length(v)) FROM a'), [2_100_000])
  await assertEqualReplicas()
})

test('a reply that exceeds a proposal changes nothing', async (t) => {
  const { on, follower, values } = await pageCluster(t, { proposalBytesMax: 100_000 })
  const { commands } = await on(follower)

  const told = commands.tell(['INSERT INTO a (v) VALUES (zeroblob(200000))', 'SELECT v FROM a'])

  await t.throwsAsync(told, { code: 'ERR_TOO_LARGE', message: /nothing was changed/ })
  t.deepEqual(await values(), [])
})

test('a subscriber gets one entry for each call, with its statements unless they are too large', async (t) => {
  const { cluster, on, follower } = await pageCluster(t, { proposalBytesMax: 100_000 })
  const handle = await on(follower)
  const transaction = await sqlClient(handle).transaction()
  await transaction.execute({ sql: 'INSERT INTO a (v) VALUES (?)', args: ['x'.repeat(300_000)] })
  await transaction.commit()
  await handle.commands.exec('UPDATE a SET v = randomblob(300000)')
  await handle.commands.add('last', { idempotencyKey: 'k' })

  t.like(await callsOn(cluster, follower, 'add'), [
    { command: 'SQL transaction', writes: null },
    { command: 'exec', writes: [{ statement: 'UPDATE a SET v = randomblob(300000)', changes: 1 }] },
    { command: 'add', idempotencyKey: 'k', writes: [{ parameters: ['last'] }], result: 2 },
  ])
})

test('without logStatements the log has only the names of calls', async (t) => {
  const { cluster, on } = await pageCluster(t, { names: ['n1'], logStatements: false })

  await (await on('n1')).commands.add('secret')

  t.like(await callsOn(cluster, 'n1', 'add'), [{ command: 'add', writes: null, result: 1 }])
})

test('a rejected call among others leaves none of its rows, and keeps theirs', async (t) => {
  const { on, leader, values } = await pageCluster(t)
  const { commands } = await on(leader)

  const outcomes = await Promise.allSettled([
    commands.add('first'),
    commands.exec("INSERT INTO a (v) VALUES ('half'); CREATE TABLE b (v); SELECT missing"),
    commands.exec("INSERT INTO a (v) VALUES ('half'); INSERT OR ROLLBACK INTO a VALUES (1, 0)"),
    commands.add('second'),
  ])

  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'rejected', 'fulfilled'],
  )
  t.deepEqual(await values(), ['first', 'second'])
  await t.notThrowsAsync(commands.exec('CREATE TABLE b (v)'))
})

test('a pragma of a command affects neither its idempotency key nor the next command', async (t) => {
  const { on, values } = await pageCluster(t, { names: ['n1'] })
  const { commands } = await on('n1')

  await commands.exec("INSERT INTO a (v) VALUES ('first'); PRAGMA query_only = ON", {
    idempotencyKey: 'k',
  })
  await commands.add('second')

  t.deepEqual(await values(), ['first', 'second'])
})
