/** `sqlClient`. test/libraries compares it with libSQL's client, and runs the libraries on it. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { sqlClient } from '../../src/sqlite.js'
import type { SqlClient } from '../../src/sqlite.js'
import { sqlCluster } from './fixtures/sql-cluster.js'

const insert = (v: string) => ({ sql: 'INSERT INTO a (v) VALUES (?)', args: [v] })
const valuesOf = async (client: SqlClient): Promise<unknown[]> =>
  (await client.execute('SELECT v FROM a ORDER BY id')).rows.map(({ v }) => v)

test('the calls of a transaction run in order, and none runs after its end', async (t) => {
  const client = sqlClient((await sqlCluster(t)).handle)
  const transaction = await client.transaction()

  const calls = await Promise.allSettled([
    transaction.execute(insert('first')),
    transaction.batch([insert('second'), insert('first'), insert('skipped')]),
    transaction.commit(),
    transaction.execute(insert('late')),
  ])

  t.like(calls, [
    { value: { rowsAffected: 1, lastInsertRowid: 1n } },
    { reason: { code: 'SQLITE_CONSTRAINT', statementIndex: 1 } },
    { status: 'fulfilled' },
    { reason: { code: 'TRANSACTION_CLOSED' } },
  ])
  t.deepEqual(await valuesOf(client), ['first', 'second'])
})

test('a transaction that has lost its leader changes nothing, and the client goes on', async (t) => {
  const { handle, cluster, leader } = await sqlCluster(t)
  const client = sqlClient(handle)
  const transaction = await client.transaction()
  await transaction.execute(insert('lost'))

  await cluster.stop(leader)

  await t.throwsAsync(transaction.commit(), { code: 'SQLITE_BUSY' })
  await client.execute(insert('next'))
  t.deepEqual(await valuesOf(client), ['next'])
})

test('a BEGIN that its call leaves open is an error', async (t) => {
  const client = sqlClient((await sqlCluster(t)).handle)
  const misuse = { code: 'SQLITE_MISUSE' }

  await t.throwsAsync(client.execute('BEGIN'), misuse)
  await t.throwsAsync(client.executeMultiple("BEGIN; INSERT INTO a (v) VALUES ('open')"), misuse)

  t.deepEqual(await valuesOf(client), [])
})

test('closing a client rolls its transactions back', async (t) => {
  const client = sqlClient((await sqlCluster(t)).handle)
  const transaction = await client.transaction()
  await transaction.execute(insert('undone'))

  client.close()

  await t.throwsAsync(transaction.commit(), { code: 'TRANSACTION_CLOSED' })
  await t.throwsAsync(valuesOf(client), { code: 'CLIENT_CLOSED' })
  client.reconnect()
  t.deepEqual(await valuesOf(client), [])
})

test('PRAGMA foreign_keys belongs to its client, and migrate does not change it', async (t) => {
  const { handle } = await sqlCluster(t)
  const [client, other] = [sqlClient(handle), sqlClient(handle)]
  await client.migrate(["INSERT INTO a VALUES (1, 'old')", 'INSERT INTO child VALUES (1)'])
  const keysOf = async (each: SqlClient) => (await each.execute('PRAGMA foreign_keys')).rows[0]![0]
  t.is(await keysOf(client), 1)

  await client.execute('PRAGMA foreign_keys = OFF')
  await client.execute("REPLACE INTO a VALUES (1, 'new')")

  t.is((await other.execute('SELECT count(*) FROM child')).rows[0]![0], 1)
  t.deepEqual([await keysOf(client), await keysOf(other)], [0, 1])
})

test('a read with staleMs needs no leader, but only for that long', async (t) => {
  const { handle, cluster, follower } = await sqlCluster(t)
  const client = sqlClient(handle, { staleMs: 60_000 })
  await client.execute(insert('known'))
  await pause(1)
  await valuesOf(client)

  for (const name of cluster.names) if (name !== follower) await cluster.stop(name)

  t.deepEqual(await valuesOf(client), ['known'])
  await pause(60_000)
  await t.throwsAsync(valuesOf(client), { code: 'SQLITE_BUSY' })
})

test('a read with staleMs sees every write of its own process', async (t) => {
  const { handle } = await sqlCluster(t)
  const [reader, writer] = [sqlClient(handle, { staleMs: 60_000 }), sqlClient(handle)]
  const writes = [
    (v: string) => handle.commands.add(v),
    (v: string) => writer.execute(insert(v)),
    async (v: string) => {
      const transaction = await writer.transaction()
      await transaction.execute(insert(v))
      await transaction.commit()
    },
  ]

  for (let count = 1; count <= 12; count++) {
    await valuesOf(reader)
    await writes[count % writes.length]!(`row ${count}`)
    t.is((await valuesOf(reader)).length, count)
  }
})

test('a loop of reads with staleMs lets the event loop turn', async (t) => {
  const client = sqlClient((await sqlCluster(t)).handle, { staleMs: 60_000 })
  await valuesOf(client)
  let turnCount = 0

  for (let count = 0; count < 3; count++) {
    setImmediate(() => (turnCount += 1))
    await valuesOf(client)
  }

  t.is(turnCount, 3)
})

test('an invalid handle or option is refused', async (t) => {
  const { handle } = await sqlCluster(t)
  const invalid = { code: 'ERR_INVALID_ARGUMENT' }

  t.throws(() => sqlClient({} as never), invalid)
  for (const options of [{ staleMs: -1 }, { staleMs: '5' }, { intMode: 'int' }, { stale: 5 }])
    t.throws(() => sqlClient(handle, options as never), invalid)
})
