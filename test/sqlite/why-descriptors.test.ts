import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { defineDatabase } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { openLone } from '../cluster/lone-node.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const shop = defineDatabase({
  connect: connectSimulated,
  migrations: [{ name: 'schema', sql: 'CREATE TABLE items (value)' }],
  commands: {
    add: (db) => db.prepare('INSERT INTO items VALUES (randomblob(50000))').run().changes,
  },
})

test('a database whose log waits for a descriptor is not said to lack disk space', async (t) => {
  const { node } = await openLone(t, { machines: { shop } })
  const { commands } = await node.replicate('shop', shop)
  const { machine } = currentWorld()!.current

  machine.hasDescriptors = false
  await until(async () => {
    await Promise.allSettled([commands.add(undefined, { timeoutMs: 500 })])
    return node.partition('shop')?.status().diskFull
  })
  await pause(1_000)
  const reasons = await node.why.reasons()
  machine.hasDescriptors = true

  t.regex(reasons[0]!.sentence, /descriptor/)
  t.false(reasons.some(({ code }) => code === 'database-space'))
})
