import { setTimeout as sleep } from 'node:timers/promises'

import { test } from '../sim/world/virtual-test.js'
import { until } from '../../src/testing.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { currentWorld } from '../sim/world/runtime/world.js'

test('a node is not replaced by one that is down', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.run('n4', { join: 'n1' })
  await cluster.untilVoters('default', 4)
  await cluster.stop('n4')
  await cluster.fill('default')
  const { cluster: operations } = cluster.node('n2')

  await t.throwsAsync(operations.replaceNode({ node: 'n1', by: 'n4', timeoutMs: 2_000 }), {
    code: 'ERR_MEMBERSHIP_REFUSED',
    message: /n1 stays in the cluster: n4 does not answer/,
  })

  t.like(await operations.nodes(), [{ node: 'n1', state: 'active' }])
})

test('a removal keeps its voter while the quorum needs it, also right after another node has stopped', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const { cluster: operations } = cluster.node('n1')
  const partitions = ['default', '_control']
  for (const partition of partitions) await operations.transferLeadership({ partition, to: 'n1' })
  await cluster.fill('default')

  await cluster.stop('n3')
  await t.throwsAsync(operations.removeNode({ node: 'n2', timeoutMs: 8_000 }), {
    code: 'ERR_TIMEOUT',
  })

  for (const partition of partitions)
    t.is(cluster.node('n1').partition(partition)?.status().voters.length, 3)
  t.is(await cluster.count('default'), 50)
})

test('the successor of a node, and no other node, gets its replicas', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const [node = ''] = await cluster.createFilled('solo', 1)
  const index = await cluster.fill('default')
  for (const name of ['n4', 'n5']) await cluster.run(name, { join: node })
  await cluster.untilVoters('default', 5)

  await cluster.node('n4').cluster.replaceNode({ node, by: 'n5' })
  await cluster.stop(node)

  t.like(cluster.node('n5').partition('solo')?.status(), { role: 'leader' })
  t.true((cluster.node('n5').partition('default')?.status().lastIndex ?? 0) >= index)
  t.is(await cluster.count('solo'), 50)
})

test('a node is replaced although a replica is moved back from its successor', async (t) => {
  const cluster = await OperatedCluster.found(t)
  for (const partition of ['slow', 'moved']) await cluster.createFilled(partition, 3)
  await cluster.run('n4', { join: 'n1' })
  await cluster.untilVoters('default', 4)
  const { cluster: operations } = cluster.node('n2')
  const { disk } = currentWorld()!.current.machine
  disk.failingPrefix = `${cluster.dataDir('n4')}/slow`

  const replaced = operations.replaceNode({ node: 'n1', by: 'n4', timeoutMs: 60_000 })
  await sleep(5_000)
  await operations.movePartition({ partition: 'moved', from: 'n4', to: 'n1' })
  disk.failingPrefix = null

  await t.notThrowsAsync(replaced)
  await cluster.stop('n1')
  t.is(await cluster.count('moved'), 50)
})

test('a deleted partition stays deleted once its files are out of reach', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const [node = ''] = await cluster.createFilled('orders', 1)
  const { cluster: operations } = cluster.node(cluster.running.find((name) => name !== node) ?? '')
  const undelete = (): Promise<void> => operations.undeletePartition({ partition: 'orders' })
  await operations.deletePartition({ partition: 'orders' })
  await until(() => cluster.trashOf(node).length > 0)

  cluster.wipe(node, 'trash')
  await t.throwsAsync(undelete(), { code: 'ERR_PLACEMENT_REFUSED', message: /no running node has/ })
  await operations.removeNode({ node })
  await t.throwsAsync(undelete(), { code: 'ERR_PLACEMENT_REFUSED', message: /have left/ })

  t.deepEqual(
    (await operations.partitions()).map(({ partition }) => partition),
    ['default'],
  )
})

test('an undeleted partition replaces the replica of a node that left meanwhile', async (t) => {
  const cluster = await OperatedCluster.found(t, ['n1', 'n2', 'n3', 'n4'])
  const [node = '', other = ''] = await cluster.createFilled('orders', 3)
  const { cluster: operations } = cluster.node(other)
  await operations.deletePartition({ partition: 'orders' })
  await operations.removeNode({ node })
  await cluster.stop(node)

  await operations.undeletePartition({ partition: 'orders' })

  await cluster.untilVoters('orders', 3)
  t.is(await cluster.count('orders'), 50)
})

test('creating a partition again with another number of replicas is refused', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.createFilled('orders', 1)
  const create = (replicas: number): Promise<void> =>
    cluster
      .node('n1')
      .cluster.createPartition({ partition: 'orders', machine: 'key-value', replicas })

  await t.throwsAsync(create(3), { code: 'ERR_INVALID_ARGUMENT', message: /exists with 1 replica/ })
  await t.notThrowsAsync(create(1))
})

test('the place of a removed node is filled once a drained node is resumed', async (t) => {
  const cluster = await OperatedCluster.found(t, ['n1', 'n2', 'n3', 'n4'])
  const holders = await cluster.createFilled('orders', 3)
  const [node = '', other = ''] = holders
  const spare = cluster.running.find((name) => !holders.includes(name)) ?? ''
  const { cluster: operations } = cluster.node(other)
  await operations.drainNode({ node: spare })
  await operations.removeNode({ node })
  await cluster.stop(node)

  await operations.resumeNode({ node: spare })

  await cluster.untilVoters('orders', 3)
  t.is(await cluster.count('orders', [spare]), 50)
})

test('a leaving node follows _control until its only replica has moved', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const [node = ''] = await cluster.createFilled('solo', 1)
  const [to = '', drained = ''] = cluster.running.filter((name) => name !== node)
  const { cluster: operations } = cluster.node(drained)
  await operations.drainNode({ node: drained })
  // `to` is down when the removal is decided, so the replica has nowhere to go yet.
  await cluster.stop(to)
  await t.throwsAsync(operations.removeNode({ node, timeoutMs: 8_000 }), { code: 'ERR_TIMEOUT' })
  await cluster.run(to)

  await until(async () => (await operations.nodes()).length === 2, { what: `${node} to leave` })

  await cluster.stop(node)
  t.is(await cluster.count('solo'), 50)
})

test('a node that restarts before it has joined is invited again', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const invited = { join: 'invitation' } as const
  await cluster.run('n4', 'alone', invited)
  // Without a majority, `_control` admits nobody.
  await Promise.all(['n2', 'n3'].map((name) => cluster.stop(name)))
  const added = cluster.node('n1').cluster.addNode({ address: cluster.listenOf('n4') })
  await sleep(1_000)
  await cluster.stop('n4')
  await cluster.run('n4', 'alone', invited)
  await Promise.all(['n2', 'n3'].map((name) => cluster.run(name)))

  t.like(await added, { node: 'n4' })
  await cluster.untilVoters('default', 4)
})

test('the table is not trusted again when a node that moved loses its disk', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const { members = {} } = cluster.options('n1')
  const addressOfN3 = (): string | undefined =>
    cluster
      .node('n1')
      .status()
      .peers.find(({ node }) => node === 'n3')?.address
  await cluster.stop('n3')
  await cluster.move('n3')
  await cluster.run('n3')
  await until(() => addressOfN3() === cluster.listenOf('n3'))

  await cluster.stop('n3')
  cluster.wipe('n3')
  await cluster.run('n3')
  await cluster.untilVoters('default', 3)

  t.is(addressOfN3(), cluster.listenOf('n3'))

  await cluster.stop('n1')
  await cluster.run('n1', undefined, { members })

  t.is(addressOfN3(), cluster.listenOf('n3'))
})
