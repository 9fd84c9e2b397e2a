import test from 'ava'

import { firstPartition } from '../../src/control-plane/apply-partition.js'
import { emptyControlState } from '../../src/control-plane/control-state.js'
import type { ControlState } from '../../src/control-plane/control-state.js'
import { noteProofs } from '../../src/control-plane/proofs.js'

const stored = { epoch: 2, index: 10, digest: 'stored' }
const state = { ...emptyControlState, proofs: { 'orders/3': stored } }
const next = { key: 'orders/3', epoch: 2, index: 12, digest: 'offered', follows: 10 }

const cases = [
  ['that follows the stored one is stored', {}, 'offered'],
  ['whose sender has not found the stored one is not', { follows: 0 }, 'stored'],
  ['of an earlier entry is not', { index: 9 }, 'stored'],
  ['from before a forced recovery is not', { epoch: 1 }, 'stored'],
  ['from after a forced recovery begins anew', { epoch: 3, index: 4, follows: 0 }, 'offered'],
] as const

for (const [name, note, digest] of cases) {
  test(`a proof ${name}`, (t) => {
    const outcome = noteProofs(state, [{ ...next, ...note }])

    t.like(outcome, {
      state: { version: 0, proofs: { 'orders/3': { digest } } },
      result: { value: [{ digest }] },
    })
  })
}

test('the proof of a partition that is gone does not bind its successor, and is forgotten', (t) => {
  const { proofs = {} } = noteProofs(state, [{ ...next, key: 'orders/8', follows: 0 }]).state

  t.deepEqual(Object.keys(proofs), ['orders/8'])
})

test('a new key drops exactly the proofs of partitions that cannot come back', (t) => {
  const rowOf = (name: string) => firstPartition({ name, machine: 'm', created: 2, founders: [] })
  const [a, b, c] = [rowOf('a'), rowOf('b'), rowOf('c')]
  let current: ControlState = emptyControlState
  const keysAfter = (change: Partial<ControlState>, ...keys: string[]): string => {
    const notes = keys.map((key) => ({ ...next, key }))
    current = noteProofs({ ...current, ...change }, notes).state
    return Object.keys(current.proofs!).join()
  }

  t.is(keysAfter({ partitions: [a, b] }, 'a/2', 'b/2', 'a/1', 'own/0'), 'a/2,b/2,a/1,own/0')
  const deleted = [{ ...b, deletedMs: 0 }]
  t.is(keysAfter({ partitions: [{ ...a }, c], deleted }, 'c/2'), 'a/2,b/2,own/0,c/2')
  t.is(keysAfter({ partitions: [c], deleted: [] }, 'c/2'), 'a/2,b/2,own/0,c/2')
  t.is(keysAfter({}, 'd/0'), 'own/0,c/2,d/0')
})
