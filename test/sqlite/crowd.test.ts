import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { defineDatabase } from '../../src/sqlite.js'
import { Crowd } from '../cluster/crowd.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'

const app = defineDatabase({
  connect: connectSimulated,
  migrations: [{ name: 'schema', sql: 'CREATE TABLE a (v)' }],
  commands: { add: (db) => db.prepare('INSERT INTO a VALUES (1)').run().changes },
})

test("a follower's death wakes no database, and a lone write takes at most 40 messages", async (t) => {
  const crowd = await Crowd.start(t, { machines: { app } })
  const partitions = ['a', 'b', 'c']
  for (const partition of partitions) {
    await crowd.on('n1', (node) => node.replicate(partition, app))
    await crowd.lead(partition, 'n1')
  }
  const { commands } = await (await crowd.connect(t)).machine('a', app)
  await commands.add()
  await pause(3_000)
  const sentWithin = async (act: () => Promise<unknown>): Promise<number> => {
    const before = crowd.sentCount
    await Promise.all([act(), pause(2_000)])
    return crowd.sentCount - before
  }

  const count = (await sentWithin(() => commands.add())) - (await sentWithin(() => pause(1)))
  crowd.kill('n2')

  t.true(count >= 8 && count <= 40, String(count))
  t.deepEqual(await crowd.awakeWithin(4_000, partitions), [])
})
