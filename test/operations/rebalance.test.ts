import { setTimeout as sleep } from 'node:timers/promises'
import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'

import type { Client, RebalanceReport } from '../../src/client.js'
import { defineMachine } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { machines } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'

const founders = ['n1', 'n2', 'n3'] as const
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `p${at}`)

/** Three nodes with `default` and so many partitions of three replicas. */
async function crowded(t: ExecutionContext, count: number, more: Partial<NodeOptions> = {}) {
  const cluster = await OperatedCluster.found(t, [...founders], more)
  for (const partition of namesOf(count))
    await cluster.node('n1').cluster.createPartition({ partition, machine: 'key-value' })
  return cluster
}

async function join(cluster: OperatedCluster, name: string, more: Partial<NodeOptions> = {}) {
  await cluster.run(name, { join: 'n1' }, more)
  await cluster.untilVoters('default', cluster.running.length)
}

/** The numbers of replicas and of leaderships that the nodes really have, sorted. */
function loadsOf(cluster: OperatedCluster): { replicas: number[]; leaders: number[] } {
  const held = cluster.running.map((name) => cluster.node(name).status().partitions)
  const sorted = (counts: number[]): number[] => counts.sort((a, b) => a - b)
  return {
    replicas: sorted(held.map((all) => all.length)),
    leaders: sorted(held.map((all) => all.filter(({ role }) => role === 'leader').length)),
  }
}

const movesOf = ({ steps }: RebalanceReport): RebalanceReport['steps'] =>
  steps.filter(({ kind }) => kind === 'move')

/** Writes to each partition in turn until told to stop. @returns how many keys each has got. */
async function write(client: Client, partitions: readonly string[], signal: AbortSignal) {
  let rounds = 0
  for (; !signal.aborted; rounds++) {
    await Promise.all(partitions.map((name) => client.keyValue(name).put(`k${rounds}`, 'v')))
    await sleep(200)
  }
  return rounds
}

/** @returns the fewest voters that a leader had, and the most partitions that had a learner or a fourth voter at once. */
async function watchVoters(cluster: OperatedCluster, signal: AbortSignal) {
  const seen = { votersMin: Infinity, movingMax: 0 }
  while (!signal.aborted) {
    const led = cluster.running
      .flatMap((name) => cluster.node(name).status().partitions)
      .filter(({ partition, role }) => role === 'leader' && partition !== 'default')
      .map(({ configuration }) => configuration)
    const moving = led.filter(({ incoming, learners }) => incoming.length + learners.length > 3)
    seen.votersMin = Math.min(seen.votersMin, ...led.map(({ incoming }) => incoming.length))
    seen.movingMax = Math.max(seen.movingMax, moving.length)
    await sleep(40)
  }
  return seen
}

test('three nodes grow to five and shrink again under load, and end evenly loaded', async (t) => {
  const cluster = await crowded(t, 9)
  const operations = cluster.node('n1').cluster
  await join(cluster, 'n4')
  await join(cluster, 'n5')
  const note = await cluster.untilReason('n4', 'node-underused')
  const plan = await operations.previewRebalance()
  t.deepEqual(loadsOf(cluster).replicas, [1, 1, 10, 10, 10])

  const stop = new AbortController()
  const written = cluster.ask(founders, (client) => write(client, namesOf(9), stop.signal))
  const watched = watchVoters(cluster, stop.signal)
  const report = await operations.rebalance()
  stop.abort()

  t.regex(note, /^n4 holds 0 of the placed partitions, while n\d holds 9\.$/)
  t.deepEqual([movesOf(plan).length, movesOf(report).length], [10, 10])
  t.deepEqual(await watched, { votersMin: 3, movingMax: 3 })
  await until(() => loadsOf(cluster).replicas.join() === '6,6,6,7,7')
  t.deepEqual(loadsOf(cluster).leaders, [2, 2, 2, 2, 2])
  t.deepEqual(await cluster.node('n4').why.reasons('node-underused'), [])
  t.deepEqual((await cluster.node('n5').cluster.rebalance()).steps, [])

  for (const node of ['n5', 'n4']) {
    await operations.removeNode({ node })
    await cluster.stop(node)
  }
  await operations.rebalance()

  t.deepEqual(loadsOf(cluster), { replicas: [10, 10, 10], leaders: [3, 3, 4] })
  for (const name of namesOf(9)) t.is(await cluster.count(name), await written)
})

test('a burst of creations is spread evenly', async (t) => {
  const cluster = await crowded(t, 1)
  await join(cluster, 'n4')
  await join(cluster, 'n5')
  await sleep(3_000)
  const operations = cluster.node('n1').cluster

  await Promise.all(
    namesOf(5)
      .slice(1)
      .map((partition) => operations.createPartition({ partition, machine: 'key-value' })),
  )

  t.deepEqual(movesOf(await operations.previewRebalance()), [])
})

test('another node continues an interrupted run, and overlapping runs repeat no move', async (t) => {
  const cluster = await crowded(t, 8)
  await join(cluster, 'n4')
  const epochs = async (): Promise<number> =>
    (await cluster.node('n2').cluster.partitions())
      .filter(({ partition }) => partition !== 'default')
      .reduce((sum, { routingEpoch }) => sum + routingEpoch - 1, 0)

  const first = t.throwsAsync(cluster.node('n1').cluster.rebalance(), { code: 'ERR_CLOSED' })
  await until(async () => (await epochs()) > 0)
  await cluster.stop('n1')
  await first
  await cluster.run('n1')
  await cluster.untilVoters('default', 4)
  await t.throwsAsync(cluster.node('n2').cluster.rebalance({ timeoutMs: 0 }), {
    code: 'ERR_TIMEOUT',
    message: /repeat the request/,
  })
  await Promise.all(['n2', 'n3'].map((name) => cluster.node(name).cluster.rebalance()))

  await until(() => loadsOf(cluster).replicas.join() === '7,7,7,7')
  t.is(await epochs(), 6)
  t.deepEqual(loadsOf(cluster).leaders, [2, 2, 2, 3])
})

test('frozen and degraded partitions stay, and no node gets a machine that it cannot run', async (t) => {
  const counter = (version: number) =>
    defineMachine({ version, initial: () => ({ count: 0 }), commands: {}, queries: {} })
  const second = counter(2)
  const cluster = await crowded(t, 1, { machines: { ...machines, counter: second } })
  const operations = cluster.node('n1').cluster
  for (const name of ['c0', 'c1']) await cluster.node('n1').replicate(name, second)
  await operations.freezePartition({ partition: 'p0' })
  await join(cluster, 'n4', { machines: { ...machines, counter: counter(1) } })

  const report = await operations.rebalance()

  t.deepEqual(movesOf(report), [])
  t.deepEqual(report.skipped, [{ partition: 'p0', why: 'is frozen' }])

  await operations.thawPartition({ partition: 'p0' })
  await operations.drainNode({ node: 'n4' })
  t.deepEqual(movesOf(await operations.previewRebalance()), [])
  await operations.resumeNode({ node: 'n4' })
  t.like(movesOf(await operations.previewRebalance()), [{ partition: 'p0', to: 'n4' }])
  await cluster.stop('n3')

  const degraded = await operations.rebalance()

  t.deepEqual(movesOf(degraded), [])
  t.like(degraded.skipped, [{ why: 'has a replica on n3, which does not answer' }])
  await t.throwsAsync(operations.rebalance({ dryRun: true } as object), {
    code: 'ERR_INVALID_ARGUMENT',
  })
})

test('with rebalanceAfterMs the cluster balances itself, but not while a node is down', async (t) => {
  const cluster = await crowded(t, 4, { rebalanceAfterMs: 5_000 })
  await cluster
    .node('n1')
    .cluster.createPartition({ partition: 'solo', machine: 'key-value', replicas: 1 })
  await join(cluster, 'n4')
  await join(cluster, 'n5')
  await cluster.stop('n5')
  const before = loadsOf(cluster).replicas

  await sleep(12_000)
  t.deepEqual(loadsOf(cluster).replicas, before)
  t.not(movesOf(await cluster.node('n1').cluster.previewRebalance()).length, 0)
  await cluster.run('n5')

  const even = JSON.stringify({ replicas: [3, 3, 4, 4, 4], leaders: [1, 1, 1, 1, 2] })
  await until(() => JSON.stringify(loadsOf(cluster)) === even, { timeoutMs: 60_000 })
})

test('clustor rebalance prints its plan with --dry-run, and then what it has done', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(founders)
  const run = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await nodes.command(words, founders)
    t.is(code, 0, stderr)
    return stdout
  }
  for (const name of namesOf(3)) await run('partitions', 'create', name)
  await run('partitions', 'freeze', 'p2')
  await nodes.start('n4', nodes.listenOf('n1'))
  await nodes.untilVoters('n4', 4)

  const plan = await run('rebalance', '--dry-run')
  const done = await run('rebalance')

  t.regex(plan, /^move a replica of p[01] from n[123] to n4$/m)
  t.regex(plan, /^skipped p2: it is frozen\nthe plan has 2 moves and \d transfers?; nothing was/m)
  t.regex(done, /^ n4 +1 -> 3 +0 -> 1 *$/m)
  t.regex(done, /^rebalanced with 2 moves and /m)
  t.regex(await run('rebalance'), /there is nothing to move/)
  t.like(JSON.parse(await run('rebalance', '--dry-run', '--json')), { steps: { length: 0 } })
})
