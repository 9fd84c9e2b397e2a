/** A program deletes a partition, and at once creates another with its name. */
import { test } from '../sim/world/virtual-test.js'

import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { Crowd, quickSleep, three } from '../cluster/crowd.js'

const tally = defineDatabase({
  migrations: [{ name: 'schema', sql: 'CREATE TABLE marks (mark)' }],
  commands: { add: (db) => db.prepare('INSERT INTO marks VALUES (1)').run().changes },
  queries: { count: (db) => db.prepare('SELECT mark FROM marks').all().length },
})

/** A node that has written to the deleted partition may be told so once. */
const isNewHistory = (error: unknown): boolean =>
  error instanceof ClustorError && error.code === 'ERR_HISTORY_CHANGED'

for (const [kind, options] of Object.entries({ open: {}, sleeping: quickSleep })) {
  test(`replicate creates a new partition right after the ${kind} one was deleted`, async (t) => {
    const crowd = await Crowd.start(t, { machines: { tally }, ...options })

    for (const [round, name] of [...three, ...three, ...three].entries()) {
      const partition = `p${round}`
      await crowd.on(name, async (node) => (await node.replicate(partition, tally)).commands.add())
      if (kind === 'sleeping') await crowd.untilAsleep(partition)

      const counts = await crowd.on(name, async (node) => {
        await node.cluster.deletePartition({ partition })
        const { commands, queries } = await node.replicate(partition, tally)
        const first = await queries.count()
        const added = await until(() => commands.add(), { retryIf: isNewHistory })
        await pause(2_000)
        return [first, added, await queries.count()]
      })

      t.deepEqual(counts, [0, 1, 1])
    }
  })
}
