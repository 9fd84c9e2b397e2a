import { test } from '../sim/world/virtual-test.js'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { listBackup, verifyBackup } from '../../src/index.js'
import { createKeyFile, KeyRing } from '../../src/log.js'
import { openArchive } from '../../src/snapshot/backup/archive.js'
import { PartitionBackup } from '../../src/snapshot/backup/partition-backup.js'
import { until } from '../../src/testing.js'
import { putCommand } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { untilAccepted } from '../support/until-accepted.js'

const backupTo = '/machines/store/backup'

const chunksBelow = (directory: string): string[] =>
  readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const file = `${directory}/${entry.name}`
    return entry.isDirectory() ? chunksBelow(file) : /chunk-\d+$/.test(file) ? [file] : []
  })

/** Resolves when the first chunks of a large snapshot have reached a slow archive. */
async function duringUpload(t: ExecutionContext) {
  const { disk } = currentWorld()!.machine('store')
  const cluster = await OperatedCluster.found(t, ['n1'], { backupTo, backupLagMs: 100 })
  const replica = cluster.node('n1').partition('default')!
  for (let key = 0; key < 36; key++)
    await replica.propose(putCommand(`k${key}`, 'v'.repeat(900_000)))
  await replica.snapshots.backUp()
  await replica.snapshot()
  currentWorld()!.syncMsMax = 200
  await until(() => chunksBelow(backupTo).length > 1)
  return { disk, replica, status: () => replica.snapshots.status().backup! }
}

test('the log reaches the backup during the upload of a snapshot, which resumes after an outage', async (t) => {
  const { disk, replica, status } = await duringUpload(t)
  const early = chunksBelow(backupTo)
  const inodes = early.map((file) => statSync(file).ino)

  const { index } = await replica.propose(putCommand('later', 'v'))
  await until(() => status().index === index)
  t.like(await listBackup(backupTo), [{ snapshots: 0, lastIndex: index }])

  disk.failing = 'everything'
  await pause(4_000)
  t.regex(status().lastError ?? '', /cannot be used/)
  disk.failing = 'nothing'
  await until(() => status().lastError === null)

  t.like(await verifyBackup(backupTo), [{ snapshots: 1, damage: null }])
  t.deepEqual(
    early.map((file) => statSync(file).ino),
    inodes,
  )
})

test('a snapshot that has reached the backup since its last listing is not overwritten', async (t) => {
  const cluster = await OperatedCluster.found(t, ['n1'], { backupTo, backupLagMs: 10_000 })
  const replica = cluster.node('n1').partition('default')!
  await replica.propose(putCommand('key', 'v'))
  await replica.snapshots.backUp()
  await replica.snapshot()
  // As another leader would, which has a snapshot of the same entry.
  const { directory, name, manifest } = replica.snapshots.copies.available!
  const lines = `${backupTo}/test/default/lines`
  const target = `${lines}/${readdirSync(lines)[0]}/snapshots/${name}`
  mkdirSync(target, { recursive: true })
  for (const file of readdirSync(directory))
    writeFileSync(`${target}/${file}`, readFileSync(`${directory}/${file}`))
  const inodes = () => chunksBelow(lines).map((file) => statSync(file).ino)
  const before = inodes()

  await pause(60_000)

  t.is(before.length, manifest.chunks.length)
  t.deepEqual(inodes(), before)
  t.like(await verifyBackup(backupTo), [{ snapshots: 1, damage: null }])
})

test('a snapshot with an emptied chunk that cannot be deleted counts as missing until it is uploaded again', async (t) => {
  const cluster = await OperatedCluster.found(t, ['n1'])
  const replica = cluster.node('n1').partition('default')!
  await replica.propose(putCommand('key', 'v'))
  await replica.snapshot()
  const snapshot = replica.snapshots.copies.available!
  const backup = new PartitionBackup({
    archive: {
      ...(await openArchive(backupTo)),
      remove: () => Promise.reject(new Error('denied')),
    },
    owner: { cluster: 'test', partition: 'default' },
    keys: () => undefined,
    writers: () => ['n1'],
  })
  const upload = () => backup.putSnapshot(snapshot, new Set(), () => undefined)
  await upload()

  writeFileSync(chunksBelow(backupTo)[0]!, '')

  t.deepEqual((await backup.catalogue()).snapshots, [])
  t.false(await backup.hasSnapshot(snapshot))
  await upload()
  t.true(await backup.hasSnapshot(snapshot))
})

test("a chunk that arrives after its leader was replaced does not corrupt the successor's snapshot", async (t) => {
  const keysFile = '/keys.json'
  createKeyFile(keysFile)
  const cluster = await OperatedCluster.found(t, undefined, { backupTo, keysFile })
  const partition = 'default'
  const replicaOn = (name: string) => cluster.node(name).partition(partition)!
  const lead = (to: string) =>
    untilAccepted(() => cluster.node(to).cluster.transferLeadership({ partition, to }))
  await lead('n1')
  await cluster.fill(partition)
  await pause(1_000)
  const { machine } = currentWorld()!.main
  let isDelayed = false
  machine.extraCallMs = (call, file) => {
    if (call !== 'rename' || !/backup.*chunk-/.test(file)) return 0
    isDelayed = true
    return 7_000
  }
  await Promise.all(['n1', 'n2'].map((name) => replicaOn(name).snapshot()))
  await until(() => isDelayed)
  await pause(100)
  machine.extraCallMs = null

  await lead('n2')
  await replicaOn('n2').snapshots.backUp()
  await pause(7_000)

  t.is(new Set(chunksBelow(backupTo).map(dirname)).size, 2)
  t.like(await verifyBackup(backupTo, { keys: KeyRing.fromFile(keysFile) }), [
    { snapshots: 1, damage: null },
  ])
})
