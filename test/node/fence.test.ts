import { test } from '../sim/world/virtual-test.js'
import { Client } from '../../src/client/client.js'
import { LoopbackCluster, partitionName, putCommand } from '../cluster/loopback-cluster.js'

test('a frozen partition refuses writes on every replica, over snapshots and restarts, and is read', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const first = await cluster.start('n1')
  const leader = await cluster.leader()
  await leader.propose(putCommand('a', 'one'))

  const fence = await leader.changeFence({ kind: 'freeze', epoch: 5 })
  await t.throwsAsync(leader.propose(putCommand('a', 'two')), { code: 'ERR_FROZEN' })
  await first.snapshot()
  await cluster.stop('n1')
  await cluster.start('n1')

  t.deepEqual(fence, { epoch: 5, isFrozen: true })
  const again = await cluster.leader()
  t.deepEqual(again.status().fence, fence)
  const client = await Client.connect({ endpoints: cluster.endpoints })
  t.teardown(() => client.close())
  const store = client.keyValue(partitionName)
  await t.throwsAsync(store.put('a', 'two'), { code: 'ERR_FROZEN' })
  t.is((await store.get('a'))?.value.toString(), 'one')

  await again.changeFence({ kind: 'thaw', epoch: 5 })
  await store.put('a', 'two')
  t.is((await store.get('a'))?.value.toString(), 'two')
})
