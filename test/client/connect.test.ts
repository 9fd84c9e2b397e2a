import { once } from 'node:events'
import net from 'node:net'
import test from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { Client } from '../../src/client.js'
import { parseAddress } from '../../src/transport/sockets.js'
import { FakeCluster } from '../support/fake-cluster.js'
import { Wire } from '../support/wire.js'

const nobody = '127.0.0.1:1'

test('connecting ends when every endpoint was tried in vain', async (t) => {
  const error = await t.throwsAsync(Client.connect({ endpoints: [nobody, '127.0.0.1:2'] }), {
    instanceOf: ClustorError,
    code: 'ERR_UNAVAILABLE',
  })

  t.true(error.message.includes(nobody))
})

test('one endpoint that answers is enough', async (t) => {
  const cluster = await FakeCluster.start(1)

  await using client = await Client.connect({
    endpoints: [nobody, ...cluster.endpoints, '127.0.0.1:2'],
  })

  t.truthy(await client.status())
  await client.close()
  await cluster.stop()
})

test('a cluster of another name is refused by code', async (t) => {
  const cluster = await FakeCluster.start(1)

  await t.throwsAsync(Client.connect({ endpoints: cluster.endpoints, cluster: 'c2' }), {
    code: 'ERR_CLUSTER_MISMATCH',
  })
  await using client = await Client.connect({ endpoints: cluster.endpoints, cluster: 'c1' })

  t.truthy(client)
  await client.close()
  await cluster.stop()
})

test('a refusal is reported although other endpoints are down, whichever is tried last', async (t) => {
  const cluster = await FakeCluster.start(1)
  const endpoints = [...cluster.endpoints, nobody]

  for (let attempt = 0; attempt < 10; attempt++) {
    await t.throwsAsync(Client.connect({ endpoints, cluster: 'c2' }), {
      code: 'ERR_CLUSTER_MISMATCH',
    })
  }
  await cluster.stop()
})

test('a signal ends connecting', async (t) => {
  const signal = AbortSignal.abort()

  await t.throwsAsync(Client.connect({ endpoints: [nobody], signal }), { code: 'ERR_ABORTED' })
})

const refusedOptions = [
  { name: 'no endpoint', options: { endpoints: [] }, message: /endpoints is empty/ },
  { name: 'an endpoint without port', options: { endpoints: ['localhost'] }, message: /localhost/ },
  {
    name: 'an unknown option',
    options: { endpoints: [nobody], requestTimeoutMS: 5 },
    message: /requestTimeoutMs/,
  },
  {
    name: 'a value out of bounds',
    options: { endpoints: [nobody], retryMsMin: -1 },
    message: /retryMsMin/,
  },
]

for (const { name, options, message } of refusedOptions) {
  test(`${name} is refused, naming it`, async (t) => {
    await t.throwsAsync(Client.connect(options), { code: 'ERR_INVALID_ARGUMENT', message })
  })
}

test('closing twice is closing once, and a closed client refuses every call', async (t) => {
  const cluster = await FakeCluster.start(1)
  const client = await Client.connect({ endpoints: cluster.endpoints })

  await Promise.all([client.close(), client.close()])

  await t.throwsAsync(client.status(), { code: 'ERR_CLOSED' })
  await t.throwsAsync(client.query('orders', Buffer.of(1)), { code: 'ERR_CLOSED' })
  t.throws(() => client.subscribe('orders'), { code: 'ERR_CLOSED' })
  await cluster.stop()
})

test('idle connections make room: they lock no new client out, and go on when they are used again', async (t) => {
  const cluster = await FakeCluster.start(1, { clientConnectionsMax: 3 })
  const { endpoints } = cluster
  const idle = await Promise.all([1, 2, 3].map(() => Client.connect({ endpoints })))

  await using client = await Client.connect({ endpoints })
  t.truthy(await client.status())
  for (const each of idle) t.truthy(await each.status())

  for (const each of idle) await each.close()
  await client.close()
  await cluster.stop()
})

test('a node that hangs is left long before connectTimeoutMs, although its connection stands', async (t) => {
  const cluster = await FakeCluster.start(2)
  const [hangs = '', lives = ''] = cluster.endpoints
  const wire = await Wire.open(hangs)
  const endpoints = [wire.address, lives]
  const timeouts = { requestTimeoutMs: 50_000, connectTimeoutMs: 60_000 }
  await using client = await Client.connect({ endpoints, ...timeouts })
  // The leader is the one behind the wire, so this finds the way over it.
  cluster.hints = false
  await client.propose('orders', Buffer.from('a'))
  cluster.leader = 1
  wire.freeze()

  await t.notThrowsAsync(client.propose('orders', Buffer.from('b')))

  await client.close()
  await wire.close()
  await cluster.stop()
})

test('an operation for one node waits while that node is silent', async (t) => {
  const cluster = await FakeCluster.start(1)
  const wire = await Wire.open(cluster.endpoints[0] ?? '')
  const endpoints = [wire.address]
  await using client = await Client.connect({ endpoints, requestTimeoutMs: 50_000 })
  await client.status()
  wire.freeze()

  const snapshot = client.operate('orders', { operation: 'snapshot' })
  // This is answered over a new connection, so the client has noticed the silence.
  await client.status()
  wire.thaw()

  t.like(await snapshot, { operation: 'snapshot' })
  await client.close()
  await wire.close()
  await cluster.stop()
})

test('a connection that never says hello makes room, too', async (t) => {
  const cluster = await FakeCluster.start(1, { clientConnectionsMax: 1, connectTimeoutMs: 30_000 })
  t.teardown(() => cluster.stop())
  const { endpoints } = cluster
  await once(net.connect(parseAddress(endpoints[0] ?? '')).resume(), 'connect')

  await using client = await Client.connect({ endpoints })

  t.truthy(await client.status())
})
