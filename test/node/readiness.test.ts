import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../src/testing.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

const three = ['n1', 'n2', 'n3']
/** A low rate of snapshots stands for a large state. */
const options = {
  segmentBytes: 64 * 1024,
  payloadBytesMax: 8192,
  proposalBytesMax: 4096,
  logKeepBytes: 0,
  backupLagMs: 100,
  snapshotBytesPerSecondMax: 32 * 1024,
}

const isReady = async (cluster: OperatedCluster, name: string): Promise<boolean> =>
  (await cluster.node(name).health.report()).status !== 'unhealthy'

/** Writes 100 keys, and compacts the logs of the running nodes. */
async function fillAndCompact(cluster: OperatedCluster): Promise<void> {
  await cluster.ask(cluster.running, async (client) => {
    const store = client.keyValue('default')
    for (let key = 0; key < 100; key++) await store.put(`k${key}`, Buffer.alloc(2000, key))
  })
  await cluster.compact('default')
}

for (const lost of ['', 'default']) {
  test(`nodes that lose ${lost || 'their disk'} in turn, each when the last is ready, lose no data`, async (t) => {
    const cluster = await OperatedCluster.found(t, three, options)
    await fillAndCompact(cluster)

    for (const name of three) {
      await cluster.stop(name)
      cluster.wipe(name, lost)
      await cluster.run(name)
      await until(() => isReady(cluster, name))
      const { replica, voters, abstains } = cluster.node(name).partition('default')!.status()
      t.true(voters.includes(replica) && !abstains, name)
    }

    t.is(await cluster.count('default'), 100)
  })
}

test('a node that has missed writes is ready when it has them', async (t) => {
  const cluster = await OperatedCluster.found(t, three, options)
  await cluster.stop('n3')
  await fillAndCompact(cluster)
  const { commitIndex } = cluster.node('n1').partition('default')!.status()

  await cluster.run('n3')

  // It takes only a few round trips, which `until` could miss.
  const lags = async (): Promise<boolean> =>
    (await cluster.node('n3').why.reasons('catching-up')).some(({ sentence }) =>
      sentence.includes('default on n3 has not caught up'),
    )
  while (!(await lags())) await pause(2)
  await until(() => isReady(cluster, 'n3'))
  t.true(cluster.node('n3').partition('default')!.status().commitIndex >= commitIndex)
})

test('a replica without a leader keeps its node from being ready only if it was emptied', async (t) => {
  const cluster = await OperatedCluster.found(t)
  for (const partition of ['a', 'b']) await cluster.createFilled(partition, 3)
  await cluster.stopAll()
  for (const name of ['n1', 'n2']) cluster.wipe(name, 'a')

  await Promise.all(three.map((name) => cluster.run(name)))
  await until(() => isReady(cluster, 'n3'))
  await sleep(5_000)

  t.deepEqual([await isReady(cluster, 'n1'), await isReady(cluster, 'n2')], [false, false])
})

test('a disk that fails to store a snapshot is reported until it works again', async (t) => {
  const cluster = await OperatedCluster.found(t, three, options)
  await cluster.stop('n3')
  await fillAndCompact(cluster)
  // The fault comes first, because a transfer can be complete by the time that the node reports it.
  const obstacle = join(cluster.dataDir('n3'), 'default', 'incoming')
  writeFileSync(obstacle, '')

  await cluster.run('n3')

  t.regex(await cluster.untilReason('n3', 'transfer-failed'), /disk of n3 fails to store/)
  t.false(await isReady(cluster, 'n3'))

  rmSync(obstacle)
  await until(() => isReady(cluster, 'n3'))
})
