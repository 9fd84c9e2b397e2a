/** What a program and an operator see of a partition in each state (docs/explanation/liveness.md). */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine, Partition } from '../../src/index.js'
import type { Node, NodeOptions } from '../../src/index.js'
import { rankReasons } from '../../src/telemetry/ranking.js'
import { until } from '../../src/testing.js'
import { Crowd, quickSleep } from '../cluster/crowd.js'
import { loneDataDir, openLone } from '../cluster/lone-node.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machines = { store: () => new KeyValueMachine() }
const stateMachine = machines.store

const codesOf = async (node: Node): Promise<string[]> => {
  // A report is kept for the rest of its turn.
  await pause(1)
  return (await node.why.reasons()).map(({ code }) => code)
}

const isReady = async (node: Node): Promise<boolean> => {
  await pause(1)
  return (await node.health.report()).status !== 'unhealthy'
}

const countKeys = (partition: Partition<KeyValueMachine>) =>
  partition.read((machine) => machine.keyCount, { forward: true })

/** The store `p` was created, and the node was closed. */
async function createAndClose(t: ExecutionContext) {
  const { node, disk } = await openLone(t, { machines })
  await node.ready()
  await node.cluster.createPartition({ partition: 'p', machine: 'store' })
  await node.keyValue('p').put('key', 'value')
  await node.close()
  return disk
}

test('a failed first open is reported as a stopped partition, and is retried', async (t) => {
  const disk = await createAndClose(t)
  disk.failingPrefix = `${loneDataDir}/p/`

  const { node, problems } = await openLone(t, { machines })

  await t.throwsAsync(node.ready(), { code: 'ERR_IO' })
  await pause(10_000)
  const [cause] = rankReasons((await node.why.reasons()).map((each) => ({ ...each, toldBy: 'n1' })))
  t.like(cause, { cause: { code: 'partition-stopped', subject: 'p' } })
  for (const { help } of await node.why.reasons()) t.regex(help, /reopens the replica/)
  t.is(problems.length, 1)
  disk.failingPrefix = null
  await until(async () => (await codesOf(node)).join() === 'replica-reopened')
  await t.notThrowsAsync(node.ready())
  t.is(String((await node.keyValue('p').get('key'))?.value), 'value')
})

test('a factory that throws for a partition of the cluster is called again', async (t) => {
  await createAndClose(t)
  let callCount = 0
  const store = (context: { partition: string }): KeyValueMachine => {
    if (context.partition === 'p' && ++callCount < 4) throw new Error('not yet')
    return new KeyValueMachine()
  }

  const { node } = await openLone(t, { machines: { store } })

  await t.throwsAsync(node.ready(), { code: 'ERR_IO', message: 'partition p: not yet' })
  t.is(await countKeys(await node.whenOpen<KeyValueMachine>('p')), 1)
})

test('a failed openPartition rejects with what was thrown, and leaves nothing behind', async (t) => {
  const { node, problems } = await openLone(t)
  const thrown = new Error('no machine')

  await t.throwsAsync(node.openPartition('p', { stateMachine: () => Promise.reject(thrown) }), {
    is: thrown,
  })

  await pause(10_000)
  t.deepEqual([node.status().partitions, problems, await codesOf(node)], [[], [], []])
  t.is(await countKeys(await node.openPartition('p', { stateMachine })), 0)
})

/** One failed sync has ended the replica of the returned handle. */
async function endHandle(t: ExecutionContext, options: Partial<NodeOptions> = {}) {
  const { node, failOnce } = await openLone(t, options)
  if (options.machines === undefined) await node.openPartition('default', { stateMachine })
  const handle = await node.whenOpen<KeyValueMachine>('default')
  const store = node.keyValue('default')
  await store.put('a', '1')
  await failOnce(() => store.put('b', '2'))
  await until(() => isReady(node))
  return { node, handle, store }
}

const remedies: Record<string, (parts: Awaited<ReturnType<typeof endHandle>>) => unknown> = {
  whenOpen: ({ node }) => node.whenOpen('default'),
  'node.partition': ({ node }) => node.partition('default'),
  'a write through keyValue': ({ store }) => store.put('c', '3'),
  'a read through keyValue': ({ store }) => store.get('a'),
}

for (const [name, remedy] of Object.entries(remedies)) {
  test(`a call on an ended handle makes the node unready until ${name}`, async (t) => {
    const parts = await endHandle(t, name === 'whenOpen' ? { machines } : {})
    const { node, handle } = parts
    t.is(handle.status().role, 'stopped')
    t.true(await isReady(node))

    await t.throwsAsync(countKeys(handle), { code: 'ERR_LOG_POISONED' })

    await pause(120_000)
    t.false(await isReady(node))
    t.deepEqual(await codesOf(node), ['handle-ended'])
    await remedy(parts)
    t.true(await isReady(node))
    // That does no harm in a program that has the new handle.
    handle.readLocal(() => null)
    t.is(await isReady(node), !name.includes('keyValue'))
  })
}

test('a program that fetches its handle for each call is ready again without a further call', async (t) => {
  const { node, disk } = await openLone(t)
  const handle = await node.openPartition('default', { stateMachine })
  await node.keyValue('default').put('a', '1')
  disk.failing = 'syncs'
  const written = Promise.allSettled([node.keyValue('default').put('b', '2')])
  await until(() => handle.status().role === 'stopped')
  disk.failing = 'nothing'

  t.is(node.partition('default'), handle)
  t.true(handle instanceof Partition)
  await t.throwsAsync(countKeys(handle))

  await written
  await pause(2_000)
  t.true(await isReady(node))
})

test('a handle that sleep or closePartition has ended leaves the node ready', async (t) => {
  const { node } = await openLone(t, { machines, ...quickSleep })
  await node.ready()
  await node.cluster.createPartition({ partition: 'p', machine: 'store' })
  const slept = await node.whenOpen<KeyValueMachine>('p')
  const closed = await node.openPartition('own', { stateMachine })
  await node.closePartition('own')
  await node.openPartition('own', { stateMachine })
  await until(() => node.status().sleepingCount === 1, { timeoutMs: 60_000 })

  for (const handle of [slept, closed])
    await t.throwsAsync(countKeys(handle), { code: 'ERR_CLOSED' })

  t.true(await isReady(node))
})

test('a replica that cannot be reopened stays in the status, with one reason', async (t) => {
  const { node, failOnce } = await openLone(t)
  const machine = new KeyValueMachine()
  await node.openPartition('default', { stateMachine: () => machine })
  const store = node.keyValue('default')
  await store.put('a', '1')

  await failOnce(() => store.put('b', '2', { timeoutMs: 2_000 }))

  t.like(node.status().partitions, [{ partition: 'default', role: 'stopped' }])
  t.deepEqual(await codesOf(node), ['partition-stopped'])
  t.regex((await node.why.reasons())[0]!.sentence, /returned the same machine again/)
})

test('the status names what keeps a partition awake', async (t) => {
  const { node } = await openLone(t, { machines, ...quickSleep, sleepAfterMs: 5_000 })
  await node.ready()
  await node.cluster.createPartition({ partition: 'p', machine: 'store' })
  const keptAwakeBy = (name: string) =>
    node.status().partitions.find(({ partition }) => partition === name)?.keptAwakeBy
  const store = node.keyValue('p')
  await store.put('key', 'value')
  await pause(1_000)
  t.is(keptAwakeBy('p'), 'a call within sleepAfterMs')
  t.regex(keptAwakeBy('default')!, /^not being a tenant/)

  const ending = new AbortController()
  const changes = (await node.whenOpen('p')).subscribe({ signal: ending.signal })
  const subscribed = Promise.allSettled([changes.next().then(() => changes.next())])
  await pause(30_000)
  t.is(keptAwakeBy('p'), 'a subscription')
  ending.abort()
  await subscribed
  await changes.return()

  await until(() => node.status().sleepingCount === 1, { timeoutMs: 60_000 })
})

test('a node follows the newest state of _control when several share a write of node.json', async (t) => {
  const crowd = await Crowd.start(t, { machines })
  const client = await crowd.connect(t, ['n1'])
  const { cluster } = client
  for (const partition of ['_control', 'default']) await crowd.lead(partition, 'n1')
  await cluster.createPartition({ partition: 'p', machine: 'store' })
  await pause(2_000)
  const { disk } = currentWorld()!.machine('n2')

  disk.extraSyncMs = 300
  await cluster.setRole({ name: 'DNS:a.example', role: 'client' })
  await cluster.setRole({ name: 'DNS:b.example', role: 'client' })
  // An entry that changes nothing.
  await cluster.markTenant({ partition: 'p' })
  await cluster.deletePartition({ partition: 'p' })
  await pause(5_000)
  disk.extraSyncMs = 0

  await pause(2_000)
  t.is(crowd.status('n2', 'p'), undefined)
})
