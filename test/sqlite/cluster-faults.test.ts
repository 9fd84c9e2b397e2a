import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/index.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { over, told } from '../support/told.js'
import { untilAccepted } from '../support/until-accepted.js'
import { databaseIn, start } from './fixtures/cluster.js'
import { connect } from './fixtures/driver.js'
import { defineShop, shop } from './fixtures/shop.js'

const test = ava.serial

/** Zeroes the page of a stopped node that has the only row of the table `notes`. */
function zeroNote(dataDir: string): void {
  const bytes = readFileSync(databaseIn(dataDir))
  const page = bytes.indexOf('the note') & ~4095
  writeFileSync(databaseIn(dataDir), bytes.fill(0, page, page + 4096))
}

const untilReplaced = (cluster: TestCluster, name: string): Promise<true> =>
  until(() =>
    cluster.problems.some(({ message }) =>
      new RegExp(`gets a new copy.*${name}.*damaged`).test(message),
    ),
  )

async function withNote(t: ExecutionContext, options?: TestClusterOptions) {
  const started = await start(t, options)
  await started.handle.commands.exec("CREATE TABLE notes AS SELECT 'the note' AS text")
  for (const name of started.cluster.names) await started.compact(name)
  return started
}

/** A single node. `crash` stops it, and leaves the database files that `saveFiles` saw. */
async function singleShop(t: ExecutionContext) {
  const cluster = await TestCluster.start({ names: ['n1'], machines: { shop } })
  t.teardown(() => cluster.remove())
  const { commands } = await cluster.node('n1').replicate('default', shop)
  const files = path.dirname(databaseIn(cluster.dataDir('n1')))
  const saved = temporaryDirectory(t)
  const open = async (machine: typeof shop) =>
    (await cluster.open('n1', { machines: { shop: machine } })).replicate('default', machine)
  return {
    cluster,
    open,
    order: () => commands.order('tea').then(() => commands.order('milk')),
    saveFiles: () => cpSync(files, saved, { recursive: true }),
    crash: async () => {
      await cluster.stop('n1')
      rmSync(files, { recursive: true })
      cpSync(saved, files, { recursive: true })
    },
  }
}

test('a killed single node does not repeat acknowledged commands with edited code', async (t) => {
  const { order, saveFiles, crash, open } = await singleShop(t)
  await order()
  saveFiles()
  await crash()

  const { queries } = await open(defineShop(connect, '!'))

  t.deepEqual(await queries.items(), ['tea', 'milk'])
})

for (const remedy of ['rebuild', 'checkResults: false']) {
  test(`${remedy} accepts an edit that a database has replayed after a power failure`, async (t) => {
    const { cluster, order, saveFiles, crash, open } = await singleShop(t)
    const edited = defineShop(connect, '!')
    saveFiles()
    await order()
    await crash()
    await open(edited)
    await told('state-disputed', cluster.node('n1'))

    if (remedy === 'rebuild') {
      await cluster.node('n1').cluster.rebuildReplicas({ partition: 'default', source: 'n1' })
    } else {
      await cluster.stop('n1')
      await open(defineShop(connect, '!', false))
      await until(
        () => (cluster.node('n1').partition('default')?.status().snapshots?.index ?? 0) > 0,
      )
    }
    await cluster.stop('n1')

    t.deepEqual(await (await open(edited)).queries.items(), ['tea!', 'milk!'])
  })
}

test('a query that meets a damaged page is answered by another replica, and the leader is replaced', async (t) => {
  const { cluster, on } = await withNote(t)
  await cluster.stop('n1')
  zeroNote(cluster.dataDir('n1'))
  const node = await cluster.open('n1')
  const { queries } = await on('n1')
  await untilAccepted(() => node.cluster.transferLeadership({ partition: 'default', to: 'n1' }))

  t.deepEqual(await queries.select('SELECT text FROM notes'), { text: 'the note' })

  await untilReplaced(cluster, 'n1')
})

test('a damaged replica keeps voting while it is needed, and is replaced afterwards', async (t) => {
  const { cluster, handle } = await withNote(t)
  for (const name of ['n2', 'n3']) await cluster.stop(name)
  zeroNote(cluster.dataDir('n2'))
  const damaged = await cluster.open('n2')

  await handle.commands.exec("UPDATE notes SET text = 'changed'")
  await told('state-damaged', damaged)
  t.is(await handle.commands.order('tea'), 1)
  await cluster.open('n3')

  await untilReplaced(cluster, 'n2')
  const { differing } = await until(async () => {
    const comparison = await damaged.cluster.compareReplicas({ partition: 'default' })
    return comparison.replicas.filter(({ digest }) => digest !== null).length === 3 && comparison
  })
  t.deepEqual(differing, [])
})

test('a damaged replica of two is replaced once a node is added', async (t) => {
  const { cluster, handle, on } = await withNote(t, { names: ['n1', 'n2'] })
  await cluster.stop('n2')
  zeroNote(cluster.dataDir('n2'))
  const damaged = await cluster.open('n2')
  await handle.commands.exec("UPDATE notes SET text = 'changed'")
  await told('state-damaged', damaged)

  const { members: _, ...options } = cluster.options('n1')
  await using added = await Node.open({
    ...options,
    nodeId: 'n3',
    dataDir: temporaryDirectory(t),
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    join: [cluster.listenOf('n1')],
  })
  await added.ready()

  await untilReplaced(cluster, 'n2')
  await until(() => damaged.repairs.list()[0]?.state === 'done')
  t.deepEqual(await (await on('n2')).queries.select('SELECT text FROM notes'), { text: 'changed' })
})

test('a damaged only replica with a compacted log is restored from its backup', async (t) => {
  const { cluster, handle, on, compact } = await withNote(t, {
    names: ['n1'],
    backupTo: temporaryDirectory(t),
    segmentBytes: 64 * 1024,
    payloadBytesMax: 16 * 1024,
    logKeepBytes: 0,
    snapshotsKept: 1,
  })
  for (let count = 0; count < 20; count++)
    await handle.commands.exec(`SELECT 1 ${' '.repeat(8_000)}`)
  await (await cluster.node('n1').whenOpen('default')).snapshots.backUp()
  await handle.commands.exec('SELECT 1')
  await compact('n1')
  await handle.commands.order('tea')
  await cluster.stop('n1')
  zeroNote(cluster.dataDir('n1'))
  const node = await cluster.open('n1')
  const { commands } = await on('n1')
  await t.throwsAsync(commands.select('SELECT text FROM notes', { timeoutMs: 500 }))
  const { help } = await told('state-damaged', node)

  for (const [, line = ''] of help.matchAll(/`clustor (backup [^`]+)`/g)) {
    const words = line.replace('TIME', `${new Date().toISOString()} --yes`).split(' ')
    const { code, stderr } = await clustor([...words, `--endpoints=${cluster.endpoint('n1')}`])
    t.is(code, 0, stderr)
  }

  await over('state-damaged', node)
  const { queries } = await until(() => on('n1'))
  t.deepEqual(await queries.select('SELECT text FROM notes'), { text: 'the note' })
  t.deepEqual(await queries.items(), ['tea'])
})

test('a leader whose database is locked hands over, and catches up afterwards', async (t) => {
  const { cluster, handle, on } = await start(t, { databaseFormat: 'wal' })
  const leader = await cluster.leaderOf()
  const { queries } = await on(leader)
  const other = connect(databaseIn(cluster.dataDir(leader)))
  other.exec('PRAGMA busy_timeout = 0')
  await until(() => [other.exec('BEGIN IMMEDIATE')])

  t.is(await handle.commands.order('tea'), 1)
  await told('state-locked', cluster.node(leader))
  other.close()

  await over('state-locked', cluster.node(leader))
  await until(
    async () => (await queries.items(undefined, { consistency: 'local' })).join() === 'tea',
  )
})

test('a command waits for room, and then runs once', async (t) => {
  const connections: SqliteConnection[] = []
  const limited = defineShop((file) => {
    const connection = connect(file)
    if (file !== ':memory:') connections.push(connection)
    return connection
  })
  await using cluster = await TestCluster.start({
    names: ['n1'],
    machines: { limited },
    requestTimeoutMs: 60_000,
  })
  const handle = await cluster.node('n1').replicate('default', limited)
  connections[0]!.exec('PRAGMA max_page_count = 50')

  const ordered = Promise.all(
    ['tea', 'x'.repeat(500_000), 'jam'].map((item) => handle.commands.order(item)),
  )
  await told('disk-full', cluster.node('n1'))
  connections[0]!.exec('PRAGMA max_page_count = 5000')

  t.deepEqual(await ordered, [1, 2, 3])
  for await (const { index, event } of handle.events()) {
    t.deepEqual(event, { ordered: index })
    if (index === 3) break
  }
})

test('the commits in a deleted write-ahead log are saved before the log is compacted', async (t) => {
  const { cluster, handle, compact } = await start(t, { names: ['n1'] })
  const file = databaseIn(cluster.dataDir('n1'))
  await handle.commands.order('tea')
  rmSync(`${file}-wal`)
  await handle.commands.order('jam')

  await compact('n1')

  const image = path.join(cluster.directory, 'image')
  cpSync(path.dirname(file), image, { recursive: true })
  const survivor = connect(path.join(image, 'state.db'))
  t.is(survivor.prepare('SELECT * FROM orders').all().length, 2)
  survivor.close()
})

test('a single node without its database replays a complete log', async (t) => {
  const { cluster, handle, compact, on } = await start(t, { names: ['n1'] })
  await handle.commands.order('tea', { idempotencyKey: 'k' })
  await compact('n1')
  await handle.commands.order('jam')
  rmSync(databaseIn(cluster.dataDir('n1')))
  await t.throwsAsync(compact('n1'), { message: /was deleted/ })
  await cluster.stop('n1')

  await cluster.open('n1')

  const { commands, queries } = await on('n1')
  t.is(await commands.order('tea', { idempotencyKey: 'k' }), 1)
  t.deepEqual(await queries.items(), ['tea', 'jam'])
})

test('a database that is ahead of its log is refused, and the remedy works', async (t) => {
  const { cluster, on } = await start(t, { names: ['n1'] })
  await cluster.stop('n1')
  const putBack = cluster.keepCopy('n1')
  await cluster.open('n1')
  await (await on('n1')).commands.order('tea')
  await cluster.stop('n1')
  const file = databaseIn(cluster.dataDir('n1'))
  const newer = readFileSync(file)
  putBack()
  writeFileSync(file, newer)

  const node = await cluster.open('n1')

  await t.throwsAsync(node.replicate('default', shop), { message: /but the log ends with/ })
  await cluster.stop('n1')
  rmSync(path.join(cluster.dataDir('n1'), 'default', 'machine'), { recursive: true })
  await cluster.open('n1')
  t.is(await (await on('n1')).commands.order('jam'), 1)
})

test('a leader with a changed value is outvoted, and gets the right state while a follower is down', async (t) => {
  const { cluster, on } = await withNote(t, { databaseFormat: 'wal' })
  await cluster.stop('n1')
  const file = databaseIn(cluster.dataDir('n1'))
  writeFileSync(file, readFileSync(file, 'latin1').replace('the note', 'the nose'), 'latin1')
  const node = await cluster.open('n1')
  const { queries } = await on('n1')
  await untilAccepted(() => node.cluster.transferLeadership({ partition: 'default', to: 'n1' }))

  t.like(await node.cluster.compareReplicas({ partition: 'default' }), { differing: ['n1'] })
  await cluster.stop('n3')

  await told('state-replaced', node)
  t.deepEqual(await queries.select('SELECT text FROM notes', { consistency: 'local' }), {
    text: 'the note',
  })
})

test('a dispute does not wait for a replica that needs a copy from the disputed leader', async (t) => {
  const small = { segmentBytes: 64 * 1024, payloadBytesMax: 16 * 1024, logKeepBytes: 0 }
  const { cluster, handle, compact, on } = await start(t, small)
  const [partition, ahead] = ['default', ['n1', 'n2']]
  await (await on('n3')).queries.items()
  await cluster.stop('n3')
  for (let count = 0; count < 40; count++)
    await handle.commands.select(`SELECT 1 ${' '.repeat(4_000)}`)
  for (const name of ahead) await compact(name)
  const saved = temporaryDirectory(t)
  const filesOf = (name: string) => path.join(cluster.dataDir(name), partition, 'machine')
  for (const name of ahead) cpSync(filesOf(name), path.join(saved, name), { recursive: true })
  for (const item of ['tea', 'jam']) await handle.commands.order(item)
  await Promise.all(ahead.map((name) => cluster.stop(name)))
  const machines = { shop: defineShop(connect, '!') }
  for (const name of ahead) {
    rmSync(filesOf(name), { recursive: true })
    cpSync(path.join(saved, name), filesOf(name), { recursive: true })
    await cluster.open(name, { machines })
  }
  for (const name of ahead) await told('state-disputed', cluster.node(name))
  const node = await cluster.open('n3', { machines })
  await until(() => node.partition(partition)?.status().snapshots?.incoming)

  const { replicas } = await node.cluster.compareReplicas({ partition })
  await untilAccepted(() => node.cluster.rebuildReplicas({ partition, source: 'n1' }))

  t.regex(replicas[2]?.problem ?? '', /needs a snapshot/)
  const { queries } = await node.replicate(partition, machines.shop)
  t.deepEqual(await queries.items(undefined, { consistency: 'local' }), ['tea!', 'jam!'])
})

test('why does not blame the code for an I/O error, and its restart applies the command', async (t) => {
  const { cluster, on } = await start(t, { names: ['n1'] })
  const failing = defineShop((file) => {
    const connection = connect(file)
    const exec = connection.exec.bind(connection)
    connection.exec = (sql) => {
      if (!sql.startsWith('INSERT INTO orders')) return exec(sql)
      throw Object.assign(new Error('disk I/O error'), { code: 'SQLITE_IOERR_WRITE' })
    }
    return connection
  })
  await cluster.stop('n1')
  const node = await cluster.open('n1', { machines: { shop: failing } })
  const { commands } = await node.replicate('default', failing)

  const failed = t.throwsAsync(commands.exec("INSERT INTO orders VALUES (1, 'tea')"))

  await told('partition-stopped', node)
  t.deepEqual(await node.why.reasons('apply-failed'), [])
  await cluster.stop('n1')
  await failed
  await cluster.open('n1')
  t.deepEqual(await (await on('n1')).queries.items(), ['tea'])
})
