/** What reaches the backup when a leader stops or begins. */
import { test } from '../sim/world/virtual-test.js'
import { readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine, listBackup, restoreBackup } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import { putCommand } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { untilAccepted } from '../support/until-accepted.js'

const backupTo = '/backup'
const partition = 'default'
const machines = { store: () => new KeyValueMachine() }

const lastIndex = async (): Promise<number> => (await listBackup(backupTo))[0]?.lastIndex ?? 0

/** n1 leads, and the backup lacks its last write. */
async function withWrite(t: ExecutionContext, names = ['n1']) {
  const options = { backupTo, backupLagMs: 3_600_000, shutdownTimeoutMs: 5_000 }
  const cluster = await OperatedCluster.found(t, names, options)
  const node = cluster.node('n1')
  await untilAccepted(() => node.cluster.transferLeadership({ partition, to: 'n1' }))
  await pause(1_000)
  const write = async (): Promise<number> =>
    (await node.partition(partition)!.propose(putCommand('key', 'v'))).index
  const stop = async (): Promise<number> => {
    const startMs = performance.now()
    await cluster.node('n1').drain()
    await cluster.stop('n1')
    return performance.now() - startMs
  }
  return { cluster, node, write, stop, index: await write() }
}

function delayBackup(delayMs: number, calls = /./): void {
  currentWorld()!.main.machine.extraCallMs = (call, file) =>
    calls.test(call) && file.startsWith(backupTo) ? delayMs : 0
}

const leftOut = ({ problems }: OperatedCluster): string =>
  problems.filter((problem) => /the node has stopped/.test(String(problem))).join()

test('a drain uploads the log, and the close after it what was written in between', async (t) => {
  const { cluster, node, write, index } = await withWrite(t)

  await node.drain()
  t.is(await lastIndex(), index)
  await pause(10_000)
  const later = await write()
  await cluster.stop('n1')

  t.deepEqual([await lastIndex(), leftOut(cluster)], [later, ''])
})

test('a close without a drain uploads nothing', async (t) => {
  const { cluster, index } = await withWrite(t)

  await cluster.stop('n1')

  t.is(await lastIndex(), index - 1)
})

test('a single node that drains while it opens a partition uploads that one too', async (t) => {
  const { cluster, index, stop } = await withWrite(t)
  await cluster.stop('n1')
  currentWorld()!.main.machine.extraCallMs = (_, file) => (file.includes('/default') ? 10 : 0)
  await cluster.open('n1')
  t.false(
    cluster
      .node('n1')
      .status()
      .partitions.some((each) => each.partition === partition),
  )

  await stop()

  t.true((await lastIndex()) >= index)
})

test('a single node that drains before its election uploads what its last run left out', async (t) => {
  const { cluster, index, stop } = await withWrite(t)
  await cluster.stop('n1')
  await cluster.open('n1')
  const replica = await cluster.node('n1').whenOpen(partition)
  t.not(replica.status().role, 'leader')

  await stop()

  t.true((await lastIndex()) >= index)
})

test('nodes that drain together leave no write out', async (t) => {
  const { cluster, index } = await withWrite(t, ['n1', 'n2', 'n3'])
  delayBackup(50)

  await Promise.all(
    cluster.running.map(async (name) => {
      await cluster.node(name).drain()
      await cluster.stop(name)
    }),
  )

  t.true((await lastIndex()) >= index)
})

test('a leader that stops after it has lost its majority leaves no write out', async (t) => {
  const { cluster, node, index, stop } = await withWrite(t, ['n1', 'n2', 'n3'])
  await Promise.all(['n2', 'n3'].map((name) => cluster.stop(name)))
  await pause(10_000)
  t.not(node.partition(partition)!.status().role, 'leader')

  await stop()

  t.deepEqual([await lastIndex(), leftOut(cluster)], [index, ''])
})

test('a node that has begun to lead during its drain, and then lost its majority, leaves no write out', async (t) => {
  const { cluster } = await withWrite(t, ['n1', 'n2', 'n3'])
  const replicaOn = (name: string) => cluster.node(name).partition(partition)!
  await Promise.all(cluster.running.map((name) => cluster.node(name).drain()))
  await pause(1_000)
  const successor = replicaOn('n1').status().leader!
  t.not(successor, 'n1')
  const { index } = await replicaOn(successor).propose(putCommand('key', 'later'))
  for (const name of cluster.running.filter((name) => name !== successor)) await cluster.stop(name)
  await pause(10_000)
  t.not(replicaOn(successor).status().role, 'leader')

  await cluster.stop(successor)

  t.deepEqual([await lastIndex(), leftOut(cluster)], [index, ''])
})

test('a node that has no cluster yet drains at once', async (t) => {
  const { cluster } = await withWrite(t)
  const node = await cluster.open('n2', { join: 'invitation' })
  const startMs = performance.now()

  await node.drain()

  t.true(performance.now() - startMs < 500)
})

test('a former leader that was cut off does not take the uploads of its successor for a fork', async (t) => {
  const world = currentWorld()!
  const shared = '/shared/backup'
  const crowd = await Crowd.start(t, { machines, backupTo: shared, backupLagMs: 3_600_000 })
  const put = (name: string) => crowd.on(name, (node) => node.keyValue(partition).put('key', name))
  await crowd.lead(partition, 'n1')
  await pause(1_000)
  await put('n1')
  for (const other of [world.machine('n2'), world.machine('n3')]) {
    world.network.cut(world.machine('n1'), other)
    world.network.cut(other, world.machine('n1'))
  }
  await pause(10_000)
  await put('n2')

  await crowd.on('n1', (node) => node.drain())
  await crowd.stop('n1')

  t.notRegex(crowd.problems.join(), /backup/)
  t.false(readdirSync(shared, { recursive: true }).some((name) => name.includes('forks')))
})

test('a backup that does not answer delays a stop by less than two seconds, and the missing entries are named', async (t) => {
  const { cluster, stop, index } = await withWrite(t)
  delayBackup(10_000)

  t.true((await stop()) < 2_000)

  t.regex(leftOut(cluster), new RegExp(`default lacks entries ${index} to ${index}: .*not answer`))
})

test('a slow upload gets shutdownTimeoutMs for the drain and the close together', async (t) => {
  const { cluster, stop } = await withWrite(t)
  delayBackup(10_000, /rename/)

  t.is(Math.round((await stop()) / 1_000), 5)

  t.regex(leftOut(cluster), /did not end within shutdownTimeoutMs/)
})

test('a new leader uploads at once', async (t) => {
  const { cluster, index } = await withWrite(t, ['n1', 'n2', 'n3'])

  await cluster.stop('n1')

  await t.notThrowsAsync(until(async () => (await lastIndex()) > index))
})

test('a new leader whose clock is slightly behind the last upload does not upload without a time', async (t) => {
  const { cluster, node, write } = await withWrite(t, ['n1', 'n2', 'n3'])
  const { machine } = currentWorld()!.main
  // All nodes share the machine, and n2 must not see its clock step.
  await cluster.stop('n2')
  machine.clockOffsetMs = 3_000
  await node.partition(partition)!.snapshots.backUp()
  machine.clockOffsetMs = 0
  await cluster.run('n2')
  const before = await lastIndex()
  await write()
  await untilAccepted(() => node.cluster.transferLeadership({ partition, to: 'n2' }))
  await pause(4_000)
  t.is(await lastIndex(), before)

  const { index } = await cluster.node('n2').partition(partition)!.snapshots.backUp()

  const names = { cluster: 'test', partition, newCluster: 'again' }
  t.like(await restoreBackup({ ...names, from: backupTo, to: '/new', atMs: Date.now() }), { index })
})
