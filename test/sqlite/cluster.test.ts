import { mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'

import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { defineMachine, listBackup, Node, restoreCluster } from '../../src/index.js'
import type { Replica } from '../../src/replica/replica.js'
import { sqlite } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { told } from '../support/told.js'
import { ballastBytes, databaseIn, patiently, start } from './fixtures/cluster.js'
import { connect } from './fixtures/driver.js'
import { shop } from './fixtures/shop.js'

const test = ava.serial

test('a snapshot copies nothing, and a replica that has lost its database gets a copy', async (t) => {
  const { cluster, on, handle, compact } = await start(t)
  await handle.commands.order('tea', { idempotencyKey: 'k' })
  for (const name of cluster.names) t.true((await compact(name)).bytes < 10_000)
  await handle.commands.order('jam')

  await cluster.stop('n3')
  rmSync(databaseIn(cluster.dataDir('n3')))
  for (const name of ['n1', 'n2']) {
    const partition = await cluster.node(name).whenOpen('default')
    await (partition as unknown as Replica).offerOnlySnapshot()
  }
  await cluster.open('n3')

  const copied = () => cluster.node('n3').partition('default')?.status().snapshots?.index ?? 0
  await until(() => copied() > 0, patiently)
  const third = await on('n3')
  t.is(await third.commands.order('tea', { idempotencyKey: 'k' }), 1)
  await third.queries.items()
  t.deepEqual(await third.queries.items(undefined, { consistency: 'local' }), ['tea', 'jam'])
  for (const name of cluster.names) {
    const stored = await (await cluster.node(name).whenOpen('default')).snapshots.list()
    t.true(
      stored.every(({ bytes }) => bytes < ballastBytes),
      name,
    )
  }
})

test('a backup gets one copy, not one for each snapshot, and restores', async (t) => {
  const root = mkdtempSync(path.join(diskTmpdir(), 'clustor-sqlite-'))
  t.teardown(() => rmSync(root, { recursive: true, force: true }))
  const backupTo = path.join(root, 'backup')
  const { cluster, handle, compact } = await start(t, { names: ['n1'], backupTo })
  const partition = await cluster.node('n1').whenOpen('default')

  for (const item of ['tea', 'jam', 'bun']) {
    await handle.commands.order(item)
    await compact('n1')
    await partition.snapshots.backUp()
  }
  await (await cluster.node('n1').whenOpen('_control')).snapshots.backUp()
  await cluster.stop('n1')

  const contents = await listBackup(backupTo)
  t.is(contents.find((each) => each.partition === 'default')?.snapshots, 1)
  const to = path.join(root, 'restored')
  await restoreCluster({ from: backupTo, to, cluster: 'test', newCluster: 'again' })
  const options = { cluster: 'again', dataDir: to, backupTo: path.join(root, 'next') }
  await using node = await Node.open(cluster.options('n1', options))
  t.deepEqual(await (await node.replicate('default', shop)).queries.items(), ['tea', 'jam', 'bun'])
})

test('a migration that fails leaves the database as it was, and a mended one runs', async (t) => {
  const { cluster, handle } = await start(t, { names: ['n1'] })
  await handle.commands.order('tea')
  const deploy = async (sql: string) => {
    const { initial, commands, queries } = shop
    const next = defineMachine({
      ...{ storage: sqlite(connect), initial, commands, queries },
      previous: shop,
      migrate: (db) => db.exec(`UPDATE orders SET item = item || '!'; ${sql}`),
    })
    await cluster.stop('n1')
    return (await cluster.open('n1', { machines: { shop: next } })).replicate('default', next)
  }

  const failed = await deploy('DROP TABLE missing')
  await until(() => cluster.problems.some(({ code }) => code === 'ERR_MIGRATION_FAILED'), patiently)
  t.regex(
    (await told('migration-failed', cluster.node('n1'))).sentence,
    /stays at version 1.*no such table: missing/,
  )
  t.deepEqual(await failed.queries.items(), ['tea'])

  const mended = await deploy('')
  await until(async () => (await mended.version()) === 2, patiently)
  t.deepEqual(await mended.queries.items(), ['tea!'])
})

test('a failed migration runs after the data is corrected and a node is restarted', async (t) => {
  const { cluster, handle } = await start(t, { names: ['n1'] })
  for (const item of ['tea', 'TEA']) await handle.commands.order(item)
  const { initial, commands, queries } = shop
  const next = defineMachine({
    storage: sqlite(connect),
    initial,
    commands,
    queries,
    previous: shop,
    migrate: (db) => db.exec('UPDATE orders SET item = upper(item)'),
  })
  const restart = async () => {
    await cluster.stop('n1')
    return (await cluster.open('n1', { machines: { shop: next } })).replicate('default', next)
  }
  const failed = await restart()
  await told('migration-failed', cluster.node('n1'))

  await failed.commands.expire(2)
  const migrated = await restart()

  await until(async () => (await migrated.version()) === 2, patiently)
  t.deepEqual(await migrated.queries.items(), ['TEA'])
  t.deepEqual(await cluster.node('n1').why.reasons('migration-failed'), [])
})
