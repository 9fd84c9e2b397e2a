/** Who is active when, in virtual time. `npm run sim:world -- --standby` checks the fence under random faults. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Announcements } from '../../src/node/standby/announcements.js'
import { applicationsOf } from '../../src/node/standby/applications.js'
import { until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import {
  SimulatedApplication,
  SimulatedMigrator,
} from '../sim/world/workload/standby-application.js'
import { pageCluster, partition } from './fixtures/page-cluster.js'

const failoverMs = 5_000
const staleMs = 1_000
/** The default ticks are expensive to simulate. */
const elections = {
  tickMs: 50,
  heartbeatMs: 100,
  electionTimeoutMsMin: 300,
  electionTimeoutMsMax: 500,
  highRoundTripMs: 0,
}

async function standbyCluster(t: ExecutionContext, options: TestClusterOptions = {}) {
  const lab = await pageCluster(t, { ...elections, ...options })
  const { cluster } = lab
  const applications = new Map<string, SimulatedApplication>()
  const settings = { partition, failoverMs, staleMs, timeoutMs: 15_000 }
  const start = (name: string): void => {
    applications.set(name, new SimulatedApplication(cluster.node(name), settings))
  }
  const activeNodes = () =>
    [...applications].flatMap(([name, { standby }]) => (standby.isActive ? name : []))
  const whenActive = () => until(() => activeNodes()[0], { timeoutMs: 60_000 })
  cluster.names.forEach(start)
  const active = await whenActive()
  await applications.get(active)!.begin()
  await applications.get(active)!.write('first')
  return {
    ...lab,
    applications,
    active,
    standbys: cluster.names.filter((name) => name !== active),
    activeNodes,
    whenActive,
    statusOn: (name: string) => cluster.node(name).partition(partition)!.status().application!,
    reasonsOn: async (name: string) =>
      (await cluster.node(name).why.reasons()).map(({ code }) => code),
    /** Replaces the process of a standby with that of a migrator. */
    startMigrator: async (name: string) => {
      await cluster.stop(name)
      applications.delete(name)
      await cluster.open(name)
      await lab.on(name)
      return new SimulatedMigrator(cluster.node(name), settings)
    },
    reopen: async (name: string) => {
      await cluster.open(name)
      await lab.on(name)
      start(name)
    },
  }
}

async function durationOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

test('after a kill, one standby begins within failoverMs and a second, and waits out stale reads', async (t) => {
  const { cluster, applications, active, activeNodes, whenActive, statusOn } =
    await standbyCluster(t)
  await cluster.stop(active)

  const waitedMs = await durationOf(whenActive)

  t.true(waitedMs > 0.8 * failoverMs && waitedMs < failoverMs + 1_000, `${waitedMs} ms`)
  const [next = ''] = activeNodes()
  t.like(await applications.get(next)!.begin(), [{ text: 'first' }])
  t.true((await durationOf(() => applications.get(next)!.write('second'))) > 0.9 * staleMs)
  t.like(statusOn(next), { node: next, previous: active, cause: 'silent', generation: 2 })
  await pause(3 * failoverMs)
  t.deepEqual(activeNodes(), [next])
  t.is(await cluster.leaderOf(), next)
})

test('after a stop or a first crash, a standby begins and writes within a second', async (t) => {
  const { cluster, applications, whenActive, statusOn, reopen } = await standbyCluster(t)
  for (const how of ['stopped', 'crashed'] as const) {
    const ending = await whenActive()

    const waitedMs = await durationOf(async () => {
      await applications.get(ending)!.standby.release(how, 1_000)
      await applications.get(await whenActive())!.write(how)
    })

    t.true(waitedMs < 1_000, `${waitedMs} ms`)
    t.like(statusOn(await whenActive()), { previous: ending, cause: how })
    await cluster.stop(ending)
    await reopen(ending)
  }
})

test('repeated crashes delay the next takeover, and why reports them', async (t) => {
  const { cluster, applications, whenActive, reasonsOn, reopen } = await standbyCluster(t)
  const delays: number[] = []
  for (let count = 0; count < 3; count++) {
    const ending = await whenActive()
    await applications.get(ending)!.standby.release('crashed', 1_000)
    delays.push(Math.floor((await durationOf(whenActive)) / 1_000))
    await cluster.stop(ending)
    await reopen(ending)
  }

  t.deepEqual(delays, [0, 2, 4])
  t.true((await reasonsOn('n1')).includes('application-crashing'))
  await pause(31_000)
  t.false((await reasonsOn('n1')).includes('application-crashing'))
})

test('a node whose application is killed at each start lets another one take over', async (t) => {
  const { cluster, active, whenActive, reopen, statusOn } = await standbyCluster(t)
  const nodes = []
  for (let count = 0; count < 3 && (await whenActive()) === active; count++) {
    await cluster.stop(active)
    await reopen(active)
    nodes.push(await whenActive())
  }

  t.true(nodes.length <= 2, nodes.join())
  t.like(statusOn(await whenActive()), { previous: active, cause: 'silent' })
})

test('a node without a standby reports an application that is no longer heard', async (t) => {
  const { cluster, applications, active, standbys, reasonsOn } = await standbyCluster(t)
  const [other = ''] = standbys
  const isRunning = () => cluster.node(other).status().partitions[0]?.application?.isRunning
  for (const name of standbys) {
    await cluster.stop(name)
    applications.delete(name)
    await cluster.open(name)
    await until(isRunning)
  }

  await cluster.stop(active)
  await pause(2 * failoverMs)

  t.false(isRunning())
  t.true((await reasonsOn(other)).includes('application-inactive'))
  await cluster.open(active)
  await until(async () => !(await reasonsOn(other)).includes('application-inactive'))
})

test('elections, a loss of the majority and a slow disk do not depose the application', async (t) => {
  const { cluster, active, standbys, activeNodes, statusOn, reopen, applications } =
    await standbyCluster(t)
  const { disk } = currentWorld()!.main.machine

  for (const to of standbys) {
    await pause(1_000)
    await cluster.node(to).cluster.transferLeadership({ partition, to })
  }
  for (const name of standbys) await cluster.stop(name)
  await pause(4 * failoverMs)
  t.deepEqual(activeNodes(), [])
  for (const name of standbys) await reopen(name)
  disk.extraSyncMs = 1.5 * failoverMs
  await applications
    .get(active)!
    .write('slow')
    .catch(() => undefined)
  disk.extraSyncMs = 0
  await pause(5 * failoverMs)

  t.deepEqual(activeNodes(), [active])
  t.like(statusOn(active), { generation: 1, cause: 'first-start' })
  t.is(await cluster.leaderOf(), active)
})

test('a standby that cannot hear the application asks the leader before it takes over', async (t) => {
  const { active, activeNodes, cluster, standbys } = await standbyCluster(t)
  const [deaf = ''] = standbys
  await cluster.stop(deaf)
  const node = await cluster.open(deaf)
  const heard = new Set<Announcements>()
  const original = Object.getOwnPropertyDescriptor(Announcements.prototype, 'silenceOf')!
  const send = Object.getOwnPropertyDescriptor(Announcements.prototype, 'send')!
  t.teardown(() => Object.defineProperties(Announcements.prototype, { silenceOf: original, send }))
  // The first announcement is sent at once, which identifies the node's object.
  Announcements.prototype.send = function () {
    heard.add(this)
  }
  const { standby } = new SimulatedApplication(node, {
    partition,
    failoverMs,
    staleMs,
    timeoutMs: 15_000,
  })
  Object.defineProperty(Announcements.prototype, 'send', send)
  for (const announcements of heard) announcements.silenceOf = () => Infinity

  await pause(4 * failoverMs)

  t.is(heard.size, 1)
  t.false(standby.isActive)
  t.deepEqual(activeNodes(), [active])
})

test('the active node answers a handover before it stops', async (t) => {
  const { cluster, applications, active, standbys } = await standbyCluster(t)
  const [chosen = ''] = standbys
  const ending = applications.get(active)!
  const handover = applicationsOf(cluster.node(active)).handOver(chosen, 10_000)
  await ending.ended

  // The fence is released late, as on a slow disk.
  const released = pause(1_500).then(() => ending.standby.release('stopped', 1_000))
  const stopped = cluster
    .node(active)
    .drain()
    .then(() => cluster.stop(active))

  t.like(await handover, { node: chosen })
  await Promise.all([released, stopped])
})

test('a handover goes to the chosen node, and refuses one without a standby', async (t) => {
  const { cluster, applications, active, standbys, activeNodes } = await standbyCluster(t)
  const [asked = '', chosen = ''] = standbys
  const ending = applications.get(active)!
  const released = ending.ended.then(() => ending.standby.release('stopped', 1_000))
  const service = applicationsOf(cluster.node(asked))

  await t.throwsAsync(service.handOver('n9', 5_000), {
    code: 'ERR_TRANSFER_REFUSED',
    message: new RegExp(`choose ${standbys.join(' or ')}`),
  })
  await cluster.node(asked).cluster.freezePartition({ partition })
  await t.throwsAsync(service.handOver(chosen, 5_000), {
    code: 'ERR_TRANSFER_REFUSED',
    message: /frozen/,
  })
  await cluster.node(asked).cluster.thawPartition({ partition })
  t.like(await service.handOver(active, 5_000), { node: active, generation: 1 })
  t.like(await service.handOver(chosen, 5_000), {
    node: chosen,
    previous: active,
    cause: 'handover',
  })

  await released
  await until(() => activeNodes().length > 0)
  t.deepEqual(activeNodes(), [chosen])
})

test('other writers get the lock that the application keeps, and it sees their writes', async (t) => {
  const { applications, active, standbys, on, cluster } = await standbyCluster(t)
  const application = applications.get(active)!
  await until(async () => (await cluster.leaderOf()) === active)
  const other = await on(standbys[0]!)
  await application.write('second')

  const insert = "INSERT INTO posts VALUES (NULL, 'other', 0)"
  t.true((await durationOf(() => other.commands.exec(insert))) < 100)

  await application.write('third')
  t.deepEqual(
    (await application.read()).map(({ text }) => text),
    ['first', 'second', 'other', 'third'],
  )
})

test('a rollback ends the application, although its fence is still there', async (t) => {
  const lab = await standbyCluster(t, { backupTo: '/backup', backupLagMs: 100 })
  const { cluster, applications, active, whenActive, statusOn } = lab
  const node = cluster.node(active)
  const index = node.partition(partition)!.status().commitIndex
  await applications.get(active)!.write('abandoned')
  await pause(2_000)

  await node.cluster.rollBackPartition({ partition, index })

  t.like(await applications.get(active)!.ended, { code: 'ERR_DEPOSED' })
  await t.throwsAsync(applications.get(active)!.write('late'), { code: 'ERR_DEPOSED' })
  await applications.get(active)!.standby.release('crashed', 5_000)
  const next = await whenActive()
  t.like(statusOn(next), { previous: active, cause: 'rolled-back', crashCount: 0 })
  t.is((await applications.get(next)!.begin()).length, 1)
})

test('a lone node stays active on a full disk, and takes over from itself at once', async (t) => {
  const { cluster, activeNodes, whenActive, reopen, statusOn } = await standbyCluster(t, {
    names: ['n1'],
  })
  const { disk } = currentWorld()!.main.machine
  disk.fill(0)
  await pause(4 * failoverMs)
  t.deepEqual(activeNodes(), ['n1'])
  disk.free()

  await cluster.stop('n1')
  await reopen('n1')

  t.true((await durationOf(whenActive)) < 500)
  t.like(statusOn('n1'), { cause: 'restarted', generation: 2 })
})

test('a migrator takes over before its first write, stays active, and leaves the application to its own node', async (t) => {
  const lab = await standbyCluster(t)
  const { cluster, applications, active, activeNodes, whenActive, statusOn, reopen } = lab
  const [own = ''] = lab.standbys
  const migration = await lab.startMigrator(own)
  const old = applications.get(active)!

  await migration.write(null)
  await old.write('still active')
  const waitedMs = await durationOf(() => migration.write('migrated'))

  t.true(waitedMs >= staleMs && waitedMs < staleMs + 500, `${waitedMs} ms`)
  await t.throwsAsync(old.read(), { code: 'ERR_DEPOSED' })
  await t.throwsAsync(old.write('late'), { code: 'ERR_DEPOSED' })
  await pause(4 * failoverMs)
  t.like(statusOn(own), { node: own, generation: 2, cause: 'handover' })

  await migration.migrator.release('stopped', 1_000)
  await cluster.stop(own)
  await pause(3 * failoverMs)
  t.deepEqual(activeNodes(), [])
  await reopen(own)
  t.is(await whenActive(), own)
  const posts = await applications.get(own)!.begin()
  t.deepEqual(
    posts.map(({ text }) => text),
    ['first', 'still active', 'migrated'],
  )
  t.true((await durationOf(() => applications.get(own)!.write('new'))) < staleMs / 2)
})

test('a migrator waits for another, and a standby replaces one that was killed', async (t) => {
  const { cluster, standbys, active, startMigrator, statusOn, reopen, whenActive } =
    await standbyCluster(t)
  const [first, second] = [await startMigrator(standbys[0]!), await startMigrator(standbys[1]!)]
  await first.write('one')

  const waiting = second.write('three')
  await pause(failoverMs + 1_000)
  await first.write('two')
  t.like(statusOn(standbys[0]!), { node: standbys[0], generation: 2 })
  await first.migrator.release('stopped', 1_000)
  await waiting

  t.like(statusOn(standbys[1]!), { node: standbys[1], generation: 3 })
  await cluster.stop(active)
  await reopen(active)
  await cluster.stop(standbys[1]!)
  t.is(await whenActive(), active)
})

test('a migration that has lost its lock to a write deposes nobody', async (t) => {
  const { applications, active, standbys, startMigrator } = await standbyCluster(t)
  const migration = await startMigrator(standbys[0]!)
  const old = applications.get(active)!

  const slow = migration.write('too late', () => pause(35_000).then(() => old.write('meanwhile')))

  await t.throwsAsync(slow, { code: 'ERR_ABORTED' })
  await t.notThrowsAsync(old.write('afterwards'))
})
