import { statSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { CommittedBatch, StateMachine } from '../../src/apply/state-machine.js'
import { Client } from '../../src/client/client.js'
import { Node } from '../../src/node/node.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { TestCluster } from '../../src/testing.js'
import { LoopbackCluster, partitionName } from '../cluster/loopback-cluster.js'

/** A client of a cluster of one. */
async function clientOfOne(
  t: ExecutionContext,
  options: Partial<NodeOptions> = {},
): Promise<Client> {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', options)
  return connect(t, cluster)
}

async function connect(t: ExecutionContext, cluster: LoopbackCluster): Promise<Client> {
  const client = await Client.connect({ endpoints: cluster.endpoints })
  t.teardown(() => client.close())
  return client
}

/** The one of the README. */
class Counter implements StateMachine {
  total = 0

  apply(batch: CommittedBatch): readonly unknown[] {
    return batch.map(({ payload }) => (this.total += Number(Buffer.from(payload))))
  }
}

async function readyCounter(t: ExecutionContext, options: Partial<NodeOptions>): Promise<Node> {
  const machines = { counter: () => new Counter() }
  const cluster = await TestCluster.start({
    names: ['n1'],
    machines,
    ...options,
  })
  t.teardown(() => cluster.remove())
  return cluster.node('n1')
}

test('a node that is ready has its partitions open, also when it has just founded its cluster', async (t) => {
  const node = await readyCounter(t, { partitions: ['default', 'orders'] })

  t.deepEqual(
    node
      .status()
      .partitions.map(({ partition }) => partition)
      .sort(),
    ['default', 'orders'],
  )
})

test('a partition is made at run time with a machine of the program, under a name that can be its directory', async (t) => {
  const node = await readyCounter(t, { startSmall: true })
  const create = (partition: string) =>
    node.cluster.createPartition({ partition, machine: 'counter' })

  await create('visits')

  t.like(await node.partition('visits')?.propose(Buffer.from('7')), { result: 7 })
  for (const name of ['../outside', '_control', 'trash', 'node.json', '']) {
    await t.throwsAsync(create(name), { code: 'ERR_INVALID_ARGUMENT' })
  }
  await t.throwsAsync(node.cluster.freezePartition({ partition: 'vists' }), {
    message: /there are default, visits/,
  })
  const partition = 'visits'
  await t.throwsAsync(node.cluster.movePartition({ partition, from: 'n9', to: 'n1' }), {
    message: /no node n9/,
  })
  await node.cluster.deletePartition({ partition })
  await create(partition)
  await t.throwsAsync(node.cluster.undeletePartition({ partition }), {
    message: /another partition/,
  })
  t.like(await node.partition(partition)?.propose(Buffer.from('1')), { result: 1 })
})

test('writes that need more memory than there may be are refused by name; reads and deletes go on', async (t) => {
  const store = (await clientOfOne(t, { stateBytesMax: 1_000 })).keyValue(partitionName)
  await store.put('a', 'one')

  const refused = { code: 'ERR_STATE_FULL', outcome: 'not-applied' }
  const writes = [store.put('b', Buffer.alloc(2_000)), store.delete('a'), store.put('c', 'three')]
  const [big, deleted, small] = await Promise.allSettled(writes)

  t.like(big, { status: 'rejected', reason: refused })
  t.like(deleted, { status: 'fulfilled', value: { outcome: 'done' } })
  t.like(small, { status: 'fulfilled', value: { outcome: 'done' } })
  t.is(await store.count(), 1)
})

test('bytes that are no command are refused before they are proposed, and the session goes on', async (t) => {
  const client = await clientOfOne(t)

  await t.throwsAsync(client.propose(partitionName, Buffer.from('5')), {
    code: 'ERR_COMMAND_INVALID',
  })
  await client.keyValue(partitionName).put('a', 'one')

  t.is(await client.keyValue(partitionName).count(), 1)
})

test('a remote client gets the result of the counter of the README', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const node = await Node.open(cluster.options('n1'))
  t.teardown(() => node.close())
  await node.openPartition('orders', { stateMachine: () => new Counter() })
  const client = await connect(t, cluster)

  await client.propose('orders', Buffer.from('5'))
  const { result } = await client.propose('orders', Buffer.from('7'))

  t.is(JSON.parse(Buffer.from(result).toString()), 12)
})

test('a client that speaks to another machine is refused, and the partition goes on', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const node = await Node.open(cluster.options('n1'))
  t.teardown(() => node.close())
  await node.openPartition('orders', { stateMachine: () => new Counter() })
  const client = await connect(t, cluster)
  const store = client.keyValue('orders')

  const refused = { code: 'ERR_MACHINE_MISMATCH', message: /KeyValueMachine/ }
  await t.throwsAsync(store.put('a', 'one'), refused)
  await t.throwsAsync(store.get('a'), refused)
  await t.throwsAsync(store.get('a', { consistency: 'local' }), refused)

  const { result } = await client.propose('orders', Buffer.from('5'))
  t.is(Buffer.from(result).toString(), '5')
})

test('what a node keeps is for its owner alone', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await (await cluster.start('n1')).nextChange()
  const { dataDir } = cluster.options('n1')

  const names = await readdir(dataDir, { recursive: true })
  const open = names.filter((name) => (statSync(path.join(dataDir, name)).mode & 0o077) !== 0)

  t.true(names.length > 5)
  t.is(statSync(dataDir).mode & 0o777, 0o700)
  t.deepEqual(open, [])
})
