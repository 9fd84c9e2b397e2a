import { test } from '../sim/world/virtual-test.js'

import { once } from 'node:events'

import type { ExecutionContext } from 'ava'

import { Client, KeyValueClient } from '../../src/client.js'
import type { Lock } from '../../src/client.js'
import type { NodeOptions } from '../../src/index.js'
import { callsOf } from '../../src/key-value/client.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster, machines } from '../cluster/loopback-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'

async function start(t: ExecutionContext, options: Partial<NodeOptions>, names?: string[]) {
  const cluster = await LoopbackCluster.create(names)
  t.teardown(() => cluster.remove())
  await cluster.startAll(options)
  const client = await Client.connect({ endpoints: cluster.endpoints, requestTimeoutMs: 30_000 })
  t.teardown(() => client.close())
  return { cluster, client, store: client.keyValue('default') }
}

const gone = (store: KeyValueClient, key: string) =>
  until(async () => (await store.get(key)) === null, { what: `the end of ${key}` })

const aborted = async ({ signal }: Pick<Lock, 'signal'>): Promise<unknown> => {
  if (!signal.aborted) await once(signal, 'abort')
  return signal.reason
}

test('a watch, a lease and a lock go on through a snapshot install and a failover', async (t) => {
  const options = { machines, logKeepBytes: 0 }
  const { cluster, store } = await start(t, options)
  const leader = await cluster.leaderOf()
  const [behind, other] = cluster.names.filter((name) => name !== leader) as [string, string]
  const local = cluster.node(other).keyValue('default')
  const lock = await local.lock('job', { ttlMs: 60_000 })
  await local.put('owned', 'x', { lease: lock.lease })
  const listing = await store.list({ prefix: 'n/' })
  const watches = [store, local].map((each) => each.watch({ prefix: 'n/' }, { after: listing }))
  const versions: number[] = []
  const write = async (count: number) => {
    for (let at = 0; at < count; at++) versions.push((await store.put(`n/${at}`, 'x')).version)
  }

  await cluster.stop(behind)
  await write(10)
  for (let at = 0; at < 3; at++) await store.put('bulk', Buffer.alloc(700_000))
  await store.put('bulk', 'small')
  const late = await store.list({ prefix: 'n/' })
  await write(10)
  for (const name of [leader, other]) await cluster.partition(name).snapshot()
  const installed = await cluster.start(behind, options)
  await until(() => (installed.status().snapshots?.index ?? 0) > late.version)
  await untilAccepted(async () => {
    await cluster.node(other).cluster.transferLeadership({ partition: 'default', to: behind })
    return installed.status().role === 'leader'
  })
  await cluster.stop(leader)
  await write(10)
  watches.push(cluster.node(behind).keyValue('default').watch({ prefix: 'n/' }, { after: late }))

  for (const [at, watch] of watches.entries()) {
    const expected = at === 2 ? versions.slice(10) : versions
    const seen: number[] = []
    for await (const { version } of watch) if (seen.push(version) === expected.length) break
    t.deepEqual(seen, expected)
  }
  t.false(lock.signal.aborted)
  t.is(await store.tryLock('job'), null)
  await lock.release()
  t.is(await store.get('owned'), null)
})

test('keys expire no sooner than their TTL, also after a restart from a snapshot, without a control plane', async (t) => {
  const { cluster, store } = await start(t, {})
  await untilAccepted(() => store.transaction({}), 'ERR_GATE_CLOSED')
  const kept = await store.lease({ ttlMs: 60_000 })
  await store.put('kept', 'x', { lease: kept })
  const startMs = performance.now()
  await store.put('own', 'x', { ttlMs: 2_000 })
  const dropped = await store.lease({ ttlMs: 2_000, keepAlive: false })
  await store.put('shared', 'x', { lease: dropped })

  for (const name of cluster.names) await cluster.partition(name).snapshot()
  for (const name of cluster.names) await cluster.stop(name)
  await Promise.all(['n1', 'n2'].map((name) => cluster.start(name)))

  const expiries = [gone(store, 'own'), gone(store, 'shared')]
  await Promise.race(expiries)
  t.true(performance.now() - startMs >= 2_000)
  await Promise.all(expiries)
  t.like(await aborted(dropped), { code: 'ERR_LEASE_EXPIRED' })
  t.like(await store.timeToLive('kept'), { id: kept.id, ttlMs: 60_000, keys: ['kept'] })
})

test('without a control plane the first transaction names the node that has not announced the gate', async (t) => {
  const { cluster, store } = await start(t, {})
  await store.put('a', '1')
  for (const name of cluster.names) await cluster.stop(name)
  await Promise.all(['n1', 'n2'].map((name) => cluster.start(name)))

  await t.throwsAsync(store.transaction({}), { code: 'ERR_GATE_CLOSED', message: /upgrade n3$/ })
})

test('locks are fair, and elections show their leader', async (t) => {
  const { store } = await start(t, { machines }, ['n1'])
  const options = { ttlMs: 60_000 }
  const queued = (count: number) =>
    until(async () => (await store.count({ prefix: '_locks/a/' })) === count)
  const first = await store.lock('a', options)
  const order: number[] = []
  const waiting: Promise<number>[] = []
  const impatient = new AbortController()
  const leaving = store.lock('a', { ...options, signal: impatient.signal })
  await queued(2)
  for (let at = 0; at < 4; at++) {
    const turn = async () => {
      await using lock = await store.lock('a', options)
      order.push(at)
      return lock.token
    }
    waiting.push(turn())
    await queued(at + 3)
  }

  impatient.abort()
  await t.throwsAsync(leaving, { code: 'ERR_ABORTED' })
  await t.throwsAsync(store.lock('a', { timeoutMs: 50 }), { code: 'ERR_TIMEOUT' })
  await (await store.lock('a/b')).release()
  t.deepEqual(order, [])
  t.true((await store.transaction({ if: [first.isHeld] })).succeeded)
  await store.delete(first.key)
  const tokens = [first.token, ...(await Promise.all(waiting))]

  t.like(await aborted(first), { code: 'ERR_LOCK_LOST' })
  t.false((await store.transaction({ if: [first.isHeld] })).succeeded)
  await t.throwsAsync(first.update('x'), { code: 'ERR_LOCK_LOST' })
  t.deepEqual(order, [0, 1, 2, 3])
  t.deepEqual(
    tokens,
    [...new Set(tokens)].sort((a, b) => a - b),
  )

  const election = store.election('e')
  const leaders = election.observe()
  const next = async () => (await leaders.next()).value?.value.toString() ?? null
  t.is(await next(), null)
  const ann = await election.campaign('ann', options)
  const bob = election.campaign('bob', options)
  t.is(await next(), 'ann')
  await ann.update('ann:2')
  t.is(await next(), 'ann:2')
  await until(async () => (await store.count({ prefix: '_elections/e/' })) === 2)
  await ann.release()
  t.is(await next(), 'bob')
  t.like(await election.leader(), { token: (await bob).token })
  await leaders.return()
})

test('a holder that cannot renew has aborted before the next one gets the lock', async (t) => {
  const { cluster, store } = await start(t, { machines })
  const leader = await cluster.leaderOf()
  const calls = callsOf(store)
  let isCutOff = false
  const silence = new Promise<never>(() => undefined)
  const holder = new KeyValueClient({
    propose: (payload, options) => (isCutOff ? silence : calls.propose(payload, options)),
    query: (request, options) =>
      calls.query(request, options).then((answer) => (isCutOff ? silence : answer)),
  })
  const first = await holder.lock('a', { ttlMs: 1_000 })
  const { signal } = first
  const second = store.lock('a').then((lock) => ({ lock, hadAborted: signal.aborted }))

  isCutOff = true
  await cluster.stop(leader)

  const { lock, hadAborted } = await second
  t.true(hadAborted)
  t.true(lock.token > first.token)
})

test('a watch and a lease fail in a partition that was deleted and created again', async (t) => {
  const { client } = await start(t, { machines }, ['n1'])
  await client.cluster.createPartition({ partition: 'orders', machine: 'key-value' })
  const store = client.keyValue('orders')
  const lease = await store.lease({ ttlMs: 60_000 })
  const listing = await store.list()
  const watch = store.watch({}, { after: listing })

  await client.cluster.deletePartition({ partition: 'orders' })
  await client.cluster.createPartition({ partition: 'orders', machine: 'key-value' })

  const code = 'ERR_HISTORY_CHANGED'
  await t.throwsAsync(watch.next(), { code })
  await t.throwsAsync(store.watch({}, { after: listing }).next(), { code })
  await t.throwsAsync(lease.renew(), { code })
  t.true(lease.signal.aborted)
})

test('a watch on a node that has lost its quorum fails instead of staying silent', async (t) => {
  const { cluster } = await start(t, { machines })
  const leader = await cluster.leaderOf()
  const store = cluster.node(leader).keyValue('default')
  const watch = store.watch('a', { timeoutMs: 2_000 })
  await watch.ready

  for (const name of cluster.names) if (name !== leader) await cluster.stop(name)

  await t.throwsAsync(watch.next(), { code: 'ERR_TIMEOUT' })
})

test('keys expire when their names together exceed proposalBytesMax', async (t) => {
  const { store } = await start(t, { machines, proposalBytesMax: 1024 }, ['n1'])
  const keys = Array.from({ length: 60 }, (_, at) => String(at).padEnd(300, 'k'))

  await Promise.all(keys.map((key) => store.put(key, '', { ttlMs: 200 })))

  await t.notThrowsAsync(until(async () => (await store.count()) === 0))
})

test('a client that knows only a follower finds the leader for its first listing', async (t) => {
  const { cluster, store } = await start(t, { machines })
  await store.put('a', '1')

  for (const endpoint of cluster.endpoints) {
    await using client = await Client.connect({ endpoints: [endpoint], requestTimeoutMs: 30_000 })
    t.is((await client.keyValue('default').list()).rows.length, 1)
  }
})
