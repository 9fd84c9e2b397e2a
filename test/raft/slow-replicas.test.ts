import test from 'ava'

import { cluster, type Cluster } from './support/cluster.js'

const roleOf = (group: Cluster, id: number): string => group.replica(id).core.status().role

test('ticks that are made up for bring the election nearer', (t) => {
  const three = cluster(3).elect(1).tick(5).isolate(1)
  const { core } = three.replica(2)

  for (let turn = 0; turn < 10; turn++) {
    core.skipTicks(29)
    core.tick(2)
  }

  t.is(roleOf(three, 2), 'pre-candidate')
})

test('they neither shorten the promise to a leader nor lengthen its lease', (t) => {
  const three = cluster(3, { leaseTicks: 7 }).tick(15).elect(1).tick(10)
  const [leader, follower] = [three.replica(1).core, three.replica(2).core]
  t.true(leader.hasLease())

  for (const core of [leader, follower]) {
    core.skipTicks(100)
    core.tick(2)
  }
  for (let turn = 0; turn < 10; turn++) follower.tick(2)
  follower.campaign()

  t.false(leader.hasLease())
  t.is(roleOf(three, 2), 'follower')
})

test('a replica that defers its campaigns lets another one win, but leads if none can', (t) => {
  const three = cluster(3).elect(1).tick(5).isolate(1)
  const two = cluster(2)
  for (const group of [three, two]) group.replica(2).core.deferCampaigns(1_000)

  three.tick(60, 2, 3)
  two.tick(100, 2)

  t.is(roleOf(three, 3), 'leader')
  t.is(roleOf(two, 2), 'leader')
})
