import {
  cpSync,
  existsSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import type { ClustorError } from '../../src/base/errors.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { findRollback } from '../../src/node/recovery/find-backup.js'
import { replaceFromBackup } from '../../src/node/recovery/replace-from-backup.js'
import { restoreBackup } from '../../src/node/recovery/restore-backup.js'
import { ReplicaLoop } from '../../src/replica/loop/loop.js'
import type { Partition } from '../../src/replica/replica.js'
import { listBackup, verifyBackup } from '../../src/snapshot/backup/inspect-backup.js'
import { PartitionBackup } from '../../src/snapshot/backup/partition-backup.js'
import { openSealed } from '../../src/snapshot/backup/sealed-bytes.js'
import { KeyRing } from '../../src/wal/key-ring.js'
import { TestCluster, until } from '../../src/testing.js'
import { told } from '../support/told.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { putCommand } from '../cluster/loopback-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'

const small = { segmentBytes: 64 * 1024, payloadBytesMax: 16 * 1024, ledgerBytesMax: 64 * 1024 }

const key = (byte: number): Uint8Array => new Uint8Array(32).fill(byte)
const ring = { dek: { 1: key(1) }, mac: { 1: key(2) }, activeDek: 1, activeMac: 1 }

async function start(
  t: ExecutionContext,
  options: Partial<NodeOptions> & Pick<NodeOptions, 'dataDir' | 'cluster'>,
): Promise<{ node: Node; partition: Partition<KeyValueMachine> }> {
  const loopback = { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' }
  const node = await Node.open({ nodeId: 'n1', ...loopback, ...small, ...options })
  t.teardown(() => node.close())
  const partition = await node.openPartition('orders', {
    stateMachine: () => new KeyValueMachine(),
  })
  while (partition.status().role !== 'leader') await partition.nextChange()
  return { node, partition }
}

async function put(partition: Partition<KeyValueMachine>, from: number, to: number) {
  let last = 0
  for (let at = from; at < to; at++) {
    const { index } = await partition.propose(putCommand(`k${at}`, 'v'.repeat(4_000)))
    last = index
  }
  return last
}

for (const withKeys of [false, true]) {
  const how = withKeys ? 'an encrypted' : 'a plain'
  test(`O06: ${how} backup restores everything, or up to an index, as a cluster of its own`, async (t) => {
    const directory = temporaryDirectory(t)
    const place = join(directory, 'backup')
    const keys = withKeys ? { keys: KeyRing.fromBytes(ring) } : {}
    const old = { dataDir: join(directory, 'old'), cluster: 'shop', backupTo: place, ...keys }
    const { node, partition } = await start(t, old)
    await put(partition, 0, 20)
    await partition.snapshot()
    const wanted = await put(partition, 20, 30)
    await Promise.all([partition.snapshots.backUp(), partition.snapshot()])
    await put(partition, 30, 35)
    await partition.snapshots.backUp()
    await node.close()

    t.like(await listBackup(place), [{ cluster: 'shop', partition: 'orders', damage: null }])
    t.is((await verifyBackup(place, keys))[0]?.damage, null)

    for (const [index, keyCount] of [
      [undefined, 35],
      [wanted, 30],
    ] as const) {
      const to = join(directory, `restored-${keyCount}`)
      const what = { from: place, cluster: 'shop', partition: 'orders', to, index, ...keys }
      await restoreBackup({ ...what, newCluster: 'again' })
      const again = await start(t, { dataDir: to, cluster: 'again', ...keys })
      t.is(await again.partition.read((machine) => machine.keyCount), keyCount)
      await again.node.close()
    }
  })
}

test('what a backup does not have is refused, and nothing is written over', async (t) => {
  const directory = temporaryDirectory(t)
  const place = join(directory, 'backup')
  const dataDir = join(directory, 'old')
  const { partition } = await start(t, { dataDir, cluster: 'shop', backupTo: place })
  const last = await put(partition, 0, 3)
  await partition.snapshots.backUp()
  const what = { from: place, cluster: 'shop', partition: 'orders', newCluster: 'again' }

  await t.throwsAsync(() => restoreBackup({ ...what, to: dataDir }), {
    code: 'ERR_INVALID_ARGUMENT',
  })
  const to = join(directory, 'new')
  await t.throwsAsync(() => restoreBackup({ ...what, to, index: last + 10 }), {
    code: 'ERR_BACKUP_INCOMPLETE',
  })
})

test('a cluster that went back to its backup is backed up as it went on, not as it was before', async (t) => {
  const directory = temporaryDirectory(t)
  const place = join(directory, 'backup')
  const member = { dataDir: join(directory, 'n1'), cluster: 'shop', backupTo: place }
  const what = { from: place, cluster: 'shop', partition: 'orders' }
  const keysOf = (partition: Partition<KeyValueMachine>): Promise<number> =>
    partition.read((machine) => machine.keyCount)
  const before = await start(t, member)
  const wanted = await put(before.partition, 0, 10)
  await before.partition.snapshots.backUp()
  const given = await put(before.partition, 10, 40)
  await before.partition.snapshot()
  await before.partition.snapshots.backUp()
  await t.throwsAsync(() => replaceFromBackup({ ...what, to: member.dataDir }), {
    code: 'ERR_LOCKED',
  })
  await before.node.close()

  const { aside, directory: made } = await replaceFromBackup({
    ...what,
    to: member.dataDir,
    index: wanted,
  })
  // As if it had been killed between putting the old files aside and putting the new ones there.
  rmSync(made, { recursive: true })
  await replaceFromBackup({ ...what, to: member.dataDir, index: wanted })
  const after = await start(t, member)
  t.is(await keysOf(after.partition), 10)
  t.true(existsSync(join(aside, 'orders', 'identity.json')))
  const last = await put(after.partition, 100, 105)
  t.true(last > given)
  await after.partition.snapshots.backUp()
  await after.node.close()

  t.like(await verifyBackup(place), [{ lastIndex: last, damage: null }])
  const to = join(directory, 'clone')
  await restoreBackup({ ...what, to, newCluster: 'again' })
  const clone = await start(t, { dataDir: to, cluster: 'again' })
  t.is(await keysOf(clone.partition), 15)
})

/** A node of the cluster `shop`, and how its backup is restored. */
function shop(t: ExecutionContext) {
  const directory = temporaryDirectory(t)
  const from = join(directory, 'backup')
  const names = { cluster: 'shop', partition: 'orders', newCluster: 'again' }
  return {
    member: { dataDir: join(directory, 'n1'), cluster: 'shop', backupTo: from, logKeepBytes: 0 },
    restore: { ...names, from, to: join(directory, 'new') },
  }
}

test('a backup takes nothing from a cluster that was put back to an earlier day, or founded anew under its name', async (t) => {
  const { member, restore } = shop(t)
  await (await start(t, member)).node.close()
  const yesterday = `${member.dataDir}.copy`
  cpSync(member.dataDir, yesterday, { recursive: true })
  const first = await start(t, member)
  const lastIndex = await put(first.partition, 0, 2)
  await first.partition.snapshots.backUp()
  await first.node.close()

  for (const [dataDir, message] of [
    [yesterday, /does not have/],
    [restore.to, /another cluster/],
  ] as const) {
    const { node, partition } = await start(t, { ...member, dataDir })
    await put(partition, 10, 15)
    await t.throwsAsync(() => partition.snapshots.backUp(), { code: 'ERR_BACKUP_FOREIGN', message })
    await node.close()
  }

  t.like(await verifyBackup(restore.from), [{ lastIndex, damage: null }])
})

for (const [when, ownCount] of [
  ['is ahead of', 1],
  ['was overtaken by', 30],
] as const) {
  test(`a clone that ${when} the original in their backup is named, with a time that restores what both share`, async (t) => {
    const { member, restore } = shop(t)
    const first = await start(t, member)
    await put(first.partition, 0, 3)
    await first.partition.snapshots.backUp()
    await first.node.close()
    const dataDir = `${member.dataDir}.copy`
    cpSync(member.dataDir, dataDir, { recursive: true })
    const original = await start(t, { ...member, backupLagMs: 10_000 })
    await original.partition.snapshots.backUp()
    await pause(1_000)
    const clone = await start(t, { ...member, dataDir })
    await put(clone.partition, 100, 110)
    await clone.partition.snapshots.backUp()
    await clone.node.close()

    await put(original.partition, 200, 200 + ownCount)
    const { sentence } = await told('backup-shared', original.node)

    const time = /since (\S+):/.exec(sentence)![1]!
    t.regex((await verifyBackup(restore.from))[0]!.conflict!, new RegExp(time))
    t.regex((await restoreBackup(restore)).warnings.join(), new RegExp(`two writers.*--at ${time}`))
    await t.throwsAsync(findRollback(restore), { message: /two writers.*Nothing was changed/ })
    const to = `${restore.to}.shared`
    const shared = await restoreBackup({ ...restore, to, atMs: Date.parse(time) })
    t.notRegex(shared.warnings.join(), /two writers/)
    const again = await start(t, { dataDir: to, cluster: 'again' })
    t.is(await again.partition.read((machine) => machine.keyCount), 3)
  })
}

test('a former leader does not take the uploads of its successor for those of a clone', async (t) => {
  const backupTo = join(temporaryDirectory(t), 'backup')
  const machines = { machine: () => new KeyValueMachine() }
  const cluster = await TestCluster.start({ machines, backupTo, backupLagMs: 3_600_000 })
  t.teardown(() => cluster.remove())
  const on = (name: string) => cluster.node(name).partition('default') as Partition<KeyValueMachine>
  await untilAccepted(() =>
    cluster.node('n1').cluster.transferLeadership({ partition: 'default', to: 'n1' }),
  )
  await until(() => on('n1').snapshots.backUp())
  const id = on('n1').status().replica
  /* eslint-disable @typescript-eslint/unbound-method -- Both are put back, or called with their object. */
  const { input } = ReplicaLoop.prototype
  const { catalogue } = PartitionBackup.prototype
  /* eslint-enable @typescript-eslint/unbound-method */
  t.teardown(() => {
    ReplicaLoop.prototype.input = input
    PartitionBackup.prototype.catalogue = catalogue
  })
  // While n1 waits for its listing, it stops hearing the others, and another leader uploads.
  PartitionBackup.prototype.catalogue = async function () {
    PartitionBackup.prototype.catalogue = catalogue
    ReplicaLoop.prototype.input = function (given) {
      if (given.kind !== 'message' || given.incoming.message.to !== id) input.call(this, given)
    }
    const next = await until(() => ['n2', 'n3'].find((name) => on(name).status().role === 'leader'))
    await put(on(next), 0, 3)
    await on(next).snapshots.backUp()
    return this.catalogue()
  }

  const { code } = await t.throwsAsync<ClustorError>(on('n1').snapshots.backUp())

  t.deepEqual(
    (await verifyBackup(backupTo)).flatMap(({ conflict }) => conflict ?? []),
    [],
  )
  t.is(code, 'ERR_NOT_LEADER')
})

test('a log keeps what is not in the backup yet, and says so', async (t) => {
  const { member } = shop(t)
  const { partition } = await start(t, { ...member, backupLagMs: 3_600_000 })
  const { bavail, blocks } = statfsSync(member.dataDir)
  await partition.snapshots.backUp()
  await put(partition, 0, 30)

  const { keepsLog } = await partition.snapshot()

  // A disk that is four fifths full keeps nothing for anybody.
  t.is(keepsLog.includes('not in the backup'), bavail >= blocks / 5)
  t.is(partition.status().firstIndex === 1, bavail >= blocks / 5)
  await partition.snapshots.backUp()
  t.true((await partition.compact()).firstIndex > 1)
})

test('a restore that is interrupted or refused leaves nothing, and one of a snapshot alone goes on behind its term', async (t) => {
  const { member, restore } = shop(t)
  for (let starts = 0; starts < 3; starts++) await (await start(t, member)).node.close()
  const { partition } = await start(t, member)
  await put(partition, 0, 2)
  await partition.snapshots.backUp()
  const key = new Uint8Array(32).fill(1)
  const keys = KeyRing.fromBytes({ dek: { 1: key }, mac: { 1: key }, activeDek: 1, activeMac: 1 })
  await t.throwsAsync(() => restoreBackup({ ...restore, keys }), { message: /not encrypted/ })
  await partition.snapshot()
  await partition.snapshots.backUp()
  const stop = new AbortController()
  const interrupted = {
    signal: stop.signal,
    onProgress: () => {
      stop.abort(new Error('enough'))
    },
  }
  await t.throwsAsync(() => restoreBackup({ ...restore, ...interrupted }), { message: 'enough' })
  t.deepEqual(readdirSync(restore.to), [])

  await restoreBackup(restore)

  const again = await start(t, { dataDir: restore.to, cluster: 'again' })
  t.true(again.partition.status().term > partition.status().term)
})

test('only the owner can read the files of a node, of its backup and of a restore', async (t) => {
  const directory = temporaryDirectory(t)
  const [from, to] = [join(directory, 'backup'), join(directory, 'new')]

  const old = { dataDir: join(directory, 'old'), cluster: 'shop', backupTo: from }
  const { node, partition } = await start(t, old)
  await put(partition, 0, 1)
  await partition.snapshot()
  const index = await put(partition, 1, 2)
  await partition.snapshots.backUp()
  await node.close()

  const what = { from, to, cluster: 'shop', partition: 'orders', newCluster: 'again' }
  t.like(await restoreBackup(what), { index })

  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  t.deepEqual(
    names.filter((name) => (statSync(join(directory, name)).mode & 0o077) !== 0),
    [],
  )
})

test('the encrypted log of one partition is not restored as that of another', async (t) => {
  const [from, to, dataDir] = [temporaryDirectory(t), temporaryDirectory(t), temporaryDirectory(t)]
  const keys = KeyRing.fromBytes(ring)
  const { partition } = await start(t, { dataDir, cluster: 'shop', backupTo: from, keys })
  await put(partition, 0, 1)
  await partition.snapshots.backUp()

  cpSync(join(from, 'shop/orders'), join(from, 'shop/payments'), { recursive: true })

  const what = { from, to, keys, cluster: 'shop', partition: 'payments', newCluster: 'again' }
  await t.throwsAsync(restoreBackup(what), { code: 'ERR_SNAPSHOT_CORRUPT' })
})

test('an object from before the gate bound-backups stays readable', async (t) => {
  const stored = 'Q0xTVFJCSzEBAAAA6r61ere483NZ6/XupaR21soyIl2TtFjj678gJGS6xfXKw3JAG9U5'

  const plain = await openSealed(Buffer.from(stored, 'base64'), KeyRing.fromBytes(ring), 'any')

  t.is(Buffer.from(plain).toString(), 'entries')
})

test('a scheduled backup that keeps failing is reported once', async (t) => {
  const directory = temporaryDirectory(t)
  const backupTo = join(directory, 'backup')
  const told: string[] = []
  const { partition } = await start(t, {
    dataDir: join(directory, 'data'),
    cluster: 'shop',
    backupTo,
    backupLagMs: 100,
    onProblem: ({ message }) => told.push(message),
  })
  await put(partition, 0, 1)
  await partition.snapshots.backUp()
  rmSync(backupTo, { recursive: true })
  writeFileSync(backupTo, '')

  await put(partition, 1, 2)
  await until(() => told.length > 0)
  await t.throwsAsync(partition.snapshots.backUp())

  t.is(told.length, 1)
  t.regex(told.join(), /the backup of partition orders failed/)
})
