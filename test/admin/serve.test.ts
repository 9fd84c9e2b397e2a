import test from 'ava'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'
import { ask } from './admin-client.js'

test('an address serves everything, the product, or probes and metrics alone', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const listen = ['127.0.0.1:0', '127.0.0.1:0/product', '127.0.0.1:0/probes']
  const shop = (app: { get: (path: string, handler: () => object) => unknown }): void => {
    app.get('/shelves', () => ({ shelves: 7 }))
  }
  await cluster.start('n1', { admin: { listen, routes: [shop] } })
  const addresses = cluster.node('n1').admin?.addresses ?? []
  const paths = ['/livez', '/metrics', '/shelves', '/clustor/v1/nodes']

  const statuses = await Promise.all(
    addresses.map((address) =>
      Promise.all(paths.map(async (path) => (await ask(address, path)).status)),
    ),
  )

  t.deepEqual(statuses, [
    [200, 200, 200, 200],
    [200, 200, 200, 404],
    [200, 200, 404, 404],
  ])
})
