import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'

import { TestProcess } from '../../../src/testing.js'
import type { Scenario, Site, Source } from '../scenario.js'
import { connectLibrary, readNotes, writeNotes } from './database-library.js'
import { defineDatabaseShop, hasKeys, openShopNodes } from './database-shop.js'
import { orderAfterExpiry, readOrders } from './storages.js'
import type { Orders } from './storages.js'

/** Three nodes of `defineDatabase` that were killed: migrations, timers, events and idempotency keys, a verdict
 *  that has replaced one state, and a backup whose log holds a migration and that verdict. From a5b59fdd on, the files are
 *  encrypted, checksummed and plain, and a library has run transactions. */
export const databaseScenario: Scenario = {
  name: 'database',
  // The timers are pending during the recording, and due in every test.
  recordedAtMs: Date.UTC(2020, 0, 1),
  endsWithKill: true,
  isIn: (build) => build.has('src/machine/database') || build.has('src/database'),

  create: (site) => runUntilKilled(site, import.meta.resolve('./database-writer.js')),

  async restore(site) {
    const keys = hasKeys(site) ? ' --keys=keys.json' : ''
    await site.run(`clustor backup restore backup --cluster=bank --to=restored/n1${keys}`)
  },

  start: () => Promise.resolve(),

  read: (site, source) =>
    withReplicas(site, source, (replicas) =>
      Promise.all(replicas.map((each) => readShop(site, each))),
    ),

  write: (site, source) =>
    withReplicas(site, source, async ([first]) => {
      await orderAfterExpiry(first!)
      if (hasKeys(site)) await writeNotes(await connectLibrary(site, first!), 'new')
    }),
}

/** Runs a program that fills the site and then kills itself. */
export async function runUntilKilled({ build, directory, host }: Site, url: string): Promise<void> {
  const clock = `--import=${import.meta.resolve('../shifted-clock.js')}`
  const program = fileURLToPath(url)
  const CLOCK_SHIFT_MS = String(Date.now() - new Date().getTime())
  const writer = TestProcess.start(
    [process.execPath, clock, program, build.root, directory, host],
    {
      env: { ...process.env, CLOCK_SHIFT_MS },
    },
  )
  const { stderr } = await writer.finish()
  assert.equal(writer.child.signalCode, 'SIGKILL', stderr)
}

export async function readShop(site: Site, replica: Orders): Promise<object> {
  const orders = await readOrders(replica)
  if (!hasKeys(site)) return orders
  return { ...orders, notes: await readNotes(await connectLibrary(site, replica)) }
}

async function withReplicas<Result>(
  site: Site,
  source: Source,
  use: (replicas: readonly Orders[]) => Promise<Result>,
): Promise<Result> {
  const shop = await defineDatabaseShop(site)
  const nodes = await openShopNodes(site, source, shop)
  try {
    return await use(await Promise.all(nodes.map((node) => node.replicate('orders', shop))))
  } finally {
    await Promise.all(nodes.map((node) => node.close()))
  }
}
