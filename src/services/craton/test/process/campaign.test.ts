// CRATON_CAMPAIGN_SEEDS=1-30 runs those seeds. Every third has three nodes, and every fifth the embedded tables.
import test from 'ava'
import { Campaign } from '../campaign/campaign.js'
import { LocalNode } from '../recovery/local-node.js'
import { Bench, wholeFile } from './harness.js'
import { hasPostgres } from './postgres-server.js'

const [first = 0, last = first] = (process.env['CRATON_CAMPAIGN_SEEDS'] ?? '5-6')
  .split('-')
  .map(Number)

const file = wholeFile()
const postgres = hasPostgres ? await (await Bench.create(file)).postgres() : null

test.after.always(file.end)

for (let seed = first; seed <= last; seed += 1) {
  const isEmbedded = seed % 5 === 0
  const nodeCount = seed % 3 === 0 ? 3 : 1
  const tables = isEmbedded ? 'embedded tables' : 'tables on a server (needs postgresql)'
  const declare = isEmbedded || hasPostgres ? test.serial : test.skip

  declare(
    `recoveries keep their promises: seed ${seed}, ${nodeCount === 1 ? 'one node' : 'three nodes'}, ${tables}`,
    async (t) => {
      const server = isEmbedded ? null : postgres
      await server?.dropCratonDatabases()
      const settings = { CRATON_PROJECTIONS_POSTGRES_URL: server?.url ?? '' }
      const campaign = new Campaign(
        seed,
        await LocalNode.startCluster(t, nodeCount, settings),
        server,
      )

      await t.notThrowsAsync(campaign.run().finally(() => t.log(campaign.steps.join(', '))))
    },
  )
}
