import { existsSync, readFileSync, writeFileSync } from 'node:fs'

import type * as Remote from '../../../src/client.js'
import { until } from '../../../src/testing.js'
import type { Environment } from '../build.js'
import { clockAfter } from '../scenario.js'
import type { Scenario, Site, Source } from '../scenario.js'

const nodesOf = (source: Source): number[] => (source === 'data' ? [1, 2, 3] : [1])
const endpointOf = ({ host }: Site, node: number): string => `${host}:${7410 + node}`
const endpointsOf = (site: Site, source: Source): string[] =>
  nodesOf(source).map((node) => endpointOf(site, node))
/** The first release had no control plane, snapshots or backups. */
const isManaged = (site: Site): boolean => existsSync(site.path('keys.json'))
const partitionsOf = (site: Site): string[] =>
  isManaged(site) ? ['default', 'orders'] : ['default']
const hasLeases = (site: Site): boolean => site.isSince('f03d8f4b')
const yearMs = 365 * 86_400_000

/** Three nodes of `clustor start`: keys, leases, transactions and overrides in a snapshot and in the log after it, a partition on
 *  two nodes, and a role. */
export const clusterScenario: Scenario = {
  name: 'cluster',
  isIn: () => true,

  async create(site) {
    const clustor = (words: string): Promise<string> =>
      site.run(`clustor ${words} --endpoints=${endpointsOf(site, 'data').join()}`)
    if (site.build.has('src/cli/commands/backup.ts'))
      await site.run('clustor keys create keys.json')
    await this.start(site, 'data')
    if (isManaged(site)) await clustor('partitions create orders --replicas=2')
    await putRows(site, 'data', 'early')
    if (hasLeases(site)) {
      await putLeasedRows(site, 'early')
      await clustor('override set snapshotBytesPerSecondMax 8MiB --for=30d --reason=early')
      await clustor('snapshot create --partition=_control')
    }
    if (isManaged(site)) {
      await clustor('roles set spiffe://mesh/shop/web observer')
      for (const name of partitionsOf(site)) await clustor(`snapshot create --partition=${name}`)
    }
    await putRows(site, 'data', 'late')
    if (hasLeases(site)) {
      await putLeasedRows(site, 'late')
      await clustor(
        'override set admissionMs 90ms --node=n2 --partition=orders --for=30d --reason=late',
      )
      writeFileSync(site.path('recorded-at'), String(Date.now()))
    }
    await clustor('delete early/7')
    await clustor('put early/8 overwritten')
    if (!isManaged(site)) return
    for (const name of partitionsOf(site)) await clustor(`backup create --partition=${name}`)
  },

  async restore(site) {
    await site.run('clustor backup verify backup --keys=keys.json')
    await site.run('clustor backup restore backup --keys=keys.json --to=restored/n1')
  },

  async start(site, source) {
    const members = nodesOf(source).map(
      (node) => `n${node}=${site.host}:${7400 + node}/${endpointOf(site, node)}`,
    )
    const flags = [
      `--cluster=${source === 'data' ? 'shop' : 'shop-restored'} --members=${members.join()}`,
      '--segment-bytes=256KiB',
      ...(source === 'restored' ? ['--partitions=default,orders'] : []),
      ...(site.build.has('src/admin.ts') ? [`--admin-listen=${site.host}:0`] : []),
      ...(isManaged(site) ? ['--keys-file=keys.json --log-keep-bytes=0'] : []),
      ...(isManaged(site) && source === 'data' ? ['--backup-to=backup'] : []),
    ].join(' ')
    const servers = nodesOf(source).map((node) =>
      site.serve(
        `clustor start --json --node-id=n${node} --data-dir=${source}/n${node} ${flags}`,
        clockOf(site),
      ),
    )
    await Promise.all(servers.map((server) => server.printed()))
  },

  async read(site, source) {
    const rows = await withClient(site, source, async (client) => {
      const found: string[] = []
      for (const name of partitionsOf(site)) {
        for await (const { key, value, version } of client.keyValue(name).scan()) {
          found.push(`${name} ${key} ${Buffer.from(value).toString()} ${version}`)
        }
      }
      return found
    })
    const store = hasLeases(site) ? { rows, ...(await readLeases(site, source)) } : { rows }
    if (source === 'restored' || !isManaged(site)) return store
    return { ...store, ...(await readControl(site)) }
  },

  write: (site, source) => putRows(site, source, 'new'),
}

/** An override lasts 30 days at most, so the nodes' clocks begin an hour after the recording. */
function clockOf(site: Site): Environment {
  if (!existsSync(site.path('recorded-at'))) return {}
  return clockAfter(Number(readFileSync(site.path('recorded-at'), 'utf8')))
}

/** The leases of the keys, and the changes that a watch gets from before the snapshot on. */
function readLeases(site: Site, source: Source): Promise<object> {
  return withClient(site, source, async (client) => {
    const store = client.keyValue('default')
    const leases: unknown[] = []
    for (const key of ['early/shared', 'early/timed', 'late/shared', 'late/timed']) {
      const lease = await store.timeToLive(key)
      leases.push([key, lease?.id, lease?.ttlMs, lease?.keys])
    }
    const changes: string[] = []
    using watch = store.watch('counter', { after: (await store.get('early/0'))?.version ?? 0 })
    for await (const { type, version } of watch) {
      if (changes.push(`${type} ${version}`) === 2) break
    }
    return { leases, changes }
  })
}

async function readControl(site: Site): Promise<object> {
  const flags = `--json --endpoints=${endpointsOf(site, 'data').join()}`
  await until(() => site.run(`clustor snapshot verify ${flags}`))
  return withClient(site, 'data', async ({ cluster }) => ({
    placement: (await cluster.partitions()).map(({ partition, nodes }) => ({ partition, nodes })),
    nodes: (await cluster.nodes()).map(({ node, replica }) => ({ node, replica })),
    roles: await site.json(`clustor roles list ${flags}`),
    ...(hasLeases(site) && { overrides: await cluster.overrides() }),
  }))
}

function putRows(site: Site, source: Source, prefix: string): Promise<void> {
  return withClient(site, source, async (client) => {
    for (const name of partitionsOf(site)) {
      const store = client.keyValue(name)
      const keys = Array.from({ length: 60 }, (_, at) => `${prefix}/${at}`)
      await Promise.all(keys.map((key) => store.put(key, `${name}:${key}`)))
    }
  })
}

/** A renewed lease with two keys, a key with a TTL, a lock that is released, and a transaction. */
function putLeasedRows(site: Site, prefix: string): Promise<void> {
  return withClient(site, 'data', async (client) => {
    const store = client.keyValue('default')
    const lease = await store.lease({ ttlMs: 9 * yearMs, keepAlive: false })
    await store.transaction({
      if: [{ key: `${prefix}/0`, exists: true }],
      then: [
        { put: `${prefix}/shared`, value: 'one', lease },
        { put: `${prefix}/shared-too`, value: 'two', lease },
        { put: 'counter', value: prefix },
        { delete: `${prefix}/9` },
      ],
    })
    await lease.renew()
    await store.put(`${prefix}/timed`, 'three', { ttlMs: 8 * yearMs })
    const lock = await store.lock(prefix)
    await lock.release()
  })
}

async function withClient<Result>(
  site: Site,
  source: Source,
  use: (client: Remote.Client) => Promise<Result>,
): Promise<Result> {
  const { Client } = await site.build.import<typeof Remote>('dist/src/client.js')
  const endpoints = endpointsOf(site, source)
  const client = await Client.connect({ endpoints, requestTimeoutMs: 60_000 })
  try {
    return await use(client)
  } finally {
    await client.close()
  }
}
