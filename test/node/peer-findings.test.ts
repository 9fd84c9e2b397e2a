import test from 'ava'

import { clockSkewOf, majorityDamageOf } from '../../src/node/observe/peer-findings.js'
import type { PeerState } from '../../src/node/observe/peer-findings.js'

const peer = (node: string, state: Partial<PeerState> = {}): PeerState => ({
  node,
  aheadMs: 0,
  errorMs: 1,
  damaged: [],
  intact: [],
  ...state,
})
const off = { aheadMs: 60_000 }
const damaged = { damaged: ['orders'] }
const own = { partition: 'orders', node: 'n1', commitIndex: 8, lastIndex: 9 }

test('only the node whose clock differs from the others reports it', (t) => {
  t.deepEqual(clockSkewOf([peer('n2', off), peer('n3', off)]), {
    aheadMs: -60_000,
    others: ['n2', 'n3'],
  })
  t.is(clockSkewOf([peer('n2', off), peer('n3')]), null)
  t.is(clockSkewOf([]), null)
})

test('a slow answer is not taken for a clock that differs', (t) => {
  t.is(clockSkewOf([peer('n2', { aheadMs: 2_100, errorMs: 150 })]), null)
})

test('a forced recovery is not advised while starting a node would restore the majority', (t) => {
  t.is(majorityDamageOf({ ...own, voters: ['n1', 'n2', 'n3'] }, [peer('n2', damaged)]), null)
})

test('of several intact copies, only the most advanced one is recommended', (t) => {
  const five = { ...own, voters: ['n1', 'n2', 'n3', 'n4', 'n5'] }
  const corrupt = ['n2', 'n3', 'n4'].map((node) => peer(node, damaged))
  const n5 = (lastIndex: number): PeerState => peer('n5', { intact: [{ ...own, lastIndex }] })

  t.is(majorityDamageOf(five, [...corrupt, n5(10)]), null)
  t.like(majorityDamageOf(five, [...corrupt, n5(9)]), { alsoIntact: ['n5'], unheard: [] })
  t.like(majorityDamageOf(five, corrupt), { alsoIntact: [], unheard: ['n5'] })
})

test('no copy is recommended while a more complete one is known', (t) => {
  const five = { ...own, lastTerm: 2, voters: ['n1', 'n2', 'n3', 'n4', 'n5'] }
  const corrupt = ['n2', 'n3', 'n4'].map((node) => peer(node, damaged))
  const isRecommended = (state: Partial<PeerState>): boolean =>
    majorityDamageOf(five, [...corrupt, peer('n5', state)]) !== null

  // A commit index is only a lower bound after a restart.
  t.false(isRecommended({ intact: [{ ...five, commitIndex: 1, lastIndex: 10 }] }))
  t.false(isRecommended({ intact: [{ ...five, lastTerm: 3, lastIndex: 8 }] }))
  t.false(isRecommended({ ...damaged, closed: [{ ...five, lastIndex: 10 }] }))
  t.true(isRecommended({ ...damaged, closed: [{ ...five, lastTerm: 1, lastIndex: 10 }] }))
})
