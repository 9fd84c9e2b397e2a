import { test } from '../sim/world/virtual-test.js'

import { until } from '../../src/testing.js'
import { LoopbackCluster, putCommand } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'

async function lead(cluster: OperatedCluster, to: string): Promise<void> {
  for (const partition of ['_control', 'default']) {
    await untilAccepted(() => cluster.node(to).cluster.transferLeadership({ partition, to }))
  }
}

const untilApplied = (cluster: OperatedCluster, name: string, index: number): Promise<true> =>
  until(() => (cluster.node(name).partition('default')?.status().appliedIndex ?? 0) >= index)

test('a node follows a leader that joined while it was away', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.stop('n3')
  await cluster.run('n4', { join: 'n1' })
  await until(() => cluster.node('n4').partition('default')?.status().voters.length === 4)
  await lead(cluster, 'n4')
  const index = await cluster.fill('default')

  await cluster.run('n3')

  await untilApplied(cluster, 'n3', index)
  t.is(cluster.node('n3').partition('default')?.status().leader, 'n4')
})

test('a node catches up although every member that it knew was replaced', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.stop('n3')
  for (const [node, by] of [
    ['n1', 'n4'],
    ['n2', 'n5'],
  ] as const) {
    await cluster.run(by, { join: node })
    await cluster.node(by).ready()
    await cluster.node(by).cluster.replaceNode({ node, by })
    await cluster.stop(node)
  }
  const index = await cluster.fill('default')

  await cluster.run('n3')

  await untilApplied(cluster, 'n3', index)
  await cluster.stop('n4')
  t.is(await cluster.count('default'), 50)
})

test('without a control plane, too, a node follows a leader that joined while it was away', async (t) => {
  const cluster = await LoopbackCluster.create(['n1', 'n2', 'n3', 'n4'])
  t.teardown(() => cluster.remove())
  const { n4: own, ...members } = cluster.membersFor('n1')
  await Promise.all(['n1', 'n2', 'n3'].map((name) => cluster.start(name, { members })))
  await until(() =>
    ['n1', 'n2', 'n3'].every((name) => cluster.partition(name).status().commitIndex > 0),
  )
  await cluster.stop('n3')
  const newcomer = await cluster.start('n4', {
    members: { n4: own! },
    join: [cluster.listenOf('n1')],
  })
  // n1 does not know the name until n4 has joined.
  await untilAccepted(
    () => cluster.node('n1').cluster.transferLeadership({ partition: 'default', to: 'n4' }),
    'ERR_INVALID_ARGUMENT',
  )
  const { index } = await untilAccepted(() => newcomer.propose(putCommand('a', 'one')))

  const back = await cluster.start('n3', { members })

  t.is(await back.readAt(index, (machine) => machine.keyCount, { timeoutMs: 60_000 }), 1)
  t.is(back.status().leader, 'n4')
})

test('nodes that all change their addresses find each other through join', async (t) => {
  const cluster = await OperatedCluster.create(t)
  await cluster.grow('n1', 'n2', 'n3')
  await cluster.fill('default')
  await cluster.stopAll()
  for (const name of ['n1', 'n2', 'n3']) await cluster.move(name)

  await Promise.all([cluster.run('n1', { join: 'n2' }), cluster.run('n2'), cluster.run('n3')])

  t.is(await cluster.count('default'), 50)
  await until(async () =>
    (await cluster.node('n2').cluster.nodes()).every(
      ({ node, listen, isConnected }) => isConnected && listen === cluster.listenOf(node),
    ),
  )
})

test('a node that moved is reached although the tables of the others name its old address', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.stop('n3')
  await cluster.move('n3')

  await cluster.run('n3', undefined, { zone: 'elsewhere' })

  await until(() =>
    cluster
      .node('n1')
      .status()
      .peers.some(({ address }) => address === cluster.listenOf('n3')),
  )
  const moved = await until(
    async () =>
      (await cluster.node('n1').cluster.nodes()).filter(({ zone }) => zone === 'elsewhere')[0],
  )
  t.like(moved, { node: 'n3', replica: 3, listen: cluster.listenOf('n3') })
})

test('nodes that listen on all interfaces are listed under a routable address', async (t) => {
  const cluster = await OperatedCluster.create(t, { insecure: true })
  const anywhere = (name: string) => ({
    listen: cluster.listenOf(name).replace('127.0.0.1', '0.0.0.0'),
    clientListen: cluster.endpoint(name).replace('127.0.0.1', '0.0.0.0'),
  })
  await cluster.run('n1', 'alone', anywhere('n1'))

  await cluster.run('n2', { join: 'n1' }, anywhere('n2'))

  await cluster.untilVoters('default', 2)
  const listed = async (): Promise<string[]> =>
    (await cluster.node('n2').cluster.nodes()).flatMap((row) => [row.listen, row.clientListen])
  await until(async () => (await listed()).every((address) => !address.startsWith('0.0.0.0')))
  t.deepEqual(
    await listed(),
    ['n1', 'n2'].flatMap((name) => [cluster.listenOf(name), cluster.endpoint(name)]),
  )
})
