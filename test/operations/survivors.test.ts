import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Volume } from '../../src/node/common/volume.js'
import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'
import { asIndex } from '../../src/base/ids.js'
import { readAnyNodeFile } from '../../src/node/members/node-file.js'
import { NodeFileWriter } from '../../src/node/members/node-file-writer.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { forceRecovery } from '../../src/node/recovery/force-recovery.js'
import { replaceLog } from '../../src/node/replicas/copies.js'
import { inspectSurvivor, mostAdvancedFirst } from '../../src/node/replicas/survivor.js'
import { until } from '../../src/testing.js'
import {
  LoopbackCluster,
  calmElections,
  machines,
  partitionName,
  putCommand,
} from '../cluster/loopback-cluster.js'

const small = { segmentBytes: 256 * 1024, payloadBytesMax: 64 * 1024, logKeepBytes: 0 }

async function started(
  t: ExecutionContext,
  options: Partial<NodeOptions> = {},
  names?: readonly string[],
): Promise<LoopbackCluster> {
  const cluster = await LoopbackCluster.create(names)
  t.teardown(() => cluster.remove())
  await cluster.startAll({ ...calmElections, ...options })
  return cluster
}

const directoryOf = (cluster: LoopbackCluster, name: string): string =>
  join(cluster.dataDir(name), partitionName)

/** Stops n3; the others write 2 MB and cut their logs. @returns the last entry. */
async function leaveBehind(cluster: LoopbackCluster): Promise<number> {
  let { index } = await (await cluster.leader()).propose(putCommand('first', 'v'))
  await until(() => cluster.partition('n3').status().durableIndex >= index)
  await cluster.stop('n3')
  const leader = await cluster.leader()
  for (let row = 0; row < 40; row++) {
    index = (await leader.propose(putCommand(`k${row}`, 'v'.repeat(50_000)))).index
  }
  await leader.snapshot()
  return index
}

test('a survivor with nothing but a new snapshot ranks before an older log', async (t) => {
  const cluster = await started(t, small)
  const index = await leaveBehind(cluster)
  const older = await inspectSurvivor(directoryOf(cluster, 'n3'))
  const back = await cluster.start('n3', small)
  await until(() => back.status().appliedIndex >= index)
  await cluster.stop('n3')

  const newer = await inspectSurvivor(directoryOf(cluster, 'n3'))

  t.is(mostAdvancedFirst([older, newer])[0], newer)
})

test('a transfer does not time out because its sender keeps to a low rate', async (t) => {
  const slow = { ...small, snapshotBytesPerSecondMax: 400_000, peerSilenceMsMax: 1_500 }
  const cluster = await started(t, slow)
  const index = await leaveBehind(cluster)
  const errors = new Set<string | null>()

  const back = await cluster.start('n3', slow)
  await until(() => {
    errors.add(back.snapshots.status().incoming?.lastError ?? null)
    return errors.size > 1 || back.status().appliedIndex >= index
  })

  t.deepEqual([...errors], [null])
})

test('a survivor that is forced in the middle of its repair leads', async (t) => {
  const cluster = await started(t)
  for (const name of cluster.names) await cluster.stop(name)
  await replaceLog(cluster.dataDir('n1'), partitionName, { votesFrom: asIndex(1_000) })
  const logs = { [partitionName]: { created: 0, isReleased: true } } as const
  await new NodeFileWriter(new Volume(cluster.dataDir('n1'))).write({
    ...readAnyNodeFile(cluster.dataDir('n1'))!,
    logs,
  })
  await cluster.start('n1', { anchorWaitMs: 0 })
  await cluster.stop('n1')

  await forceRecovery(directoryOf(cluster, 'n1'))
  const alone = await cluster.start('n1', { anchorWaitMs: 0 })

  await t.notThrowsAsync(until(() => alone.status().role === 'leader'))
})

test('a copy that the others could not give back is not closed for a repair', async (t) => {
  const cluster = await started(t, { machines })
  const admin = cluster.node('n1').cluster
  await admin.createPartition({ partition: 'single', machine: 'key-value', replicas: 1 })
  const holder = cluster.names
    .map((name) => cluster.node(name))
    .find((node) => node.partition('single'))

  t.throws(() => holder?.repairs.replace('single'), { message: /majority/ })

  await t.notThrowsAsync(async () => holder?.partition('single')?.propose(putCommand('k', 'v')))
})

test('every node plans an upgrade with all partitions, held by it or not', async (t) => {
  const cluster = await started(t, { machines })
  await cluster
    .node('n1')
    .cluster.createPartition({ partition: 'single', machine: 'key-value', replicas: 1 })

  for (const name of cluster.names) {
    await until(() => cluster.node(name).control.routing().length === 2)
    const { nodes } = await cluster.node(name).cluster.upgrade()
    t.is(
      nodes.reduce((sum, { leads }) => sum + leads, 0),
      ['_control', partitionName, 'single'].length,
    )
  }
})

test('a node is not replaced by itself', async (t) => {
  const cluster = await started(t, { machines })

  for (const by of ['n3', cluster.node('n3').status().listen]) {
    await t.throwsAsync(cluster.node('n1').cluster.replaceNode({ node: 'n3', by }), {
      code: 'ERR_INVALID_ARGUMENT',
    })
  }
})

test('a partition that was created while node.json could not be written opens later', async (t) => {
  const cluster = await started(t, { machines })
  const obstacle = join(cluster.dataDir('n3'), 'node.json.next')
  // This fails while the node is writing that file.
  await until(() => {
    mkdirSync(obstacle)
    return true
  })
  await cluster.node('n1').cluster.createPartition({ partition: 'late', machine: 'key-value' })
  await until(() => cluster.problems.some(({ message }) => message.includes('EISDIR')))

  rmSync(obstacle, { recursive: true })

  await t.notThrowsAsync(until(() => cluster.node('n3').partition('late') !== undefined))
})

test('a node that refuses its node.json leaves no listener behind', async (t) => {
  const cluster = await started(t, {}, ['n1'])
  await cluster.stop('n1')
  const files = ['node.json', 'node.copy.json'].map((name) => join(cluster.dataDir('n1'), name))
  const text = readFileSync(files[0]!)
  for (const file of files) writeFileSync(file, 'damaged')
  await t.throwsAsync(cluster.start('n1'), { code: 'ERR_LOG_CORRUPT' })

  writeFileSync(files[0]!, text)

  await t.notThrowsAsync(cluster.start('n1'))
})
