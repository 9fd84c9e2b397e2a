import test from 'ava'
import { ask } from '../admin/admin-client.js'
import type { Answer } from '../admin/admin-client.js'
import { StartedNodes } from '../cluster/started-nodes.js'
import type { PartitionRow } from '../../src/client.js'
import { until } from '../../src/testing.js'

const names = ['n1', 'n2', 'n3'] as const
const orders = '/v1/partitions/orders'

/** Changing calls, in an order in which each has something to change: the route, and what it is given. */
const changes: readonly (readonly [route: string, path: string, body?: object])[] = [
  [
    'POST /v1/partitions',
    '/v1/partitions',
    { partition: 'orders', machine: 'key-value', replicas: 2 },
  ],
  ['POST /v1/partitions/{partition}:freeze', `${orders}:freeze`],
  ['POST /v1/partitions/{partition}:thaw', `${orders}:thaw`],
  ['POST /v1/partitions/{partition}:move', `${orders}:move`],
  ['DELETE /v1/partitions/{partition}', orders],
  ['POST /v1/partitions/{partition}:undelete', `${orders}:undelete`],
  ['POST /v1/partitions/{partition}:mark-tenant', `${orders}:mark-tenant`],
  ['POST /v1/partitions/{partition}:snapshot', '/v1/partitions/default:snapshot'],
  ['POST /v1/partitions/{partition}:compact', '/v1/partitions/default:compact'],
  ['POST /v1/partitions/{partition}:verify-snapshots', '/v1/partitions/default:verify-snapshots'],
  ['POST /v1/partitions/{partition}:backup', '/v1/partitions/default:backup'],
  ['POST /v1/partitions/{partition}:compare', '/v1/partitions/default:compare'],
  [
    'POST /v1/overrides',
    '/v1/overrides',
    { name: 'logLevel', value: 'warn', forMs: 600_000, reason: 'a test' },
  ],
  ['POST /v1/overrides/{name}:clear', '/v1/overrides/logLevel:clear'],
  ['DELETE /v1/repairs/aside', '/v1/repairs/aside'],
  ['POST /v1/nodes/{node}:drain', '/v1/nodes/n3:drain'],
  ['POST /v1/nodes/{node}:resume', '/v1/nodes/n3:resume'],
  ['POST /v1/rebalance', '/v1/rebalance'],
  ['POST /v1/upgrade/finalize', '/v1/upgrade/finalize'],
  ['POST /v1/roles', '/v1/roles', { name: 'spiffe://mesh/till', role: 'observer' }],
  ['DELETE /v1/roles/{name}', `/v1/roles/${encodeURIComponent('spiffe://mesh/till')}`],
  ['POST /v1/revocations', '/v1/revocations', { serial: '0A', untilMs: Date.now() + 60_000 }],
  ['POST /v1/partitions/{partition}:rebuild', '/v1/partitions/default:rebuild'],
  ['POST /v1/partitions/{partition}:repair', '/v1/partitions/default:repair'],
  ['DELETE /v1/nodes/{node}', '/v1/nodes/n3'],
]

/** These need keys, a backup, a fourth node or a leader that has led for a while: admin-tables.test.ts, members.test.ts,
 *  test/node/safety-rollback.test.ts and test/admin/cluster-routes.test.ts have their calls. */
const elsewhere = [
  'POST /v1/keys/activate',
  'POST /v1/nodes',
  'POST /v1/nodes/{node}:replace',
  'POST /v1/partitions/{partition}:rollback',
  'POST /v1/partitions/{partition}:preview-rollback',
  'POST /v1/partitions/{partition}:transfer',
]

/** The cluster places a partition by the sizes of the logs, which vary. */
async function moveOfOrders(address: string): Promise<object> {
  const rows = (await ask(address, '/v1/placement')).json['partitions'] as PartitionRow[]
  const holders = rows.find(({ partition }) => partition === 'orders')?.nodes ?? []
  return { from: holders[0], to: names.find((name) => !holders.includes(name)) }
}

test('every changing route of /v1 does its work', async (t) => {
  const nodes = await StartedNodes.create(t)
  const address = `127.0.0.1:${nodes.port('n1', 2)}`
  await Promise.all(
    names.map((name) =>
      nodes.start(name, names, name === 'n1' ? [`--admin-listen=${address}`] : []),
    ),
  )
  await nodes.writeEverywhere(names)
  const call = (route: string, path: string, body: object = {}): Promise<Answer> =>
    route.startsWith('DELETE')
      ? ask(address, path, { method: 'DELETE' })
      : ask(address, path, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
        })

  const rollback = await call('POST', '/v1/partitions/default:rollback', { index: 1 })
  t.regex(rollback.text, /has no backupTo/)
  for (const [route, path, body] of changes) {
    const { status, text } = await call(
      route,
      path,
      route.endsWith(':move') ? await moveOfOrders(address) : body,
    )
    t.true(status === 200 || status === 202, `${route}: ${status} ${text}`)
    await until(async () => !/"waiting"|"filling"/.test((await ask(address, '/v1/repairs')).text))
  }

  const { paths } = (await ask(address, '/v1/openapi.json')).json
  const described = Object.entries(paths as Record<string, object>).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
  )
  const changing = described.filter((route) => /^(POST|DELETE|PUT) \/v1\//.test(route))
  t.deepEqual(changing.sort(), [...changes.map(([route]) => route), ...elsewhere].sort())
})
