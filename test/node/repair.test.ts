import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { currentLogDirectory } from '../../src/wal/current-log.js'
import { until } from '../../src/testing.js'
import {
  LoopbackCluster,
  partitionName,
  putCommand,
  untilChange,
} from '../cluster/loopback-cluster.js'

const rowCount = 200

async function written(t: ExecutionContext): Promise<{ cluster: LoopbackCluster; rotten: string }> {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll({ recentFramesBytesMax: 4096 })
  const leader = await cluster.leader()
  const rows = Array.from({ length: rowCount }, (_, at) =>
    leader.propose(putCommand(`k${at}`, 'v')),
  )
  await Promise.all(rows)
  const [rotten = ''] = cluster.names.filter((name) => name !== leader.status().leader)
  await until(() => countOf(cluster, rotten) === rowCount)
  // An entry may be applied before it is in the file.
  const { appliedIndex } = cluster.partition(rotten).status()
  await until(() => cluster.partition(rotten).status().durableIndex >= appliedIndex)
  return { cluster, rotten }
}

const countOf = (cluster: LoopbackCluster, name: string): number =>
  cluster
    .node(name)
    .partition(partitionName)
    ?.readLocal((machine) => (machine as unknown as { count(range: object): number }).count({}))
    .value ?? 0

/** Flips a bit of an entry. */
function rot(partitionDirectory: string): void {
  const directory = currentLogDirectory(partitionDirectory)
  const [segment = ''] = readdirSync(directory)
    .filter((name) => /^segment-/.test(name))
    .sort()
  const path = join(directory, segment)
  const bytes = readFileSync(path)
  bytes[bytes.indexOf('k100')]! ^= 1
  writeFileSync(path, bytes)
}

test('S14: a log that rotted is replaced by a copy from the others, and its replica votes again', async (t) => {
  const { cluster, rotten } = await written(t)
  const { dataDir } = cluster.options(rotten)
  await cluster.stop(rotten)
  rot(join(dataDir, partitionName))

  const partition = await cluster.start(rotten)

  await until(() => countOf(cluster, rotten) === rowCount, { what: 'everything is back' })
  const leader = await cluster.leader()
  await until(() => leader.status().configuration.incoming.length === 3, { what: 'it votes' })
  t.false(partition.status().abstains)
  const { repairs } = cluster.node(rotten)
  await until(() => repairs.list()[0]?.state === 'done')
  const [aside] = await repairs.damagedFiles()
  t.true((aside?.bytes ?? 0) > 0)
  await repairs.forget()
  t.false(existsSync(aside?.directory ?? ''))
})

test('S14: rot that is found while the log is open heals, too, and the partition is there again', async (t) => {
  const { cluster, rotten } = await written(t)
  const { dataDir } = cluster.options(rotten)
  const before = cluster.partition(rotten)
  rot(join(dataDir, partitionName))
  // A subscription reads the log from its first entry.
  const reading = before.subscribe()[Symbol.asyncIterator]()
  await t.throwsAsync(async () => {
    while ((await reading.next()).done !== true);
  })

  const after = await cluster.node(rotten).whenOpen(partitionName)

  t.not(after, before as never)
  await until(() => countOf(cluster, rotten) === rowCount, { what: 'everything is back' })
})

test('S14: without a majority of others the damaged log stays where it is, and the reason is told', async (t) => {
  const { cluster, rotten } = await written(t)
  const { dataDir } = cluster.options(rotten)
  const other = cluster.names.find(
    (name) => name !== rotten && cluster.partition(name).status().role !== 'leader',
  )
  await cluster.stop(rotten)
  await cluster.stop(other ?? '')
  rot(join(dataDir, partitionName))

  const opened = cluster.start(rotten)
  await until(() => cluster.isOpen(rotten))
  const { repairs } = cluster.node(rotten)
  await until(() => (repairs.list()[0]?.obstacle ?? null) !== null)
  t.like(repairs.list()[0], { state: 'waiting' })
  t.regex(repairs.list()[0]?.obstacle ?? '', /a majority (is required|of the members must)/)
  t.deepEqual(await repairs.damagedFiles(), [])

  await cluster.start(other ?? '')
  await opened
  await until(() => countOf(cluster, rotten) === rowCount, { what: 'everything is back' })
})

test('a member that was away while another was repaired catches up when that one leads', async (t) => {
  const cluster = await LoopbackCluster.create(['n1', 'n2', 'n3', 'n4', 'n5'])
  t.teardown(() => cluster.remove())
  await cluster.startAll({ ledgerBytesMax: 64 * 1024 })
  const lead = (): Promise<unknown> =>
    cluster.node('n1').cluster.transferLeadership({ partition: partitionName, to: 'n1' })
  await lead()
  await (await cluster.leader()).propose(putCommand('before', 'v'))
  await until(() => cluster.names.every((name) => countOf(cluster, name) === 1))
  await cluster.stop('n5')
  cluster.node('n1').repairs.replace(partitionName)
  const repaired = await cluster.node('n1').whenOpen(partitionName)
  await untilChange(
    repaired,
    () => !repaired.status().abstains && repaired.status().configuration.incoming.length === 5,
  )
  await lead()
  await (await cluster.leader()).propose(putCommand('after', 'v'))

  await cluster.start('n5')

  await until(() => countOf(cluster, 'n5') === 2, { what: 'it has caught up' })
  t.is(cluster.partition('n5').status().leader, 'n1')
})

test('a requested repair is refused while it would cost the majority', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll()
  await cluster.leader()
  await cluster.stop('n3')
  const node = cluster.node('n1')
  await until(() => node.status().peers.some(({ state }) => state !== 'connected'))

  t.throws(() => node.repairs.replace(partitionName), { message: /no reachable majority/ })
  await t.notThrowsAsync(cluster.partition('n1').propose(putCommand('a', 'v'), { forward: true }))
})
