import test from 'ava'
import { until } from '../../src/testing.js'
import {
  LoopbackCluster,
  calmElections,
  machines,
  putCommand,
} from '../cluster/loopback-cluster.js'
import { ask } from './admin-client.js'
import type { Answer } from './admin-client.js'

const post = (address: string, path: string, body: object = {}): Promise<Answer> =>
  ask(address, path, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })

test('a leadership is moved over HTTP, and a snapshot is an operation to wait for', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  const admin = { listen: '127.0.0.1:0' }
  await cluster.startAll({ ...calmElections, admin })
  const leader = await cluster.leader()
  await leader.propose(putCommand('a', 'one'))
  const from = leader.status().leader
  const to = cluster.names.find((name) => name !== from) ?? ''
  const address = cluster.node(to).admin?.addresses[0] ?? ''

  let moved = await post(address, '/v1/partitions/default:transfer', { to })
  // A leadership lasts at least 750 ms.
  while (moved.status === 503) {
    t.is(moved.headers['retry-after'], '1')
    moved = await post(address, '/v1/partitions/default:transfer', { to })
  }
  const members = await ask(address, '/v1/partitions/default/members')
  const begun = await post(address, '/v1/partitions/default:snapshot')
  const ended = await ask(address, `/v1/operations/${String(begun.json.id)}?wait=10s`)

  t.deepEqual([moved.status, moved.json], [200, { leader: to }])
  t.is((members.json.members as unknown[]).length, 3)
  t.deepEqual([begun.status, begun.json.kind, begun.json.subject], [202, 'snapshot', 'default'])
  t.like(ended.json, { state: 'done', error: null })
})

test('a call that lacks something is told what, and one for nothing is 404', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', { admin: { listen: '127.0.0.1:0' } })
  const address = cluster.node('n1').admin?.addresses[0] ?? ''

  const lacking = await post(address, '/v1/partitions', { partition: 'orders' })
  const unknown = await post(address, '/v1/partitions/nothing:snapshot')

  t.is(lacking.status, 400)
  t.like(lacking.json, { error: { code: 'ERR_INVALID_ARGUMENT', fields: { name: 'machine' } } })
  t.is(unknown.status, 404)
})

test('a route about a sleeping partition wakes it', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', { machines, sleepAfterMs: 1_000, admin: { listen: '127.0.0.1:0' } })
  const node = cluster.node('n1')
  await node.cluster.createPartition({ partition: 'tenant', machine: Object.keys(machines)[0]! })
  await until(() => node.status().sleepingCount === 1)

  const answer = await ask(node.admin?.addresses[0] ?? '', '/v1/partitions/tenant')

  t.like(answer, { status: 200, json: { partition: 'tenant' } })
})
