/** Calls through a node whose disk is full, while the other two nodes can serve them. */
import { test } from '../sim/world/virtual-test.js'

import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { defineMachine } from '../../src/index.js'
import type { Node, NodeOptions } from '../../src/index.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import type { Disk } from '../sim/world/runtime/disk.js'
import { currentWorld } from '../sim/world/runtime/world.js'

type Machines = NodeOptions['machines']

const count = 'SELECT count(*) AS n FROM notes'

const shop = defineDatabase({
  migrations: [{ name: 'schema', sql: 'CREATE TABLE notes (text TEXT)' }],
  commands: {
    add: (db, text: string) => void db.prepare('INSERT INTO notes VALUES (?)').run(text),
  },
  queries: { count: (db) => (db.prepare(count).get() as { n: number }).n },
})

const tally = defineMachine({
  initial: () => ({ count: 0 }),
  commands: { add: (state, _text: string) => ++state.count },
  queries: { count: (state) => state.count },
})

const briefly = { timeoutMs: 5_000 }
const missedCount = 6

/** As a service does it for each request. */
const handles = {
  shop: (node: Node) => node.replicate('tenant', shop, briefly),
  tally: (node: Node) => node.replicate('tenant', tally, briefly),
}

const isBehind = (crowd: Crowd): boolean =>
  crowd.status('n3', 'tenant')!.appliedIndex < crowd.status('n1', 'tenant')!.appliedIndex

function fillDisk(leftBytes: number): Disk {
  const { disk } = currentWorld()!.locate('/machines/n3/data')
  rmSync('/machines/n3/data/.reserve', { force: true })
  disk.fill(leftBytes)
  return disk
}

async function leaveBehind(t: ExecutionContext, kind: keyof typeof handles, onFullNode?: Machines) {
  const crowd = await Crowd.start(t, { machines: { shop, tally } })
  if (onFullNode !== undefined) {
    await crowd.stop('n3')
    await crowd.open('n3', { machines: onFullNode })
  }
  return { crowd, disk: await writePastFullDisk(crowd, kind) }
}

/** Fills the disk of n3, and writes more to a tenant than n3 can store. */
async function writePastFullDisk(crowd: Crowd, kind: keyof typeof handles): Promise<Disk> {
  await crowd.on('n1', (node): Promise<unknown> => handles[kind](node))
  await crowd.lead('tenant', 'n1')
  await until(() => !isBehind(crowd))
  const disk = fillDisk(0)
  await crowd.on('n1', async (node) => {
    const { commands } = await handles[kind](node)
    for (let written = 0; written < missedCount; written++)
      await commands.add(randomBytes(200_000).toString('hex'))
  })
  return disk
}

for (const kind of ['shop', 'tally'] as const) {
  test(`a node with a full disk opens, writes and reads a partition through its leader (${kind})`, async (t) => {
    const { crowd, disk } = await leaveBehind(t, kind)
    const addAndCount = () =>
      crowd.on('n3', async (node) => {
        const { commands, queries } = await handles[kind](node)
        await commands.add('small', briefly)
        return queries.count(undefined, briefly)
      })

    t.is(await addAndCount(), missedCount + 1)
    t.true(isBehind(crowd))

    await crowd.lead('tenant', 'n2')
    await pause(3_000)
    t.is(await addAndCount(), missedCount + 2)

    await crowd.stop('n3')
    await crowd.open('n3')
    t.is(await addAndCount(), missedCount + 3)

    disk.free()
    t.is(await addAndCount(), missedCount + 4)
    await until(() => !isBehind(crowd))
  })
}

test('a query that only the full node has waits for space', async (t) => {
  const newer = defineMachine({
    initial: () => ({ count: 0 }),
    commands: { add: (state, _text: string) => ++state.count },
    queries: { count: (state) => state.count, doubled: (state) => 2 * state.count },
  })
  const { crowd, disk } = await leaveBehind(t, 'tally', { tally: newer })
  setTimeout(() => disk.free(), 3_000)

  const doubled = await crowd.on('n3', async (node) =>
    (await node.replicate('tenant', newer, briefly)).queries.doubled(undefined, {
      timeoutMs: 20_000,
    }),
  )

  t.is(doubled, 2 * missedCount)
})

for (const timeoutMs of [undefined, 20_000, Infinity]) {
  test(`replicate waits until its own replica has caught up (timeoutMs: ${timeoutMs})`, async (t) => {
    const { crowd, disk } = await leaveBehind(t, 'tally')
    setTimeout(() => disk.free(), 12_000)

    await crowd.on('n3', (node) => node.replicate('tenant', tally, { timeoutMs }))

    t.false(isBehind(crowd))
  })

  test(`replicate waits until its own replica has opened (timeoutMs: ${timeoutMs})`, async (t) => {
    const crowd = await Crowd.start(t, { machines: { tally } })
    const disk = fillDisk(0)
    setTimeout(() => disk.free(), 8_000)

    await crowd.on('n3', (node) => node.replicate('tenant', tally, { replicas: 0, timeoutMs }))

    t.is(crowd.status('n3', 'tenant')?.partition, 'tenant')
  })
}

test('a local query has the writes from before its handle, and later needs no leader', async (t) => {
  const { crowd, disk } = await leaveBehind(t, 'tally')
  const { queries } = await crowd.on('n3', handles.tally)
  const countLocally = () =>
    crowd.on('n3', () => queries.count(undefined, { consistency: 'local' }))

  t.is(await countLocally(), missedCount)
  t.true(isBehind(crowd))

  disk.free()
  await until(() => !isBehind(crowd))
  crowd.kill('n1')
  crowd.kill('n2')
  t.is(await countLocally(), missedCount)
})

test('a local query needs no leader if its replica has caught up and fallen asleep', async (t) => {
  const crowd = await Crowd.start(t, { machines: { shop }, sleepAfterMs: 5_000 })
  const disk = await writePastFullDisk(crowd, 'shop')
  const { queries } = await crowd.on('n3', handles.shop)
  t.true(isBehind(crowd))

  disk.free()
  await crowd.untilAsleep('tenant')
  crowd.kill('n1')
  crowd.kill('n2')

  const counting = crowd.on('n3', () => queries.count(undefined, { consistency: 'local' }))
  t.is(await counting, missedCount)
})

test('replicate does without its own replica if replicas sleep', async (t) => {
  const crowd = await Crowd.start(t, { machines: { tally }, sleepAfterMs: 60_000 })
  fillDisk(0)

  const count = await crowd.on('n3', async (node) =>
    (await node.replicate('tenant', tally, { replicas: 0 })).commands.add('first'),
  )

  t.is(count, 1)
  t.is(crowd.status('n3', 'tenant'), undefined)
})

test('a live query goes on through the leader', async (t) => {
  const { crowd } = await leaveBehind(t, 'tally')

  const counts = await crowd.on('n3', async (node) => {
    const { commands, live } = await handles.tally(node)
    const seen: number[] = []
    for await (const value of live.count()) {
      if (seen.push(value) === 2) break
      await commands.add('small')
    }
    return seen
  })

  t.deepEqual(counts, [missedCount, missedCount + 1])
})

test('a deadline of replicate does not restart an attempt on healthy nodes', async (t) => {
  const crowd = await Crowd.start(t, { machines: { tally } })
  await crowd.on('n3', handles.tally)
  await crowd.lead('tenant', 'n1')
  for (const name of crowd.names) currentWorld()!.machine(name).turnMs = 20
  const timeWith = async (timeoutMs?: number): Promise<number> => {
    const startMs = performance.now()
    await crowd.on('n3', (node) => node.replicate('tenant', tally, { timeoutMs }))
    return performance.now() - startMs
  }
  await timeWith()

  await t.notThrowsAsync(timeWith(Math.ceil(1.4 * (await timeWith()))))
})

test('a query names the disk if it finds no leader', async (t) => {
  const { crowd } = await leaveBehind(t, 'tally')
  const { queries } = await crowd.on('n3', handles.tally)
  crowd.kill('n1')
  crowd.kill('n2')
  await pause(3_000)

  const counting = crowd.on('n3', () => queries.count(undefined, briefly))

  await t.throwsAsync(counting, { code: 'ERR_TIMEOUT', message: /disk of this replica is full/ })
})

test('an automatic rebalance keeps the leaders while a voter cannot store entries', async (t) => {
  const crowd = await Crowd.start(t, { machines: { tally }, rebalanceAfterMs: 20_000 })
  const partitions = ['a', 'b', 'c']
  const write = (text: string) =>
    crowd.on('n1', async (node) => {
      for (const name of partitions) await (await node.replicate(name, tally)).commands.add(text)
    })
  const leaders = () => partitions.map((name) => crowd.status('n1', name)!.leader)
  await write('first')
  for (const name of partitions) await crowd.lead(name, 'n1')
  const disk = fillDisk(0)
  for (let round = 0; round < missedCount; round++)
    await write(randomBytes(200_000).toString('hex'))

  await pause(50_000)
  t.deepEqual(leaders(), ['n1', 'n1', 'n1'])

  disk.free()
  // Healthy voters lack the newest entries too.
  await until(async () => {
    await write('more')
    return new Set(leaders()).size > 1
  })
})

test('a node with a full disk deletes partitions without a pause', async (t) => {
  const crowd = await Crowd.start(t, { machines: { tally } })
  const partitions = Array.from({ length: 30 }, (_, at) => `p${at}`)
  const client = await crowd.connect(t, ['n3'])
  await crowd.lead('_control', 'n1')
  fillDisk(0).copiesOnWrite = true
  let longestMs = 0

  for (const partition of partitions) {
    const request = { partition, machine: 'tally', replicas: 1 }
    await crowd.on('n1', ({ cluster }) => cluster.createPartition(request))
    fillDisk(0)
    const startMs = performance.now()
    await client.cluster.deletePartition({ partition, timeoutMs: 1_000 })
    longestMs = Math.max(longestMs, performance.now() - startMs)
  }

  t.true(
    crowd.status('n3', '_control')!.appliedIndex < crowd.status('n1', '_control')!.appliedIndex,
  )
  t.true(longestMs < 300, `${longestMs} ms`)
})

test('a node with a full disk runs SQL through the leader', async (t) => {
  const { crowd } = await leaveBehind(t, 'shop')

  const counts = await crowd.on('n3', async (node) => {
    const client = sqlClient(await handles.shop(node))
    const alone = await client.execute(count)
    const transaction = await client.transaction('read')
    const inTransaction = await transaction.execute(count)
    await transaction.commit()
    return [alone, inTransaction].map(({ rows }) => rows[0]!['n'])
  })

  t.deepEqual(counts, [missedCount, missedCount])
  t.true(isBehind(crowd))
})

test('a node that has no room for a snapshot reads through the leader, and keeps saying why', async (t) => {
  const notes = defineMachine({
    initial: () => ({ texts: [] as string[] }),
    commands: { add: (state, text: string) => void state.texts.push(text) },
    queries: { count: (state) => state.texts.length },
  })
  const crowd = await Crowd.start(t, { machines: { notes }, logKeepBytes: 0 })
  const open = (node: Node) => node.replicate('tenant', notes, briefly)
  await crowd.on('n3', open)
  await crowd.stop('n3')
  await crowd.on('n1', async (node) => {
    const { commands } = await open(node)
    for (let written = 0; written < 40; written++)
      await commands.add(randomBytes(200_000).toString('hex'))
  })
  await pause(10_000)
  for (const name of crowd.names) {
    await crowd.on(name, async (node) => {
      await node.partition('tenant')!.snapshot()
      await node.partition('tenant')!.compact()
    })
  }
  const disk = fillDisk(6 * 2 ** 20)
  await crowd.open('n3')
  const transferError = () => crowd.status('n3', 'tenant')?.snapshots?.incoming?.lastError ?? null
  await until(transferError)

  t.is(await crowd.on('n3', async (node) => (await open(node)).queries.count()), 40)
  const errors = new Set<string | null>()
  for (let looked = 0; looked < 500; looked++) errors.add(await pause(2).then(transferError))
  t.false(errors.has(null))

  disk.free()
  await until(() => !isBehind(crowd))
  t.is(transferError(), null)
})

test('a node that has no room for new replicas creates and uses partitions and locks', async (t) => {
  const crowd = await Crowd.start(t, { machines: { shop, tally } })
  // Placement skips a node whose disk is full, but its last measurement is still the one from before.
  await crowd.on('n3', (node) => node.replicate('earlier', tally))
  await until(() => crowd.status('n3', 'earlier')?.appliedIndex)
  const disk = fillDisk(64 * 1024)

  const outcomes = await crowd.on('n3', async (node) => {
    const { commands, queries } = await handles.shop(node)
    await commands.add('first', briefly)
    const found = await queries.count(undefined, briefly)
    return [found, await node.withLock('job', () => 'held', briefly)]
  })

  t.deepEqual(outcomes, [1, 'held'])
  t.is(crowd.status('n3', 'tenant'), undefined)
  t.is(crowd.status('n1', 'tenant')!.configuration.incoming.length, 3)
  disk.free()
  await until(() => !isBehind(crowd), { timeoutMs: 60_000 })
})

test('a node that cannot even note a new partition uses it, while createPartition waits', async (t) => {
  const crowd = await Crowd.start(t, { machines: { shop, tally } })
  const disk = fillDisk(0)

  const outcomes = await crowd.on('n3', async (node) => {
    const { commands } = await node.replicate('tenant', tally, { ...briefly, replicas: 0 })
    const used = [await commands.add('first'), await node.withLock('job', () => 'held', briefly)]
    setTimeout(() => disk.free(), 12_000)
    await node.cluster.createPartition({ partition: 'own', machine: 'tally', replicas: 0 })
    return [...used, node.partition('own')?.name]
  })

  t.deepEqual(outcomes, [1, 'held', 'own'])
})
