/** docs/explanation/liveness.md: a database applies only what its own disk has stored. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { defineDatabase } from '../../src/sqlite.js'
import { Crowd } from '../cluster/crowd.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const shop = defineDatabase({
  connect: connectSimulated,
  migrations: [{ name: 'schema', sql: 'CREATE TABLE items (value)' }],
  commands: { add: (db) => db.prepare('INSERT INTO items VALUES (1)').run().changes },
})

/** n1 leads. @returns the cluster, and a function that writes through n2 for a while, and says how often the term rose. */
async function start(t: ExecutionContext, diskLagMsMax: number, slow: readonly string[]) {
  const crowd = await Crowd.start(t, { machines: { shop }, diskLagMsMax })
  const { commands } = await crowd.on('n2', (node) => node.replicate('shop', shop))
  await crowd.lead('shop', 'n1')
  for (const name of slow) currentWorld()!.machine(name).disk.extraSyncMs = 2_000
  const write = async (forMs: number): Promise<number> => {
    const { term } = crowd.status('n2', 'shop')!
    for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
      await crowd.on('n2', () => commands.add(undefined, { timeoutMs: 60_000 }))
      await pause(100)
    }
    return crowd.status('n2', 'shop')!.term - term
  }
  return { crowd, write }
}

test('a leader with a slow disk hands over, and stays once it is chosen again', async (t) => {
  const { crowd, write } = await start(t, 200, ['n1'])

  t.is(await write(20_000), 1)
  t.is(crowd.status('n1', 'shop')!.replacedLeader?.cause, 'disk-slow')

  const { disk } = currentWorld()!.machine('n1')
  disk.extraSyncMs = 0
  await crowd.lead('shop', 'n1')
  disk.extraSyncMs = 2_000
  t.is(await write(40_000), 0)
})

test('without the option it stays', async (t) => {
  const { write } = await start(t, 0, ['n1'])

  t.is(await write(40_000), 0)
})

test('it stays if all disks are slow', async (t) => {
  const { write } = await start(t, 200, ['n1', 'n2', 'n3'])

  t.is(await write(120_000), 0)
})
