import { join } from 'node:path'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import type { PartitionHistory } from '../../src/base/history.js'
import { Client } from '../../src/client/client.js'
import { forceRecovery } from '../../src/node/recovery/force-recovery.js'
import { inspectSurvivor } from '../../src/node/replicas/survivor.js'
import { until } from '../../src/testing/until.js'
import { Follower } from '../client/follower.js'
import { LoopbackCluster, machines, putCommand } from '../cluster/loopback-cluster.js'

const changed = { code: 'ERR_HISTORY_CHANGED' }
const orders = { partition: 'orders', machine: 'key-value' }

async function oneNode(t: ExecutionContext, options = {}) {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.startAll(options)
  await cluster.leader()
  const client = await Client.connect({ endpoints: cluster.endpoints })
  t.teardown(() => client.close())
  return { cluster, client }
}

async function recreate({ cluster }: Client): Promise<void> {
  await cluster.deletePartition({ partition: 'orders' })
  await cluster.createPartition(orders)
}

/** Stops the node, forces its partition, and starts it again. */
async function recover(cluster: LoopbackCluster, lastIndexBefore = 0) {
  await cluster.stop('n1')
  const directory = join(cluster.dataDir('n1'), 'default')
  const forced = await forceRecovery(directory, { lastIndexBefore })
  const { isRecovered } = await inspectSurvivor(directory)
  await cluster.startAll()
  return { forced, isRecovered, partition: await cluster.leader() }
}

test('a stored cursor resumes in its own history, and is refused in the next', async (t) => {
  const { client } = await oneNode(t, { machines })
  await client.cluster.createPartition(orders)
  const store = client.keyValue('orders')
  await store.put('a', 'v')
  const { version } = await store.put('b', 'v')
  const { index = 0, history } = (await client.subscribe('orders').next()).value ?? {}
  const cursor = JSON.parse(JSON.stringify({ from: index + 1, history })) as object

  t.like((await client.subscribe('orders', cursor).next()).value, { index: version })
  await recreate(client)

  await t.throwsAsync(client.subscribe('orders', cursor).next(), changed)
})

test('a version that is given with its history does not match in a recreated partition', async (t) => {
  const { client } = await oneNode(t, { machines })
  await client.cluster.createPartition(orders)
  const history = await client.history('orders')
  const store = client.keyValue('orders')
  const { version } = await store.put('k', 'old', { exactlyOnce: false })
  await recreate(client)
  t.like(await store.put('k', 'new', { exactlyOnce: false }), { version })

  await t.throwsAsync(store.compareAndSet('k', version, 'stale', { history }), changed)
  await t.throwsAsync(store.get('k', { history }), changed)
  const current = { history: await client.history('orders') }
  t.like(await store.compareAndSet('k', version, 'fresh', current), { outcome: 'done' })
})

test('no write that was queued for the old history is applied in the new one', async (t) => {
  const { cluster, client } = await oneNode(t)
  const store = client.keyValue('default')
  await store.put('first', 'v')
  await cluster.stop('n1')
  const queued = Promise.allSettled(Array.from({ length: 50 }, (_, at) => store.put(`q${at}`, 'v')))

  await forceRecovery(join(cluster.dataDir('n1'), 'default'))
  await cluster.startAll()

  for (const outcome of await queued) t.like(outcome, { reason: changed })
  await store.put('again', 'v')
  t.is(await store.count(), 2)
})

test('a session in a later history survives a snapshot and a restart', async (t) => {
  const { cluster, client } = await oneNode(t, { machines })
  const store = client.keyValue('default')
  await store.put('a', 'v')
  await cluster.partition('n1').snapshot()

  await cluster.stop('n1')
  await cluster.startAll({ machines })

  t.like(await store.put('b', 'v'), { outcome: 'done' })
})

test('sessions, cursors and read positions of this process are refused in another history', async (t) => {
  const { cluster } = await oneNode(t)
  const session = await cluster.partition('n1').openSession()
  const { index } = await cluster.partition('n1').propose(putCommand('a', 'v'))
  const { history } = cluster.partition('n1').status()

  const { partition } = await recover(cluster)

  await t.throwsAsync(partition.propose(putCommand('b', 'v'), { session: session.next() }), changed)
  await t.throwsAsync(partition.propose(putCommand('b', 'v'), { history }), changed)
  await t.throwsAsync(partition.readAt(index, Boolean, { history }), changed)
  await t.throwsAsync(partition.subscribe({ from: index, history }).next(), changed)
  const fresh = await partition.openSession()
  await t.notThrowsAsync(partition.propose(putCommand('b', 'v'), { session: fresh.next() }))
  await partition.closeSession(fresh.id)
  t.is(partition.status().sessions, 1)
})

for (const abandonedCount of [1, 150_000]) {
  test(`a new history starts above ${abandonedCount} abandoned indexes, and refuses cursors among them`, async (t) => {
    const { cluster, client } = await oneNode(t)
    const kept = (await cluster.partition('n1').propose(putCommand('a', 'v'))).index
    const lastAbandoned = kept + abandonedCount

    const { partition, forced, isRecovered } = await recover(cluster, lastAbandoned)
    const { index } = await partition.propose(putCommand('b', 'v'))

    t.true(isRecovered)
    t.true(index > forced.index && forced.index > lastAbandoned)
    for (const from of [kept + 2, lastAbandoned + 1]) {
      await t.throwsAsync(client.subscribe('default', { from }).next(), changed)
    }
    t.like((await client.subscribe('default', { from: kept + 1 }).next()).value, { index })
  })
}

test('a session whose acknowledged proposals are missing has expired', async (t) => {
  const { cluster } = await oneNode(t)
  const partition = cluster.partition('n1')
  const stamp = (await partition.openSession()).next()
  const propose = (sequence: number, acknowledgedSequence: number): Promise<unknown> =>
    partition.propose(putCommand('a', 'v'), {
      session: { ...stamp, sequence, acknowledgedSequence },
    })

  await t.throwsAsync(propose(3, 0), { code: 'ERR_SESSION_GAP' })
  await t.throwsAsync(propose(3, 2), { code: 'ERR_SESSION_EXPIRED' })
})

test('a subscription goes on when its partition is deleted and undeleted', async (t) => {
  const { client } = await oneNode(t, { machines })
  await client.cluster.createPartition(orders)
  const follower = new Follower(client.subscribe('orders'))
  await client.keyValue('orders').put('a', 'v')

  await client.cluster.deletePartition({ partition: 'orders' })
  await client.cluster.undeletePartition({ partition: 'orders' })
  await client.keyValue('orders').put('b', 'v')

  await until(() => follower.error ?? follower.entries[1])
  t.is(follower.error, null)
})

test('a malformed history is refused', async (t) => {
  const { client } = await oneNode(t)
  const invalid = { code: 'ERR_INVALID_ARGUMENT' }

  for (const value of ['1', null, { created: 1 }, { clusterId: 5, created: 1, epoch: 1 }]) {
    const history = value as PartitionHistory
    t.throws(() => client.subscribe('default', { history }), invalid)
    await t.throwsAsync(client.keyValue('default').put('a', 'v', { history }), invalid)
  }
})
