import test from 'ava'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'

test('a put on a store that was never set up names the remedy', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1')
  await cluster.node('n1').keyValue('default').put('a', 'one')

  const put = cluster.node('n1').keyValue('settings').put('a', 'one', { timeoutMs: 1_000 })

  await t.throwsAsync(put, { message: /holds no partition settings.*KeyValueMachine/ })
})
