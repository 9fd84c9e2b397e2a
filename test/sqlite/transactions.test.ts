import { databaseOf } from '../../src/database/runtime/database.js'
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import type { SqlPartition } from '../../src/machine/entries/sql-partition.js'
import { sqlClient } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { machineOn } from './fixtures/alter.js'
import { remotePartitionOf, TestStream } from './fixtures/hrana.js'
import { sqlCluster } from './fixtures/sql-cluster.js'

const insert = (value: string): string => `INSERT INTO a (v) VALUES ('${value}')`
const busy = { code: 'SQLITE_BUSY' }

/** A stream whose requests of one step are sent a second time after `between`, as after a lost reply. */
function repeating(handle: object, step: string, between: () => Promise<unknown>): TestStream {
  const partition = remotePartitionOf(handle)
  const statements: SqlPartition['statements'] = async (request, options) => {
    if (request.step === step) await partition.statements(request, options).then(between)
    return partition.statements(request, options)
  }
  return new TestStream(handle, { ...partition, statements })
}

test('nothing sees or logs a transaction before its commit; reads go on, and writers wait', async (t) => {
  const { open, handle, leader, replicaOf } = await sqlCluster(t)
  const stream = open()
  await stream.run('BEGIN')
  const { commitIndex } = replicaOf(leader).status()

  await stream.run(insert('first'))
  const writes = [handle.commands.add('command'), open().run(insert('batch'))]
  await pause(2_000)
  t.is(await open().run('SELECT count(*) FROM a'), '0')
  t.is(await handle.queries.count(), 0)
  t.is(replicaOf(leader).status().commitIndex, commitIndex)
  await stream.runAll(insert('second'), 'COMMIT')
  await Promise.all(writes)

  t.is(await stream.run('SELECT v FROM a ORDER BY id'), 'first,second,command,batch')
})

test('concurrent transactions lose no update', async (t) => {
  const { open } = await sqlCluster(t)
  await open().run('INSERT INTO a VALUES (1, 0)')
  const increment = async (stream: TestStream): Promise<void> => {
    await stream.run('BEGIN DEFERRED')
    const value = Number(await stream.run('SELECT v FROM a'))
    await pause(30)
    await stream.runAll(`UPDATE a SET v = ${value + 1}`, 'COMMIT')
  }

  await Promise.all(Array.from({ length: 30 }, open).map(increment))

  t.is(await open().run('SELECT v FROM a'), '30')
})

test('a transaction commits the times, random values, counters and savepoints that it saw, also across a snapshot', async (t) => {
  const { open, leader, replicaOf, assertEqualReplicas } = await sqlCluster(t)
  const stream = open()
  const drawn = "INSERT INTO a (v) VALUES (random() || unixepoch('subsec')) RETURNING v"

  await stream.run('BEGIN')
  const [first, time] = [await stream.run(drawn), await stream.run("SELECT datetime('subsec')")]
  await stream.runAll('SAVEPOINT s', 'CREATE TABLE undone (a)', insert('undone'))
  await replicaOf(leader).snapshot()
  await pause(1_500)
  await stream.run('ROLLBACK TO s')
  await t.throwsAsync(stream.run(insert(first)), { code: 'SQLITE_CONSTRAINT' })
  const second = await stream.run(drawn)
  await stream.run('INSERT INTO child VALUES (last_insert_rowid())')
  t.is(await stream.run("SELECT datetime('subsec')"), time)
  await stream.run('COMMIT')

  t.is(await stream.run('SELECT v FROM a ORDER BY id'), `${first},${second}`)
  t.is(await stream.run('SELECT a FROM child'), '2')
  await t.throwsAsync(stream.run('SELECT * FROM undone'), { message: /no such table/ })
  await assertEqualReplicas()
})

test('a deferred key is checked at the commit, and a read-only transaction cannot write', async (t) => {
  const stream = (await sqlCluster(t)).open()

  await stream.runAll('BEGIN', 'INSERT INTO late VALUES (1)', insert('parent'), 'COMMIT')
  await stream.runAll('BEGIN', 'INSERT INTO late VALUES (2)')
  await t.throwsAsync(stream.run('COMMIT'), { code: 'SQLITE_CONSTRAINT', message: /rolled back/ })
  await stream.runAll('ROLLBACK', 'BEGIN TRANSACTION READONLY')
  await t.throwsAsync(stream.run('DELETE FROM late'), { code: 'SQLITE_READONLY' })

  t.is(await stream.run('SELECT a FROM late'), '1')
  await stream.run('COMMIT')
})

test('a read-only transaction keeps its snapshot, and holds up nobody', async (t) => {
  const { open, openRemote, leader, replicaOf } = await sqlCluster(t)
  const [writer, ...readers] = [open(), open(), open(), openRemote()]
  await writer.runAll(insert('old'), 'BEGIN', insert('uncommitted'))

  for (const reader of readers) await reader.run('BEGIN TRANSACTION READONLY')
  await writer.runAll('COMMIT', 'ALTER TABLE a ADD more', 'DELETE FROM a')
  await replicaOf(leader).snapshot()
  await pause(40_000)

  for (const reader of readers) {
    t.is(await reader.run('SELECT * FROM a'), '1,old')
    await reader.run('COMMIT')
    t.is(await reader.run('SELECT count(*) FROM a'), '0')
  }
})

test('a read-only transaction that is idle for a minute ends, and says so', async (t) => {
  const transaction = await sqlClient((await sqlCluster(t)).handle).transaction('read')

  await pause(61_000)

  await t.throwsAsync(transaction.execute('SELECT 1'), { ...busy, message: /idle for 60 s/ })
})

for (const [where, log] of [
  ['follower', 'pages'],
  ['leader', 'pages'],
  ['leader', 'statements'],
] as const) {
  test(`why names a forgotten transaction on the ${where}, in a log of ${log}`, async (t) => {
    const { open, openRemote, cluster, ...nodes } = await sqlCluster(t, { log })
    const { why } = cluster.node(nodes[where])
    const forget = () =>
      (where === 'leader' ? openRemote : open)().runAll('BEGIN', insert('secret'))

    await forget()
    await forget()
    await pause(2_500)

    const [reason] = await why.reasons('transaction-open')
    t.like(reason, { rank: 'degraded', evidence: { isOpen: true, expiredCount: 1 } })
    t.regex(reason!.sentence, /last statement is: INSERT INTO a \(v\) VALUES \(\?\)/)
  })
}

test('closing the streams lets other writers go on at once', async (t) => {
  const { open, handle } = await sqlCluster(t)
  const stream = open()
  await stream.runAll('BEGIN', insert('abandoned'))
  const startMs = performance.now()

  await stream.server.closeStreams()
  await handle.commands.add('next')

  t.true(performance.now() - startMs < 1_000)
  t.is(await open().run('SELECT v FROM a'), 'next')
})

test('a transaction that awaits an outside write ends at the idle limit, and a busy one at the total limit', async (t) => {
  const { open, handle } = await sqlCluster(t)
  const stream = open()

  await stream.runAll('BEGIN', insert('idle'))
  await handle.commands.add('outside')
  await t.throwsAsync(stream.run(insert('later')), busy)
  await t.throwsAsync(stream.run('COMMIT'), busy)
  await stream.runAll('ROLLBACK', 'BEGIN', insert('long'))
  const waiting = t.throwsAsync(open().run('BEGIN IMMEDIATE'), { ...busy, message: /is locked/ })
  for (let count = 0; count < 7; count++) await pause(4_000).then(() => stream.run('SELECT 1'))
  await pause(4_000)
  await t.throwsAsync(stream.run('COMMIT'), busy)
  await waiting

  t.is(await open().run('SELECT v FROM a'), 'outside')
})

test('the writes of a transaction may exceed an entry', async (t) => {
  const { open, openRemote } = await sqlCluster(t)

  for (const [at, stream] of [open(), openRemote()].entries())
    await stream.runAll(
      'BEGIN',
      ...['a', 'b'].map((v) => insert(`${at}${v.repeat(60_000)}`)),
      'COMMIT',
    )

  t.is(await open().run('SELECT sum(length(v)) FROM a'), '240004')
})

test('where statements are logged, a transaction whose writes exceed an entry is rolled back', async (t) => {
  const { open } = await sqlCluster(t, { log: 'statements' })
  const stream = open()
  await stream.runAll('BEGIN', insert('a'.repeat(60_000)))

  await t.throwsAsync(stream.runAll(insert('b'.repeat(60_000)), 'COMMIT'), {
    code: 'SQLITE_TOOBIG',
  })

  await open().run(insert('small'))
  t.is(await open().run('SELECT v FROM a'), 'small')
})

test('a transaction that loses its leader fails with SQLITE_BUSY and changes nothing', async (t) => {
  const { open, cluster, leader, assertEqualReplicas } = await sqlCluster(t)
  const [moved, stopped] = [open(), open()]
  const to = cluster.names.findLast((name) => name !== leader)!
  await pause(1_000)

  await moved.runAll('BEGIN', insert('moved'))
  await cluster.node(leader).cluster.transferLeadership({ partition: 'default', to })
  await open().run(insert('kept'))
  await t.throwsAsync(moved.runAll('SELECT 1', 'COMMIT'), busy)
  await assertEqualReplicas()
  await stopped.runAll('BEGIN', insert('stopped'))
  await cluster.stop(to)
  await t.throwsAsync(stopped.run('COMMIT'), busy)

  t.is(await open().run('SELECT v FROM a'), 'kept')
})

test('a statement or a commit whose reply is lost takes effect once, also at a new leader', async (t) => {
  const { open, handle, cluster, leader } = await sqlCluster(t)
  const row = 'INSERT INTO a VALUES (NULL, NULL)'

  for (const step of ['begin', 'run', 'commit'])
    await repeating(handle, step, () => pause(1)).runAll('BEGIN', row, 'COMMIT')
  await repeating(handle, 'commit', () => cluster.stop(leader)).runAll('BEGIN', row, 'COMMIT')

  t.is(await open().run('SELECT count(*) FROM a'), '4')
})

test('a commit whose outcome cannot be found is not reported as SQLITE_BUSY', async (t) => {
  const { open, handle, cluster } = await sqlCluster(t, { idempotencyKeysMax: 1 })
  const unknown = { code: 'OUTCOME_UNKNOWN' }
  const forget = () => open().runAll('BEGIN', insert('later'), 'COMMIT')
  const stream = open()

  await t.throwsAsync(
    repeating(handle, 'commit', forget).runAll('BEGIN', insert('forgotten'), 'COMMIT'),
    unknown,
  )
  await stream.runAll('BEGIN', insert('no quorum'))
  const leader = await cluster.leaderOf()
  const host = cluster.names.find((name) => name !== leader)
  for (const name of cluster.names) if (name !== host) await cluster.stop(name)

  await t.throwsAsync(stream.run('COMMIT'), unknown)
})

test('a transaction that gets its turn during a conversion stays one transaction', async (t) => {
  const { cluster, leader, follower, open, replicaOf, assertEqualReplicas } = await sqlCluster(t)
  const machine = machineOn(cluster, leader)
  // The log then carries statements, while the leader keeps its page store.
  const third = cluster.names.find((name) => name !== leader && name !== follower)!
  await cluster.stop(third)
  await cluster.open(third, { databaseFormat: 'wal' })
  await until(() => !databaseOf(machine)!.logsPages)
  const file = machine.state.file!
  const [first, second] = [open(), open()]
  await first.runAll('BEGIN', insert('first'))
  const begun = second.runAll('BEGIN', insert('before'))
  await until(() => databaseOf(machine)!.transactions.size === 2)
  // The conversion of a large file outlasts a statement.
  const convert = file.convert.bind(file)
  file.convert = (...given) => begun.then(() => convert(...given))

  const { signal } = new AbortController()
  await replicaOf(leader).betweenBatches(() => machine.convertFile(file.format, signal))
  await second.runAll(insert('after'), 'COMMIT')

  t.is(await open().run('SELECT v FROM a ORDER BY id'), 'before,after')
  await assertEqualReplicas()
})

for (const log of ['pages', 'statements'] as const) {
  test(`on a log of ${log}, a result has no column whose creation was rolled back`, async (t) => {
    const client = sqlClient((await sqlCluster(t, { log })).handle)
    const select = 'SELECT *, 42 AS last FROM a'
    await client.execute(insert('first'))

    for (const undo of ['ROLLBACK TO before', 'ROLLBACK']) {
      const changing = await client.transaction()
      for (const sql of [insert(undo), 'SAVEPOINT before', 'ALTER TABLE a ADD added', select, undo])
        await changing.execute(sql)
      if (!changing.closed) await changing.commit()

      const reading = await client.transaction()
      const { rows } = await reading.execute(select)
      await reading.commit()
      t.deepEqual({ ...rows[0] }, { id: 1, v: 'first', last: 42 }, undo)
    }
  })
}
