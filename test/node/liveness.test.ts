/** docs/explanation/liveness.md. The simulation's liveness phase combines these faults. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { Registry } from 'prom-client'

import { defineMachine, KeyValueMachine, memory, reopenable } from '../../src/index.js'
import type { StateMachine } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { openLone } from '../cluster/lone-node.js'
import { countRows, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const three = ['n1', 'n2', 'n3'] as const
const machineOf = (name: string) => currentWorld()!.machine(name)

async function found(t: ExecutionContext): Promise<VirtualNodes> {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(three)
  await pause(2_000)
  return nodes
}

const put = (nodes: VirtualNodes, names: readonly string[], timeoutMs: number) =>
  nodes.ask(names, (client) => client.keyValue('default').put('key', 'value', { timeoutMs }))

for (const [turnMs, extraSyncMs] of [
  [90, 0],
  [300, 0],
  [0, 500],
  [300, 500],
] as const) {
  test(`nodes with turns of ${turnMs} ms and syncs of ${extraSyncMs} ms replace a dead leader`, async (t) => {
    const nodes = await found(t)
    const leader = await nodes.leader()
    const others = three.filter((name) => name !== leader)
    for (const name of others) {
      machineOf(name).turnMs = turnMs
      machineOf(name).disk.extraSyncMs = extraSyncMs
    }
    await put(nodes, [leader], 20_000)

    await nodes.kill(leader, 'SIGKILL')

    await t.notThrowsAsync(put(nodes, others, 20_000))
  })
}

test('a disk that fails again and again does not keep taking the leadership', async (t) => {
  const nodes = await found(t)
  const flapping = await nodes.leader()
  const others = three.filter((name) => name !== flapping)
  const { disk } = machineOf(flapping)
  const leaders = new Set<string>()

  for (let round = 0; round < 8; round++) {
    disk.failing = 'syncs'
    const written = put(nodes, others, 10_000)
    await pause(20)
    disk.failing = 'nothing'
    await written
    await pause(1_000)
    leaders.add(await nodes.leader())
  }

  t.is(leaders.size, 1)
  t.false(leaders.has(flapping))
})

test('clustor start serves the other partitions while one cannot be opened', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(['n1'])
  const endpoint = nodes.endpoint('n1')
  await nodes.ask(['n1'], writeRows)
  const rowCount = await nodes.ask(['n1'], countRows)
  t.like(await clustor(['partitions', 'create', 'other', '--machine=key-value', '-e', endpoint]), {
    code: 0,
  })
  await nodes.kill('n1', 'SIGTERM')
  const { disk } = machineOf('n1')
  const putOther = () => nodes.ask(['n1'], (client) => client.keyValue('other').put('key', 'value'))

  disk.failingPrefix = `${nodes.dataDir('n1')}/other`
  await nodes.start('n1', ['n1'])

  t.is(await nodes.ask(['n1'], countRows), rowCount)
  t.regex((await clustor(['why', '-e', endpoint])).stdout, /EIO.*other/)
  disk.failingPrefix = null
  await pause(5_000)
  await t.notThrowsAsync(putOther())
})

const counter = defineMachine({
  storage: memory(),
  initial: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
})

test('a subscription leaves a replica whose disk fails, and reports that if it has no other', async (t) => {
  const nodes = await found(t)
  const leader = await nodes.leader()
  const faulty = three.find((name) => name !== leader)!
  const lastIndexFrom = (names: readonly string[], to: number) =>
    nodes.ask(names, async (client) => {
      let last = 0
      for await (const { index } of client.subscribe('default', { to })) last = index
      return last
    })
  const { version } = await put(nodes, [leader], 5_000)
  const moving = lastIndexFrom([faulty, leader], version + 50)
  const staying = t.throwsAsync(lastIndexFrom([faulty], version + 50))
  await pause(500)

  Object.assign(machineOf(faulty).disk, { errno: 'EROFS', failing: 'changes' })
  for (let count = 0; count < 50; count++) await put(nodes, [leader], 5_000)

  t.true((await moving) > version)
  t.like(await staying, { effect: 'fault' })
})

test('the handles of a lone node work again after a failed sync, which is reported', async (t) => {
  const registry = new Registry()
  const machines = { store: () => new KeyValueMachine(), counter }
  const { node, problems, failOnce } = await openLone(t, { machines, registry })
  const { commands } = await node.replicate('counter', counter)
  const store = node.keyValue('default')
  await store.put('first', 'kept')
  await commands.add()

  await failOnce(() => store.put('second', 'unknown'))
  await failOnce(() => commands.add(undefined, { idempotencyKey: 'second' }))

  t.is(String((await store.get('first'))?.value), 'kept')
  t.is(await commands.add(undefined, { idempotencyKey: 'second' }), 2)
  t.is(await commands.add(), 3)
  const stopped = problems.filter(({ code }) => code === 'ERR_LOG_POISONED')
  t.like(
    stopped
      .map(({ fields }) => fields['partition'])
      .sort()
      .slice(-2),
    ['counter', 'default'],
  )
  t.regex(
    (await node.why.reasons('replica-reopened'))[0]!.sentence,
    /has reopened .* after a failure/,
  )
  t.regex(
    await registry.metrics(),
    /clustor_replica_failures_total\{reason="ERR_LOG_POISONED"\} [1-9]/,
  )
  await pause(61_000)
  t.deepEqual(await node.why.reasons('replica-reopened'), [])
})

test('a disk that keeps failing is tried every five seconds, and why says so', async (t) => {
  const registry = new Registry()
  const machines = { store: () => new KeyValueMachine() }
  const { node, disk } = await openLone(t, { machines, registry })
  const store = node.keyValue('default')
  await store.put('first', 'kept')

  disk.failingPrefix = '/machines/lone/data/default'
  await t.throwsAsync(store.put('second', 'unknown'))
  await pause(55_000)

  t.regex((await node.why.reasons('partition-stopped'))[0]!.help, /needs no restart/)
  const [, count] = /failures_total\{reason="ERR_IO"\} (\d+)/.exec(await registry.metrics()) ?? []
  t.true(Number(count) > 10 && Number(count) < 20, count)
  disk.failingPrefix = null
  await pause(5_500)
  t.is(String((await store.get('first'))?.value), 'kept')
})

test('replicate does not depend on a partition that cannot be opened', async (t) => {
  const { node, disk } = await openLone(t, { machines: { counter } })
  await node.replicate('healthy', counter)
  disk.failingPrefix = '/machines/lone/data/broken'

  await t.throwsAsync(node.replicate('broken', counter, { timeoutMs: 2_000 }))

  t.is(await (await node.replicate('healthy', counter)).commands.add(), 1)
  t.is(await (await node.replicate('new', counter)).commands.add(), 1)
  await t.throwsAsync(node.ready(), { code: 'ERR_IO', message: /broken/ })
  disk.failingPrefix = null
  await pause(5_500)
  t.is(await (await node.replicate('broken', counter)).commands.add(), 1)
})

class Tally implements StateMachine {
  count = 0

  apply(batch: readonly unknown[]): number[] {
    return batch.map(() => ++this.count)
  }
}

class ReopenableTally extends Tally {
  readonly [reopenable] = true
}

class OwnStore extends KeyValueMachine {}

const shared = new ReopenableTally()

/** Each opens a partition, and fails a sync after one entry. */
async function stopOwnMachine(t: ExecutionContext, stateMachine: () => StateMachine) {
  const opened = await openLone(t)
  const partition = await opened.node.openPartition('own', { stateMachine })
  await until(() => partition.status().role === 'leader')
  const write = () => partition.openSession()
  if (partition.status().machine === null) await partition.propose('entry')
  await opened.failOnce(write)
  await pause(10_000)
  return { ...opened, partition }
}

for (const Machine of [Tally, OwnStore]) {
  test(`the program's own ${Machine.name} stays stopped after a failed sync`, async (t) => {
    const { node, partition } = await stopOwnMachine(t, () => new Machine())

    t.is(node.partition('own'), partition)
    t.is(partition.status().role, 'stopped')
  })
}

test("the program's own machine is reopened if it asks for that", async (t) => {
  const { node } = await stopOwnMachine(t, () => new ReopenableTally())

  const reopened = await node.whenOpen('own')

  t.like(await reopened.propose('entry'), { result: 2 })
})

test('a machine that its factory returns again does not apply the log twice', async (t) => {
  const { node, problems } = await stopOwnMachine(t, () => shared)

  t.is(shared.count, 1)
  t.is(node.partition('own'), undefined)
  t.regex(problems.at(-1)!.message, /returned the same machine again/)
})
