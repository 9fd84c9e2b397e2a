import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { forceNodeRecovery, Node, runNode } from '../../src/index.js'
import type { NodeOptions, StopMode } from '../../src/index.js'
import { readAnyNodeFile } from '../../src/node/members/node-file.js'
import { until } from '../../src/testing/until.js'
import { LoopbackCluster, machines, partitionName } from '../cluster/loopback-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'

const upgraded: Partial<NodeOptions> = { machines, adopt: true, gates: ['shop-1'] }
const timeoutMs = 60_000

/** Three nodes without `machines`, with one key. */
async function oldCluster(t: ExecutionContext): Promise<LoopbackCluster> {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll()
  await cluster.leaderOf()
  await put(cluster, 'n1', 'old')
  return cluster
}

const put = (cluster: LoopbackCluster, through: string, key: string): Promise<unknown> =>
  cluster.node(through).keyValue(partitionName).put(key, key, { timeoutMs })

const has = async (cluster: LoopbackCluster, through: string, key: string): Promise<boolean> =>
  (await cluster.node(through).keyValue(partitionName).get(key, { timeoutMs })) !== null

async function restart(
  cluster: LoopbackCluster,
  name: string,
  options: Partial<NodeOptions>,
): Promise<void> {
  await cluster.stop(name)
  await cluster.start(name, options)
}

async function replaceDisk(cluster: LoopbackCluster, name: string): Promise<void> {
  await cluster.stop(name)
  await rm(cluster.dataDir(name), { recursive: true })
  await cluster.start(name, upgraded)
  await untilAllVote(cluster)
}

const untilAllVote = (cluster: LoopbackCluster, partition = partitionName): Promise<unknown> =>
  until(() => {
    const nodes = cluster.names.map((name) => cluster.node(name))
    const ids = nodes.map((node) => node.status().replica).sort()
    return nodes.every((node) => {
      const { incoming = [], outgoing = [] } =
        node.partition(partition)?.status().configuration ?? {}
      return [...incoming, ...outgoing].sort().join() === ids.join()
    })
  })

const untilAdopted = (cluster: LoopbackCluster): Promise<unknown> =>
  until(() => cluster.names.every((name) => cluster.node(name).usesGate('shop-1')))

const reasonsOf = async (node: Node): Promise<string[]> =>
  (await node.why.reasons()).map(({ code }) => code)

test('upgraded nodes run beside old ones and can go back, until finalize creates _control', async (t) => {
  const cluster = await oldCluster(t)
  await restart(cluster, 'n1', upgraded)
  await restart(cluster, 'n2', upgraded)
  await put(cluster, 'n1', 'mixed')
  const n1 = cluster.node('n1')
  t.false(n1.hasControl)
  t.true((await reasonsOf(n1)).includes('adoption-pending'))
  t.like(await n1.cluster.upgrade(), { isDone: false, next: 'n3' })
  const early = { code: 'ERR_GATE_CLOSED', message: /^n3 runs an older version/ }
  await t.throwsAsync(n1.cluster.finalizeUpgrade(), early)
  await t.throwsAsync(n1.cluster.drainNode({ node: 'n2' }), { message: /upgrade finalize/ })
  await restart(cluster, 'n2', {})
  await restart(cluster, 'n2', upgraded)
  await cluster.stop('n3')
  await t.throwsAsync(n1.cluster.finalizeUpgrade(), { message: /^n3 does not answer/ })
  await cluster.start('n3', upgraded)

  const handle = cluster.partition('n1')
  t.true((await n1.cluster.finalizeUpgrade()).gates.includes('shop-1'))
  await untilAdopted(cluster)
  t.is(cluster.partition('n1'), handle)
  t.false((await reasonsOf(n1)).includes('adoption-pending'))
  t.deepEqual(await n1.cluster.finalizeUpgrade(), { gates: [] })
  t.like(await n1.cluster.partitions(), [{ partition: partitionName, machine: 'key-value' }])
  t.like(await n1.cluster.nodes(), [{ replica: 1 }, { replica: 2 }, { replica: 3 }])

  await cluster.stop('n2')
  await t.throwsAsync(cluster.start('n2'), { code: 'ERR_FORMAT_NEWER', message: /option machines/ })
  await cluster.start('n2', upgraded)
  await replaceDisk(cluster, 'n3')
  t.like(cluster.node('n3').status(), { replica: 4 })
  await until(() => cluster.partition('n3').status().appliedIndex >= handle.status().commitIndex)
  t.true((await has(cluster, 'n3', 'old')) && (await has(cluster, 'n3', 'mixed')))
})

test('_control begins with the current members, also when most founders were replaced', async (t) => {
  const cluster = await oldCluster(t)
  await restart(cluster, 'n1', upgraded)
  await replaceDisk(cluster, 'n2')
  await cluster.stop('n3')
  await rm(cluster.dataDir('n3'), { recursive: true })
  const invited = await cluster.open('n3', { ...upgraded, join: 'invitation' })
  await cluster.node('n1').cluster.addNode({ address: invited.status().listen })
  await untilAllVote(cluster)
  const nodes = cluster.names.map((name) => cluster.node(name))
  t.false(nodes.some((node) => node.hasControl))

  // Of finalizes at the same time, at most one chooses the voters.
  await Promise.allSettled(nodes.map((node) => node.cluster.finalizeUpgrade()))
  await untilAccepted(() => cluster.node('n2').cluster.finalizeUpgrade(), 'ERR_GATE_CLOSED')
  await untilAdopted(cluster)
  await untilAllVote(cluster, '_control')
  t.is((await cluster.node('n1').cluster.nodes()).length, 3)
  t.true(await has(cluster, 'n3', 'old'))
})

const steps: Readonly<Record<string, (cluster: LoopbackCluster) => boolean>> = {
  'a node is prepared': (cluster) =>
    readAnyNodeFile(cluster.dataDir('n2'))?.belonging?.gates.length !== 0,
  'only the coordinator has the record': (cluster) => cluster.node('n1').hasControl,
  '_control has a log and no entry': (cluster) =>
    existsSync(path.join(cluster.dataDir('n2'), '_control')),
}

for (const [step, isReached] of Object.entries(steps)) {
  test(`a cluster that stops when ${step} keeps its data, and adopts later`, async (t) => {
    const cluster = await oldCluster(t)
    for (const name of cluster.names) await restart(cluster, name, upgraded)
    const { cluster: administration } = cluster.node('n1')
    // On a busy machine a member may answer too late, which refuses the finalize.
    for (let isFinalizing = false; !isReached(cluster);) {
      if (!isFinalizing) {
        isFinalizing = true
        administration.finalizeUpgrade({ timeoutMs: 5_000 }).catch(() => (isFinalizing = false))
      }
      await pause(1)
    }
    await Promise.all(cluster.names.map((name) => cluster.stop(name)))

    await Promise.all(['n2', 'n3'].map((name) => cluster.start(name, upgraded)))
    await put(cluster, 'n2', 'between')
    await cluster.start('n1', upgraded)
    await untilAccepted(() => cluster.node('n3').cluster.finalizeUpgrade(), 'ERR_GATE_CLOSED')
    await untilAdopted(cluster)
    await untilAllVote(cluster, '_control')
    t.true((await has(cluster, 'n1', 'old')) && (await has(cluster, 'n1', 'between')))
    t.false(cluster.names.some((name) => existsSync(path.join(cluster.dataDir(name), 'trash'))))
  })
}

test('a new cluster has _control at once, and with rejoinWhenStale its nodes rejoin a forced one', async (t) => {
  const cluster = await LoopbackCluster.create()
  const options = { ...upgraded, rejoinWhenStale: true, clientListen: 'none' }
  await cluster.startAll(options)
  await untilAdopted(cluster)
  t.is(cluster.node('n1').status().clientListen, '')
  await put(cluster, await cluster.leaderOf(), 'kept')
  const { commitIndex } = (await cluster.leader()).status()
  await until(() => cluster.partition('n1').status().durableIndex >= commitIndex)
  for (const name of cluster.names) await cluster.stop(name)
  const forced = await forceNodeRecovery(cluster.dataDir('n1'))
  t.deepEqual(Object.keys(forced), [partitionName, '_control'])
  t.deepEqual(await forceNodeRecovery(cluster.dataDir('n1')), {})
  await cluster.start('n1', options)

  let stop: (mode: StopMode) => void = () => undefined
  const rejoins: string[] = []
  const running = runNode({
    dataDir: cluster.dataDir('n2'),
    stopped: new Promise((resolve) => (stop = resolve)),
    open: async () => {
      const node = await Node.open(cluster.options('n2', options))
      return { node, start: () => node.ready(), close: () => node.close() }
    },
    onRejoin: ({ code }) => rejoins.push(code),
  })
  t.teardown(async () => {
    stop('halt')
    await running
    await cluster.remove()
  })
  await until(() =>
    cluster
      .partition('n1')
      .status()
      .voters.includes(4 as never),
  )
  t.deepEqual(rejoins, ['ERR_EPOCH_MISMATCH'])
  t.true(await has(cluster, await cluster.leaderOf(), 'kept'))
})

test('adopt without machines is refused', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const refusal = { code: 'ERR_INVALID_ARGUMENT', message: /^adopt needs machines/ }
  await t.throwsAsync(cluster.open('n1', { adopt: true }), refusal)
})

test('with votersMax, more than five nodes keep their votes under _control', async (t) => {
  const cluster = await LoopbackCluster.create(['n1', 'n2', 'n3', 'n4', 'n5', 'n6'])
  t.teardown(() => cluster.remove())
  await cluster.startAll({ machines, votersMax: 7 })
  // Without the option, the successor of a founder would stay a learner.
  await cluster.stop('n6')
  await rm(cluster.dataDir('n6'), { recursive: true })
  await cluster.start('n6', { machines, votersMax: 7 })
  await untilAllVote(cluster)
  t.is(cluster.partition('n6').status().voters.length, 6)
})
