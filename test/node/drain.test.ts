import { setTimeout as sleep } from 'node:timers/promises'

import { test } from '../sim/world/virtual-test.js'
import { defineMachine, memory } from '../../src/index.js'
import type { Replica } from '../../src/replica/replica.js'
import { Crowd } from '../cluster/crowd.js'
import { LoopbackCluster, putCommand, untilChange } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

test('an idle leader hands over when it is drained, although no log is longer than its own', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll()
  await cluster.node('n1').cluster.transferLeadership({ partition: 'default', to: 'n1' })
  const first = cluster.partition('n1')
  await untilChange(first, () => first.status().role === 'leader')
  await first.propose(putCommand('a', 'one'))

  await cluster.node('n1').drain()

  t.is(first.status().role, 'follower')
})

test('a program that drains first and closes its server later is unready early, and fails no call', async (t) => {
  const counter = defineMachine({
    storage: memory(),
    initial: () => ({ count: 0 }),
    commands: { add: (state) => ++state.count },
  })
  const crowd = await Crowd.start(t, { machines: { counter }, drainDelayMs: 2_000 })
  const { commands } = await crowd.on('n1', (node) => node.replicate('counter', counter))
  await crowd.lead('counter', 'n1')

  const seen = await crowd.on('n1', async (node) => {
    let isDrained = false
    const drained = node.drain().then(() => (isDrained = true))
    await sleep(100)
    const { status } = await node.health.report()
    const counts = []
    for (let late = 0; late < 3; late += Number(isDrained)) {
      counts.push(await commands.add())
      await sleep(50)
    }
    await drained
    return { status, counts, role: node.partition('counter')?.status().role }
  })

  t.like(seen, { status: 'unhealthy', role: 'follower' })
  t.true(seen.counts.length > 20)
  t.true(seen.counts.every((count, at) => count === at + 1))
})

test('drainNode resolves only when the node leads nothing', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const { cluster: operations } = cluster.node('n1')
  const partitions = ['default', '_control']
  for (const partition of partitions) await operations.transferLeadership({ partition, to: 'n2' })

  await operations.drainNode({ node: 'n2' })

  const roles = partitions.map((name) => cluster.node('n2').partition(name)?.status().role)
  t.deepEqual(roles, ['follower', 'follower'])
})

test('an operation that waits for another node fails when its own node closes', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const [from = ''] = await cluster.createFilled('orders', 1)
  const to = cluster.running.find((name) => name !== from) ?? ''
  await cluster.stop(to)
  const move = cluster.node(from).cluster.movePartition({ partition: 'orders', from, to })
  const failure = t.throwsAsync(move, { code: 'ERR_CLOSED' })
  await sleep(10_000)

  await cluster.stop(from)

  t.like(await failure, { outcome: 'unknown' })
})

test('an operation that waits for a leader fails when its own node closes', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.stop('n2')
  await cluster.stop('n3')
  await sleep(10_000)
  const members = cluster.node('n1').cluster.members({ partition: 'default', timeoutMs: 300_000 })
  const failure = t.throwsAsync(members, { code: 'ERR_CLOSED' })
  await sleep(10_000)

  await cluster.stop('n1')

  t.like(await failure, { outcome: 'unknown' })
})

test('a comparison that waits for a digest fails when its node closes', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const { cluster: operations } = cluster.node('n1')
  await operations.transferLeadership({ partition: 'default', to: 'n1' })
  const { digests } = cluster.node('n2').partition('default') as Replica
  const isAsked = new Promise<void>((resolve) => {
    digests.digest = () => new Promise(() => resolve())
  })
  const comparison = operations.compareReplicas({ partition: 'default' })
  const failure = t.throwsAsync(comparison, { code: 'ERR_CLOSED' })
  await isAsked
  const closedAtMs = performance.now()

  await cluster.stop('n1')

  t.like(await failure, { outcome: 'unknown' })
  t.true(performance.now() - closedAtMs < 15_000)
})

test('a node without peers does not wait for a leader once it has closed', async (t) => {
  const cluster = await OperatedCluster.found(t, ['n1'])
  const { cluster: operations } = cluster.node('n1')

  await cluster.stop('n1')

  const members = operations.members({ partition: 'default', timeoutMs: 300_000 })
  await t.throwsAsync(members, { code: 'ERR_CLOSED' })
})
