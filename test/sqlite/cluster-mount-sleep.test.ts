/** docs/explanation/sleep.md, with a mount. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'

import test from 'ava'

import { until } from '../../src/testing.js'
import { patiently } from './fixtures/cluster.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

const title = 'a mount wakes its database, and keeps it open until the mount ends'

test(title, async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
  const sleeps = (name: string): boolean =>
    existsSync(join(cluster.dataDir('n1'), name, 'asleep.json'))
  const addRow = () =>
    cluster.run('n1', async ({ node, open, column }) => {
      const mount = await node.mount('tenant', 'tenant.db', { timeoutMs: 60_000 })
      const db = open('tenant.db')
      db.exec('CREATE TABLE IF NOT EXISTS a (v); INSERT INTO a VALUES (1)')
      const values = column('SELECT v FROM a', db)
      db.close()
      await mount.close()
      return values
    })
  await cluster.startInCode('n1', { sleepAfterMs: 1_000 })
  await cluster.run('n1', async ({ node }) => (await node.mount('kept', 'kept.db')).path)

  await addRow()
  await until(() => sleeps('tenant'), patiently)

  t.deepEqual(await addRow(), [1, 1])
  t.false(sleeps('kept'))
})
