import test from 'ava'

import { ShrinkPlans } from '../../src/admin/shrink-plans.js'
import type { ClusterAdministration, PartitionRow } from '../../src/control-plane/administration.js'

test('the node that runs a plan leaves last', async (t) => {
  const nodes: readonly string[] = ['n1', 'n2', 'n3', 'n4']
  const removed: string[] = []
  const cluster = {
    nodes: () => Promise.resolve(nodes.map((node) => ({ node }))),
    removeNode: ({ node }: { node: string }) => Promise.resolve(removed.push(node)),
  } as unknown as ClusterAdministration
  const plans = new ShrinkPlans()
  const partition = 'orders'
  plans.add('one', [{ partition, nodes: ['n4'] }], [{ partition, nodes } as PartitionRow])

  await plans.arm('one', cluster, 'n2')

  t.deepEqual(removed, ['n1', 'n3', 'n2'])
})
