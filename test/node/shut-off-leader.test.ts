/** docs/explanation/liveness.md: n1 leads `p` and can store nothing. It hears n2, but needs n3 to commit. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machineOf = (name: string) => currentWorld()!.machine(name)
const value = Buffer.alloc(20_000)
const syncStallMs = 2_000

const faults = {
  'no descriptors': (name: string) => {
    machineOf(name).hasDescriptors = false
    return () => void (machineOf(name).hasDescriptors = true)
  },
  'a full disk': (name: string) => {
    // Otherwise the node makes room by compacting its log.
    machineOf(name).disk.copiesOnWrite = true
    machineOf(name).disk.fill(0)
    return () => machineOf(name).disk.free()
  },
  'a hung disk': (name: string) => machineOf(name).disk.hang(),
}
type Fault = keyof typeof faults

const put = (crowd: Crowd, key: string) =>
  crowd.on('n1', (node) => node.keyValue('p').put(key, value, { timeoutMs: 500 }))

const get = (crowd: Crowd, name: string) =>
  crowd.on(name, (node) => node.keyValue('p').get('key', { timeoutMs: 500 }))

/** @param knowsThird whether n3 runs. Otherwise it is down, and n1 has never recorded its log of `p`. */
async function start(
  t: ExecutionContext,
  { knowsThird = true, ...options }: Partial<NodeOptions> & { knowsThird?: boolean } = {},
): Promise<Crowd> {
  const machines = { store: () => new KeyValueMachine() }
  const crowd = await Crowd.start(t, { machines, syncStallMs, ...options })
  await crowd.lead('_control', 'n2')
  if (!knowsThird) crowd.kill('n3')
  await crowd.on('n1', ({ cluster }) =>
    cluster.createPartition({ partition: 'p', machine: 'store' }),
  )
  await crowd.lead('p', 'n1')
  await put(crowd, 'key')
  return crowd
}

/** Writes until nothing commits. */
async function stall(t: ExecutionContext, crowd: Crowd, fault: Fault): Promise<void> {
  t.teardown(faults[fault]('n1'))
  await until(() =>
    put(crowd, 'other').then(
      () => false,
      () => true,
    ),
  )
}

function cutOffThird(): void {
  const { network } = currentWorld()!
  network.cut(machineOf('n1'), machineOf('n3'))
  network.cut(machineOf('n3'), machineOf('n1'))
}

/** Reads go on meanwhile, and must not keep n1 in office. */
async function assertReplaced(t: ExecutionContext, crowd: Crowd): Promise<void> {
  const isReplaced = async (): Promise<boolean> => {
    await get(crowd, 'n1').catch(() => undefined)
    return crowd.names.some((name) => name !== 'n1' && crowd.status(name, 'p')?.role === 'leader')
  }
  await until(isReplaced, { what: 'a successor', timeoutMs: 10_000 })
  await t.notThrowsAsync(crowd.on('n2', (node) => node.keyValue('p').put('key', 'later')))
}

async function assertReadsGoOn(t: ExecutionContext, crowd: Crowd): Promise<void> {
  const { term } = crowd.status('n1', 'p')!
  for (let passedMs = 0; passedMs < 4 * syncStallMs; passedMs += 200) {
    for (const name of ['n1', 'n2']) t.deepEqual((await get(crowd, name))?.value, value)
    await pause(200)
  }
  t.like(crowd.status('n1', 'p'), { role: 'leader', term })
}

for (const fault of Object.keys(faults) as Fault[]) {
  test(`a leader with ${fault} is replaced if it cannot reach a healthy voter`, async (t) => {
    const crowd = await start(t)
    cutOffThird()

    await stall(t, crowd, fault)

    await assertReplaced(t, crowd)
  })

  test(`a leader with ${fault} is replaced if it cannot record a healthy voter`, async (t) => {
    const crowd = await start(t, { knowsThird: false })
    await stall(t, crowd, fault)

    await crowd.open('n3')

    await assertReplaced(t, crowd)
  })

  test(`reads do not wait for a leader with ${fault} while a voter is down`, async (t) => {
    const crowd = await start(t)
    crowd.kill('n3')

    await stall(t, crowd, fault)

    await assertReadsGoOn(t, crowd)
  })

  test(`reads do not wait for a leader with ${fault} while a voter that it could not record is down`, async (t) => {
    const crowd = await start(t, { knowsThird: false })
    await stall(t, crowd, fault)
    await crowd.open('n3')
    // Soon afterwards, n1 records it with the help of its reserve, and begins to hand over.
    while ((crowd.status('n3', 'p')?.leader ?? null) === null) await pause(1)

    crowd.kill('n3')

    await assertReadsGoOn(t, crowd)
  })
}

for (const options of [{ leaseMs: 50 }, { electionPatienceMs: 3_000 }]) {
  const [name] = Object.keys(options)

  test(`with ${name}, a leader is replaced if it cannot reach a healthy voter`, async (t) => {
    const crowd = await start(t, options)
    cutOffThird()

    await stall(t, crowd, 'no descriptors')

    await assertReplaced(t, crowd)
  })

  test(`with ${name}, a leader is replaced if it cannot record a healthy voter`, async (t) => {
    const crowd = await start(t, { ...options, knowsThird: false })
    await stall(t, crowd, 'a full disk')

    await crowd.open('n3')

    await assertReplaced(t, crowd)
  })
}

test('a leader of five is replaced if one voter is down and it cannot reach another', async (t) => {
  const machines = { store: () => new KeyValueMachine() }
  const crowd = await Crowd.start(t, { machines, syncStallMs })
  for (const name of ['n4', 'n5']) await crowd.join(name)
  await crowd.on('n1', ({ cluster }) =>
    cluster.createPartition({ partition: 'p', machine: 'store', replicas: 5 }),
  )
  await crowd.lead('p', 'n1')
  await put(crowd, 'key')
  t.is(crowd.status('n1', 'p')!.configuration.incoming.length, 5)
  crowd.kill('n5')
  cutOffThird()

  await stall(t, crowd, 'a full disk')

  await assertReplaced(t, crowd)
})

test('reads do not wait while all voters run and none can store anything', async (t) => {
  const crowd = await start(t)
  for (const name of ['n2', 'n3']) t.teardown(faults['no descriptors'](name))

  await stall(t, crowd, 'no descriptors')

  await assertReadsGoOn(t, crowd)
})

test('reads do not wait for a voter that can send but not receive', async (t) => {
  const crowd = await start(t)
  // The handle of n2 finds the leader first, or it might wait for n3.
  await get(crowd, 'n2')
  for (const name of ['n1', 'n2']) currentWorld()!.network.cut(machineOf(name), machineOf('n3'))

  await stall(t, crowd, 'a full disk')

  await assertReadsGoOn(t, crowd)
})

test('a leader with a slow disk keeps committing although it cannot reach a healthy voter', async (t) => {
  const crowd = await start(t)
  const { term } = crowd.status('n1', 'p')!
  cutOffThird()
  machineOf('n1').disk.extraSyncMs = syncStallMs / 4

  for (let count = 0; count < 20; count++)
    await crowd.on('n1', (node) => node.keyValue('p').put('key', 'slow'))

  t.like(crowd.status('n1', 'p'), { role: 'leader', term })
})

for (const fault of ['a hung disk', 'no descriptors'] as const) {
  test(`a leader with ${fault} is replaced if it holds back the snapshot for a voter`, async (t) => {
    const crowd = await start(t, { logKeepBytes: 0 })
    await until(() => crowd.status('n3', 'p')!.appliedIndex === crowd.status('n1', 'p')!.lastIndex)
    const { lastIndex } = crowd.status('n3', 'p')!
    crowd.kill('n3')
    await until(async () => {
      await put(crowd, 'other')
      await crowd.on('n1', (node) => node.partition('p')!.snapshot())
      return crowd.status('n1', 'p')!.firstIndex > lastIndex + 1
    })
    await stall(t, crowd, fault)

    await crowd.open('n3')

    await assertReplaced(t, crowd)
  })
}
