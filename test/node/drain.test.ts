import { test } from '../sim/world/virtual-test.js'
import { LoopbackCluster, putCommand, untilChange } from '../cluster/loopback-cluster.js'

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
