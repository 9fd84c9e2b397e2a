import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'

import { defineMachine, forceRecovery, Node } from '../../src/index.js'
import { sqlite } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { patiently, start } from './fixtures/cluster.js'
import { connect } from './fixtures/driver.js'
import { shop } from './fixtures/shop.js'

const test = ava.serial

const small = { segmentBytes: 64 * 1024, payloadBytesMax: 16 * 1024, logKeepBytes: 0 }
const paddedSelect = `SELECT 1 ${' '.repeat(4_000)}`

test('the old code and a rollback undo a bad migration', async (t) => {
  const { cluster, handle } = await start(t, { names: ['n1'], backupTo: temporaryDirectory(t) })
  await handle.commands.order('tea')
  const { index } = await (await cluster.node('n1').whenOpen('default')).snapshots.backUp()
  const { initial, commands, queries } = shop
  const bad = defineMachine({
    storage: sqlite(connect),
    initial,
    commands,
    queries,
    previous: shop,
    migrate: (db) => db.exec('DELETE FROM orders'),
  })
  await cluster.stop('n1')
  const migrated = await (
    await cluster.open('n1', { machines: { shop: bad } })
  ).replicate('default', bad)
  await until(async () => (await migrated.queries.items()).length === 0, patiently)
  await cluster.stop('n1')
  await using node = await Node.open(cluster.options('n1', { machines: { shop } }))
  await t.throwsAsync(node.ready(), { code: 'ERR_APPLY_FAULT' })

  await node.cluster.rollBackPartition({ partition: 'default', index: index! })

  await node.ready()
  t.deepEqual(await (await node.replicate('default', shop)).queries.items(), ['tea'])
})

for (const source of ['log', 'snapshot']) {
  test(`a rollback to a ${source} that the deployed code cannot run changes nothing`, async (t) => {
    const { cluster, handle } = await start(t, { names: ['n1'], backupTo: temporaryDirectory(t) })
    const partition = 'default'
    await handle.commands.order('tea')
    const replica = await cluster.node('n1').whenOpen(partition)
    if (source === 'snapshot') await replica.snapshot()
    const { index } = await replica.snapshots.backUp()
    const { initial, commands, queries } = shop
    const parts = { storage: sqlite(connect), initial, commands, queries }
    const deploy = async (next: typeof shop) => {
      await cluster.stop('n1')
      return (await cluster.open('n1', { machines: { shop: next } })).replicate(partition, next)
    }
    const migrated = await deploy(
      defineMachine({ ...parts, previous: shop, migrate: () => undefined }),
    )
    await until(async () => (await migrated.version()) === 2, patiently)
    const current = await deploy(defineMachine({ ...parts, version: 2 }))

    const rollback = cluster.node('n1').cluster.rollBackPartition({ partition, index: index! })

    await t.throwsAsync(rollback, { code: 'ERR_APPLY_FAULT', message: /was not rolled back/ })
    t.is(await current.commands.order('jam'), 2)
  })
}

function damageEntry(directory: string, text: string): void {
  for (const name of readdirSync(path.join(directory, 'wal')).filter((each) =>
    each.startsWith('segment'),
  )) {
    const file = path.join(directory, 'wal', name)
    const bytes = readFileSync(file)
    if (bytes.includes(text))
      writeFileSync(file, bytes.fill(0, bytes.indexOf(text), bytes.indexOf(text) + 1))
  }
}

for (const damaged of ['before', 'after']) {
  test(`salvage keeps the database of a compacted log that is damaged ${damaged} its snapshot`, async (t) => {
    const { cluster, handle, compact, on } = await start(t, { names: ['n1'], ...small })
    for (let count = 0; count < 20; count++) await handle.commands.select(paddedSelect)
    await handle.commands.order('before')
    await compact('n1')
    for (const item of ['after', 'last']) await handle.commands.order(item)
    await cluster.stop('n1')
    const [directory, aside] = [
      path.join(cluster.dataDir('n1'), 'default'),
      path.join(cluster.directory, 'aside'),
    ]
    renameSync(directory, aside)
    damageEntry(aside, damaged)

    const { stdout, stderr } = await clustor(['log', 'salvage', aside, `--out=${directory}`])
    t.regex(stdout, /lost: .*kept: the snapshot.*kept: the state machine's files/s, stderr)
    await forceRecovery(directory)
    await cluster.open('n1')

    const { commands, queries } = await on('n1')
    await commands.order('new')
    t.deepEqual(await queries.items(), ['before', 'after', 'last', 'new'])
    await cluster.stop('n1')
    rmSync(path.join(directory, 'machine'), { recursive: true })
    await t.throwsAsync(forceRecovery(directory), { code: 'ERR_SNAPSHOT_CORRUPT' })
  })
}

test('a restarted leader sends a copy to the follower without which it cannot commit', async (t) => {
  const { cluster, handle, compact, on } = await start(t, small)
  await (await on('n3')).queries.items()
  await cluster.stop('n3')
  for (let count = 0; count < 40; count++) await handle.commands.select(paddedSelect)
  await compact('n1')
  // The log learns that its last entry is committed only with the next one.
  await handle.commands.order('tea')
  await handle.queries.items()
  await Promise.all([cluster.stop('n1'), cluster.stop('n2')])

  await Promise.all([cluster.open('n1'), cluster.open('n3')])

  t.is(await (await on('n1')).commands.order('jam'), 2)
})
