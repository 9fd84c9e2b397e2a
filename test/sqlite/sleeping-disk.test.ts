/** docs/reference/disk-space.md, "Sleeping partitions". cluster-sleeping-disk.test.ts has a file system with real holes. */
import { test } from '../sim/world/virtual-test.js'
import { existsSync, readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyRing, KeyValueMachine } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { Crowd, quickSleep, three } from '../cluster/crowd.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { find } from '../sim/world/runtime/syscalls.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const bytesMax = 256 * 1024
const keys = KeyRing.fromBytes({
  dek: { 1: Buffer.alloc(32, 1) },
  mac: { 1: Buffer.alloc(32, 2) },
  activeDek: 1,
  activeMac: 1,
})

const tenant = defineDatabase({
  connect: connectSimulated,
  migrations: [{ name: 'schema', sql: 'CREATE TABLE items (value)' }],
  commands: {
    add: (db) => db.prepare('INSERT INTO items VALUES (1)').run().changes,
    clear: (db) => db.prepare('DELETE FROM items').run().changes,
  },
  queries: { count: (db) => db.prepare<number>('SELECT count(*) FROM items').pluck().get() },
})

const bytesOf = (path: string): number => find(currentWorld()!, path)!.usedBytes
const hasHeadroom = (node: string, partition = 'p'): boolean =>
  existsSync(`/machines/${node}/data/${partition}/wal/headroom.log`)

/** The database `p` has one row, and sleeps. */
async function start(t: ExecutionContext, options: Partial<NodeOptions> = {}) {
  const crowd = await Crowd.start(t, { machines: { tenant }, ...quickSleep, ...options })
  const handle = await crowd.on('n1', (node) => node.replicate('p', tenant))
  await crowd.on('n1', () => handle.commands.add())
  await crowd.untilAsleep('p')
  return { crowd, handle }
}

for (const [what, options] of Object.entries({ plain: {}, encrypted: { keys } })) {
  test(`a sleeping ${what} database takes at most 256 KiB, and its ledger does not grow`, async (t) => {
    const { crowd, handle } = await start(t, options)
    for (const name of three) t.true(bytesOf(`/machines/${name}/data/p`) <= bytesMax)

    for (let round = 0; round < 8; round++) {
      t.is(await crowd.on('n1', () => handle.queries.count()), 1)
      await pause(100)
      t.true(hasHeadroom('n1'))
      await crowd.untilAsleep('p')
    }

    const log = '/machines/n1/data/p/wal'
    t.is(readdirSync(log).length, 2)
    t.is(bytesOf(`${log}/durability.log`), 64 * 1024)
  })
}

test('a log in a separate walDir is trimmed too', async (t) => {
  const { crowd, handle } = await start(t)
  await crowd.stop('n2')
  await crowd.open('n2', { walDir: '/machines/n2/logs' })

  await crowd.on('n1', () => handle.commands.add())
  await crowd.untilAsleep('p')

  const place = readdirSync('/machines/n2/logs').find((name) => name.startsWith('p-'))
  t.true(bytesOf(`/machines/n2/logs/${place}`) + bytesOf('/machines/n2/data/p') <= bytesMax)
})

test('without a reserve, a sleeping partition keeps its space', async (t) => {
  const machines = { store: () => new KeyValueMachine() }
  const crowd = await Crowd.start(t, { machines, ...quickSleep })

  await crowd.on('n1', ({ cluster }) =>
    cluster.createPartition({ partition: 'p', machine: 'store' }),
  )
  await crowd.untilAsleep('p')

  t.false(existsSync('/machines/n1/data/.reserve'))
  t.true(hasHeadroom('n1'))
})

test('on full disks it wakes, is read, takes a DELETE, and leaves the reserve to others', async (t) => {
  const { crowd, handle } = await start(t, { keys })
  for (const name of three) crowd.process(name).machine.disk.fill(0)

  t.is(await crowd.on('n1', () => handle.queries.count()), 1)
  t.is(await crowd.on('n1', () => handle.commands.clear()), 1)

  t.is(await crowd.on('n1', () => handle.queries.count()), 0)
  t.false(three.some((name) => hasHeadroom(name)))
})
