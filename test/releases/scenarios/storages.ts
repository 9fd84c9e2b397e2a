import assert from 'node:assert/strict'

import type * as Engine from '../../../src/index.js'
import { until } from '../../../src/testing.js'
import type { Scenario, Site, Source } from '../scenario.js'
import { openNode } from './embedded-node.js'
import { defineMemoryShop, defineSqliteShop } from './shops.js'
import type { Shop, ShopVersions } from './shops.js'

export type Orders = Engine.Replicated<Shop>

export const memoryScenario = storageScenario('memory', defineMemoryShop)
export const sqliteScenario = storageScenario('sqlite', defineSqliteShop)

/** One node whose machine has a storage: timers, events, idempotency keys and rejections in a snapshot and in the log after it,
 *  a migration in that log, and a backup. */
function storageScenario(name: string, define: (site: Site) => Promise<ShopVersions>): Scenario {
  return {
    name,
    // The timers are pending during the recording, and due in every test.
    recordedAtMs: Date.UTC(2020, 0, 1),
    isIn: (build) => build.has('src/sqlite.ts'),

    async create(site) {
      const { first, second } = await define(site)
      await withOrders(site, 'data', first, async (orders) => {
        await placeOrders(orders, 'early')
        await site.run('clustor snapshot create --data-dir=data --partition=orders')
        await site.run('clustor backup create --data-dir=data')
      })
      await withOrders(site, 'data', second, async (orders) => {
        await until(async () => (await orders.version()) === 2)
        await placeOrders(orders, 'late')
        await site.run('clustor backup create --data-dir=data')
      })
    },

    async restore(site) {
      await site.run('clustor backup restore backup --cluster=bank --to=restored')
    },

    start: () => Promise.resolve(),

    read: async (site, source) => withOrders(site, source, (await define(site)).second, readOrders),

    async write(site, source) {
      await withOrders(site, source, (await define(site)).second, orderAfterExpiry)
    },
  }
}

/** @throws unless the recorded timers expire the unpaid orders. */
export async function orderAfterExpiry({ commands, queries }: Orders): Promise<void> {
  await commands.order('new')
  await until(async () => {
    const states = (await queries.orders()).map(({ state }) => state)
    assert.deepEqual(states, ['expired', 'paid', 'expired', 'paid', 'open'])
    return true
  })
}

export async function placeOrders({ commands }: Orders, item: string): Promise<void> {
  await commands.order(item, { idempotencyKey: item })
  await assert.rejects(commands.order(item), { code: 'ERR_REJECTED' })
  await commands.order(`${item}-paid`)
  await commands.pay(`${item}-paid`)
}

/** Leaves out what the timers change, which `write` checks. */
export async function readOrders(orders: Orders): Promise<object> {
  const rows = (await orders.queries.orders()).map((row) => ({ ...row, state: null }))
  const events: unknown[] = []
  for await (const { index, event } of orders.events()) {
    if (events.push({ index, event }) === rows.length) break
  }
  const receipts: unknown[] = []
  for (const item of ['early', 'late']) {
    receipts.push(await orders.commands.order(item, { idempotencyKey: item }))
  }
  return { version: await orders.version(), rows, events, receipts }
}

async function withOrders<Result>(
  site: Site,
  source: Source,
  shop: Shop,
  use: (orders: Orders) => Promise<Result>,
): Promise<Result> {
  await using node = await openNode(site, {
    dataDir: site.path(source),
    machines: { shop },
    ...(source === 'data' && { backupTo: site.path('backup') }),
  })
  return await use(await node.replicate('orders', shop))
}
