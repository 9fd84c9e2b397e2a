import { rename } from 'node:fs/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import type { FastifyInstance } from 'fastify'
import type { AdminOptions } from '../../src/admin/listener.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster, putCommand, untilChange } from '../cluster/loopback-cluster.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { ask, askWhenOpen } from './admin-client.js'

interface Started {
  readonly cluster: LoopbackCluster
  readonly address: string
}

/** A cluster of one node with an admin listener, which leads its partition. */
async function start(t: ExecutionContext, admin: AdminOptions = {}): Promise<Started> {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', { admin: { listen: '127.0.0.1:0', ...admin } })
  const leader = await cluster.leader()
  await leader.propose(putCommand('a', 'one'))
  return { cluster, address: cluster.node('n1').admin?.addresses[0] ?? '' }
}

test('a node answers probes, metrics and status', async (t) => {
  const { address } = await start(t)

  const [live, ready, metrics, status, partitions] = await Promise.all(
    ['/livez', '/readyz', '/metrics', '/v1/status', '/v1/partitions'].map((path) =>
      ask(address, path),
    ),
  )

  t.deepEqual([live?.status, ready?.status], [200, 200])
  t.like(ready?.json, { status: 'ok', checks: { partitions: { status: 'ok' } } })
  t.regex(metrics?.text ?? '', /^clustor_partition_leader\{partition="default"\} 1$/m)
  t.like(status?.json, { cluster: 'test', node: 'n1', adminListen: [address], leadingCount: 1 })
  t.like(partitions?.json, { partitions: [{ partition: 'default', role: 'leader' }] })
})

test('a node that opens its partition, and one that lost its leader, are alive and not ready', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  const [address = ''] = await freeAddresses(1)
  const first = cluster.start('n1', { admin: { listen: address } })

  const early = await askWhenOpen(address, '/readyz')
  // The listener opens before the program asks for its partition. Until then, another check fails.
  await until(async () => (await ask(address, '/readyz/partitions')).status !== 200)
  const alone = await ask(address, '/readyz/partitions')
  await Promise.all([first, cluster.start('n2'), cluster.start('n3')])
  // n1 may be the last to hear of the leader.
  await until(async () => (await ask(address, '/readyz/partitions')).status === 200)
  await Promise.all([cluster.stop('n2'), cluster.stop('n3')])
  await untilChange(await first, () => cluster.partition('n1').status().leader === null)
  const left = await ask(address, '/readyz/partitions')

  t.is((await ask(address, '/livez')).status, 200)
  t.deepEqual([early.status, alone.status, left.status], [503, 503, 503])
  t.regex(alone.text, /n1 is opening default: contacting its peers/)
  t.regex(left.text, /n1 has no leader for default in term \d/)
})

test('a product adds routes, checks, explanations and metrics of its own', async (t) => {
  const routes = async (app: FastifyInstance): Promise<void> => {
    await Promise.resolve()
    app.get('/v1/status', { config: { role: 'observer' } }, () => ({ product: 'shop' }))
    app.get('/v1/orders/:id', { config: { role: 'none' } }, (request) => request.params)
  }
  const { cluster, address } = await start(t, { routes: [routes] })
  const node = cluster.node('n1')
  node.health.add('shelves', () => ({ status: 'unhealthy', message: 'they are empty' }))
  const reason = { code: 'empty', subject: 'shelf 1', sentence: 'It is empty.', help: 'Fill it.' }
  node.why.add('shelves', () => [reason])

  t.deepEqual((await ask(address, '/v1/orders/7')).json, { id: '7' })
  t.deepEqual((await ask(address, '/v1/status')).json, { product: 'shop' })
  t.like((await ask(address, '/clustor/v1/status')).json, { node: 'n1' })
  const ready = await ask(address, '/readyz')
  t.is(ready.status, 503)
  t.like(ready.json, { checks: { shelves: { status: 'unhealthy', message: 'they are empty' } } })
  t.regex((await ask(address, '/why')).text, /It is empty/)
  t.like((await ask(address, '/clustor/v1/why/shelves')).json, { reasons: [reason] })
})

test('the root leads a browser to the console', async (t) => {
  const { address } = await start(t)

  t.like(await ask(address, '/'), { status: 302, headers: { location: 'console' } })
  t.is((await ask(address, '/', { method: 'POST' })).status, 404)
})

test('a check that throws or hangs is unhealthy, and the others are told', async (t) => {
  const { cluster, address } = await start(t)
  const { health } = cluster.node('n1')
  health.add('broken', () => Promise.reject(new Error('no such thing')))
  health.add('hanging', () => new Promise(() => undefined))

  const { json } = await ask(address, '/readyz')

  t.like(json, {
    checks: {
      broken: { message: 'no such thing' },
      hanging: { message: 'gave no answer within 1000 ms' },
      disks: { status: 'ok' },
    },
  })
})

test('pages of others cannot administer a node through the browser of its operator', async (t) => {
  const { address } = await start(t)

  const rebound = await ask(address, '/v1/status', { headers: { host: 'evil.example' } })
  const foreign = await ask(address, '/v1/status', { headers: { origin: 'http://evil.example' } })
  const own = await ask(address, '/v1/status', { headers: { origin: `http://${address}` } })

  t.deepEqual([rebound.status, foreign.status, own.status], [403, 403, 200])
  t.like(foreign.json, { error: { code: 'ERR_FORBIDDEN', fields: { header: 'Origin' } } })
})

test('what is not there is refused in the form of every refusal', async (t) => {
  const { address } = await start(t)

  const route = await ask(address, '/v1/nothing')
  const partition = await ask(address, '/v1/partitions/nothing')

  t.deepEqual([route.status, partition.status], [404, 404])
  t.like(route.json, { error: { code: 'ERR_NOT_FOUND', retryable: false } })
  t.like(partition.json, { error: { code: 'ERR_PARTITION_UNKNOWN' } })
})

test('a configured address that is taken is an error that names it', async (t) => {
  const [listen = ''] = await freeAddresses(1)
  await start(t, { listen })

  await t.throwsAsync(start(t, { listen }), { code: 'ERR_IO', message: new RegExp(listen) })
})

test('two nodes of one machine both get a listener without being told an address', async (t) => {
  const options = { admin: {} }
  const clusters = [await LoopbackCluster.create(['n1']), await LoopbackCluster.create(['n1'])]
  t.teardown(() => Promise.all(clusters.map((cluster) => cluster.remove())))
  for (const cluster of clusters) await cluster.start('n1', options)

  const addresses = clusters.map((cluster) => cluster.node('n1').admin?.addresses[0] ?? '')

  t.is(new Set(addresses).size, 2)
  for (const address of addresses) t.is((await ask(address, '/livez')).status, 200)
})

test('an explanation of the program that throws is a reason, and hides nothing else', async (t) => {
  const { cluster, address } = await start(t)
  const broken = (): Promise<never> => Promise.reject(new Error('no such thing'))
  cluster.node('n1').why.add('stock', broken)
  cluster.node('n1').operations.add('stock', broken)

  const { status, text } = await ask(address, '/v1/cluster')

  t.is(status, 200)
  t.regex(text, /"explanation-failed","subject":"stock".*no such thing/)
})

test('a node whose data directory cannot be examined still serves metrics and the console', async (t) => {
  const { cluster, address } = await start(t)
  const dataDir = cluster.dataDir('n1')
  await rename(dataDir, `${dataDir}-gone`)
  t.teardown(() => rename(`${dataDir}-gone`, dataDir))

  t.is((await ask(address, '/metrics')).status, 200)
  t.is((await ask(address, '/v1/cluster')).status, 200)
})

test.serial('the console goes on when the clock is set back', async (t) => {
  const { address } = await start(t)
  const first = await ask(address, '/v1/cluster')
  const { now } = Date
  const monotonic = performance.now.bind(performance)
  t.teardown(() => {
    Date.now = now
    Reflect.deleteProperty(performance, 'now')
  })

  Date.now = () => now() - 3_600_000
  performance.now = () => monotonic() + 1_000

  t.not((await ask(address, '/v1/cluster')).json['atMs'], first.json['atMs'])
})
