import { readdir } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'

import { findLocalNode } from '../../src/cli/local-node.js'
import { LoopbackCluster, putCommand } from '../cluster/loopback-cluster.js'

for (const [name, letters] of [
  ['letters', 'd'.repeat(110)],
  ['bytes', 'é'.repeat(55)],
] as const) {
  test(`a data directory with too many ${name} for a socket path opens without the socket`, async (t) => {
    const cluster = await LoopbackCluster.create(['n1'])
    t.teardown(() => cluster.remove())
    const parent = path.dirname(cluster.dataDir('n1'))
    const dataDir = path.join(parent, letters)

    await cluster.start('n1', { dataDir })
    await (await cluster.leader()).propose(putCommand('a', 'one'))

    t.like(cluster.problems, [{ code: 'ERR_IO', fields: { errno: 'ENAMETOOLONG' } }])
    const entries = await readdir(parent, { recursive: true, withFileTypes: true })
    t.false(entries.some((entry) => entry.isSocket()))
    await t.throwsAsync(findLocalNode(dataDir, {}, new AbortController().signal), {
      code: 'ERR_UNAVAILABLE',
      message: /Use --endpoints/,
    })
  })
}
