import { test } from '../sim/world/virtual-test.js'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { UnusedLogs } from '../../src/node/databases/unused-logs.js'
import type { Replica } from '../../src/replica/replica.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { databaseOf } from '../../src/database/runtime/database.js'
import { machineOn } from './fixtures/alter.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'
import { mountDisks } from './fixtures/small-disks.js'

const mebibyte = 2 ** 20
const alone = { names: ['n1'] }
const diskFull = { code: 'ERR_DISK_FULL' }
const insert = (mebibytes: number): string =>
  `INSERT INTO a (v) VALUES (randomblob(${mebibytes * mebibyte}))`

async function inTransaction(handle: Parameters<typeof sqlClient>[0], sql: string): Promise<void> {
  const transaction = await sqlClient(handle).transaction('write')
  await transaction.execute(sql)
  await transaction.commit()
}

/** Each node has a disk of its own. */
async function onSmallDisks(t: ExecutionContext, options: TestClusterOptions = {}) {
  const started = await pageCluster(t, {
    segmentBytes: mebibyte / 4,
    // A longer one would be shortened, and add to the space that a test leaves free.
    ledgerBytesMax: mebibyte / 4,
    requestTimeoutMs: 60_000,
    ...options,
  })
  const { cluster, on } = started
  const disks = await mountDisks(t, cluster)
  await Promise.all(cluster.names.map(on))
  const leader = await cluster.leaderOf()
  const followers = cluster.names.filter((name) => name !== leader)
  const handle = await on(followers[0] ?? leader)
  return {
    ...started,
    ...handle,
    handle,
    leader,
    followers,
    ...disks,
    sizes: () => handle.queries.column('SELECT length(v) FROM a ORDER BY id'),
    temporaryBytes: (name: string) =>
      cluster.node(name).partition(partition)!.status().temporaryBytes!,
    /** Writes more than the disks have free, so that their logs must be compacted. */
    keepWriting: async () => {
      for (let round = 0; round < 30; round++)
        await handle.commands.exec('REPLACE INTO a VALUES (0, randomblob(100000))')
    },
  }
}

test('a write that has room for two copies is stored and checkpointed', async (t) => {
  const { commands, leaveFree, keepWriting, restart } = await onSmallDisks(t, alone)
  leaveFree(7.5)

  await commands.exec(insert(3))
  await keepWriting()

  const { queries } = await restart('n1')
  t.deepEqual(await queries.column('SELECT length(v) FROM a'), [100_000, 3 * mebibyte])
})

test('a refused write takes no space, uses no key, and spares the others of its batch', async (t) => {
  const { commands, leaveFree, diskOf, sizes } = await onSmallDisks(t, alone)
  const keyed = { idempotencyKey: 'large' }
  leaveFree(3)

  const [, error] = await Promise.all([
    commands.add('a'),
    t.throwsAsync(commands.exec(insert(2), keyed), diskFull),
    commands.add('bc'),
  ])

  t.regex(error.message, /nothing was changed: n1 needs \d MiB more/)
  t.deepEqual(await sizes(), [1, 2])
  t.true(diskOf('n1').space.freeBytes > 2.7 * mebibyte)
  diskOf('n1').free()
  await commands.exec(insert(2), keyed)
  t.deepEqual(await sizes(), [1, 2, 2 * mebibyte])
})

test('every kind of write is refused if a majority lacks the space', async (t) => {
  const { cluster, commands, handle, leader, followers, leaveFree, sizes, assertEqualReplicas } =
    await onSmallDisks(t)
  const sql = sqlClient(handle)
  leaveFree(3, followers)

  await t.throwsAsync(commands.exec(insert(2)), diskFull)
  await t.throwsAsync(sql.execute(insert(2)), { code: 'SQLITE_FULL' })
  const transaction = await sql.transaction()
  await transaction.execute(insert(2))
  await t.throwsAsync(transaction.commit(), { code: 'SQLITE_FULL' })
  await commands.add('a')
  leaveFree(3)
  await t.throwsAsync(commands.exec(insert(5)), diskFull)
  await commands.add('bc')

  t.deepEqual(await sizes(), [1, 2])
  t.is(await cluster.leaderOf(), leader)
  await assertEqualReplicas()
})

test('one follower with a small disk stops nobody, and says how much it needs', async (t) => {
  const { cluster, commands, handle, followers, leaveFree, diskOf, sizes, assertEqualReplicas } =
    await onSmallDisks(t)
  const small = followers[1]!
  leaveFree(1, [small])

  const transaction = await sqlClient(handle).transaction()
  await transaction.execute(insert(2))
  await transaction.commit()
  await commands.add('a')

  t.deepEqual(await sizes(), [2 * mebibyte, 1])
  let grantedMebibytes = 0
  for (let round = 0; round < 3; round++) {
    await sleep(5_000)
    const reasons = JSON.stringify(await cluster.node(small).why.reasons())
    const needed = Number(/needs about (\d+) MiB more/.exec(reasons)?.[1] ?? 0)
    diskOf(small).fill(diskOf(small).space.freeBytes + needed * mebibyte)
    grantedMebibytes += needed
  }
  t.true(grantedMebibytes > 0 && grantedMebibytes < 10)
  await assertEqualReplicas()
})

test('a write waits for a disconnected voter that may have room', async (t) => {
  const { cluster, on, leader, followers, leaveFree } = await onSmallDisks(t)
  const [small, absent] = followers as [string, string]
  const handle = await on(leader)
  leaveFree(1, [small])
  await cluster.stop(absent)

  const transaction = await sqlClient(handle).transaction()
  await transaction.execute(insert(2))
  await t.throwsAsync(transaction.commit(), { code: 'SQLITE_BUSY', message: /is not connected/ })
  await handle.commands.add('a')
  await Promise.all([
    handle.commands.exec(insert(2)),
    sqlClient(handle).execute(insert(2)),
    sleep(25_000).then(() => cluster.open(absent)),
  ])

  t.deepEqual(await handle.queries.column('SELECT length(v) FROM a'), [
    1,
    2 * mebibyte,
    2 * mebibyte,
  ])
})

test('a timer whose write does not fit is reported, and waits without holding up others', async (t) => {
  const { cluster, commands, leaveFree, diskOf, sizes } = await onSmallDisks(t, alone)
  leaveFree(3)

  await commands.execSoon(insert(2))
  await commands.addLater(3_000)
  await sleep(10_000)

  const reports = cluster.problems.filter(({ message }) => message.includes('calls exec again'))
  t.is(reports.length, 1)
  t.deepEqual(await sizes(), ['timer'.length])
  diskOf('n1').free()
  await sleep(30_000)
  t.deepEqual(await sizes(), ['timer'.length, 2 * mebibyte])
})

test('a migration that does not fit is repeated rarely, also while replicate waits', async (t) => {
  const { cluster, leaveFree, diskOf } = await onSmallDisks(t, alone)
  const ledger = defineDatabase({
    connect: connectSimulated,
    migrations: [
      { name: 'schema', sql: 'CREATE TABLE a (id INTEGER PRIMARY KEY, v)' },
      { name: 'seed', sql: insert(2) },
    ],
    queries: { count: (db) => db.prepare<number>('SELECT count(*) FROM a').pluck().get() },
  })
  await cluster.stop('n1')
  leaveFree(3)
  await cluster.open('n1', { machines: { ledger } })

  const migrated = cluster.node('n1').replicate(partition, ledger)
  await sleep(20_000)
  diskOf('n1').free()

  t.is(await (await migrated).queries.count(), 1)
  t.is(cluster.problems.filter(({ message }) => message.includes('does not fit')).length, 1)
})

for (const [stage, freeMebibytes] of Object.entries({ run: 1.25, log: 3 })) {
  test(`a leader that lacks the space to ${stage} a write leaves it to the others`, async (t) => {
    const { commands, leader, leaveFree, sizes } = await onSmallDisks(t)
    leaveFree(freeMebibytes, [leader])

    await commands.exec(insert(2))

    t.deepEqual(await sizes(), [2 * mebibyte])
  })
}

test('a node compacts its log for a write that would not fit otherwise', async (t) => {
  const { commands, leaveFree, keepWriting, sizes } = await onSmallDisks(t, alone)
  await keepWriting()
  leaveFree(3)

  await commands.exec(insert(2))

  t.deepEqual(await sizes(), [100_000, 2 * mebibyte])
})

for (const { title, options, copiesOnWrite } of [
  { title: 'one disk', options: alone, copiesOnWrite: false },
  { title: 'three disks that copy on write', options: {}, copiesOnWrite: true },
]) {
  test(`after small writes have filled ${title}, reads, a restart and a deletion work`, async (t) => {
    const { cluster, on, handle, leaveFree, diskOf } = await onSmallDisks(t, options)
    for (const name of cluster.names) diskOf(name).copiesOnWrite = copiesOnWrite
    leaveFree(1.5)
    let storedCount = 0
    const fill = async (): Promise<void> => {
      for (; storedCount < 30; storedCount++) await inTransaction(handle, insert(1 / 8))
    }

    await t.throwsAsync(fill, { code: 'SQLITE_FULL', message: /n\d needs 1 MiB more/ })
    for (const name of cluster.names) await cluster.stop(name)
    leaveFree(0)
    for (const name of cluster.names) await cluster.open(name)
    const restarted = await on('n1')

    t.true(storedCount >= 6)
    t.deepEqual(await restarted.queries.column('SELECT count(*) FROM a'), [storedCount])
    await inTransaction(restarted, 'DELETE FROM a WHERE id <= 3')
    await inTransaction(restarted, insert(1 / 8))
  })
}

test('an unused segment is released later if the disk was too full to release it', async (t) => {
  const { cluster, leaveFree } = await onSmallDisks(t, {
    ...alone,
    segmentBytes: 4 * mebibyte,
    ledgerBytesMax: mebibyte,
  })
  const replica = cluster.node('n1').partition(partition) as Replica
  const logs = new UnusedLogs()
  // The disk stays full whatever the log gives up for its shorter ledger.
  leaveFree(-8)

  await logs.releaseSegments([replica])
  t.true(logs.tailFreeBytes(replica) > 3 * mebibyte)
  leaveFree(1)

  t.true(await logs.releaseSegments([replica]))
  t.is(logs.tailFreeBytes(replica), 0)
  t.false(await logs.releaseSegments([replica]))
})

test('a read on a replica that is stuck names its disk', async (t) => {
  const { cluster, commands, followers, leaveFree } = await onSmallDisks(t)
  const small = followers[1]!
  leaveFree(0, [small])
  await commands.exec(insert(2))

  const replica = cluster.node(small).partition(partition)!
  const reading = replica.read(() => null, { forward: true, timeoutMs: 1_000 })

  await t.throwsAsync(reading, { code: 'ERR_TIMEOUT', message: /disk of this replica is full/ })
})

test('a client repeats a small write until there is room for it', async (t) => {
  const { commands, leaveFree, diskOf, sizes } = await onSmallDisks(t, alone)
  leaveFree(0)

  const writing = commands.exec(insert(1 / 8))
  await sleep(3_000)
  t.deepEqual(await sizes(), [])
  diskOf('n1').free()
  await writing

  t.deepEqual(await sizes(), [mebibyte / 8])
})

test('a write whose claimed space is taken by another program is given up', async (t) => {
  const { cluster, commands, leaveFree, sizes, temporaryBytes } = await onSmallDisks(t, alone)
  const space = databaseOf(machineOn(cluster, 'n1'))!.space!
  const claim = space.claim.bind(space)
  space.claim = (size) => {
    space.claim = claim
    return claim(size).finally(() => leaveFree(1))
  }
  leaveFree(8)

  await t.throwsAsync(commands.exec(insert(2)), diskFull)
  await commands.add('a')

  t.deepEqual(await sizes(), [1])
  t.true(temporaryBytes('n1') < mebibyte / 4)
})

test('a write that loses its leader while it waits for the disks is stored once', async (t) => {
  const { cluster, commands, leader, followers, sizes, assertEqualReplicas } = await onSmallDisks(t)
  const space = databaseOf(machineOn(cluster, leader))!.space!
  space.isAmple = async () => {
    await cluster
      .node(leader)
      .cluster.transferLeadership({ partition, to: followers[1]! })
      .catch(() => null)
    return true
  }

  await Promise.all([commands.add('a'), commands.exec(insert(1)), commands.add('bc')])

  t.deepEqual(await sizes(), [1, mebibyte, 2])
  await assertEqualReplicas()
})

test('a read-only transaction keeps at most one copy, which the status shows', async (t) => {
  const { cluster, commands, handle, temporaryBytes } = await onSmallDisks(t, alone)
  const checkpoint = () => cluster.node('n1').partition(partition)!.snapshot()
  await commands.exec(insert(1 / 4))
  for (let row = 2; row < 10; row++) await commands.exec(insert(1 / 256))
  await checkpoint()
  const report = await sqlClient(handle).transaction('read')

  for (let row = 2; row < 10; row++) {
    await report.execute('SELECT count(*) FROM a')
    await commands.exec(`UPDATE a SET v = randomblob(length(v)) WHERE id IN (1, ${row})`)
    await checkpoint()
  }

  t.true(temporaryBytes('n1') > mebibyte / 5)
  t.true(temporaryBytes('n1') < mebibyte / 2)
  await report.commit()
})

test('a comparison whose mark waits behind a large write does not get that write admitted', async (t) => {
  const { cluster, commands, handle, leader, leaveFree, keepWriting } = await onSmallDisks(t)
  await commands.add('a')
  leaveFree(4)
  const transaction = await sqlClient(handle).transaction()
  await transaction.execute(insert(2))
  const comparing = cluster.node(leader).cluster.compareReplicas({ partition })
  await sleep(200)

  await t.throwsAsync(transaction.commit(), { code: 'SQLITE_FULL' })

  await comparing
  await keepWriting()
})

test('a comparison that gets its turn while space is freed holds up no snapshot', async (t) => {
  const { cluster, assertEqualReplicas } = await pageCluster(t)
  const { digests, snapshots } = cluster.node('n1').partition(partition) as Replica
  const earlier = snapshots.exclusively(() => sleep(100))
  const expecting = Promise.all([earlier, digests.expect('01')])

  await digests.yieldTo(() => expecting.then(() => snapshots.reclaim()))

  await t.throwsAsync(digests.digest('01'), { code: 'ERR_BUSY' })
  await assertEqualReplicas()
})

test("a full disk at a batch's own COMMIT is not taken for exhausted row ids", async (t) => {
  let faultCount = 0
  const flaky = defineDatabase({
    connect(file) {
      const connection = connectSimulated(file)
      const exec = connection.exec.bind(connection)
      connection.exec = (sql) => {
        if (sql.toUpperCase() !== 'COMMIT' || faultCount === 0) return exec(sql)
        faultCount -= 1
        throw Object.assign(new Error('database or disk is full'), { code: 'SQLITE_FULL' })
      }
      return connection
    },
    migrations: [{ name: 'schema', sql: 'CREATE TABLE a (v)' }],
  })
  const cluster = await TestCluster.start({ machines: { flaky }, ...alone })
  t.teardown(() => cluster.remove())
  const client = sqlClient(await cluster.node('n1').replicate(partition, flaky))
  faultCount = 2

  await client.batch(['INSERT INTO a VALUES (1)'], 'write')

  t.is(faultCount, 0)
  t.is((await client.execute('SELECT v FROM a')).rows.length, 1)
})
