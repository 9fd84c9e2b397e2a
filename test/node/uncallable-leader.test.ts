/** docs/explanation/liveness.md: n1 leads `p` and commits, but no new client can connect to it. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import { rankReasons } from '../../src/telemetry/ranking.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const faults = {
  'no descriptors': (_: Crowd, name: string) => {
    currentWorld()!.machine(name).hasSockets = false
  },
  'a filtered client port': (crowd: Crowd, name: string) => {
    currentWorld()!.network.filteredPorts.add(Number(crowd.endpoint(name).split(':').at(-1)))
  },
}

/** `p` is silent by the end. */
async function start(t: ExecutionContext): Promise<Crowd> {
  const crowd = await Crowd.start(t, { machines: { store: () => new KeyValueMachine() } })
  await crowd.on('n1', ({ cluster }) =>
    cluster.createPartition({ partition: 'p', machine: 'store' }),
  )
  await crowd.lead('p', 'n1')
  await pause(3_000)
  return crowd
}

const leaderOf = (crowd: Crowd): string | null => crowd.status('n2', 'p')!.leader

const untilReplaced = (crowd: Crowd): Promise<unknown> =>
  until(() => (leaderOf(crowd) ?? 'n1') !== 'n1', { what: 'a successor', timeoutMs: 20_000 })

async function assertStays(t: ExecutionContext, crowd: Crowd): Promise<void> {
  const { term } = crowd.status('n1', 'p')!
  await pause(40_000)
  t.like(crowd.status('n1', 'p'), { role: 'leader', term })
}

for (const [name, begin] of Object.entries(faults)) {
  test(`a leader with ${name} hands over, and says why`, async (t) => {
    const crowd = await start(t)
    const { term } = crowd.status('n1', 'p')!

    begin(crowd, 'n1')

    await untilReplaced(crowd)
    const client = await crowd.connect(t)
    await client.keyValue('p').put('key', 'value')
    t.deepEqual(crowd.status('n1', 'p')!.replacedLeader, { term, cause: 'uncallable' })
    const reasons = await crowd.on('n1', ({ why }) => why.reasons())
    t.true(
      reasons.some(({ sentence }) => /of p was replaced, because no client could/.test(sentence)),
    )
  })

  test(`a leader with ${name} stays once it is chosen again`, async (t) => {
    const crowd = await start(t)
    begin(crowd, 'n1')
    await untilReplaced(crowd)

    await crowd.lead('p', 'n1')

    await assertStays(t, crowd)
  })

  test(`a leader with ${name} stays if all nodes have that`, async (t) => {
    const crowd = await start(t)

    for (const node of crowd.names) begin(crowd, node)

    await assertStays(t, crowd)
  })

  test(`a leader with ${name} stays if the others are no majority`, async (t) => {
    const crowd = await start(t)
    crowd.kill('n3')

    begin(crowd, 'n1')

    await assertStays(t, crowd)
  })
}

test('a leader with no descriptors hands over if only its successor reaches the third voter', async (t) => {
  const crowd = await start(t)
  const earlier = await crowd.connect(t, ['n1'])
  await earlier.keyValue('p').put('key', 'value')
  crowd.kill('n3')
  faults['no descriptors'](crowd, 'n1')

  await crowd.open('n3')

  // In a silent partition, n2 would vote for n3.
  await until(
    async () => {
      await earlier.keyValue('p').put('key', 'value')
      return leaderOf(crowd) === 'n2'
    },
    { what: 'a successor', timeoutMs: 20_000 },
  )
  const client = await crowd.connect(t)
  await client.keyValue('p').put('key', 'value')
  t.is(crowd.status('n1', 'p')!.replacedLeader?.cause, 'uncallable')
})

test("a leader's own calls reach its successor after it has run out of descriptors", async (t) => {
  const crowd = await start(t)
  const put = () => crowd.on('n1', (node) => node.keyValue('p').put('key', 'value'))
  await put()
  await pause(2_000)

  faults['no descriptors'](crowd, 'n1')
  await untilReplaced(crowd)

  await t.notThrowsAsync(put())
})

test('why names the descriptors of a node that it cannot ask, and does not advise starting it', async (t) => {
  const crowd = await start(t)
  crowd.kill('n3')
  faults['no descriptors'](crowd, 'n1')
  await crowd.open('n3')
  await pause(20_000)

  const told = await Promise.all(
    ['n2', 'n3'].map(async (toldBy) =>
      (await crowd.on(toldBy, ({ why }) => why.reasons())).map((each) => ({ ...each, toldBy })),
    ),
  )
  const problems = rankReasons(told.flat(), ['n2', 'n3'])

  t.is(
    problems[0]?.cause.sentence,
    'n1 is running but does not answer: it has run out of file descriptors.',
  )
  t.notRegex(problems.map(({ cause }) => cause.help).join(), /Start n1/)
})

test('a rebalance returns no leadership to a node before its client port is back', async (t) => {
  const crowd = await start(t)
  const transfers = async (): Promise<number> => {
    const { steps } = await crowd.on('n2', ({ cluster }) => cluster.rebalance())
    return steps.filter(({ to }) => to === 'n1').length
  }
  await crowd.on('n1', ({ cluster }) =>
    cluster.createPartition({ partition: 'q', machine: 'store' }),
  )
  for (const partition of ['default', 'q']) await crowd.lead(partition, 'n1')
  faults['a filtered client port'](crowd, 'n1')
  await untilReplaced(crowd)
  await pause(5_000)

  t.is(await transfers(), 0)

  currentWorld()!.network.filteredPorts.clear()
  await pause(15_000)
  t.is(await transfers(), 1)
})

test('a leader stays if its client port has never answered the others', async (t) => {
  const crowd = await start(t)
  faults['a filtered client port'](crowd, 'n1')
  for (const name of ['n2', 'n3']) {
    await crowd.stop(name)
    await crowd.open(name)
    await crowd.on(name, (node) => node.ready())
  }

  await crowd.lead('p', 'n1')

  await assertStays(t, crowd)
})
