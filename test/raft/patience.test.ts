import test from 'ava'

import { asReplica } from '../../src/base/ids.js'
import { cluster, type Cluster } from './support/cluster.js'

const led = (): Cluster => cluster(3, { patienceTicks: 85 }).elect(1).tick(20)

const termsOf = (group: Cluster): number[] => group.replicas.map(({ core }) => core.status().term)
const roleOf = (group: Cluster, id: number): string => group.replica(id).core.status().role
const hasSuccessor = (group: Cluster): boolean =>
  [2, 3].some((id) => roleOf(group, id) === 'leader')

function disconnect(group: Cluster, from: number, to: number): void {
  group.replica(from).core.reportUnreachable(asReplica(to))
}

test('a leader that pauses for less than the patience keeps its term', (t) => {
  const three = led()

  three.tick(90, 2, 3).tick(50)

  t.deepEqual(termsOf(three), [1, 1, 1])
  t.is(roleOf(three, 1), 'leader')
})

test('a leader that stays silent is replaced after the patience', (t) => {
  t.true(hasSuccessor(led().isolate(1).tick(150, 2, 3)))
})

for (const silentTicks of [0, 60]) {
  test(`a leader whose connections close after ${silentTicks} silent ticks is replaced within one timeout`, (t) => {
    const three = led().isolate(1).tick(silentTicks, 2, 3)

    for (const id of [2, 3]) disconnect(three, id, 1)

    t.true(hasSuccessor(three.tick(31, 2, 3)))
  })
}

test('a follower is patient again once it hears its leader', (t) => {
  const three = led()
  for (const id of [2, 3]) disconnect(three, id, 1)

  three.tick(10).tick(90, 2, 3)

  t.deepEqual(termsOf(three), [1, 1, 1])
})

test('a leader waits for paused followers, but no longer than the patience', (t) => {
  const three = led().isolate(1)

  t.is(roleOf(three.tick(100, 1), 1), 'leader')
  t.not(roleOf(three.tick(25, 1), 1), 'leader')
})

test('a leader without a connected quorum steps down within two timeouts', (t) => {
  const three = led().isolate(1)

  for (const id of [2, 3]) disconnect(three, 1, id)

  t.not(roleOf(three.tick(30, 1), 1), 'leader')
})

test('patience does not prolong a lease', (t) => {
  const three = cluster(3, { patienceTicks: 85, leaseTicks: 7 }).tick(100)
  const { core } = three.leaders[0]!
  t.true(core.hasLease())

  three.isolate(core.status().id).tick(8)

  t.false(core.hasLease())
})

test('an announced stall is waited for without a connection, until it is forgotten', (t) => {
  const three = led().isolate(1)
  for (const id of [2, 3]) {
    three.replica(id).core.expectStall(400, 200)
    disconnect(three, id, 1)
  }

  t.false(hasSuccessor(three.tick(199, 2, 3)))
  t.true(hasSuccessor(three.tick(70, 2, 3)))
})

test('a leader that steps down and defers its campaigns outwaits the patience of its followers', (t) => {
  const three = led()
  const { core } = three.replica(1)
  core.deferCampaigns(1_000)
  core.surrenderLeadership()

  three.tick(200)

  t.is(core.status().role, 'follower')
  t.not(core.status().leader, 0)
})
