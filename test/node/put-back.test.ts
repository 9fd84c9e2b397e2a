import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { test } from '../sim/world/virtual-test.js'
import { putBack, setAside } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

/** Sets the compacted only replica of `solo` aside, lets its node join again, and stops that node. */
async function loseOnlyReplica(
  cluster: OperatedCluster,
): Promise<{ holder: string; aside: string; count: number }> {
  const [holder = ''] = await cluster.createFilled('solo', 1)
  await cluster.fill('solo', 'k'.repeat(900), 200)
  const replica = cluster.node(holder).partition('solo')!
  await replica.snapshot()
  await until(async () => (await replica.compact()).firstIndex > 1)
  const count = await cluster.count('solo')
  await cluster.stop(holder)
  const aside = await setAside(cluster.dataDir(holder))
  await cluster.run(holder)
  await cluster.untilVoters('default', 3)
  await cluster.untilReason(holder, 'only-replica-lost')
  await cluster.stop(holder)
  return { holder, aside, count }
}

const small = { segmentBytes: 64 * 1024, payloadBytesMax: 16 * 1024, logKeepBytes: 0 }

test('a copy is put back only with an intact snapshot, also without current.json', async (t) => {
  const cluster = await OperatedCluster.found(t, undefined, small)
  const { holder, aside, count } = await loseOnlyReplica(cluster)
  const copy = join(aside, 'solo')
  const [name = ''] = readdirSync(join(copy, 'snapshots')).sort()
  const chunk = join(copy, 'snapshots', name, 'chunk-000000')
  const intact = readFileSync(chunk)

  writeFileSync(chunk, Buffer.alloc(intact.length))
  await t.throwsAsync(putBack(copy), { code: 'ERR_SNAPSHOT_CORRUPT' })

  writeFileSync(chunk, intact)
  rmSync(join(copy, 'current.json'))
  await putBack(copy)
  await cluster.run(holder)
  t.is(await cluster.count('solo'), count)
})

test('the refusal of a wrong path gives no wrong remedy', async (t) => {
  const cluster = await OperatedCluster.found(t, undefined, small)
  const { holder, aside } = await loseOnlyReplica(cluster)

  await t.throwsAsync(putBack(join(cluster.dataDir(holder), 'solo')), {
    message: /is not a partition that clustor recover set-aside has moved/,
  })
  await t.throwsAsync(putBack(join(aside, '_control')), { message: /_control has other replicas/ })
})
