import assert from 'node:assert/strict'

import type { NodeOptions } from '../../../src/index.js'
import type { Scenario, Site, Source } from '../scenario.js'
import { connectLibrary, writeNotes } from './database-library.js'
import { defineDatabaseShop, openShopNodes } from './database-shop.js'
import { databaseScenario, readShop, runUntilKilled } from './database.js'
import { orderAfterExpiry } from './storages.js'
import type { Orders } from './storages.js'

/** `switched` began with statements. `interrupted` has always carried pages, and its log ends in the middle of a group. */
export const pagePartitions = ['switched', 'interrupted'] as const

/** No node has a plain file, which would make the log carry statements. */
export const pagedFormatOf = (nodeId: string): Partial<NodeOptions> => ({
  databaseFormat: nodeId === 'n1' ? 'encrypted' : 'checksummed',
})

/** Two page logs on three nodes that were killed, with encrypted and checksummed files, and a backup that spans a switch. */
export const pageLogScenario: Scenario = {
  ...databaseScenario,
  name: 'page-log',
  isIn: (build) => build.has('src/database/page-log'),

  create: (site) => runUntilKilled(site, import.meta.resolve('./page-log-writer.js')),

  read: (site, source) =>
    forEachDatabase(site, source, async (replicas) => {
      const contents = await Promise.all(replicas.map((replica) => readShop(site, replica)))
      assert.doesNotMatch(JSON.stringify(contents), /never completed/)
      return contents
    }),

  async write(site, source) {
    await forEachDatabase(site, source, async ([first]) => {
      await orderAfterExpiry(first!)
      await writeNotes(await connectLibrary(site, first!), 'new')
    })
  },
}

async function forEachDatabase<Result>(
  site: Site,
  source: Source,
  use: (replicas: readonly Orders[]) => Promise<Result>,
): Promise<Result[]> {
  const shop = await defineDatabaseShop(site)
  const nodes = await openShopNodes(site, source, shop, pagedFormatOf)
  try {
    return await Promise.all(
      pagePartitions.map(async (partition) =>
        use(await Promise.all(nodes.map((node) => node.replicate(partition, shop)))),
      ),
    )
  } finally {
    await Promise.all(nodes.map((node) => node.close()))
  }
}
