import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { libsql, sqlClient } from '../../src/sqlite.js'
import type { SqlClient, SqlReadOptions } from '../../src/sqlite.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'

interface PipelineResult {
  readonly error?: { readonly code: string }
  readonly response: { readonly result: { readonly rows: { readonly value: string }[][] } }
}

/** The default. */
const transactionIdleMs = 5_000

const insert = (v: string) => ({ sql: 'INSERT INTO a (v) VALUES (?)', args: [v] })

async function increment(client: SqlClient): Promise<void> {
  const transaction = await client.transaction()
  const { rows } = await transaction.execute('SELECT v FROM a WHERE id = 1')
  await transaction.execute({
    sql: 'UPDATE a SET v = ? WHERE id = 1',
    args: [Number(rows[0]![0]) + 1],
  })
  await transaction.commit()
}

test('transactions of all nodes and commands lose no update, and share their commits', async (t) => {
  const { cluster, on, leader, values, assertEqualReplicas } = await pageCluster(t)
  const handles = await Promise.all(cluster.names.map(on))
  await handles[0]!.commands.exec('INSERT INTO a VALUES (1, 0)')
  const lastIndex = () => cluster.node(leader).partition(partition)!.status().lastIndex
  const before = lastIndex()

  await Promise.all(
    handles.flatMap((handle) => [
      ...Array.from({ length: 20 }, () => increment(sqlClient(handle))),
      handle.commands.exec('UPDATE a SET v = v + 1'),
    ]),
  )

  t.deepEqual(await values(), [63])
  // Each call has an entry, and so has each commit.
  t.true(lastIndex() - before < 63 + 20)
  await assertEqualReplicas()
})

test("a follower's statements need no round trip", async (t) => {
  const { on, follower, values } = await pageCluster(t)
  const transaction = await sqlClient(await on(follower)).transaction()
  const startMs = performance.now()

  for (let count = 0; count < 10; count++) await transaction.execute(insert('x'))

  t.is(performance.now(), startMs)
  await transaction.commit()
  t.is((await values()).length, 10)
})

test('a slow transaction does not hold back a finished one, and nobody else sees its rows', async (t) => {
  const { on, follower, other, values } = await pageCluster(t)
  const client = sqlClient(await on(follower))
  const [first, second] = [client.transaction(), client.transaction()]
  await (await first).execute(insert('quick'))

  const committed = (await first).commit()
  await (await second).execute(insert('slow'))
  await committed

  t.deepEqual([await values(follower), await values(other)], [['quick'], ['quick']])
  await (await second).commit()
  t.deepEqual(await values(other), ['quick', 'slow'])
})

test('a node that stops loses the write lock at once', async (t) => {
  const { cluster, on, leader, follower, values } = await pageCluster(t)
  const transaction = await sqlClient(await on(follower)).transaction()
  await transaction.execute(insert('lost'))
  const { commands } = await on(leader)
  const startMs = performance.now()

  await cluster.stop(follower)
  await commands.add('next')

  t.true(performance.now() - startMs < transactionIdleMs / 2)
  await t.throwsAsync(transaction.commit(), { code: 'SQLITE_BUSY' })
  t.deepEqual(await values(leader), ['next'])
})

test('an idle transaction ends, and the commands behind it run', async (t) => {
  const { on, leader, follower, values } = await pageCluster(t)
  for (const name of [leader, follower]) {
    const handle = await on(name)
    const transaction = await sqlClient(handle).transaction()
    await transaction.execute(insert('idle'))

    await handle.commands.add(name, { timeoutMs: 2 * transactionIdleMs })

    await t.throwsAsync(transaction.commit(), { code: 'SQLITE_BUSY' })
  }
  t.deepEqual(await values(), [leader, follower])
})

test('a transaction that has read a lost write cannot end as if nothing had happened', async (t) => {
  const { cluster, on, leader, follower, values } = await pageCluster(t)
  const client = sqlClient(await on(follower))
  const [first, second] = [client.transaction(), client.transaction()]
  await (await first).execute(insert('lost'))
  const stopped = cluster.stop(leader)
  await pause(1)

  const committed = t.throwsAsync((await first).commit(), { code: 'SQLITE_BUSY' })
  const reader = await second
  await reader.execute('SELECT count(*) FROM a')

  await t.throwsAsync(reader.rollback(), { code: 'SQLITE_BUSY' })
  await Promise.all([stopped, committed])
  t.deepEqual(await values(), [])
})

test('a transaction of libsql() reads no uncommitted write, unless it asks for localTransactions', async (t) => {
  const { cluster, on, leader, follower, other } = await pageCluster(t)
  const handle = await on(leader)
  const countThrough = async (options?: SqlReadOptions) => {
    const { url, fetch } = libsql(handle, options)
    const texts = ['BEGIN', 'SELECT count(*) FROM a']
    const requests = texts.map((sql) => ({ type: 'execute', stmt: { sql } }))
    const body = JSON.stringify({ requests })
    const response = await fetch(new Request(`${url}/v2/pipeline`, { method: 'POST', body }))
    const { results } = (await response.json()) as { results: PipelineResult[] }
    return results[1]!.error?.code ?? Number(results[1]!.response.result.rows[0]![0]!.value)
  }
  await handle.commands.add('committed')
  await Promise.all([cluster.stop(follower), cluster.stop(other)])
  const write = t.throwsAsync(handle.commands.add('uncommitted', { timeoutMs: 1_000 }))
  await pause(10)

  const counts = await Promise.all([countThrough(), countThrough({ localTransactions: true })])

  t.deepEqual(counts, ['SQLITE_BUSY', 2])
  t.throws(() => sqlClient(handle, { localTransactions: 'no' as never }), {
    code: 'ERR_INVALID_ARGUMENT',
  })
  await write
})

test('a transaction without writes fails at COMMIT if no majority confirms what it has read', async (t) => {
  const { cluster, on, leader, follower, other } = await pageCluster(t)
  const transaction = await sqlClient(await on(leader)).transaction()
  await transaction.execute('SELECT * FROM a')

  await Promise.all([cluster.stop(follower), cluster.stop(other)])

  await t.throwsAsync(transaction.commit(), { code: 'SQLITE_BUSY' })
})

test('a commit that outlasts its leadership finds its outcome', async (t) => {
  const { cluster, on, leader, follower, other, values } = await pageCluster(t)
  const transaction = await sqlClient(await on(leader)).transaction()
  await transaction.execute(insert('paid'))
  await Promise.all([cluster.stop(follower), cluster.stop(other)])

  await Promise.all([transaction.commit(), pause(4_000).then(() => cluster.open(follower))])

  t.deepEqual(await values(), ['paid'])
})
