import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'

import type { Node } from '../../../src/index.js'
import type * as Engine from '../../../src/index.js'
import { until } from '../../../src/testing.js'
import type { Scenario, Site, Source } from '../scenario.js'
import { defineDatabaseShop, openShopNodes } from './database-shop.js'
import type { Shop } from './shops.js'

const tenants = ['tenant-a', 'tenant-b', 'tenant-c']
/** With the tenants, enough partitions for `node.json` to have a base file. */
const stores = Array.from({ length: 62 }, (_, at) => `store-${at}`)
const usedStores = [stores[0]!, stores.at(-1)!]
const restoreCommand =
  'clustor backup restore backup --cluster=bank --to=restored/n1 --keys=keys.json'

/** Three nodes with keys and a backup, whose databases and key-value stores all sleep. The databases have timers. */
export const tenantsScenario: Scenario = {
  name: 'tenants',
  isIn: (build) => build.has('src/node/sleep'),

  async create(site) {
    await createTenants(site, stores)
    assert.ok(existsSync(site.path('data/n1/node.json.d')))
  },

  async restore(site) {
    for (const partition of [...tenants, ...usedStores])
      await site.run(`${restoreCommand} --partition=${partition}`)
  },

  start: () => Promise.resolve(),

  read: (site, source) => withNodes(site, source, readTenants),

  write: (site, source) => withNodes(site, source, ([node], shop) => fill(node!, shop, 'new')),
}

/** One node that the release has restored from the backup of such a cluster, and that has taken writes since. */
export const restoredTenantsScenario: Scenario = {
  name: 'restored-tenants',
  isIn: (build) => tenantsScenario.isIn(build),

  async create(site) {
    await createTenants(site, usedStores)
    await site.run(restoreCommand)
    await withNodes(site, 'restored', ([node], shop) => fill(node!, shop, 'restored'))
    for (const name of ['data', 'backup']) await rm(site.path(name), { recursive: true })
  },

  start: () => Promise.resolve(),

  read: (site) => tenantsScenario.read(site, 'restored'),

  write: (site) => tenantsScenario.write(site, 'restored'),
}

async function createTenants(site: Site, storeNames: readonly string[]): Promise<void> {
  await site.run('clustor keys create keys.json')
  await withNodes(site, 'data', async (nodes, shop) => {
    const node = nodes[0]!
    for (const partition of storeNames)
      await node.cluster.createPartition({ partition, machine: 'store' })
    await fill(node, shop, 'early')
    await until(() => site.run('clustor backup create --data-dir=data/n1'))
    const count = tenants.length + storeNames.length
    await until(() => nodes.every((each) => each.status().sleepingCount === count), {
      timeoutMs: 120_000,
    })
  })
}

async function fill(node: Node, shop: Shop, label: string): Promise<void> {
  for (const tenant of tenants) {
    const { commands } = await node.replicate(tenant, shop)
    await commands.order(`${tenant} ${label}`)
  }
  for (const store of usedStores) await node.keyValue(store).put(label, `${store} ${label}`)
}

/** Leaves out the states of the orders, which their timers change. */
async function readTenants(nodes: readonly Node[], shop: Shop): Promise<object> {
  const rows: unknown[] = []
  for (const node of nodes) {
    for (const tenant of tenants) {
      const { queries } = await node.replicate(tenant, shop)
      rows.push((await queries.orders()).map((order) => ({ ...order, state: null })))
    }
    for (const store of usedStores) {
      for await (const { key, value } of node.keyValue(store).scan())
        rows.push(`${key} ${Buffer.from(value).toString()}`)
    }
  }
  const partitions = await nodes[0]!.cluster.partitions()
  return { partitions: partitions.map(({ partition }) => partition).sort(), rows }
}

async function withNodes<Result>(
  site: Site,
  source: Source,
  use: (nodes: readonly Node[], shop: Shop) => Promise<Result>,
): Promise<Result> {
  const { KeyValueMachine } = await site.build.import<typeof Engine>('dist/src/index.js')
  const shop = await defineDatabaseShop(site)
  const nodes = await openShopNodes(site, source, shop, () => ({
    machines: { store: () => new KeyValueMachine(), shop },
    databaseFormat: 'encrypted',
    sleepAfterMs: 2_000,
    ledgerBytesMax: 65_536,
  }))
  try {
    await Promise.all(nodes.map((node) => node.ready()))
    return await use(nodes, shop)
  } finally {
    await Promise.all(nodes.map((node) => node.close()))
  }
}
