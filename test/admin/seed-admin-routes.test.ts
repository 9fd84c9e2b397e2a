import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import type { AdminRoutes } from '../../src/admin/http.js'
import { seedRefusal } from '../../src/admin/seed-refusals.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { Node } from '../../src/node/node.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster, putCommand } from '../cluster/loopback-cluster.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { ask } from './admin-client.js'
import type { Answer } from './admin-client.js'

/** A cluster of one node with a control plane, and a way to post to it. */
async function start(t: ExecutionContext, more: Partial<NodeOptions> = {}) {
  const node = await Node.open({
    cluster: 'test',
    nodeId: 'n1',
    dataDir: path.join(temporaryDirectory(t), 'n1'),
    members: { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } },
    machines: { 'key-value': () => new KeyValueMachine() },
    segmentBytes: 1024 * 1024,
    admin: { listen: '127.0.0.1:0' },
    ...more,
  })
  t.teardown(() => node.close())
  await node.whenOpen('default')
  const address = node.admin?.addresses[0] ?? ''
  return { node, address, post: postTo(address) }
}

const postTo =
  (address: string) =>
  (to: string, body: object, key?: string): Promise<Answer> => {
    const headers = { 'content-type': 'application/json' }
    const keyed = key === undefined ? headers : { ...headers, 'idempotency-key': key }
    return ask(address, to, { method: 'POST', headers: keyed, body: JSON.stringify(body) })
  }

test('scripts of an earlier system create partitions, and hold snapshots back', async (t) => {
  const { node, address, post } = await start(t)

  const made = await post('/admin/create-partition', {
    idempotency_key: 'one',
    partition: { partition_id: 'orders', replicas: ['n1'], routing_epoch: 0 },
  })
  const held = await post('/admin/snapshot-throttle', {
    ...{ partition_id: 'orders', enable: false, reason: 'the disk is busy' },
  })

  t.like(made.json, { partition_id: 'orders' })
  t.deepEqual(held.json, { partition_id: 'orders', throttle_state: 'Throttled' })
  t.regex(node.partition('orders')?.snapshots.status().keepsLog ?? '', /the disk is busy/)
  await post('/admin/snapshot-throttle', { partition_id: 'orders', enable: true })
  t.notRegex(node.partition('orders')?.snapshots.status().keepsLog ?? '', /paused/)
  const { json } = await ask(address, '/admin/apply-report?partition_id=orders')
  t.like(json, { partition_id: 'orders', pending_entries: '0' })

  const reason = `${'x'.repeat(600)}\ny`
  await post('/admin/snapshot-throttle', { partition_id: 'orders', enable: false, reason })
  t.is(node.partition('orders')?.snapshots.status().pausedFor, reason.replace('\n', ' '))
})

test('set-durability-mode overrides one replica until its node restarts', async (t) => {
  const dataDir = path.join(temporaryDirectory(t), 'n1')
  const { node, post } = await start(t, { dataDir })
  const ask = (mode: string): Promise<Answer> =>
    post('/admin/set-durability-mode', { partition_id: 'default', target_mode: mode })

  t.like((await ask('Strict')).json, { partition_id: 'default', applied_mode: 'Strict' })
  t.deepEqual(await node.cluster.overrides(), [])
  t.like((await ask('Relaxed')).json, { applied_mode: 'Relaxed' })
  const scope = { name: 'durability', node: 'n1', partition: 'default' }
  t.like(await node.cluster.overrides(), [{ ...scope, value: 'group', untilMs: null }])
  await ask('Strict')
  t.deepEqual(await node.cluster.overrides(), [])
  t.is((await ask('Loose')).status, 400)
  const numeric = await post('/v1/overrides', { name: 'admissionMs', value: 20 })
  t.like(numeric.json, { error: { message: '"value" in the body must be a string' } })

  await ask('Group')
  await node.close()
  const again = await start(t, { dataDir })
  await again.node.cluster.setOverride({
    name: 'logLevel',
    value: 'warn',
    forMs: 60_000,
    reason: 'a',
  })
  t.deepEqual(
    (await again.node.cluster.overrides()).map(({ name }) => name),
    ['logLevel'],
  )
})

test('a plan to shrink lets whole nodes leave once it is armed', async (t) => {
  const cluster = await LoopbackCluster.create()
  const machines = { 'key-value': () => new KeyValueMachine() }
  const nodes = await Promise.all(
    cluster.names.map((name) =>
      Node.open(cluster.options(name, { machines, admin: { listen: '127.0.0.1:0' } })),
    ),
  )
  t.teardown(async () => {
    await Promise.all(nodes.map((node) => node.close()))
    await cluster.remove()
  })
  await Promise.all(nodes.map((node) => node.ready()))
  const [first] = nodes as [Node]
  const post = postTo(first.admin?.addresses[0] ?? '')
  const plan = (id: string, members: readonly string[]): Promise<Answer> => {
    const placement = { prg_id: 'default', target_members: members, target_routing_epoch: 2 }
    return post('/admin/shrink-plan', { plan_id: id, target_placements: [placement] })
  }

  t.regex((await plan('none', ['n1', 'n2', 'n3'])).text, /ERR_PLACEMENT_REFUSED/)
  t.like((await plan('dropped', ['n1'])).json, { plan: { state: 'Draft' } })
  await post('/admin/shrink-plan/cancel', { plan_id: 'dropped' })
  t.is((await post('/admin/shrink-plan/arm', { plan_id: 'dropped' })).status, 409)
  await plan('two', ['n1', 'n2'])
  t.is((await first.cluster.nodes()).length, 3)

  const armed = await post('/admin/shrink-plan/arm', { plan_id: 'two' })

  t.like(armed.json, { plan: { plan_id: 'two', state: 'Armed', leaving_nodes: ['n3'] } })
  t.deepEqual(
    (await first.cluster.nodes()).map(({ node }) => node),
    ['n1', 'n2'],
  )
  t.regex((await post('/admin/shrink-plan/cancel', { plan_id: 'two' })).text, /n3 has left/)
})

test('a repetition with its key hears the first answer, and another request under that key is refused', async (t) => {
  const { address, post } = await start(t)
  const snapshot = '/v1/partitions/default:snapshot'

  const first = await post(snapshot, {}, 'k1')
  await ask(address, `/v1/operations/${String(first.json['id'])}?wait=10s`)
  const again = await post(snapshot, {}, 'k1')
  const other = await post('/v1/partitions/default:compact', {}, 'k1')
  const next = await post(snapshot, {}, 'k2')

  t.deepEqual([first.status, again.status, other.status], [202, 202, 409])
  t.is(again.json['id'], first.json['id'])
  t.like(other.json, { error: { code: 'ERR_IDEMPOTENCY_KEY_REUSED' } })
  t.not(next.json['id'], first.json['id'])
})

test('roles are given and taken over HTTP, and each change is in the audit log', async (t) => {
  const { address, post } = await start(t)
  const name = 'spiffe://mesh/ns/shop/sa/web'

  t.is((await post('/v1/roles', { name, role: 'client' })).status, 200)
  t.deepEqual((await ask(address, '/v1/roles')).json, { roles: { [`URI:${name}`]: 'client' } })
  await ask(address, `/v1/roles/${encodeURIComponent(name)}`, { method: 'DELETE' })
  t.deepEqual((await ask(address, '/v1/roles')).json, { roles: {} })

  const { records } = (await ask(address, '/v1/audit')).json as { records: { call: string }[] }
  t.deepEqual(
    records.map(({ call }) => call),
    ['setRole', 'setRole'],
  )
})

test('a write that admission refuses is 429 with Retry-After and the throttle envelope', async (t) => {
  const burst: AdminRoutes = (app) => {
    app.post('/burst', { config: { refusal: seedRefusal } }, async () => {
      const partition = await node.whenOpen('default')
      await until(() => partition.status().role === 'leader')
      const write = () => partition.propose(putCommand('k', 'v'), { tenant: 'trial' })
      return Promise.all(Array.from({ length: 10 }, write))
    })
  }
  const admin = { listen: '127.0.0.1:0', routes: [burst] }
  const { node, post } = await start(t, { admin, tenants: { trial: { perSecondMax: 2 } } })

  const { status, headers, json } = await post('/burst', {})

  t.is(status, 429)
  t.like(json, { reason: 'TenantQuota', ingest_status_code: 'TRANSIENT_BACKPRESSURE' })
  t.is(Number(headers['retry-after']), Math.ceil(Number(json['retry_after_ms']) / 1_000))
})

test('an optional argument of the wrong type is refused, not replaced by its default', async (t) => {
  const { post } = await start(t)

  const body = { partition: 'orders', machine: 'key-value', replicas: '5' }

  t.like(await post('/v1/partitions', body), { status: 400 })
})
