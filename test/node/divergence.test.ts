import type { ExecutionContext } from 'ava'
import { test } from '../sim/world/virtual-test.js'
import { defineMachine } from '../../src/index.js'
import type { NodeOptions, StateMachine } from '../../src/index.js'
import { asIndex } from '../../src/base/ids.js'
import { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import {
  LoopbackCluster,
  machines,
  partitionName as partition,
} from '../cluster/loopback-cluster.js'

const patiently = { timeoutMs: 60_000 }

class Counter implements StateMachine {
  total = 0

  apply(batch: readonly unknown[]): number[] {
    return batch.map(() => (this.total += 1))
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    yield await Promise.resolve(Buffer.from(String(this.total)))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const chunk of chunks) this.total = Number(Buffer.from(chunk).toString())
  }
}

async function start(t: ExecutionContext, more: Partial<NodeOptions>) {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll(more)
  const counter = (name: string): Counter =>
    cluster.partition(name).readLocal((machine) => machine).value as unknown as Counter
  const add = () => cluster.partition('n1').propose(Buffer.of(1), { forward: true })
  const reasons = async (name: string): Promise<string[]> =>
    (await cluster.node(name).why.reasons())
      .filter(({ code }) => code === 'replicas-differ')
      .map(({ sentence }) => sentence)
  return { cluster, admin: cluster.node('n1').cluster, counter, add, reasons }
}

const counters = { machines: { counter: () => new Counter() } }

test('replicas agree while writes go on', async (t) => {
  const { admin, add } = await start(t, counters)
  const done = new AbortController()
  const writers = Array.from({ length: 30 }, async () => {
    while (!done.signal.aborted) await add()
  })

  for (let round = 0; round < 10; round++) {
    t.deepEqual((await admin.compareReplicas({ partition })).differing, [])
  }
  const { majority } = await admin.compareReplicas({ partition })
  done.abort()
  await Promise.all(writers)
  t.true(majority.length >= 2)
})

test('a diverged leader is found by itself, and rebuilt from the majority', async (t) => {
  const { cluster, admin, counter, add, reasons } = await start(t, {
    ...counters,
    compareIntervalMs: 200,
  })
  await admin.transferLeadership({ partition, to: 'n2' })
  await add()
  counter('n2').total += 100
  await add()

  const [sentence] = await until(
    async () => (await reasons('n3')).length > 0 && reasons('n3'),
    patiently,
  )
  t.regex(sentence ?? '', /default on n2 differs from that of the majority \(n1, n3\)/)
  t.deepEqual(await admin.rebuildReplicas({ partition }), { source: 'n1', rebuilt: ['n2'] })

  t.is(counter('n2').total, 2)
  for (const name of cluster.names) t.deepEqual(await reasons(name), [])
  t.is((await cluster.node('n2').repairs.damagedFiles()).length, 1)
})

test('without a majority the named source is kept, though a replay would give another state', async (t) => {
  const { cluster, admin, counter, add } = await start(t, counters)
  await add()
  await until(() => cluster.names.every((name) => counter(name).total === 1), patiently)
  for (const [at, name] of cluster.names.entries()) counter(name).total = 10 * (at + 1)

  await t.throwsAsync(admin.rebuildReplicas({ partition }), {
    message: /name the source.*n1, n2, n3/,
  })
  await t.throwsAsync(admin.rebuildReplicas({ partition, source: 'n9' }), {
    code: 'ERR_INVALID_ARGUMENT',
  })
  await admin.rebuildReplicas({ partition, source: 'n3' })

  t.deepEqual(
    cluster.names.map((name) => counter(name).total),
    [30, 30, 30],
  )
  await cluster.stop('n1')
  await cluster.start('n1', counters)
  await until(() => counter('n1').total === 30, patiently)
})

test('a replica that differs stays reported while it is down', async (t) => {
  const { cluster, admin, counter, add, reasons } = await start(t, counters)
  await add()
  counter('n3').total += 5
  await until(
    async () => (await admin.compareReplicas({ partition })).differing.join() === 'n3',
    patiently,
  )

  await cluster.stop('n3')
  await add()
  const { replicas, differing } = await admin.compareReplicas({ partition })

  t.deepEqual([differing, replicas[2]?.digest], [[], null])
  t.is((await reasons('n1')).length, 1)
})

test('a rebuild that would cost the majority is refused, and writes go on', async (t) => {
  const { cluster, admin, counter, add } = await start(t, counters)
  await admin.transferLeadership({ partition, to: 'n1' })
  await cluster.stop('n3')
  counter('n2').total += 5
  await until(
    async () => (await admin.compareReplicas({ partition })).differing.length === 2,
    patiently,
  )

  await t.throwsAsync(admin.rebuildReplicas({ partition, source: 'n1' }), {
    code: 'ERR_UNAVAILABLE',
    message: /no majority while n2 is rebuilt.*Bring back n3/,
  })

  t.deepEqual(cluster.node('n2').repairs.list(), [])
  await t.notThrowsAsync(add())
})

test('a machine that could not restore the snapshot is not rebuilt', async (t) => {
  const onDisk = (): StateMachine =>
    Object.assign(new Counter(), { restore: undefined as never, durableIndex: () => asIndex(0) })
  const { cluster, admin, counter } = await start(t, { machines: { 'on-disk': onDisk } })
  counter('n2').total += 5
  await until(
    async () => (await admin.compareReplicas({ partition })).differing.join() === 'n2',
    patiently,
  )

  await t.throwsAsync(admin.rebuildReplicas({ partition }), { message: /no method restore/ })

  t.deepEqual(cluster.node('n2').repairs.list(), [])
})

test('a machine supplies its own digest, or opts out', async (t) => {
  let digest: (machine: Counter) => string | null = ({ total }) => String(total % 100)
  class Own extends Counter {
    stateDigest(): string | null {
      return digest(this)
    }
  }
  const { admin, counter, add } = await start(t, { machines: { own: () => new Own() } })
  await add()
  counter('n2').total += 100

  await until(
    async () => (await admin.compareReplicas({ partition })).majority.length === 3,
    patiently,
  )
  digest = () => null
  t.like(await admin.compareReplicas({ partition }), { majority: [], differing: [] })
  digest = () => {
    throw new Error('no digest today')
  }
  t.regex(
    (await admin.compareReplicas({ partition })).replicas[0]?.problem ?? '',
    /no digest today/,
  )
  await t.notThrowsAsync(add())
})

test('built-in machines agree with a replica that has restored a snapshot', async (t) => {
  const guest = { role: 'guest', rights: ['read'] }
  const users = defineMachine({
    initial: () => ({ users: new Map<string, object>() }),
    commands: { add: (state, name: string) => state.users.set(name, guest).size },
  })
  const options = { machines: { ...machines, users } }
  const { cluster, admin } = await start(t, options)
  const typed = await cluster.node('n1').replicate('users', users)
  const client = await Client.connect({ endpoints: [cluster.node('n1').status().clientListen] })
  t.teardown(() => client.close())
  const write = async (key: string): Promise<void> => {
    await typed.commands.add(key)
    await client.keyValue(partition).put(key, 'a', { ttlMs: 3_600_000 })
  }

  await write('ann')
  for (const name of [partition, 'users']) {
    const replica = await cluster.node('n3').whenOpen(name)
    await replica.read(() => null, { forward: true })
    await replica.snapshot()
  }
  await cluster.stop('n3')
  await cluster.start('n3', options)
  await write('bob')

  for (const name of [partition, 'users']) {
    const { differing } = await until(async () => {
      const comparison = await admin.compareReplicas({ partition: name })
      return comparison.replicas.every(({ digest }) => digest !== null) && comparison
    }, patiently)
    t.deepEqual(differing, [], name)
  }
})
