import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { defineMachine, KeyValueMachine, Node } from '../../src/index.js'
import type { Leadership, NodeOptions } from '../../src/index.js'
import { TestCluster, until } from '../../src/testing.js'
import { counter } from './fixtures/counter.js'

async function start(
  t: ExecutionContext,
  options: Partial<NodeOptions> & { names?: string[] } = {},
) {
  const cluster = await TestCluster.start({
    machines: { counter },
    requestTimeoutMs: 60_000,
    ...options,
  })
  t.teardown(() => cluster.remove())
  return cluster
}

const on = (cluster: TestCluster, name: string) => cluster.node(name).replicate('orders', counter)
const onAll = (cluster: TestCluster) =>
  Promise.all([on(cluster, 'n1'), on(cluster, 'n2'), on(cluster, 'n3')])

test('every node and a remote client see one state, also after snapshots and restarts', async (t) => {
  const cluster = await start(t)
  const [a, b, c] = await onAll(cluster)
  await using client = await Client.connect({ endpoints: cluster.endpoints })
  const remote = await client.machine('orders', counter)
  const value = { tags: new Set(['x']) }

  t.is(await a.commands.add(5, { idempotencyKey: 'first' }), 5)
  await t.throwsAsync(b.commands.addThenThrow(2), { code: 'ERR_REJECTED', message: 'afterwards' })
  await t.throwsAsync(c.commands.take(9, { idempotencyKey: 'no' }), { code: 'ERR_REJECTED' })
  const noted = b.commands.note({ key: 'k', value })
  value.tags.add('after the call')
  ;(await noted).clear()
  ;((await b.queries.note('k')) as typeof value).tags.clear()
  await b.queries.total()
  await cluster.node('n2').partition('orders')?.snapshot()
  const drawn = await remote.commands.draw('d')
  await remote.commands.add(10)
  for (const name of cluster.names) await cluster.stop(name)
  for (const name of cluster.names) await cluster.open(name)

  t.true(Math.abs(drawn.now - Date.now()) < 600_000)
  for (const { commands, queries } of [...(await onAll(cluster)), remote]) {
    t.is(await commands.add(5, { idempotencyKey: 'first' }), 5)
    await t.throwsAsync(commands.take(9, { idempotencyKey: 'no' }), { message: 'too much' })
    await t.throwsAsync(commands.add(6, { idempotencyKey: 'first' }), {
      code: 'ERR_IDEMPOTENCY_KEY_REUSED',
    })
    t.is(await queries.total(), 17)
    t.deepEqual(await queries.note('k'), { tags: new Set(['x']) })
    t.deepEqual(await queries.note('d'), drawn)
  }
  await t.throwsAsync(a.commands.add(1), { code: 'ERR_CLOSED' })
  await t.throwsAsync(a.queries.total(), { code: 'ERR_CLOSED' })
})

test('a node that holds no replica calls the others', async (t) => {
  const cluster = await start(t)
  await cluster.node('n1').replicate('orders', counter, { replicas: 1 })
  const handles = await onAll(cluster)

  for (const [at, { commands, queries }] of handles.entries()) {
    t.is(await commands.add(1), at + 1)
    t.is(await queries.total(), at + 1)
  }
  t.is(cluster.names.filter((name) => cluster.node(name).partition('orders')).length, 1)
})

test('whileLeader follows the leadership, and its term fences commands', async (t) => {
  const cluster = await start(t)
  const handles = await onAll(cluster)
  const runs: (Leadership & { name: string })[] = []
  for (const [at, name] of cluster.names.entries()) {
    handles[at]?.whileLeader((leadership) => runs.push({ ...leadership, name }))
  }
  const first = await until(() => runs.find(({ signal }) => !signal.aborted))
  const to = cluster.names.find((name) => name !== first.name) ?? ''

  await cluster.node(to).cluster.transferLeadership({ partition: 'orders', to })
  const second = await until(() => runs.find(({ name, signal }) => name === to && !signal.aborted))

  await until(() => first.signal.aborted)
  t.true(second.term > first.term)
  await t.throwsAsync(first.confirm(), { code: 'ERR_NOT_LEADER' })
  await t.throwsAsync(handles[0].commands.add(1, { fence: first.term }), { code: 'ERR_FENCED' })
  t.is(await handles[0].queries.total(), 0)
  const closed = cluster.stop(to)
  t.true(second.signal.aborted)
  await closed
})

test('a transfer that waits for a new leader is not reported as a problem', async (t) => {
  const cluster = await start(t)
  await onAll(cluster)

  // Each is asked for by a follower, right after the election of the leader before it.
  for (const to of cluster.names) {
    await cluster.node(to).cluster.transferLeadership({ partition: 'orders', to })
  }

  t.false(cluster.problems.some(({ code }) => code === 'ERR_TRANSFER_TOO_SOON'))
})

test('a job that throws is reported and restarted until it is stopped', async (t) => {
  const cluster = await start(t, { names: ['n1'] })
  const orders = await on(cluster, 'n1')
  const signals: AbortSignal[] = []
  const job = orders.whileLeader(async ({ signal, term, confirm }) => {
    await confirm()
    await orders.commands.add(1, { fence: term })
    if (signals.push(signal) === 1) throw new Error('mail server down')
  })

  await until(() => signals.length === 2)
  t.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, false],
  )
  await job.stop()

  t.true(signals[1]?.aborted)
  t.deepEqual(
    cluster.problems.map(({ code }) => code),
    ['ERR_JOB_FAILED'],
  )
})

test('mistakes are named, and none stops the partition', async (t) => {
  const careless = defineMachine({
    initial: (): { when: unknown } => ({ when: null }),
    commands: {
      spoil: (state) => void (state.when = /now/),
      repair: (state) => void (state.when = null),
      huge: () => Buffer.alloc(5_000_000),
    },
  })
  const machines = { counter, careless, store: () => new KeyValueMachine() }
  const cluster = await start(t, { names: ['n1'], machines })
  const node = cluster.node('n1')
  await node.cluster.createPartition({ partition: 'keys', machine: 'store' })
  const { commands } = await node.replicate('careless', careless)
  const partition = await node.whenOpen('careless')
  const client = await Client.connect({ endpoints: cluster.endpoints })

  await t.throwsAsync(node.replicate('keys', counter), { code: 'ERR_MACHINE_MISMATCH' })
  await t.throwsAsync(client.machine('keys', counter), { code: 'ERR_MACHINE_MISMATCH' })
  await t.throwsAsync(node.replicate('a', defineMachine({ initial: () => ({}), commands: {} })), {
    message: /registered/,
  })
  await t.throwsAsync(client.propose('careless', 'raw'), { code: 'ERR_COMMAND_INVALID' })
  await t.throwsAsync(commands.huge(), { code: 'ERR_RESULT_GONE', message: /huge was applied/ })
  await commands.spoil()
  await t.throwsAsync(partition.snapshot(), { message: /state\.when is an instance of RegExp/ })
  await commands.repair()
  await t.notThrowsAsync(partition.snapshot())
  await client.close()
  await cluster.stop('n1')

  t.deepEqual(
    cluster.problems.map(({ code }) => code),
    ['ERR_INVALID_RETURN_VALUE'],
  )
})

test('replicate refuses an initial state that cannot be encoded, and creates nothing', async (t) => {
  const broken = defineMachine({ initial: () => ({ pattern: /a/ }), commands: {} })
  const node = (await start(t, { names: ['n1'], machines: { counter, broken } })).node('n1')

  await t.throwsAsync(node.replicate('orders', broken), {
    code: 'ERR_INVALID_ARGUMENT',
    message: /state\.pattern is an instance of RegExp/,
  })
  t.is(await (await node.replicate('orders', counter)).commands.add(1), 1)
})

test('replicate waits for a quorum, until its deadline or the end of the node', async (t) => {
  const cluster = await start(t)
  for (const name of ['n2', 'n3']) await cluster.stop(name)
  const node = cluster.node('n1')

  const waiting = t.throwsAsync(node.replicate('orders', counter), { code: 'ERR_CLOSED' })
  await t.throwsAsync(node.replicate('orders', counter, { timeoutMs: 50 }), { code: 'ERR_TIMEOUT' })
  await cluster.stop('n1')
  await waiting
})

test('a node in its own thread has the same calls', async (t) => {
  const cluster = await start(t, { names: ['n1'] })
  await cluster.stop('n1')
  const { machines: _machines, ...options } = cluster.options('n1')
  const thread = path.join(import.meta.dirname, 'fixtures/counter.js')
  const node = await Node.open({ ...options, thread } as Parameters<typeof Node.open>[0] & {
    thread: string
  })
  t.teardown(() => node.close())
  const orders = await node.replicate('orders', counter)
  const { signal, term, confirm } = await new Promise<Leadership>((resolve) =>
    orders.whileLeader(resolve),
  )

  await confirm()
  t.is(await orders.commands.add(5, { fence: term }), 5)
  await t.throwsAsync(orders.commands.take(6), { code: 'ERR_REJECTED' })
  t.is(await orders.queries.total(), 5)
  await node.close()
  t.true(signal.aborted)
})

test('a raw machine is closed once, after its last apply', async (t) => {
  const events: string[] = []
  const machine = {
    async apply(batch: readonly unknown[]) {
      events.push('apply')
      await until(() => events.includes('closing'))
      await new Promise((resolve) => setTimeout(resolve, 200))
      events.push('applied')
      return batch.map(() => null)
    },
    close: () => events.push('close'),
  }
  const cluster = await start(t, { names: ['n1'], machines: { slow: () => machine } })
  const partition = await cluster.node('n1').whenOpen('default')
  const proposed = partition.propose('a', { forward: true })
  await Promise.race([proposed, until(() => events.length > 0)])

  events.push('closing')
  await Promise.all([cluster.stop('n1'), proposed.catch(() => undefined)])
  machine.close()

  t.deepEqual(events, ['apply', 'closing', 'applied', 'close'])
})
