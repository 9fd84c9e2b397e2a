import { test } from '../sim/world/virtual-test.js'
import { Node } from '../../src/node/node.js'
import { until } from '../../src/testing.js'
import { nodeOptions } from '../snapshot/backup-shop.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('a state machine that throws has a reason of its own, which asks for a fix and no wipe', async (t) => {
  const dataDir = temporaryDirectory(t)
  const node = await Node.open({ ...nodeOptions, cluster: 'shop', dataDir, onProblem: () => null })
  t.teardown(() => node.close())
  const apply = (): never => {
    throw new Error('a bug')
  }
  const partition = await node.openPartition('orders', { stateMachine: () => ({ apply }) })
  await until(() => partition.status().role === 'leader')

  await t.throwsAsync(partition.propose(Buffer.from('entry')))

  const [reason, ...others] = await node.why.reasons('orders')
  t.like(reason, { code: 'apply-failed' })
  t.regex(reason?.help ?? '', /Deploy a fixed `apply`.*Do not wipe/)
  t.deepEqual(others, [])
})
