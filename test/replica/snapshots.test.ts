import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asReplica } from '../../src/base/ids.js'
import type { Options } from '../../src/config/options.js'
import { SimulatedCluster } from '../cluster/simulated-cluster.js'
import type { Attempt, Weather } from '../cluster/simulated-cluster.js'

async function clusterOf(
  t: ExecutionContext,
  nodeCount: number,
  options: Partial<Options> = {},
  weather: Weather = {},
): Promise<SimulatedCluster> {
  const setup = { options: { logKeepBytes: 0, ...options } }
  const cluster = await SimulatedCluster.withSnapshots(7, nodeCount, weather, setup)
  t.teardown(() => cluster.closeAll())
  return cluster
}

/** Takes a snapshot on a node and cuts its log, while time goes on. */
async function snapshot(cluster: SimulatedCluster, id: number): Promise<void> {
  let isDone = false
  const taken = cluster.replica(id).snapshots.create()
  taken.then(
    () => (isDone = true),
    () => (isDone = true),
  )
  await cluster.until('a snapshot', () => isDone)
  await taken
}

async function proposeAll(cluster: SimulatedCluster, id: number, texts: string[]): Promise<void> {
  const attempts = texts.map((text) => cluster.propose(id, text))
  await cluster.until('all applied', () => attempts.every(({ result }) => result !== undefined))
}

const letters = 'a b c d e f g h'.split(' ')

test('a restart goes on from the snapshot and the log behind it, and what was cut is not needed', async (t) => {
  const cluster = await clusterOf(t, 1)
  const leader = await cluster.elect()
  await proposeAll(cluster, leader, letters)
  await snapshot(cluster, leader)
  await proposeAll(cluster, leader, ['behind'])

  t.true(cluster.status(leader).log.firstIndex > letters.length)
  cluster.kill(leader)
  await cluster.restart(leader)
  await cluster.elect()

  t.deepEqual(cluster.node(leader).machine.texts, [...letters, 'behind'])
  t.is(Number(cluster.status(leader).snapshots?.index), 9)
})

test('snapshots are taken when enough log was written, and the log stays bounded', async (t) => {
  const cluster = await clusterOf(t, 3, { snapshotLogBytes: 64 * 1024 })
  const leader = await cluster.elect()
  const text = 'x'.repeat(1_000)
  for (let round = 0; round < 60; round++) {
    await proposeAll(
      cluster,
      leader,
      Array.from({ length: 10 }, () => text),
    )
    await cluster.steps(30)
  }

  for (const { id } of cluster.nodes) {
    const { log, snapshots } = cluster.status(id)
    t.true((snapshots?.index ?? 0) > 300, `n${id} took snapshots`)
    t.true(log.lastIndex - log.firstIndex < 200, `n${id} cut its log`)
  }
})

test('an idle partition takes no snapshot, and an old one is renewed when something was applied', async (t) => {
  const cluster = await clusterOf(t, 1, { snapshotIntervalMs: 5_000 })
  const leader = await cluster.elect()
  await proposeAll(cluster, leader, ['a'])
  await snapshot(cluster, leader)
  const indexOf = (): number => cluster.status(leader).snapshots?.index ?? 0
  const index = indexOf()

  await cluster.steps(1_000)
  t.is(indexOf(), index)

  await proposeAll(cluster, leader, ['b'])
  await cluster.steps(200)
  t.true(indexOf() > index)
})

test('a snapshot shows one moment, although the machine goes on while it is read', async (t) => {
  const cluster = await clusterOf(t, 1, {}, { appliesLater: true })
  const leader = await cluster.elect()
  await proposeAll(cluster, leader, letters)
  const taken = snapshot(cluster, leader)
  const later = cluster.propose(leader, 'later')
  await taken
  await cluster.until('applied', () => later.result !== undefined)

  cluster.kill(leader)
  await cluster.restart(leader)
  await cluster.elect()

  t.deepEqual(cluster.node(leader).machine.texts, [...letters, 'later'])
})

test('behind a cut a session still applies each proposal once and repeats its answers', async (t) => {
  const cluster = await clusterOf(t, 1)
  const leader = await cluster.elect()
  const session = await cluster.openSession(leader)
  const stamp = { session, sequence: 1, acknowledgedSequence: 0 }
  const first = cluster.propose(leader, 'once', stamp)
  await cluster.until('applied', () => first.result !== undefined)
  await restartBehindCut(cluster, leader)

  const retry = cluster.propose(leader, 'once', stamp)
  await cluster.until('answered', () => retry.result !== undefined)

  t.is(retry.result?.index, first.result?.index)
  t.is(Buffer.from(retry.result?.result as Uint8Array).toString(), '1')
  t.deepEqual(cluster.node(leader).machine.texts, ['once', 'cut'])
})

test('behind a cut subscribers still pass over what was skipped', async (t) => {
  const cluster = await clusterOf(t, 1, { logKeepBytes: 1024 })
  const leader = await cluster.elect()
  const session = await cluster.openSession(leader)
  const stamp = { session, sequence: 1, acknowledgedSequence: 0 }
  for (const text of ['once', 'once']) {
    const attempt = cluster.propose(leader, text, stamp)
    await cluster.until('applied', () => attempt.result !== undefined)
  }
  await restartBehindCut(cluster, leader)

  const found: string[] = []
  for await (const { payload } of cluster.replica(leader).subscribe({ from: 1 })) {
    found.push(Buffer.from(payload).toString())
    if (found.length === 2) break
  }

  t.deepEqual(found, ['once', 'cut'])
})

test('behind a cut the configuration is the one that was in force', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const removed = (leader % 3) + 1
  const change = cluster.change(leader, `r${removed}`)
  await cluster.until('changed', () => change.result !== undefined)
  const { configuration } = cluster.status(leader)
  t.is(configuration.incoming.length, 2)

  await restartBehindCut(cluster, leader)

  t.deepEqual(cluster.status(leader).configuration, configuration)
})

test('behind a cut a replica that had left may still not vote before it has caught up', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const removed = (leader % 3) + 1
  const change = cluster.change(leader, `r${removed}`)
  await cluster.until('changed', () => change.result !== undefined)
  cluster.isolate(removed)
  await restartBehindCut(cluster, leader)
  await cluster.elect(leader)

  const back = cluster.change(leader, `v${removed}`)
  await cluster.until('refused', () => back.error !== undefined)

  t.regex(back.error?.message ?? '', /was removed/)
})

test('a machine without snapshots keeps its whole log, and says so', async (t) => {
  const cluster = await clusterOf(t, 1)
  const leader = await cluster.elect()
  const { machine } = cluster.node(leader)
  Object.defineProperty(machine, 'snapshot', { value: undefined })

  await t.throwsAsync(() => snapshot(cluster, leader), { code: 'ERR_SNAPSHOT_UNSUPPORTED' })
  t.regex(cluster.status(leader).snapshots?.keepsLog ?? '', /no method snapshot/)
})

test('P6: a follower that was away while the log was cut catches up by snapshot, and takes part again', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const away = (leader % 3) + 1
  cluster.isolate(away)
  await proposeAll(cluster, leader, letters)
  await snapshot(cluster, leader)
  await proposeAll(cluster, leader, ['behind'])
  cluster.heal()
  await cluster.until('caught up', () => cluster.isSettled())

  t.deepEqual(cluster.node(away).machine.texts, [...letters, 'behind'])
  t.true(cluster.status(away).log.firstIndex > letters.length)

  cluster.kill(away)
  await cluster.restart(away)
  await cluster.steps(100)
  const handed = cluster.replica(leader).transferLeadership(asReplica(away))
  await Promise.all([handed, cluster.steps(100)])
  await proposeAll(cluster, away, ['led'])
  t.deepEqual(cluster.node(away).machine.texts, [...letters, 'behind', 'led'])
})

test('S06, S11: a transfer outlives cuts of the link and restarts, and gets each chunk once', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const away = (leader % 3) + 1
  cluster.isolate(away)
  const long = 'x'.repeat(700_000)
  await proposeAll(
    cluster,
    leader,
    [...letters, ...letters].map((letter) => letter + long),
  )
  await snapshot(cluster, leader)
  const chunkCount = (await cluster.replica(leader).snapshots.list())[0]?.chunkCount ?? 0
  t.true(chunkCount > 10)

  for (let round = 0; round < 2; round++) {
    const { pulledPieces } = cluster
    cluster.heal()
    await cluster.until('some pieces', () => cluster.pulledPieces > pulledPieces + 1)
    cluster.isolate(away)
    await cluster.step()
    t.true(cluster.node(away).machine.texts.length < 16, 'the transfer is not over')
    cluster.kill(away)
    await cluster.restart(away)
  }
  cluster.heal()
  await cluster.until('caught up', () => cluster.isSettled())

  t.is(cluster.node(away).machine.texts.length, 16)
  // A broken link costs the manifest again, and at most what was under way.
  t.true(cluster.pulledPieces <= chunkCount + 2 * 5 + 1, `${cluster.pulledPieces} of ${chunkCount}`)
})

test('a learner with an empty log gets a snapshot, and can become a voter', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const lost = (leader % 3) + 1
  cluster.kill(lost)
  await settled(cluster, cluster.change(leader, `r${lost}`))
  await proposeAll(cluster, leader, letters)
  await snapshot(cluster, leader)
  cluster.wipe(lost)
  await cluster.restart(lost)
  await settled(cluster, cluster.change(leader, `l${lost}`))
  await cluster.until('caught up', () => cluster.isSettled())
  await settled(cluster, cluster.change(leader, `v${lost}`))

  t.deepEqual(cluster.node(lost).machine.texts, letters)
  t.is(cluster.status(leader).configuration.incoming.length, 3)
})

async function settled(cluster: SimulatedCluster, attempt: Attempt<unknown>): Promise<void> {
  await cluster.until(
    'an answer',
    () => attempt.result !== undefined || attempt.error !== undefined,
  )
  if (attempt.error !== undefined) throw attempt.error
}

/** Cuts the log behind everything that was done so far, and starts the node again. */
async function restartBehindCut(cluster: SimulatedCluster, id: number): Promise<void> {
  await proposeAll(cluster, id, ['cut'])
  await snapshot(cluster, id)
  cluster.kill(id)
  await cluster.restart(id)
  if (cluster.nodes.length === 1) await cluster.elect()
}

test('S15: a snapshot that rots is replaced before anybody gets it', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const away = (leader % 3) + 1
  cluster.isolate(away)
  await proposeAll(cluster, leader, letters)
  await snapshot(cluster, leader)
  const { files } = cluster.node(leader)
  const chunk = files.paths.findLast((path) => path.includes('/chunk-')) ?? ''
  files.rot(chunk, 1)

  cluster.heal()
  await cluster.until('caught up', () => cluster.isSettled())

  t.deepEqual(cluster.node(away).machine.texts, letters)
  const verdicts = await cluster.replica(leader).snapshots.verify()
  t.deepEqual(
    verdicts.map(({ damage }) => damage),
    [null],
  )
})

test('a transfer that outlives its leader gets the rest from the member that has the same snapshot', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const away = (leader % 3) + 1
  const next = (away % 3) + 1
  cluster.isolate(away)
  await proposeAll(
    cluster,
    leader,
    [...letters, ...letters].map((letter) => letter.repeat(700_000)),
  )
  await cluster.steps(100)
  for (const id of [leader, next]) await snapshot(cluster, id)
  cluster.heal()
  await cluster.until('some pieces', () => cluster.pulledPieces > 1)
  cluster.isolate(away)
  await Promise.all([
    cluster.replica(leader).transferLeadership(asReplica(next)),
    cluster.steps(50),
  ])
  cluster.kill(away)
  await cluster.restart(away)
  t.is(cluster.node(away).machine.texts.length, 0)

  cluster.heal()
  await cluster.until('caught up', () => cluster.isSettled())

  t.is(cluster.status(next).role, 'leader')
  t.deepEqual(
    await cluster.replica(away).snapshots.list(),
    await cluster.replica(leader).snapshots.list(),
  )
})

test('verifying finds a manifest that has rotted, and the snapshot is taken again', async (t) => {
  const cluster = await clusterOf(t, 1)
  const id = await cluster.elect()
  await proposeAll(cluster, id, letters)
  await snapshot(cluster, id)
  const { files } = cluster.node(id)
  files.rot(files.paths.find((path) => path.endsWith('manifest.json')) ?? '')

  const [verdict] = await cluster.replica(id).snapshots.verify()
  t.regex(verdict?.damage ?? '', /holds no manifest/)

  await cluster.steps(50)
  t.like(await cluster.replica(id).snapshots.verify(), [{ damage: null }])
})

test('a subscriber whose page is compacted while it waits for its turn gets no retry as an entry', async (t) => {
  const cluster = await clusterOf(t, 1)
  const leader = await cluster.elect()
  const stamp = { session: await cluster.openSession(leader), sequence: 1, acknowledgedSequence: 0 }
  for (const text of ['once', 'once']) await settled(cluster, cluster.propose(leader, text, stamp))
  await proposeAll(cluster, leader, letters)

  const pages = cluster.replica(leader).subscribePages({ from: 1 }, () => snapshot(cluster, leader))

  await t.throwsAsync(pages.next(), { code: 'ERR_INDEX_COMPACTED' })
})

test('a subscriber that waits while its replica installs a snapshot gets no retry as an entry', async (t) => {
  const cluster = await clusterOf(t, 3)
  const leader = await cluster.elect()
  const behind = (leader % 3) + 1
  cluster.isolate(behind)
  const stamp = { session: await cluster.openSession(leader), sequence: 1, acknowledgedSequence: 0 }
  await proposeAll(cluster, leader, letters)
  await snapshot(cluster, leader)
  const pages = cluster
    .replica(behind)
    .subscribePages({ from: cluster.status(leader).lastIndex + 1 })
  for (const text of ['once', 'once']) await settled(cluster, cluster.propose(leader, text, stamp))
  await proposeAll(cluster, leader, ['last'])

  cluster.heal()
  await cluster.until('caught up', () => cluster.node(behind).machine.texts.includes('last'))

  const page = (await pages.next()).value ?? []
  t.true(cluster.pulledPieces > 0)
  t.deepEqual(
    page.map(({ payload }) => Buffer.from(payload).toString()),
    ['once', 'last'],
  )
})
