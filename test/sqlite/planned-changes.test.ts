import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { sqlClient } from '../../src/sqlite.js'
import type { SqlClient } from '../../src/sqlite.js'
import { handOver } from '../../src/node/common/hand-over.js'
import type { Replica } from '../../src/replica/replica.js'
import { remotePartitionOf, TestStream } from './fixtures/hrana.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'

const insert = 'INSERT INTO a (v) VALUES (1)'
const lostBecause = (message: RegExp) => ({ code: 'SQLITE_BUSY', message })

/** A younger leadership cannot be transferred. */
const settleMs = 1_000

async function write(client: SqlClient, durationMs: number): Promise<void> {
  const transaction = await client.transaction()
  await transaction.execute('SELECT count(*) FROM a')
  await pause(durationMs)
  await transaction.execute(insert)
  await transaction.commit()
}

for (const [log, options] of [
  ['pages', {}],
  ['statements', { databaseFormat: 'wal' }],
] as const) {
  test(`a rolling restart fails no transaction, in a log of ${log}`, async (t) => {
    const { cluster, on, values } = await pageCluster(t, options)
    let committedCount = 0

    for (let round = 0; round < 3; round++) {
      const leader = await cluster.leaderOf()
      let isOver = false
      const users = cluster.names.flatMap((name) =>
        [true, false].map(async (localTransactions) => {
          const client = sqlClient(await on(name), { localTransactions })
          do {
            await write(client, 90)
            committedCount += 1
          } while (!isOver && name !== leader)
        }),
      )
      const restart = async () => {
        await pause(100 + 130 * round)
        await cluster.node(leader).drain()
        await cluster.stop(leader)
        await cluster.open(leader)
        await on(leader)
      }
      await Promise.all([...users, restart().finally(() => (isOver = true))])
    }

    t.is((await values()).length, committedCount)
  })
}

test('a transfer waits only for a bounded time, and not at all after a fault', async (t) => {
  const { cluster, on, follower } = await pageCluster(t)
  const client = sqlClient(await on(follower))
  const durationOf = async (transfer: (leader: string) => Promise<unknown>) => {
    await pause(settleMs)
    const leader = await cluster.leaderOf()
    const transaction = await client.transaction()
    await transaction.execute(insert)
    const startMs = performance.now()
    await transfer(leader)
    const durationMs = performance.now() - startMs
    await t.throwsAsync(transaction.commit(), lostBecause(/because the leader changed;/))
    return durationMs
  }

  const plannedMs = await durationOf((leader) =>
    cluster.node(leader).cluster.transferLeadership({ partition }),
  )
  const faultMs = await durationOf((leader) =>
    handOver(cluster.node(leader).partition(partition) as Replica, { isPlanned: false }),
  )

  t.true(plannedMs >= 2_500 && plannedMs < 3_000, `${plannedMs} ms`)
  t.true(faultMs < 200, `${faultMs} ms`)
})

test("a transfer waits for a remote client's read-only transaction, and writes go on meanwhile", async (t) => {
  const { cluster, on, leader, follower } = await pageCluster(t)
  const handle = await on(follower)
  const report = async (meanwhile: () => Promise<unknown>) => {
    const stream = new TestStream(handle, remotePartitionOf(handle))
    await stream.run('BEGIN TRANSACTION READONLY')
    await meanwhile()
    return stream.run('SELECT count(*) FROM a').finally(() => stream.run('COMMIT'))
  }
  await pause(settleMs)

  const [early, late] = await Promise.all([
    report(() => pause(600).then(() => handle.commands.add('meanwhile'))),
    pause(300).then(() => report(() => pause(3_000))),
    pause(100).then(() => cluster.node(leader).drain()),
  ])

  t.deepEqual([early, late], ['0', '1'])
})

test('writes go on after a transfer that has failed', async (t) => {
  const { cluster, on, leader, follower, other, values } = await pageCluster(t)
  const client = sqlClient(await on(follower))
  const { replica } = cluster.node(other).partition(partition)!.status()
  const led = cluster.node(leader).partition(partition)!
  await cluster.stop(other)
  await pause(settleMs)

  await Promise.all([
    write(client, 300),
    write(client, 300),
    t.throwsAsync(
      pause(100).then(() => led.transferLeadership(replica)),
      { code: 'ERR_TRANSFER_FAILED' },
    ),
  ])

  t.deepEqual(await values(), [1, 1])
  await t.throwsAsync(led.transferLeadership(replica, { graceMs: -1 }), {
    code: 'ERR_INVALID_ARGUMENT',
  })
})

test('a follower lets its transactions finish when it drains, and rolls back the rest when it closes', async (t) => {
  const { cluster, on, leader, follower, values } = await pageCluster(t)
  const handle = await on(follower)
  const served = sqlClient(handle, { localTransactions: false })
  const writes = Promise.all([write(sqlClient(handle), 400), write(served, 400)])
  await pause(50)

  await cluster.node(follower).drain()
  t.deepEqual(await values(leader), [1, 1])
  await writes

  await (await served.transaction()).execute(insert)
  await cluster.stop(follower)
  await (await on(leader)).commands.add('next', { timeoutMs: 1_000 })
  t.deepEqual(await values(leader), [1, 1, 'next'])
})

test('a Hrana server that drains finishes its transactions, and refuses new streams', async (t) => {
  const { on, follower, values } = await pageCluster(t)
  const handle = await on(follower)
  const [open, late] = [new TestStream(handle), new TestStream(handle)]
  late.server = open.server
  await open.runAll('BEGIN', insert)

  const stopped = open.server.drain(2_000).then(() => open.server.closeStreams())
  await pause(500)
  await t.throwsAsync(late.run(insert), lostBecause(/is stopping/))
  await open.runAll(insert, 'COMMIT')
  await stopped

  t.deepEqual(await values(), [1, 1])
})
