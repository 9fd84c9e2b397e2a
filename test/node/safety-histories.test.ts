/** Clients of this build and of each release, across a change of history and on a node without a leader. */
import { join } from 'node:path'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { Client } from '../../src/client/client.js'
import { forceRecovery } from '../../src/node/recovery/force-recovery.js'
import { replaceFromBackup } from '../../src/node/recovery/replace-from-backup.js'
import { until } from '../../src/testing/until.js'
import { Follower } from '../client/follower.js'
import { hasRelease, releasedClient } from '../client/released-client.js'
import type { AnyClient, ClientClass } from '../client/released-client.js'
import { LoopbackCluster, machines, putCommand } from '../cluster/loopback-cluster.js'
import { testNeeding } from '../support/needs.js'

/** Loaded beforehand, because virtual time cannot wait for the real disk. */
const releasedClients = new Map<string, ClientClass | null>()
for (const release of ['4ef7d9c', '7b63929']) {
  releasedClients.set(release, hasRelease(release) ? await releasedClient(release) : null)
}
const changed = 'ERR_HISTORY_CHANGED'

/** A partition with a history, and the operation that abandons its later writes. */
interface Scene {
  readonly cluster: LoopbackCluster
  readonly partition: string
  /** Writes from here on are abandoned. */
  mark(): Promise<void>
  abandon(): Promise<void>
}

async function createCluster(t: ExecutionContext, names: string[]): Promise<LoopbackCluster> {
  const cluster = await LoopbackCluster.create(names)
  t.teardown(() => cluster.remove())
  return cluster
}

async function connect(
  t: ExecutionContext,
  Class: ClientClass,
  endpoints: readonly string[],
): Promise<AnyClient> {
  const client = await Class.connect({ endpoints })
  t.teardown(() => client.close())
  return client
}

async function recreation(t: ExecutionContext): Promise<Scene> {
  const cluster = await createCluster(t, ['n1'])
  await cluster.startAll({ machines })
  const orders = { partition: 'orders', machine: 'key-value' }
  const administration = cluster.node('n1').cluster
  await administration.createPartition(orders)
  const abandon = async (): Promise<void> => {
    await administration.deletePartition({ partition: 'orders' })
    await administration.createPartition(orders)
  }
  return { cluster, partition: 'orders', mark: () => Promise.resolve(), abandon }
}

async function rollback(t: ExecutionContext): Promise<Scene> {
  const cluster = await createCluster(t, ['n1'])
  const from = join(cluster.directory, 'backup')
  await cluster.startAll({ machines, backupTo: from })
  let index = 0
  const mark = async (): Promise<void> => {
    index = (await cluster.partition('n1').snapshots.backUp()).index ?? 0
  }
  const abandon = async (): Promise<void> => {
    await cluster.stop('n1')
    const to = cluster.dataDir('n1')
    await replaceFromBackup({ from, to, cluster: 'test', partition: 'default', index })
    await cluster.startAll({ machines, backupTo: from })
  }
  return { cluster, partition: 'default', mark, abandon }
}

/** Without a control plane, and so without random session ids. */
async function forcedRecovery(t: ExecutionContext): Promise<Scene> {
  const cluster = await createCluster(t, ['n1', 'n2', 'n3'])
  await cluster.startAll()
  const mark = async (): Promise<void> => {
    await until(() => cluster.partition('n3').read(() => true, { anywhere: true }))
    await cluster.stop('n3')
  }
  const abandon = async (): Promise<void> => {
    await Promise.all([cluster.stop('n1'), cluster.stop('n2')])
    await forceRecovery(join(cluster.dataDir('n3'), 'default'))
    // A released client is protected only if it reconnects soon, and it backs off while there is no leader.
    await cluster.start('n3', { anchorWaitMs: 0, profile: 'latency' })
  }
  return { cluster, partition: 'default', mark, abandon }
}

function testClients(
  title: string,
  body: (t: ExecutionContext, Class: ClientClass) => Promise<void>,
): void {
  test(`${title} (this build's client)`, (t) => body(t, Client))
  for (const [release, Class] of releasedClients) {
    const run = (t: ExecutionContext): Promise<void> => body(t, Class!)
    testNeeding(`commit ${release}`, Class !== null, `${title} (client ${release})`, run, test)
  }
}

for (const [change, setUp] of Object.entries({ recreation, rollback, forcedRecovery })) {
  for (const abandonedCount of [0, 20]) {
    const when = `after a ${change} that abandons ${abandonedCount} later writes`
    testClients(`${when}, one write fails and the next are stored`, async (t, Class) => {
      const scene = await setUp(t)
      const { endpoints } = scene.cluster
      const before = (await connect(t, Class, endpoints)).keyValue(scene.partition)
      await before.put('first', 'v')
      await scene.mark()
      for (let at = 0; at < abandonedCount; at++) await before.put(`abandoned${at}`, 'v')

      await scene.abandon()
      const after = (await connect(t, Class, endpoints)).keyValue(scene.partition)
      for (let at = 0; at < 30; at++) await after.put(`other${at}`, 'v')

      const code = Class === Client ? changed : 'ERR_SESSION_EXPIRED'
      await t.throwsAsync(before.put('refused', 'v'), { code })
      for (let at = 0; at < 5; at++) await before.put(`again${at}`, 'v')
      t.is(await after.get('refused'), null)
      t.is(await after.count({ prefix: 'again' }), 5)
    })
  }

  testClients(`after a ${change}, a subscription fails instead of skipping`, async (t, Class) => {
    const scene = await setUp(t)
    const { endpoints } = scene.cluster
    const client = await connect(t, Class, endpoints)
    const store = client.keyValue(scene.partition)
    await store.put('first', 'v')
    await scene.mark()
    const follower = new Follower(client.subscribe(scene.partition))
    for (let at = 0; at < 20; at++) await store.put(`abandoned${at}`, 'v')
    await until(() => follower.entries.length === 21)

    await scene.abandon()
    const after = (await connect(t, Client, endpoints)).keyValue(scene.partition)
    await Promise.all(Array.from({ length: 100 }, (_, at) => after.put(`new${at}`, 'v')))
    await until(() => follower.error ?? follower.entries[21])

    t.is(follower.code, changed)
    t.is(follower.entries.length, 21)
    const again = new Follower(client.subscribe(scene.partition, { from: 1 }))
    await until(() => again.entries.length >= 100)
  })
}

/** n3 is a voter that is restarted with other addresses for its peers, and on a peer port that they do not know. */
async function cutOffThird(cluster: LoopbackCluster, spare: LoopbackCluster): Promise<void> {
  await cluster.stop('n3')
  const members = Object.fromEntries(
    cluster.names.map((name) => [
      name,
      { listen: spare.listenOf(name), clientListen: cluster.endpoint(name) },
    ]),
  )
  await cluster.start('n3', { members, anchorWaitMs: 0 })
}

testClients(
  'a subscription leaves a cut-off node, or fails if it knows no other',
  async (t, Class) => {
    const cluster = await createCluster(t, ['n1', 'n2', 'n3'])
    await cluster.startAll()
    await (await cluster.leader()).propose(putCommand('before', 'v'))
    await cutOffThird(cluster, await createCluster(t, ['n1', 'n2', 'n3']))
    const follow = async (endpoints: readonly string[]): Promise<Follower> =>
      new Follower((await connect(t, Class, endpoints)).subscribe('default'))
    const stuck = await follow([cluster.endpoint('n3')])
    // Each starts at a random endpoint.
    const pair = [cluster.endpoint('n3'), cluster.endpoint('n1')]
    const movable = await Promise.all(Array.from({ length: 12 }, () => follow(pair)))

    await (await connect(t, Client, cluster.endpoints)).keyValue('default').put('after', 'v')
    await stuck.ended

    t.is(stuck.code, 'ERR_NO_LEADER')
    for (const { entries, error } of movable) t.deepEqual([entries.length, error], [2, null])
  },
)
