/** Many partitions stay quiet: docs/explanation/raft.md, "Quiescence". */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { defineMachine, KeyValueMachine, memory } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const counter = defineMachine({
  storage: memory(),
  initial: () => ({ count: 0 }),
  commands: {
    add: (state) => ++state.count,
    addLater: (_state, afterMs: number, { schedule }): void => {
      schedule('add', undefined, { afterMs })
    },
  },
})
const machines = { store: () => new KeyValueMachine(), counter }

/** The partition `p` is silent. Its leader n1 and its follower n2 exchange nothing else, because n3 leads the others. */
async function start(t: ExecutionContext, machine: string, options: Partial<NodeOptions> = {}) {
  const crowd = await Crowd.start(t, { machines, ...options })
  await crowd.on('n1', ({ cluster }) => cluster.createPartition({ partition: 'p', machine }))
  await crowd.lead('p', 'n1')
  for (const partition of ['default', '_control']) {
    const transfer = { partition, to: 'n3' }
    await until(() =>
      crowd.on('n3', ({ cluster }) => cluster.transferLeadership(transfer).then(() => true)),
    )
  }
  const client = await crowd.connect(t)
  if (machine === 'store') await client.keyValue('p').put('key', 'first')
  await pause(3_000)
  return { crowd, client, put: () => client.keyValue('p').put('key', 'value') }
}

test('a lone write takes at most 40 messages', async (t) => {
  const { crowd, put } = await start(t, 'store')
  const sentWithin = async (act: () => Promise<unknown>): Promise<number> => {
    const before = crowd.sentCount
    await Promise.all([act(), pause(2_000)])
    return crowd.sentCount - before
  }

  const count = (await sentWithin(put)) - (await sentWithin(() => pause(1)))

  t.true(count >= 8 && count <= 40, String(count))
})

for (const afterMs of [200, 500, 950]) {
  test(`a leader that hangs ${afterMs} ms after a write is replaced as soon as one that sends heartbeats`, async (t) => {
    const { crowd, put } = await start(t, 'store')
    await put()
    await pause(afterMs)
    t.true(crowd.status('n2', 'p')?.quiesced)

    crowd.process('n1').pause()
    // The patience, the longest election timeout, one poll, and the election.
    await pause(850 + 300 + 100 + 50)

    t.true(['n2', 'n3'].some((name) => crowd.status(name, 'p')?.role === 'leader'))
  })
}

test('a timer fires in time although the leader hangs just after it has fallen silent', async (t) => {
  const { crowd, client } = await start(t, 'counter')
  const { commands } = await client.machine('p', counter)
  await commands.addLater(1_500)
  await until(() => crowd.status('n2', 'p')?.quiesced)
  const index = crowd.status('n2', 'p')!.appliedIndex

  crowd.process('n1').pause()
  await pause(1_600)

  // The new leader's first entry, and the timer's.
  t.true(crowd.status('n2', 'p')!.appliedIndex >= index + 2)
})

test('a silent leader that stalls for less than the patience stays', async (t) => {
  const { crowd, put } = await start(t, 'store')
  const { term } = crowd.status('n1', 'p')!
  await put()
  await pause(200)

  crowd.process('n1').pause()
  await pause(700)
  crowd.process('n1').resume()
  await pause(3_000)

  t.like(crowd.status('n1', 'p'), { role: 'leader', term, quiesced: true })
})

test('a partition whose leader answers pings slowly keeps it, and falls silent for good', async (t) => {
  const { crowd, put } = await start(t, 'store')
  const { term } = crowd.status('n1', 'p')!
  currentWorld()!.machine('n1').turnMs = 400

  await put()
  await pause(20_000)

  t.deepEqual(await crowd.awakeWithin(5_000, ['p']), [])
  t.like(crowd.status('n1', 'p'), { role: 'leader', term })
})

test('requests at both followers of a silent leader do not replace it', async (t) => {
  const { crowd } = await start(t, 'store')
  const { term } = crowd.status('n1', 'p')!

  for (const name of ['n2', 'n3']) {
    const refused = crowd.on(name, (node) => node.partition('p')!.read(() => null))
    await t.throwsAsync(refused, { code: 'ERR_NOT_LEADER' })
  }
  await pause(3_000)

  t.like(crowd.status('n1', 'p'), { role: 'leader', term, quiesced: true })
})

test('a leadership ages while it is silent, so it is handed over at the first request', async (t) => {
  const { crowd } = await start(t, 'store')
  const { replica } = crowd.status('n2', 'p')!

  await crowd.on('n1', (node) => node.partition('p')!.transferLeadership(replica))

  t.is(crowd.status('n2', 'p')?.role, 'leader')
})

test("a follower's death wakes no typed partition", async (t) => {
  const { crowd } = await start(t, 'counter')

  crowd.kill('n2')

  t.deepEqual(await crowd.awakeWithin(4_000, ['p']), [])
})
