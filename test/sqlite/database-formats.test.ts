/** How a cluster chooses, converts and repairs the files of a database. In virtual time, on simulated disks. */
import '../sim/world/runtime/install.js'

import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import type { ExecutionContext } from 'ava'

import { KeyRing } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { test } from '../sim/world/virtual-test.js'
import { over, told } from '../support/told.js'
import { machineOn } from './fixtures/alter.js'

let isDiskFullFor = (_file: string): boolean => false

const notes = defineDatabase({
  connect(file) {
    if (!isDiskFullFor(file)) return connectSimulated(file)
    throw Object.assign(new Error('database or disk is full'), { code: 'SQLITE_FULL' })
  },
  migrations: [{ name: 'schema', sql: 'CREATE TABLE notes (text)' }],
  commands: { add: (db, text: string) => db.prepare('INSERT INTO notes VALUES (?)').run(text) },
  queries: { all: (db) => db.prepare<string>('SELECT text FROM notes').pluck().all() },
})

const ringOf = (...epochs: number[]): KeyRing => {
  const keys = Object.fromEntries(epochs.map((epoch) => [epoch, Buffer.alloc(32, epoch)]))
  return KeyRing.fromBytes({ dek: keys, mac: keys, activeDek: epochs[0]!, activeMac: epochs[0]! })
}

async function start(t: ExecutionContext, options: TestClusterOptions) {
  const cluster = await TestCluster.start({ machines: { notes }, ...options })
  t.teardown(() => cluster.remove())
  const on = (name: string) => cluster.node(name).replicate('default', notes)
  await (await on('n1')).commands.add('the secret')
  const files = () =>
    cluster.names.map((name) => cluster.node(name).partition('default')?.status().databaseFile)
  return {
    cluster,
    on,
    pathOf: (name: string) => `${cluster.dataDir(name)}/default/machine/state.db`,
    untilAll: (format: string, keyEpoch = 0) =>
      until(() => files().every((file) => file?.format === format && file.keyEpoch === keyEpoch)),
    restart: async (changed: TestClusterOptions) => {
      await Promise.all(cluster.names.map((name) => cluster.stop(name)))
      await Promise.all(cluster.names.map((name) => cluster.open(name, changed)))
      await Promise.all(cluster.names.map(on))
    },
  }
}

test('plain files are converted one at a time, while writes go on', async (t) => {
  const { cluster, on, untilAll, restart } = await start(t, { databaseFormat: 'wal' })
  await untilAll('wal')
  const isConverting = (name: string): boolean => {
    try {
      return machineOn(cluster, name).isConverting
    } catch {
      // It is restarting.
      return false
    }
  }
  const counts = new Set<number>()
  const watching = setInterval(() => counts.add(cluster.names.filter(isConverting).length), 1)
  await restart({ databaseFormat: 'auto' })
  const { commands, queries } = await on('n1')

  let count = 1
  for (const endMs = Date.now() + 10_000; Date.now() < endMs; count++) {
    await commands.add('more')
    await pause(100)
  }

  clearInterval(watching)
  await untilAll('checksummed')
  t.deepEqual([...counts].sort(), [0, 1])
  t.is((await queries.all()).length, count)
  t.like(await cluster.node('n1').cluster.compareReplicas({ partition: 'default' }), {
    differing: [],
  })
})

test('an existing file is encrypted when the operator asks, and why says so', async (t) => {
  const { cluster, pathOf, untilAll, restart } = await start(t, {
    keys: ringOf(1),
    databaseFormat: 'checksummed',
  })
  await restart({ databaseFormat: 'auto' })
  await told('database-unencrypted', cluster.node('n2'))
  await until(() => readFileSync(pathOf('n2')).includes('the secret'))

  await restart({ databaseFormat: 'encrypted' })

  await untilAll('encrypted', 1)
  await over('database-unencrypted', cluster.node('n2'))
  t.false(readFileSync(pathOf('n2')).includes('the secret'))
})

test('a new file of a node with keys is encrypted, and follows a rotation', async (t) => {
  const { cluster, on, untilAll } = await start(t, { keys: ringOf(1, 2) })
  await untilAll('encrypted', 1)

  await cluster.node('n1').cluster.activateKeys({ epoch: 2 })

  await untilAll('encrypted', 2)
  t.deepEqual(await (await on('n3')).queries.all(), ['the secret'])
})

test('a replica that meets a full disk while it installs a copy goes on once there is room', async (t) => {
  const { cluster, on, pathOf } = await start(t, { segmentBytes: 1 << 20, logKeepBytes: 0 })
  await cluster.stop('n3')
  const { commands } = await on('n1')
  for (let count = 0; count < 10; count++) await commands.add('x'.repeat(300_000))
  for (const name of ['n1', 'n2']) await cluster.node(name).partition('default')!.snapshot()
  await pause(5_000)
  const node = await cluster.open('n3')
  await until(() => node.partition('default'))
  isDiskFullFor = (file) => file === pathOf('n3')
  await until(() => cluster.problems.some(({ code }) => code === 'ERR_DISK_FULL'))
  await pause(10_000)

  isDiskFullFor = () => false

  const local = async () => (await on('n3')).queries.all(undefined, { consistency: 'local' })
  t.is((await until(local)).length, 11)
})

test('a replica that cannot open its file after a conversion is reopened', async (t) => {
  const { cluster, on, pathOf } = await start(t, { databaseFormat: 'wal' })
  await cluster.stop('n3')
  const node = await cluster.open('n3', { databaseFormat: 'auto' })
  await until(() => node.partition('default'))
  const { file } = machineOn(cluster, 'n3').state
  let failureCount = 0
  // The conversion itself must succeed, so only a connection that follows its disconnection fails.
  isDiskFullFor = (path) => path === pathOf('n3') && file?.bytes === 0 && ++failureCount > 0
  await until(() => failureCount > 0)

  isDiskFullFor = () => false

  await (await on('n1')).commands.add('later')
  const local = async () => (await on('n3')).queries.all(undefined, { consistency: 'local' })
  // Until the replica is reopened, the leader answers in its place.
  await until(() => machineOn(cluster, 'n3').state.file !== file)
  await until(async () => (await local()).length === 2)
  t.is(node.partition('default')?.status().databaseFile?.format, 'checksummed')
})

test('a replica whose checkpoint meets a read-only disk is reopened', async (t) => {
  const { cluster, on } = await start(t, {})
  await pause(15_000)
  await (await on('n1')).commands.add('more')
  // The logs are durable by then, and the checkpoints begin after a second of silence.
  await pause(800)
  const { disk } = currentWorld()!.main.machine

  Object.assign(disk, { failing: 'syncs', errno: 'EROFS' })
  await pause(600)
  disk.failing = 'nothing'

  await pause(10_000)
  const compared = await cluster.node('n1').cluster.compareReplicas({ partition: 'default' })
  t.deepEqual(
    compared.replicas.map(({ problem }) => problem),
    [null, null, null],
  )
  t.deepEqual(await (await on('n3')).queries.all(), ['the secret', 'more'])
})

test('the scrubber finds a flipped bit that nobody reads, and the replica repairs itself', async (t) => {
  const { cluster, on, pathOf } = await start(t, { scrubIntervalMs: 1_000 })
  await until(() => readFileSync(pathOf('n2')).includes('the secret'))
  const text = readFileSync(pathOf('n2'), 'latin1').replace('the secret', 'the sebret')

  writeFileSync(pathOf('n2'), Buffer.from(text, 'latin1'), { flag: 'r+' })

  await until(() => cluster.node('n2').repairs.list()[0]?.state === 'done')
  const { queries } = await on('n2')
  t.deepEqual(await queries.all(undefined, { consistency: 'local' }), ['the secret'])
})

test('a replica whose disk has lost a write gives no outdated row after its restart', async (t) => {
  const { cluster, on, pathOf } = await start(t, {})
  const restartWith = async (change: (bytes: Buffer) => void): Promise<void> => {
    await (await on('n1')).queries.all()
    await cluster.stop('n1')
    const bytes = readFileSync(pathOf('n1'))
    change(bytes)
    writeFileSync(pathOf('n1'), bytes)
    await cluster.open('n1')
  }
  let [oldPage, offset] = [Buffer.alloc(0), 0]
  await restartWith((bytes) => {
    offset = bytes.indexOf('the secret') & ~4095
    oldPage = Buffer.from(bytes.subarray(offset, offset + 4096))
  })
  await (await on('n1')).commands.add('the newer row')

  await restartWith((bytes) => oldPage.copy(bytes, offset))

  t.deepEqual(await (await on('n1')).queries.all(), ['the secret', 'the newer row'])
})
