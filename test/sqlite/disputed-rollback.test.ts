/** A disputed database is not copied, so after a rollback its verdict has to come before there are other voters. */
import test from 'ava'

import { typedMachineOf } from '../../src/node/partitions/typed-replica.js'
import { replaceFromBackup } from '../../src/node/recovery/replace-from-backup.js'
import type { Replica } from '../../src/replica/replica.js'
import { until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { patiently, start } from './fixtures/cluster.js'
import { connect } from './fixtures/driver.js'
import { defineShop } from './fixtures/shop.js'

const partition = 'default'

test('an operator can keep a restored database that edited code has replayed', async (t) => {
  const backupTo = temporaryDirectory(t)
  const { cluster, handle, compact } = await start(t, { backupTo })
  const leader = async () => cluster.node(await cluster.leaderOf()).whenOpen(partition)
  const backUp = () => until(async () => (await leader()).snapshots.backUp(), patiently)
  for (const name of cluster.names) await compact(name)
  await backUp()
  await handle.commands.order('tea')
  await handle.commands.order('jam')
  // The entry that records the last results would count as a write that the backup lacks.
  await until(
    async () => !typedMachineOf((await leader()) as Replica)!.checks.hasUnrecordedResults,
    patiently,
  )
  await backUp()
  for (const name of cluster.names.toReversed()) await cluster.stop(name)
  const source = { from: backupTo, cluster: cluster.options('n1').cluster, partition }
  await replaceFromBackup({ ...source, to: cluster.dataDir('n1') })
  const shop = defineShop(connect, '!')
  await Promise.all(cluster.names.map((name) => cluster.open(name, { machines: { shop } })))
  const node = cluster.node('n1')
  await until(async () => (await node.why.reasons('state-disputed')).length > 0, patiently)

  await until(() => node.cluster.rebuildReplicas({ partition, source: 'n1' }), patiently)

  await until(() => node.partition(partition)?.status().voters.length === 3, patiently)
  const { queries } = await cluster.node('n2').replicate(partition, shop)
  t.deepEqual(await queries.items(), ['tea!', 'jam!'])
})
