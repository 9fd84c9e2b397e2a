/** docs/explanation/sleep.md, with key-value stores. test/sqlite/sleep.test.ts has what only a database does. */
import { test } from '../sim/world/virtual-test.js'
import { cpSync, existsSync, mkdirSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

// A module cannot be loaded in virtual time.
import '../../src/cli/context.js'
import '../../src/cli/run.js'
import type { Client } from '../../src/client.js'
import { forceRecovery, KeyValueMachine, listBackup } from '../../src/index.js'
import type { KeyRing, NodeOptions } from '../../src/index.js'
import { rewriteDirectory } from '../../src/log.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { Crowd, quickSleep, three } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { ringOf } from '../support/key-rings.js'

const machines = { store: () => new KeyValueMachine() }
const patiently = { timeoutMs: 60_000 }
const noteOf = (name: string): string => `/machines/${name}/data/p/asleep.json`
const read = async (client: Client): Promise<string> =>
  String((await client.keyValue('p').get('key'))?.value)

/** The partition `p` has one key, and sleeps. */
async function start(t: ExecutionContext, options: Partial<NodeOptions> = {}, replicas = 3) {
  const crowd = await Crowd.start(t, { machines, ...quickSleep, ...options })
  const client = await crowd.connect(t)
  await client.cluster.createPartition({ partition: 'p', machine: 'store', replicas })
  const store = client.keyValue('p')
  await store.put('key', 'first')
  await crowd.untilAsleep('p')
  return { crowd, client, store }
}

test('calls wake a sleeping partition within an election timeout, and keep their order', async (t) => {
  const { crowd, client, store } = await start(t)
  t.true(three.every((name) => existsSync(noteOf(name))))
  const startMs = performance.now()

  const writes = await Promise.all(['a', 'b', 'c'].map((value) => store.put('key', value)))

  t.true(performance.now() - startMs < 450)
  t.true(writes.every(({ version }, at) => at === 0 || version > writes[at - 1]!.version))
  t.is(await read(client), 'c')
  t.false(three.some((name) => existsSync(noteOf(name))))
  await crowd.untilAsleep('p')
  t.is(String((await store.get('key', { consistency: 'local' }))?.value), 'c')
  t.deepEqual(crowd.problems, [])
})

test('a restart, listings, health checks and an upgrade plan leave it asleep', async (t) => {
  const { crowd, client } = await start(t)
  await client.cluster.freezePartition({ partition: 'p' })
  await crowd.untilAsleep('p')
  for (const name of three) crowd.kill(name)
  await Promise.all(three.map((name) => crowd.open(name)))
  const awake = crowd.awakeWithin(15_000, ['p'])
  await pause(3_000)

  t.like((await client.cluster.partitions())[1], { leader: null, isAsleep: true, frozen: 1 })
  t.is((await client.cluster.upgrade({ to: '9.0.0' })).next === null, false)
  t.deepEqual(await crowd.on('n1', (node) => node.why.reasons('no-leader')), [])
  t.like(await crowd.on('n1', (node) => node.health.report()), { status: 'ok' })
  t.is(crowd.node('n1').status().sleepingCount, 1)
  t.deepEqual(await awake, [])
  await client.cluster.createPartition({ partition: 'p', machine: 'store' })
  t.is(await read(client), 'first')
})

test('a sole voter sleeps, and whenOpen wakes it while its node is still starting', async (t) => {
  const crowd = await Crowd.start(t, { machines, ...quickSleep })
  await crowd.on('n1', async (node) => {
    await node.cluster.createPartition({ partition: 'p', machine: 'store', replicas: 1 })
    await node.keyValue('p').put('key', 'first')
  })
  const holder = await until(() => three.find((name) => existsSync(noteOf(name))), patiently)
  await crowd.stop(holder)

  await crowd.open(holder)
  const partition = await crowd.on(holder, (node) => node.whenOpen('p'))

  t.is(partition.name, 'p')
  t.is(await read(await crowd.connect(t)), 'first')
})

test('a node that has missed writes catches up without a call', async (t) => {
  const { crowd, store } = await start(t)
  crowd.kill('n3')
  const { version } = await store.put('key', 'second')
  await crowd.untilAsleep('p')

  await crowd.open('n3')

  await until(() => (crowd.status('n3', 'p')?.appliedIndex ?? 0) >= version, patiently)
  await t.notThrowsAsync(crowd.untilAsleep('p'))
})

test('a subscriber at a follower, a watch and a lease each keep it open, without an election', async (t) => {
  const { crowd, store } = await start(t)
  const staysOpen = async (): Promise<void> => {
    await until(() => three.every((name) => crowd.status(name, 'p')?.leader))
    const { term } = crowd.status('n1', 'p')!
    await pause(12_000)
    t.is(crowd.status('n1', 'p')?.term, term)
  }
  await store.get('key')
  const follower = three.find((name) => crowd.status(name, 'p')?.role !== 'leader')!
  const changes = await crowd.on(follower, async (node) => {
    const started = (await node.whenOpen('p')).subscribe()
    await started.next()
    return started
  })
  await staysOpen()
  await crowd.on(follower, () => changes.return())
  await crowd.untilAsleep('p')

  const ending = new AbortController()
  const watched = store
    .watch({ prefix: '' }, { signal: ending.signal })
    [Symbol.asyncIterator]()
    .next()
  await staysOpen()
  ending.abort()
  await Promise.allSettled([watched])
  await crowd.untilAsleep('p')

  await store.lease({ ttlMs: 20_000, keepAlive: false })
  await staysOpen()
  await crowd.untilAsleep('p')
})

test('a node without the option keeps its partitions open', async (t) => {
  const { crowd } = await start(t)
  crowd.kill('n3')

  await crowd.open('n3', { sleepAfterMs: 0 })
  await pause(10_000)

  t.true(three.every((name) => crowd.status(name, 'p')?.leader))
  t.false(existsSync(noteOf('n3')))
})

for (const replicas of [3, 0]) {
  test(`a node leaves although a partition with replicas: ${replicas} sleeps`, async (t) => {
    const { crowd, client } = await start(t, {}, replicas)

    await crowd.on('n1', ({ cluster }) => cluster.removeNode({ node: 'n3', ...patiently }))
    crowd.kill('n3')
    await crowd.untilAsleep('p')

    t.is(await read(client), 'first')
    t.deepEqual(crowd.status('n1', 'p')?.voters, [1, 2])
  })
}

test('a sleeping partition is deleted, and comes back awake', async (t) => {
  const { crowd, client } = await start(t)

  await client.cluster.deletePartition({ partition: 'p' })
  await until(() => three.every((name) => crowd.node(name).status().sleepingCount === 0))
  await client.cluster.undeletePartition({ partition: 'p' })

  t.is(await read(client), 'first')
})

test('it sleeps only once it is backed up, and is backed up and rolled back while it sleeps', async (t) => {
  mkdirSync('/backup')
  const { crowd, client, store } = await start(t, { backupTo: '/backup', backupLagMs: 3_600_000 })
  const { version: index } = await store.put('key', 'second')
  await store.put('key', 'third')
  await crowd.untilAsleep('p')

  await client.cluster.rollBackPartition({ partition: 'p', index, ...patiently })

  t.is(await read(await crowd.connect(t)), 'second')
  await crowd.untilAsleep('p')
  t.like(await clustor(['backup', 'create', '-e', crowd.endpoint('n1')]), { code: 0 })
  await crowd.untilAsleep('p')
})

test('an old copy of a data directory is ready once each sleeping replica has a new copy', async (t) => {
  const { crowd, client } = await start(t)
  const [dataDir, copy] = ['/machines/n3/data', '/machines/n3/copy']
  await client.cluster.createPartition({ partition: 'q', machine: 'store' })
  await crowd.untilAsleep('q')
  await crowd.stop('n3')
  cpSync(dataDir, copy, { recursive: true })
  await crowd.open('n3')
  for (const partition of ['default', 'q']) await client.keyValue(partition).put('key', 'later')
  await pause(11_000)
  await crowd.stop('n3')
  rmSync(dataDir, { recursive: true })
  cpSync(copy, dataDir, { recursive: true })

  await crowd.open('n3')

  const { health, repairs } = crowd.node('n3')
  const states = () =>
    ['p', 'q'].map((name) => repairs.list().find(({ partition }) => partition === name)?.state)
  const isReady = async () => (await crowd.on('n3', () => health.report())).status !== 'unhealthy'
  await until(isReady, patiently)
  t.deepEqual(states(), ['done', 'done'])
  for (const partition of ['p', 'q']) await crowd.untilAsleep(partition)
  t.deepEqual(states(), ['done', 'done'])
  const replaced = crowd.problems.flatMap(
    ({ message }) => /^\S+ \S+ gets a new/.exec(message) ?? [],
  )
  t.deepEqual(replaced, [...new Set(replaced)])
})

test('a lost log is replaced although the other replicas sleep', async (t) => {
  const { crowd } = await start(t)
  await crowd.stop('n3')
  rmSync('/machines/n3/data/p', { recursive: true })

  await crowd.open('n3')

  await until(() => crowd.node('n3').repairs.list()[0]?.state === 'done', patiently)
  await t.notThrowsAsync(crowd.untilAsleep('p'))
})

test('health checks do not wake it for the files that a repair has set aside', async (t) => {
  const { crowd } = await start(t)
  await crowd.on('n3', ({ repairs }) => {
    repairs.replace('p')
    return Promise.resolve()
  })
  await until(() => crowd.node('n3').repairs.list()[0]?.state === 'done', patiently)
  await crowd.untilAsleep('p')
  await crowd.stop('n3')
  await crowd.open('n3')

  const awake = crowd.awakeWithin(4_000, ['p'])
  await crowd.on('n3', (node) => node.health.report())

  t.deepEqual(await awake, [])
  t.is((await crowd.on('n3', (node) => node.repairs.forget())).length, 1)
})

test('the only copy of a sleeping partition is not given up for a repair', async (t) => {
  const crowd = await Crowd.start(t, { machines, ...quickSleep })
  await crowd.on('n1', async (node) => {
    await node.cluster.createPartition({ partition: 'p', machine: 'store', replicas: 1 })
    await node.keyValue('p').put('key', 'value')
  })
  const holder = crowd.names.find((name) => crowd.status(name, 'p') !== undefined)!
  await until(() => crowd.node(holder).status().sleepingCount === 1, patiently)

  const replaced = crowd.on(holder, ({ repairs }) =>
    Promise.resolve('p').then((name) => repairs.replace(name)),
  )

  await t.throwsAsync(replaced, { code: 'ERR_NOT_FOUND', message: /no reachable majority/ })
  t.is(String((await crowd.on('n1', (node) => node.keyValue('p').get('key')))?.value), 'value')
})

test('a forced recovery discards the note', async (t) => {
  const { crowd } = await start(t)
  await crowd.stop('n1')

  await forceRecovery('/machines/n1/data/p')

  t.false(existsSync(noteOf('n1')))
})

test('a replica that cannot be opened is left to the others, and tried again', async (t) => {
  const { crowd, client } = await start(t)
  const { disk } = currentWorld()!.machine('n1')
  disk.failingPrefix = '/machines/n1/data/p'

  await crowd.on('n1', (node) => node.keyValue('p').put('key', 'second'))

  t.is(await read(client), 'second')
  disk.failingPrefix = null
  await until(() => crowd.status('n1', 'p')?.leader, patiently)
})

test('it wakes for a check once in scrubPassMs', async (t) => {
  const { crowd } = await start(t, { scrubPassMs: 20_000 })

  t.deepEqual(await crowd.awakeWithin(10_000, ['p']), [])
  t.deepEqual(await crowd.awakeWithin(11_000, ['p']), ['p'])
  await crowd.untilAsleep('p')
})

test('a key that a sleeping partition needs is not retired', async (t) => {
  const crowd = await Crowd.start(t, { machines, ...quickSleep, keys: ringOf(1) })
  const rotate = (ring: KeyRing) => crowd.on('n1', (node) => node.rotateKeys(ring))
  await rotate(ringOf(1, 2))
  await crowd.on('n1', async (node) => {
    await node.cluster.createPartition({ partition: 'p', machine: 'store' })
    await node.keyValue('p').put('key', 'first')
  })
  await crowd.untilAsleep('p')

  const message = /sleeping partition p needs data key 2/
  await t.throwsAsync(rotate(ringOf(1)), { code: 'ERR_KEY_UNKNOWN_EPOCH', message })
  await rotate(ringOf(1, 2, 3))
  await rotate(ringOf(1, 2))

  t.is(await read(await crowd.connect(t, ['n1'])), 'first')
})

test('a call goes on to another node if the disk of the first hangs during the wake', async (t) => {
  const { crowd, store } = await start(t)

  for (const name of three) {
    const heal = currentWorld()!.machine(name).disk.hang()
    const other = await crowd.connect(t, [name, ...three.filter((each) => each !== name)])
    await t.notThrowsAsync(Promise.all([store.put('key', name), read(other)]))
    heal()
    await store.get('key')
    await crowd.untilAsleep('p')
  }
})

test('a note that the disk has refused is written later, without a wake', async (t) => {
  const { crowd, store } = await start(t)
  const { disk } = currentWorld()!.machine('n3')
  await store.put('key', 'second')
  await until(() => crowd.status('n3', 'p')?.leader)
  disk.failingPrefix = noteOf('n3')
  await until(() => crowd.status('n3', 'p') === undefined, patiently)
  await pause(1_000)

  disk.failingPrefix = null

  t.false(existsSync(noteOf('n3')))
  t.deepEqual(await crowd.awakeWithin(1_000, ['p']), [])
  t.true(existsSync(noteOf('n3')))
})

test('nor is a key retired with which a sleeping log was rewritten offline', async (t) => {
  const { crowd } = await start(t, { keys: ringOf(1) })
  await crowd.stop('n1')
  await rewriteDirectory('/machines/n1/data/p', { keys: ringOf(1, 2), ledgerCodec: 'auto' })
  await crowd.open('n1', { keys: ringOf(1, 2) })
  await until(() => crowd.node('n1').status().sleepingCount === 1)

  const rotation = crowd.on('n1', (node) => node.rotateKeys(ringOf(1)))

  await t.throwsAsync(rotation, { message: /sleeping partition p needs data key 2/ })
})

test('it wakes if its backup is lost, and not while that is intact', async (t) => {
  mkdirSync('/backup')
  const { crowd } = await start(t, { backupTo: '/backup' })
  const backedUp = async () => (await listBackup('/backup')).find((each) => each.partition === 'p')
  const { cluster, lastIndex } = (await backedUp())!
  t.deepEqual(await crowd.awakeWithin(12_000, ['p']), [])

  rmSync(`/backup/${cluster}/p`, { recursive: true })

  await until(async () => Number((await backedUp())?.lastIndex) >= lastIndex, patiently)
  await crowd.untilAsleep('p')
})

test('clustor status wakes the partition that it is asked for', async (t) => {
  const { crowd } = await start(t)
  const endpoints = three.map((name) => crowd.endpoint(name)).join()

  const { stdout } = await clustor(['status', '-p', 'p', '-e', endpoints])
  await crowd.untilAsleep('p')
  const startMs = performance.now()
  const unknown = await clustor(['status', '-p', 'q', '-e', endpoints])

  t.deepEqual(stdout.match(/(?<=:\d+ +)[a-z]+/g)?.sort(), ['follower', 'follower', 'leader'])
  t.is(unknown.stdout.match(/no such partition/g)?.length, 3)
  t.true(performance.now() - startMs < 2_000)
})

test('a node with sleepers does not leave a long log of _control for its next start', async (t) => {
  const crowd = await Crowd.start(t, { machines, ...quickSleep })
  const snapshots = () => crowd.status('n1', '_control')!.snapshots!
  const changes = ['drainNode', 'resumeNode'] as const
  let count = 0

  for (; count < 600 && snapshots().index === 0; count++)
    await crowd.on('n1', ({ cluster }) => cluster[changes[count % 2]!]({ node: 'n3' }))
  await until(() => snapshots().index > 0)

  t.true(count > 100)
  t.true(snapshots().logBytes < 1024 * 1024)
})
