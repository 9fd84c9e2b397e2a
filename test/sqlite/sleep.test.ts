/** docs/explanation/sleep.md. test/node/sleep.test.ts has what does not depend on the machine. */
import { test } from '../sim/world/virtual-test.js'
import { statfs } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { defineMachine, KeyRing } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { Crowd, quickSleep, three } from '../cluster/crowd.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const patiently = { timeoutMs: 60_000 }
const migrations = [
  { name: 'schema', sql: 'CREATE TABLE a (atMs)' },
  { name: 'more', sql: 'CREATE TABLE b (v)' },
]

const tenantWith = (migrationCount: number) =>
  defineDatabase({
    connect: connectSimulated,
    migrations: migrations.slice(0, migrationCount),
    commands: {
      add: (db) => db.prepare('INSERT INTO a VALUES (?)').run(Date.now()).changes,
      addLater: (_db, afterMs: number, { schedule }): void => {
        schedule('add', undefined, { afterMs })
      },
    },
    queries: { times: (db) => db.prepare<number>('SELECT atMs FROM a').pluck().all() },
  })
const tenant = tenantWith(1)

/** The database `p` has one row, and sleeps. */
async function start(t: ExecutionContext, options: Partial<NodeOptions> = {}) {
  const crowd = await Crowd.start(t, { machines: { tenant }, ...quickSleep, ...options })
  const handle = await crowd.on('n1', (node) => node.replicate('p', tenant))
  await crowd.on('n1', () => handle.commands.add())
  await crowd.untilAsleep('p')
  const staysOpen = async (): Promise<void> => {
    await pause(8_000)
    t.true(three.every((name) => crowd.status(name, 'p')?.leader))
  }
  return { crowd, handle, staysOpen }
}

test("a node's handle and a library's SQL work across sleeps", async (t) => {
  const { crowd, handle } = await start(t)

  const local = await crowd.on('n1', () =>
    handle.queries.times(undefined, { consistency: 'local' }),
  )
  await crowd.untilAsleep('p')
  await crowd.on('n1', () => sqlClient(handle).execute('INSERT INTO a VALUES (0)'))
  await crowd.untilAsleep('p')

  t.is(local.length, 1)
  t.is((await crowd.on('n1', () => handle.queries.times())).length, 2)
  t.deepEqual(crowd.problems, [])
})

test('a timer fires on time and once, after a restart of all and with a node down', async (t) => {
  const { crowd, handle } = await start(t)
  await crowd.on('n1', () => handle.commands.addLater(20_000))
  const dueMs = Date.now() + 20_000
  await crowd.untilAsleep('p')
  for (const name of three) crowd.kill(name)
  await Promise.all(['n2', 'n3'].map((name) => crowd.open(name)))

  t.deepEqual(await crowd.awakeWithin(dueMs - 1_500 - Date.now(), ['p']), [])
  await pause(4_000)

  const { queries } = await (await crowd.connect(t, ['n2', 'n3'])).machine('p', tenant)
  const [, firedMs = Infinity, ...more] = await queries.times()
  t.true(Math.abs(firedMs - dueMs) < 500, String(firedMs - dueMs))
  t.deepEqual(more, [])
})

test('a deployment migrates a sleeping database without a call', async (t) => {
  const { crowd } = await start(t)

  await crowd.stop('n3')
  await crowd.open('n3', { machines: { tenant: tenantWith(2) } })

  await until(() => crowd.status('n1', 'p')?.machineVersion === 2, patiently)
  await t.notThrowsAsync(crowd.untilAsleep('p'))
})

test('a leader job, a live query and a read-only transaction each keep it open', async (t) => {
  const { crowd, handle, staysOpen } = await start(t)

  const job = await crowd.on('n1', () => Promise.resolve(handle.whileLeader(() => undefined)))
  await staysOpen()
  await crowd.on('n1', () => job.stop())
  await crowd.untilAsleep('p')

  const ending = new AbortController()
  const live = handle.live.times(undefined, { signal: ending.signal })[Symbol.asyncIterator]()
  await crowd.on('n1', () => live.next())
  const next = crowd.on('n1', () => Promise.allSettled([live.next()]))
  await staysOpen()
  await crowd.on('n1', () => pause(1).then(() => ending.abort()))
  await next
  await crowd.untilAsleep('p')

  const transaction = await crowd.on('n1', () => sqlClient(handle).transaction('read'))
  await crowd.on('n1', () => transaction.execute('SELECT * FROM a'))
  await staysOpen()
  await crowd.on('n1', () => transaction.rollback())
  await crowd.untilAsleep('p')
})

test('an activation of keys re-encrypts a sleeping database', async (t) => {
  const keys = { 1: Buffer.alloc(32, 1), 2: Buffer.alloc(32, 2) }
  const ring = KeyRing.fromBytes({ dek: keys, mac: keys, activeDek: 1, activeMac: 1 })
  const { crowd } = await start(t, { keys: ring })

  await crowd.on('n1', ({ cluster }) => cluster.activateKeys({ epoch: 2 }))

  const reencrypted = new Set<string>()
  await until(() => {
    for (const name of three)
      if (crowd.status(name, 'p')?.databaseFile?.keyEpoch === 2) reencrypted.add(name)
    return reencrypted.size === 3
  }, patiently)
  await t.notThrowsAsync(crowd.untilAsleep('p'))
})

test('a rebalance knows the size and the version of a sleeping database', async (t) => {
  const outdated = defineMachine({ initial: () => ({}), commands: {}, queries: {} })
  const crowd = await Crowd.start(t, { machines: { tenant }, ...quickSleep })
  const { cluster } = await crowd.connect(t)
  const names = ['large', 'larger', 'largest', 'small']
  for (const name of names) {
    const sql = `INSERT INTO a VALUES (zeroblob(${name === 'small' ? 1 : 3_000_000}))`
    await crowd.on('n1', async (node) => sqlClient(await node.replicate(name, tenant)).execute(sql))
  }
  for (const name of names) await crowd.untilAsleep(name)
  const moved = async (): Promise<string[]> =>
    (await cluster.previewRebalance()).steps.flatMap(({ kind, partition }) =>
      kind === 'move' ? partition : [],
    )

  await crowd.join('n4', { machines: { tenant: outdated } })
  t.deepEqual(await moved(), [])

  await crowd.join('n5')
  t.is((await moved()).length, 3)
  const roomBytes = 2_500_000
  const { blocks, bsize } = await statfs('/machines/n5/data')
  currentWorld()!
    .machine('n5')
    .disk.fill((blocks * bsize) / 10 + roomBytes)
  t.deepEqual(await moved(), ['small'])
  t.is(crowd.node('n1').status().sleepingCount, names.length)
})
