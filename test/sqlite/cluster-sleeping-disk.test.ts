/** Trimmed logs on a file system with real holes. sleeping-disk.test.ts has the rest. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'

import { KeyRing, Node } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { withDirectory } from '../cluster/command.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { mountingTest } from '../support/mounting.js'
import { connect } from './fixtures/driver.js'

const test = mountingTest

const patiently = { timeoutMs: 120_000 }
/** Their headrooms would take more than the reserve. */
const names = Array.from({ length: 24 }, (_, number) => `p${number}`)

const tenant = defineDatabase({
  connect,
  migrations: [{ name: 'schema', sql: 'CREATE TABLE items (value)' }],
  commands: {
    add: (db) => db.prepare('INSERT INTO items VALUES (zeroblob(1000))').run().changes,
    clear: (db) => db.prepare('DELETE FROM items').run().changes,
  },
  queries: { count: (db) => db.prepare<number>('SELECT count(*) FROM items').pluck().get() },
})

const openNode = (dataDir: string): Promise<Node> =>
  Node.open({
    cluster: 'test',
    nodeId: 'n1',
    dataDir,
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    unsafeFileSystem: true,
    sleepAfterMs: 1_000,
    machines: { tenant },
    keys: KeyRing.fromBytes({
      dek: { 1: Buffer.alloc(32, 1) },
      mac: { 1: Buffer.alloc(32, 2) },
      activeDek: 1,
      activeMac: 1,
    }),
    onProblem: () => undefined,
  })

test('trimmed databases wake, are read and take a DELETE on a full disk', (t) =>
  withDirectory(async (directory) => {
    const disk = SmallDisk.mount(join(directory, 'disk'))
    if (disk === null) throw new Error('the disk was not mounted')
    const dataDir = join(disk.directory, 'data')
    const node = await openNode(dataDir)
    try {
      const handles = await Promise.all(names.map((name) => node.replicate(name, tenant)))
      for (const { commands } of handles) await commands.add(undefined, patiently)
      const sleeps = (name: string): boolean => existsSync(join(dataDir, name, 'asleep.json'))
      const isTrimmed = (name: string): boolean =>
        sleeps(name) && !existsSync(join(dataDir, name, 'wal', 'headroom.log'))
      await until(async () => {
        // On a disk this small, the first writes may still claim the reserve when a database falls asleep.
        for (const name of names) if (sleeps(name) && !isTrimmed(name)) await node.whenOpen(name)
        return names.every(isTrimmed)
      }, patiently)

      disk.fill()
      const counts = handles.map(async ({ queries, commands }) => [
        await queries.count(undefined, patiently),
        await commands.clear(undefined, patiently),
        await queries.count(undefined, patiently),
      ])

      for (const each of await Promise.all(counts)) t.deepEqual(each, [1, 1, 0])
    } finally {
      await node.close()
      disk.unmount()
    }
  }))
