import test from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { cluster } from './support/cluster.js'
import type { Cluster } from './support/cluster.js'
import type { CoreSettings } from './support/replica.js'

/** An entry is committed by replicas 1 and 3, and 3 loses its log; 2 lacks the entry, and 1 is out of reach. */
function lostTail(settings: CoreSettings): Cluster {
  const three = cluster(3).elect(1)
  three.isolate(2)
  three.replica(1).propose(40)
  three.settle().tick(6)
  const { commitIndex } = three.replica(1).core.status()
  if (commitIndex !== 2) throw new Error(`committed up to ${commitIndex}`)
  three.replica(3).wipe(settings)
  three.checker.forget(3)
  return three.isolate(1)
}

test('M17: a voter that lost its log could elect a leader that lacks a committed entry', (t) => {
  const three = lostTail({})

  t.throws(() => three.tick(100, 2, 3), { message: /R2/ })
})

test('M17: it abstains until the entry that it was told is back, and committed', (t) => {
  const three = lostTail({ abstainBefore: asIndex(2) })

  three.tick(100, 2, 3)
  t.deepEqual(
    three.replicas.slice(1).filter((replica) => replica.isLeader),
    [],
  )
  t.true(three.replica(3).core.status().abstains)

  three.isolate(3).tick(100)
  for (const change of ['r3', 'l3']) {
    three.leaders.at(-1)?.proposeChange(change)
    three.settle()
  }
  three.heal().tick(10)
  three.leaders.at(-1)?.proposeChange('v3')
  three.settle().tick(10)
  t.false(three.replica(3).core.status().abstains)
  three.isolate(1).tick(100, 2, 3)
  t.is(three.leaders.filter(({ id }) => Number(id) !== 1).length, 1)
})

/** Replica 1 still takes itself for the leader, and counts on an entry of replica 5, whose log a later leader has released. */
function hearDeposedLeader({ knowsTerm }: { readonly knowsTerm: boolean }): number {
  const five = cluster(5).elect(1)
  five.replica(1).propose(40)
  five.settle().tick(6)
  five.isolate(1).tick(100, 2, 3, 4, 5)
  const { term, commitIndex } = five.replica(2).core.status()
  five.replica(5).wipe({ abstainBefore: commitIndex, termMin: knowsTerm ? term : 0 })
  five.checker.forget(5)
  five.heal()
  for (const id of [2, 3, 4]) five.isolate(id)
  five.tick(6, 1)
  return five.replica(5).core.status().term
}

test('a log that begins anew ignores a leader that was deposed before its release', (t) => {
  t.throws(() => hearDeposedLeader({ knowsTerm: false }), { message: /R5/ })
  t.is(hearDeposedLeader({ knowsTerm: true }), 0)
})
