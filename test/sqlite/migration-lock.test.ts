import { test } from '../sim/world/virtual-test.js'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'

import { sqlClient } from '../../src/sqlite.js'
import { pageCluster } from './fixtures/page-cluster.js'

test('nodes that have only a database run a slow migrator one at a time', async (t) => {
  const { cluster, on, values } = await pageCluster(t)
  const migrate = async (name: string): Promise<boolean> => {
    const client = sqlClient(await on(name))
    const isDue = (await client.execute('SELECT * FROM a')).rows.length === 0
    await pause(6_000)
    if (isDue) await client.execute("INSERT INTO a (v) VALUES ('migrated')")
    return isDue
  }

  const results = await Promise.all(
    cluster.names.map((name) =>
      cluster.node(name).withLock('migrate', () => migrate(name), { ttlMs: 4_000 }),
    ),
  )

  t.deepEqual(results.toSorted(), [false, false, true])
  t.deepEqual(await values(), ['migrated'])
})

test('the first lock needs only a majority, and a lock outlasts its leader', async (t) => {
  const { cluster, on } = await pageCluster(t)
  await cluster.stop('n3')
  const first = await cluster.node('n1').withLock('migrate', ({ token }) => token)
  await cluster.open('n3')
  await on('n3')
  await pause(3_000)
  const leader = await cluster.leaderOf('clustor-locks')
  const [holder, waiter] = cluster.names.filter((name) => name !== leader)

  await cluster.node(holder!).withLock('migrate', async ({ token }) => {
    await cluster.stop(leader)
    const waiting = cluster.node(waiter!).withLock('migrate', () => t.fail(), { timeoutMs: 40_000 })

    await t.throwsAsync(waiting, { code: 'ERR_TIMEOUT', message: /not free/ })
    t.true(token > first)
  })
})

test('the lock of a stopped node passes on, and its function gets ERR_LOCK_LOST', async (t) => {
  const { cluster } = await pageCluster(t)

  const lost = cluster.node('n1').withLock('migrate', async ({ signal }) => {
    await Promise.all([once(signal, 'abort'), cluster.stop('n1')])
  })

  await t.throwsAsync(lost, { code: 'ERR_LOCK_LOST', message: /lock migrate was lost/ })
  t.is(await cluster.node('n2').withLock('migrate', () => 'next'), 'next')
})

test('a failed function releases its lock, and bad arguments take none', async (t) => {
  const node = (await pageCluster(t, { names: ['n1'] })).cluster.node('n1')
  const failure = new Error('no such table')
  const invalid = { code: 'ERR_INVALID_ARGUMENT' }
  const never = (): void => t.fail()

  await t.throwsAsync(
    node.withLock('a', () => Promise.reject(failure)),
    { is: failure },
  )
  await t.throwsAsync(node.withLock('', never), invalid)
  await t.throwsAsync(node.withLock('a', Promise.resolve() as never), invalid)
  await t.throwsAsync(node.withLock('a', never, { ttl: 5 } as never), invalid)
  await t.throwsAsync(node.withLock('a', never, { signal: AbortSignal.abort() }), {
    code: 'ERR_ABORTED',
  })

  t.is(await node.withLock('a', () => 1, { timeoutMs: 1_000 }), 1)
})
