/** docs/explanation/sleep.md, "Eviction": which tenants a node closes, and that calls succeed meanwhile. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import { three } from '../cluster/crowd.js'
import { openLone } from '../cluster/lone-node.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { CrowdedTenants } from './fixtures/crowded-tenants.js'

const neverIdle = { sleepAfterMs: 3_600_000 }

test('a report reads all tenants, and the recently used ones stay open', async (t) => {
  const tenants = await CrowdedTenants.start(t, neverIdle)
  await pause(60_000)

  t.deepEqual(await tenants.rowCounts(), new Set([1]))

  for (const node of three) {
    const open = tenants.openOn(node)
    t.true(tenants.names.slice(-3).every((name) => open.includes(name)))
    t.false(open.includes('t0'))
  }
  t.deepEqual(tenants.crowd.problems, [])
})

test('each node gets calls for all tenants at once, in another order', async (t) => {
  const tenants = await CrowdedTenants.start(t, neverIdle)
  const { names } = tenants
  const timeoutMs = 30_000

  await Promise.all(
    three.flatMap((node, at) =>
      [...names.slice(6 * at), ...names.slice(0, 6 * at)].map((name) =>
        tenants.call(name, ({ commands }) => commands.add('', { timeoutMs }), { node, timeoutMs }),
      ),
    ),
  )

  t.deepEqual(await tenants.rowCounts(), new Set([4]))
  t.deepEqual(tenants.shortages, [])
})

test('a tenant that a caller on another node needs is not evicted', async (t) => {
  const tenants = await CrowdedTenants.start(t, neverIdle)
  const { crowd } = tenants
  await pause(60_000)
  const replicas = () => ['t0', 't1'].flatMap((name) => three.map((on) => crowd.status(on, name)))
  const ending = new AbortController()
  t.teardown(() => ending.abort())
  const subscribed = await crowd.on('n2', (node) => node.whenOpen('t0'))
  const follow = async (): Promise<void> => {
    for await (const _ of subscribed.subscribe({ signal: ending.signal }));
  }
  crowd.on('n2', follow).catch(() => undefined)
  const readLocally = () =>
    tenants.call('t1', ({ queries }) => queries.times(undefined, { consistency: 'local' }), {
      node: 'n3',
    })
  await readLocally()
  await pause(2_000)
  const terms = replicas().map((status) => status!.term)

  for (const name of [...tenants.names.slice(2), ...tenants.names.slice(2)]) {
    await tenants.call(name, ({ queries }) => queries.times())
    // With a single read, it would now and then be the least recently used one.
    for (let count = 0; count < 3; count++) await Promise.all([readLocally(), pause(200)])
  }

  t.deepEqual(
    replicas().map((status) => status?.term),
    terms,
  )
})

test('calls succeed while a member does not answer', async (t) => {
  const tenants = await CrowdedTenants.start(t, neverIdle)

  tenants.crowd.process('n3').pause()
  await pause(5_000)
  await tenants.write()
  tenants.crowd.process('n3').resume()

  t.deepEqual(await tenants.rowCounts('n3'), new Set([2]))
  t.deepEqual(tenants.shortages, [])
})

test('a node near its limit of memory closes unused tenants, and keeps the others', async (t) => {
  const machines = { store: () => new KeyValueMachine() }
  const { node } = await openLone(t, { machines, ...neverIdle })
  await node.ready()
  for (const partition of ['used', 'unused'])
    await node.cluster.createPartition({ partition, machine: 'store' })
  const useFor = async (seconds: number): Promise<string[]> => {
    for (let count = 0; count < seconds; count++)
      await Promise.all([node.keyValue('used').put('key', 'value'), pause(1_000)])
    return node.status().partitions.map(({ partition }) => partition)
  }
  t.deepEqual(await useFor(20), ['default', 'used', 'unused'])

  currentWorld()!.current.machine.heapShare = 0.8

  t.deepEqual(await useFor(5), ['default', 'used'])
})

test('a tenant that is always evicted before it is idle has little log to replay', async (t) => {
  const { node } = await openLone(t, {
    machines: { store: () => new KeyValueMachine() },
    ...neverIdle,
  })
  await node.ready()
  await node.cluster.createPartition({ partition: 'store', machine: 'store' })
  for (let count = 0; count < 30; count++)
    await node.keyValue('store').put('key', 'x'.repeat(50_000))

  currentWorld()!.current.machine.heapShare = 0.8
  await pause(15_000)

  t.is(node.partition('store'), undefined)
  t.true((await node.whenOpen('store')).status().snapshots!.logBytes < 2 ** 20)
})

test('tenants in use stay open while no call waits for their descriptors', async (t) => {
  const { current } = currentWorld()!
  current.machine.descriptorsMax = 200
  const { node } = await openLone(t, {
    machines: { store: () => new KeyValueMachine() },
    ...neverIdle,
  })
  await node.ready()
  const names = ['a', 'b', 'c']
  for (const partition of names) await node.cluster.createPartition({ partition, machine: 'store' })
  const readFor = async (count: number): Promise<unknown[]> => {
    for (let left = count; left > 0; left--)
      await Promise.all([...names.map((name) => node.keyValue(name).get('key')), pause(200)])
    return names.map((name) => node.partition(name)?.status().term)
  }
  const terms = await readFor(20)

  // Less than a quarter is free, and more than an eighth.
  current.hold(...Array<string>(160 - current.descriptorCount).fill('a file of the program'))

  t.deepEqual(await readFor(20), terms)
  await pause(3_000)
  t.notDeepEqual(await readFor(1), terms)
})

// At 300 ms, evicting tenants before their callers have come back takes up to 70 s instead of 35.
// At 500 ms, a wake takes 10 s, and nodes that do not wait for each other's wakes never elect a leader.
for (const [turnMs, timeoutMs] of [
  [300, 55_000],
  [500, 120_000],
] as const) {
  test(`slow nodes serve all tenants in turn while one is down (${turnMs} ms a turn)`, async (t) => {
    const tenants = await CrowdedTenants.start(t, neverIdle)
    await pause(60_000)
    tenants.crowd.kill('n3')
    for (const name of three) currentWorld()!.machine(name).turnMs = turnMs
    const add = (name: string, at: number) =>
      tenants.call(name, ({ commands }) => commands.add('', { timeoutMs }), {
        node: three[at % 2]!,
        timeoutMs,
      })

    const startMs = performance.now()
    await Promise.all(tenants.names.map(add))

    t.true(performance.now() - startMs < timeoutMs)
  })
}
