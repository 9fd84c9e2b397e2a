import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { readRestoredCluster } from '../../src/node/members/restored-cluster.js'
import { Node } from '../../src/node/node.js'
import { replaceFromBackup } from '../../src/node/recovery/replace-from-backup.js'
import { rejoinFromBackup } from '../../src/node/recovery/restore-backup.js'
import { listBackup, pruneBackup, restoreCluster } from '../../src/snapshot.js'
import type { RestoreClusterOptions } from '../../src/snapshot.js'
import { until } from '../../src/testing.js'
import { putCommand } from '../cluster/loopback-cluster.js'
import { BackupShop, nodeOptions, noteTime } from '../snapshot/backup-shop.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const machines = { 'key-value': () => new KeyValueMachine(), other: () => new KeyValueMachine() }

/** A cluster of one node with a control plane. */
async function shop(t: ExecutionContext) {
  const directory = temporaryDirectory(t)
  const [from, to] = [join(directory, 'backup'), join(directory, 'new')]
  const dataDir = join(directory, 'n1')
  const node = await Node.open({
    ...nodeOptions,
    cluster: 'shop',
    dataDir,
    backupTo: from,
    machines,
  })
  t.teardown(() => node.close())
  await node.ready()
  const backUp = (name: string) => until(async () => (await node.whenOpen(name)).snapshots.backUp())
  return {
    node,
    from,
    to,
    backUp,
    async create(partition: string, keyCount: number, machine = 'key-value'): Promise<number> {
      await node.cluster.createPartition({ partition, machine, replicas: 1 })
      const opened = await node.whenOpen(partition)
      for (let at = 0; at < keyCount; at++) await opened.propose(putCommand(`k${at}`, 'v'))
      return (await backUp(partition)).index ?? 0
    },
    async remove(partition: string): Promise<void> {
      await node.cluster.deletePartition({ partition })
      await until(() => !existsSync(join(dataDir, partition)))
    },
    async backUpAll(): Promise<void> {
      for (const { partition } of await node.cluster.partitions()) await backUp(partition)
      await backUp('_control')
    },
    restore: (options: Partial<RestoreClusterOptions> = {}) =>
      restoreCluster({ from, to, cluster: 'shop', newCluster: 'again', ...options }),
  }
}

const namesIn = (to: string): readonly string[] =>
  (readRestoredCluster(to)?.partitions ?? [])
    .map(({ name }) => name)
    .filter((name) => name !== 'default')

test('a clone has the partitions, roles and gates of the chosen time', async (t) => {
  const cluster = await shop(t)
  const { node, to } = cluster
  await cluster.create('orders', 2, 'other')
  await cluster.create('erased', 2)
  await node.cluster.setRole({ name: 'DNS:early.example', role: 'client' })
  await cluster.backUpAll()
  const atMs = await noteTime()
  await (await node.whenOpen('_control')).snapshot()
  await cluster.remove('erased')
  await cluster.create('late', 1)
  await node.cluster.setRole({ name: 'DNS:late.example', role: 'admin' })
  await cluster.backUpAll()

  t.like(await cluster.restore(), { warnings: [] })
  const { warnings } = await cluster.restore({ atMs, to: `${to}-then` })
  // A backup cannot tell an idle partition from one whose uploads went elsewhere.
  t.deepEqual(
    warnings.map((each) => each.split(': the backup ends with')[0]),
    ['default', 'erased', 'orders'],
  )

  const [now, then] = [readRestoredCluster(to), readRestoredCluster(`${to}-then`)]
  t.deepEqual(
    [namesIn(to), namesIn(`${to}-then`)],
    [
      ['late', 'orders'],
      ['erased', 'orders'],
    ],
  )
  t.false(existsSync(join(to, 'erased')))
  t.deepEqual(now?.partitions.at(-1), {
    name: 'orders',
    machine: 'other',
    replicas: 1,
    isTenant: true,
  })
  t.deepEqual(now?.rules.roles, await node.cluster.roles())
  t.deepEqual(Object.values(then?.rules.roles ?? {}), ['client'])
  t.true(now?.gates?.includes('control-backups'))
  t.false((await listBackup(cluster.from)).some(({ partition }) => partition === '_control'))
})

test('a name that was created again, or undeleted, is restored and kept as the cluster has it', async (t) => {
  const cluster = await shop(t)
  const first = await cluster.create('orders', 9)
  await cluster.backUpAll()
  const atMs = await noteTime()
  await cluster.remove('orders')
  const second = await cluster.create('orders', 1)
  await cluster.backUpAll()
  const indexOf = async (options: Partial<RestoreClusterOptions>): Promise<number | undefined> => {
    const { partitions } = await cluster.restore({ to: temporaryDirectory(t), ...options })
    return partitions.find(({ partition }) => partition === 'orders')?.index
  }

  t.deepEqual([await indexOf({ atMs }), await indexOf({})], [first, second])
  await t.throwsAsync(indexOf({ partition: 'orders', index: first }), {
    code: 'ERR_BACKUP_INCOMPLETE',
  })

  await cluster.remove('orders')
  await cluster.node.cluster.undeletePartition({ partition: 'orders' })
  await cluster.backUpAll()
  const { index } = await cluster.backUp('orders')
  await pruneBackup(cluster.from, { keepMs: 0 })
  t.is(await indexOf({}), index ?? 0)
})

test('a partition created after the last upload of _control is restored, with a warning', async (t) => {
  const cluster = await shop(t)
  await cluster.backUpAll()
  await cluster.create('orders', 1)

  const { warnings } = await cluster.restore()

  t.deepEqual(namesIn(cluster.to), ['orders'])
  t.regex(warnings.join(), /orders is not described in the backup of _control/)
})

test('a partition that is missing from the backup is an error, or a warning on request', async (t) => {
  const cluster = await shop(t)
  await cluster.create('orders', 1)
  await cluster.create('stock', 1)
  await cluster.backUpAll()
  rmSync(join(cluster.from, 'shop/orders'), { recursive: true })
  const message = /partition orders is missing from the backup/

  await t.throwsAsync(cluster.restore(), { code: 'ERR_BACKUP_INCOMPLETE', message })
  const { warnings } = await cluster.restore({ skipMissing: true })

  t.regex(warnings.join(), message)
  t.deepEqual(namesIn(cluster.to), ['stock'])
})

/** Changes a byte of the newest snapshot of a partition. */
function corruptSnapshot(from: string, partition: string): void {
  const directory = join(from, 'shop', partition)
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()
  const file = join(
    directory,
    names.findLast((name) => /chunk-\d+$/.test(name))!,
  )
  const bytes = readFileSync(file)
  bytes[0] = ~bytes[0]!
  writeFileSync(file, bytes)
}

test('a restore passes over a corrupt snapshot to an earlier one or to the log, and says so', async (t) => {
  const cluster = await shop(t)
  const { node, from, to } = cluster
  await cluster.create('orders', 2)
  const orders = await node.whenOpen('orders')
  await orders.snapshot()
  const first = (await cluster.backUp('orders')).index
  await orders.propose(putCommand('later', 'v'))
  for (const name of ['orders', '_control']) await (await node.whenOpen(name)).snapshot()
  await cluster.backUpAll()
  for (const name of ['orders', '_control']) corruptSnapshot(from, name)

  const { warnings } = await cluster.restore()

  t.is(warnings.length, 2)
  t.regex(
    warnings[0]!,
    new RegExp(`^orders: .* is damaged .* from the snapshot of entry ${first}$`),
  )
  t.regex(warnings[1]!, /^_control: .* is damaged .* from the log alone$/)
  await using again = await Node.open({ ...nodeOptions, cluster: 'again', dataDir: to, machines })
  const restored = await again.whenOpen('orders')
  t.is(await until(() => restored.read((machine) => (machine as KeyValueMachine).keyCount)), 3)
})

test('a partition whose snapshot nothing can replace stops the restore, or is left out on request', async (t) => {
  const cluster = await shop(t)
  const { node, from, to } = cluster
  await cluster.create('orders', 1)
  await cluster.create('stock', 1)
  await (await node.whenOpen('orders')).propose(putCommand('later', 'v'))
  await (await node.whenOpen('orders')).snapshot()
  await cluster.backUpAll()
  await pruneBackup(from, { keepSnapshots: 1 })
  corruptSnapshot(from, 'orders')

  await t.throwsAsync(cluster.restore(), {
    code: 'ERR_SNAPSHOT_CORRUPT',
    message: /cannot restore orders from the snapshot.*nor from earlier objects.*--skip-missing/,
  })
  t.deepEqual(readdirSync(to), [])
  const { warnings } = await cluster.restore({ skipMissing: true })

  t.regex(warnings.join(), /^orders was left out: /)
  t.deepEqual(namesIn(to), ['stock'])
})

test('a start with the old name or missing certificates changes nothing in a restored directory', async (t) => {
  const cluster = await shop(t)
  await cluster.create('orders', 1)
  await cluster.backUpAll()
  await cluster.restore()
  const options = { ...nodeOptions, cluster: 'again', dataDir: cluster.to, machines }
  const files = () => readdirSync(cluster.to, { recursive: true, encoding: 'utf8' }).sort()
  const before = files()

  await t.throwsAsync(Node.open({ ...options, cluster: 'shop' }), {
    code: 'ERR_IDENTITY_MISMATCH',
    message: /set cluster to "again"/,
  })
  const tls = { certFile: '/missing.pem', keyFile: '/missing.key', caFile: '/missing-ca.pem' }
  await t.throwsAsync(Node.open({ ...options, nodeId: 'other', tls }), { message: /missing/ })

  t.deepEqual(files(), before)
  await using node = await Node.open(options)
  await t.notThrowsAsync(node.whenOpen('orders'))
})

test('a backup without _control says that roles are lost, and a damaged one is not passed over', async (t) => {
  const cluster = await shop(t)
  await cluster.create('orders', 1)
  await cluster.backUpAll()
  await cluster.node.close()
  const control = join(cluster.from, 'shop/_control')
  for (const name of readdirSync(join(control, 'log')))
    writeFileSync(join(control, 'log', name), '')
  await t.throwsAsync(cluster.restore(), { message: /cannot restore _control.*--without-control/ })
  rmSync(control, { recursive: true })

  const { warnings } = await cluster.restore()

  t.regex(warnings.join(), /roles and certificate revocations are lost/)
  const restored = readRestoredCluster(cluster.to)
  t.is(restored?.gates, null)
  t.deepEqual(restored?.partitions.at(-1), {
    name: 'orders',
    machine: 'key-value',
    replicas: null,
    isTenant: true,
  })
})

test('a partition gets its own state machine without _control, and an older backup says how to choose it', async (t) => {
  const cluster = await shop(t)
  await cluster.create('orders', 1, 'other')
  await (await cluster.node.whenOpen('orders')).snapshot()
  await cluster.backUp('orders')
  await cluster.node.close()
  rmSync(join(cluster.from, 'shop/_control'), { recursive: true, force: true })
  const restore = async (options: Partial<RestoreClusterOptions> = {}) => {
    rmSync(cluster.to, { recursive: true, force: true })
    const { warnings } = await cluster.restore({ partition: 'orders', ...options })
    return {
      warnings: warnings.join(),
      machine: readRestoredCluster(cluster.to)?.partitions[0]?.machine,
    }
  }
  t.like(await restore(), { machine: 'other' })
  const lines = join(cluster.from, 'shop/orders/lines')
  for (const line of readdirSync(lines)) rmSync(join(lines, line, 'machine'), { recursive: true })

  t.like(await restore({ machines: { orders: 'other' } }), { machine: 'other' })
  await t.throwsAsync(restore({ machines: { order: 'other' } }), { message: /not among/ })
  t.regex((await restore()).warnings, /--machine orders=NAME/)

  const first = () =>
    Object.assign(new KeyValueMachine(), { restore: () => Promise.reject(new Error('not mine')) })
  const starting = Node.open({
    ...nodeOptions,
    cluster: 'again',
    dataDir: cluster.to,
    machines: { first, ...machines },
  })
  const node = await starting.catch(() => null)
  t.teardown(() => node?.close())
  await t.throwsAsync(
    starting.then((opened) => opened.ready()),
    { message: /partition orders .*not mine.*--machine orders=NAME/ },
  )
})

test('an interrupted clone cannot be started, and can be repeated', async (t) => {
  const cluster = await shop(t)
  await cluster.create('orders', 1)
  await cluster.create('stock', 1)
  await cluster.backUpAll()
  const onProgress = (): void => {
    if (existsSync(join(cluster.to, 'orders'))) throw new Error('interrupted')
  }

  await t.throwsAsync(cluster.restore({ onProgress }), { message: 'interrupted' })

  const options = { ...nodeOptions, cluster: 'again', dataDir: cluster.to, machines }
  await t.throwsAsync(Node.open(options), { message: /was interrupted/ })
  await cluster.restore()
  t.deepEqual(namesIn(cluster.to), ['orders', 'stock'])
  await t.throwsAsync(cluster.restore(), {
    code: 'ERR_INVALID_ARGUMENT',
    message: /complete restore of default, orders, stock; start the node/,
  })
  t.deepEqual(namesIn(cluster.to), ['orders', 'stock'])
})

test('partitions that are restored one by one make up one cluster', async (t) => {
  const cluster = await shop(t)
  for (const name of ['orders', 'stock', 'unwanted']) await cluster.create(name, 1)
  await cluster.backUpAll()

  for (const partition of ['orders', 'stock']) await cluster.restore({ partition })

  t.deepEqual(namesIn(cluster.to), ['orders', 'stock'])
})

test('prune removes a deleted partition once the period has passed its deletion', async (t) => {
  const cluster = await shop(t)
  await cluster.create('orders', 1)
  await cluster.create('erased', 1)
  await cluster.backUpAll()
  const beforeMs = await noteTime()
  await cluster.remove('erased')
  await cluster.backUpAll()
  const listed = async (): Promise<boolean> =>
    (await listBackup(cluster.from)).some(({ partition }) => partition === 'erased')

  await pruneBackup(cluster.from, { keepMs: Date.now() - beforeMs })
  t.true(await listed())
  await pruneBackup(cluster.from, { keepMs: 0 })

  t.false(await listed())
  t.like(await cluster.restore(), { warnings: [] })
})

testNeeding(
  'root',
  process.geteuid?.() === 0,
  'what root restores gets the owner of the directory',
  async (t) => {
    const source = new BackupShop(t)
    const { node, orders } = await source.start()
    await source.write(orders)
    await source.snapshot(orders)
    await node.close()
    const owner = { uid: 4321, gid: 4322 }
    const pathsIn = (directory: string): string[] =>
      ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })].map((name) =>
        join(directory, name),
      )
    const what = { from: source.place, cluster: 'shop', partition: 'orders' }
    const modes: Record<string, (to: string) => Promise<unknown>> = {
      clone: (to) => restoreCluster({ ...what, to: join(to, 'a/b'), newCluster: 'again' }),
      rejoin: (to) => rejoinFromBackup({ ...what, to }),
      n1: (to) => replaceFromBackup({ ...what, to }),
    }

    for (const [name, restore] of Object.entries(modes)) {
      const to = join(source.directory, name)
      mkdirSync(to, { recursive: true })
      for (const path of pathsIn(to)) chownSync(path, owner.uid, owner.gid)
      writeFileSync(join(to, 'note-of-root'), '')
      await restore(to)

      const others = pathsIn(to).filter((path) => {
        const { uid, gid } = lstatSync(path)
        return uid !== owner.uid || gid !== owner.gid
      })
      t.deepEqual(others, [join(to, 'note-of-root')])
    }
  },
)
