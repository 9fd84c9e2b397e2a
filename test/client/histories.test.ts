import test from 'ava'
import type { ExecutionContext } from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { Client } from '../../src/client/client.js'
import { FakeCluster } from '../support/fake-cluster.js'
import { Follower } from './follower.js'

/** The nodes of a FakeCluster tell no histories, like those of earlier releases. */
async function start(t: ExecutionContext, clusterIds: readonly (string | null)[]) {
  const cluster = await FakeCluster.start(clusterIds.length)
  t.teardown(() => cluster.stop())
  for (const node of cluster.nodes) {
    Object.assign(node, { clusterId: () => clusterIds[node.id] })
  }
  const endpoints = cluster.endpoints.slice(0, 1)
  const client = await Client.connect({ endpoints, requestTimeoutMs: 1_000 })
  t.teardown(() => client.close())
  return { cluster, client }
}

test('a client does not follow a hint to a node of another cluster id', async (t) => {
  const { cluster, client } = await start(t, ['a', 'b'])
  cluster.leader = 1

  await t.throwsAsync(client.propose('orders', 'x'), { code: 'ERR_TIMEOUT' })

  t.deepEqual(cluster.seen, [])
})

test('a node without a cluster id is used before and after one with an id', async (t) => {
  const { cluster, client } = await start(t, [null, 'a', null])

  for (cluster.leader of [0, 1, 2]) await client.propose('orders', 'x')

  t.is(cluster.texts.length, 3)
  t.is(await client.history('orders'), undefined)
})

test('a subscription fails when its only node comes back in another cluster', async (t) => {
  const clusterIds = ['a']
  const { cluster, client } = await start(t, clusterIds)
  const follower = new Follower(client.subscribe('orders'))

  await cluster.stop()
  clusterIds[0] = 'b'
  await cluster.nodes[0]?.start()
  await follower.ended

  t.is(follower.code, 'ERR_CLUSTER_MISMATCH')
})

test('a gap that the client cannot fill ends the session, and the next write opens another', async (t) => {
  const { cluster, client } = await start(t, [null])
  await client.propose('orders', 'forgotten')
  const gap = new ClustorError('ERR_SESSION_GAP', 'a gap', { fields: { expectedSequence: 1 } })
  cluster.fate = ({ sequence }) => (sequence > 1 ? gap : 'answer')

  await t.throwsAsync(client.propose('orders', 'refused'), { code: 'ERR_SESSION_EXPIRED' })
  await client.propose('orders', 'again')

  t.deepEqual(cluster.texts, ['forgotten', 'again'])
})
