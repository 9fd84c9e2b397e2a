/** A tenant stays a tenant through a restore, a rollback and the offline tools, and through the loss or the move of its peers. */
import { test } from '../sim/world/virtual-test.js'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

// A module cannot be loaded in virtual time.
import '../../src/cli/context.js'
import '../../src/cli/run.js'
import { forceRecovery, KeyValueMachine } from '../../src/index.js'
import type { Node, NodeOptions } from '../../src/index.js'
import { createKeyFile, KeyRing, rotateKeyFile } from '../../src/log.js'
import { directoryBytes } from '../../src/node/common/directory-bytes.js'
import { restoreCluster } from '../../src/snapshot.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { Crowd, quickSleep } from '../cluster/crowd.js'
import { loneDataDir, openLone } from '../cluster/lone-node.js'

const machines = { store: () => new KeyValueMachine() }
const patiently = { timeoutMs: 60_000 }
const smallBytes = 2 * 1024 * 1024
const backupTo = '/backup'

const valueIn = async (node: Node): Promise<string> =>
  String((await node.keyValue('p').get('key'))?.value)

const untilAsleep = (node: Node) => until(() => node.status().sleepingCount === 1, patiently)

async function open(t: ExecutionContext, options: Partial<NodeOptions> = {}): Promise<Node> {
  const { node } = await openLone(t, { machines, backupTo, ...quickSleep, ...options })
  await node.ready()
  return node
}

/** The tenant `p` has one key, and sleeps. */
async function withTenant(t: ExecutionContext, options: Partial<NodeOptions> = {}): Promise<Node> {
  mkdirSync(backupTo)
  const node = await open(t, options)
  await node.cluster.createPartition({ partition: 'p', machine: 'store' })
  await node.keyValue('p').put('key', 'first')
  await untilAsleep(node)
  return node
}

/** Backs a node up, closes it, and restores it as another cluster. */
async function restore(node: Node, newCluster: string, withoutControl = false) {
  const { cluster } = node.status()
  for (const name of ['default', 'p', '_control'])
    await until(async () => (await node.whenOpen(name)).snapshots.backUp())
  await node.close()
  const dataDir = `/machines/lone/${newCluster}`
  await restoreCluster({ from: backupTo, to: dataDir, cluster, newCluster, withoutControl })
  return { cluster: newCluster, dataDir }
}

for (const withoutControl of [false, true]) {
  test(`a tenant sleeps and stays small after two restores, the first ${withoutControl ? 'without' : 'with'} _control`, async (t) => {
    const first = await open(t, await restore(await withTenant(t), 'second', withoutControl))
    const place = await restore(first, 'third')

    const node = await open(t, place)

    t.is(await valueIn(node), 'first')
    await untilAsleep(node)
    t.like(node.status().partitions, [{ partition: 'default' }])
    t.true((await directoryBytes(`${place.dataDir}/p`)) < smallBytes)
  })
}

test('an operator marks the tenants of a cluster that an earlier version has restored', async (t) => {
  const place = await restore(await withTenant(t), 'second')
  const file = `${place.dataDir}/restored.json`
  writeFileSync(file, readFileSync(file, 'utf8').replace(/,\s*"isTenant": true/, ''))
  const restored = await open(t, place)
  await pause(20_000)
  t.is(restored.status().sleepingCount, 0)

  await restored.cluster.markTenant({ partition: 'p' })
  await t.throwsAsync(restored.cluster.markTenant({ partition: 'q' }), {
    message: /no partition q/,
  })
  await pause(1_000)
  await restored.close()

  const node = await open(t, place)
  await untilAsleep(node)
  t.is(await valueIn(node), 'first')
})

test('a tenant stays small through a rollback', async (t) => {
  const node = await withTenant(t)
  const { version } = await node.keyValue('p').put('key', 'second')
  await node.keyValue('p').put('key', 'third')
  await untilAsleep(node)

  await node.cluster.rollBackPartition({ partition: 'p', index: version })

  t.is(await valueIn(node), 'second')
  await untilAsleep(node)
  t.true((await directoryBytes(`${loneDataDir}/p`)) < smallBytes)
})

test('a tenant stays small through log reencrypt and a forced recovery', async (t) => {
  const keysFile = '/keys.json'
  createKeyFile(keysFile)
  const first = await withTenant(t, { keysFile })
  // More than a quarter of a segment, after which a log of full size prepares its next one.
  await first.keyValue('p').put('filler', Buffer.alloc(100_000))
  await first.close()

  t.like(await clustor(['log', 'reencrypt', `${loneDataDir}/p`, '--keys', keysFile]), { code: 0 })
  await forceRecovery(`${loneDataDir}/p`, { keys: KeyRing.fromFile(keysFile) })

  const node = await open(t, { keysFile })
  t.is(await valueIn(node), 'first')
  await untilAsleep(node)
  t.true((await directoryBytes(`${loneDataDir}/p`)) < smallBytes)
})

test('key rotations do not double the segments of an idle tenant', async (t) => {
  const keysFile = '/keys.json'
  createKeyFile(keysFile)
  const node = await withTenant(t, { keysFile })

  for (let count = 0; count < 13; count++) {
    rotateKeyFile(keysFile)
    await node.cluster.activateKeys()
    await node.whenOpen('p')
    await pause(1_000)
    await untilAsleep(node)
  }

  // The simulated disk has no holes, so each old segment counts with its first size.
  t.true((await directoryBytes(`${loneDataDir}/p`)) < smallBytes + 13 * 256 * 1024)
  t.is(await valueIn(node), 'first')
})

test('snapshotIntervalMs counts across sleeps', async (t) => {
  const node = await withTenant(t, { snapshotIntervalMs: 60_000 })
  const snapshotIndexAfterWrite = async (): Promise<number | undefined> => {
    await node.keyValue('p').put('key', 'later')
    await pause(500)
    return node.partition('p')?.status().snapshots?.index
  }
  t.is(await snapshotIndexAfterWrite(), 0)
  await untilAsleep(node)

  await pause(60_000)

  t.not(await snapshotIndexAfterWrite(), 0)
})

test('a replica finds its peers after both have moved, and why counts a sleeper without a majority', async (t) => {
  const crowd = await Crowd.start(t, { machines, ...quickSleep })
  await crowd.on('n1', (node) => node.cluster.createPartition({ partition: 'p', machine: 'store' }))
  await crowd.on('n1', (node) => node.keyValue('p').put('key', 'first'))
  await crowd.untilAsleep('p')
  for (const name of ['n4', 'n5']) await crowd.join(name)
  await pause(5_000)
  crowd.kill('n3')
  for (const [from, to] of [
    ['n1', 'n4'],
    ['n2', 'n5'],
  ] as const)
    await crowd.on('n4', ({ cluster }) =>
      cluster.movePartition({ partition: 'p', from, to, ...patiently }),
    )
  const isAsleep = (name: string): boolean => crowd.status(name, 'p') === undefined
  await until(() => crowd.names.every(isAsleep), patiently)

  await crowd.open('n3')
  await crowd.on('n3', (node) => node.whenOpen('p'))

  await until(() => crowd.status('n3', 'p')?.leader, patiently)
  await until(() => crowd.names.every(isAsleep), patiently)
  for (const name of ['n4', 'n5']) crowd.kill(name)
  await pause(5_000)
  for (const name of ['n1', 'n3']) {
    const [reason] = await crowd.on(name, (node) => node.why.reasons('quorum-lost'))
    t.is(reason?.sentence, `${name} cannot reach n4 and n5, so p has lost quorum.`)
  }
  t.true(crowd.names.every(isAsleep))
})
