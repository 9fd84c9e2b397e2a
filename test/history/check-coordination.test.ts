import test from 'ava'

import { checkCoordination } from './check-coordination.js'
import type { Coordination, Transacted } from './check-coordination.js'

const a = { key: 'txn/a', version: 5, value: 't1' }
const b = { key: 'txn/b', version: 5, value: 't1' }
const last = { key: 'txn/last', version: 9, value: 'last' }
const write: Transacted = {
  transaction: {
    if: [{ key: a.key, version: 0 }],
    then: [a, b].map(({ key, value }) => ({ put: key, value })),
  },
  outcome: 'ok',
  result: { succeeded: true, version: 5, reads: [] },
  callMs: 0,
  returnMs: 1,
}
const read: Transacted = {
  transaction: { then: [{ get: a.key }] },
  outcome: 'ok',
  result: { succeeded: true, version: 6, reads: [a] },
  callMs: 2,
  returnMs: 3,
}
const first = { token: 1, fromMs: 0, untilMs: 5 }
const correct: Coordination = {
  transactions: [write, read],
  holds: [first, { token: 2, fromMs: 6, untilMs: 7 }],
  watches: [[a, b, last]],
  listing: { version: 9, rows: [a, b, last] },
}
const stale = { succeeded: true, version: 6, reads: [{ key: a.key, version: 0, value: null }] }
const unmet = { ...write.transaction, if: [{ key: a.key, version: 3 }] }

test('a correct history has no violation', (t) => {
  t.deepEqual(checkCoordination(correct), [])
})

for (const [fault, change, expected] of [
  ['a gap', { watches: [[last]] }, /does not show/],
  ['half a transaction', { watches: [[a, last]] }, /not its whole/],
  ['a repeated change', { watches: [[a, b, a, b, last]] }, /not its whole/],
  ['a failed write', { transactions: [{ ...write, outcome: 'fail', result: null }] }, /as failed/],
  ['an ignored condition', { transactions: [{ ...write, transaction: unmet }] }, /was false/],
  ['a stale read', { transactions: [write, { ...read, result: stale }] }, /another state/],
  ['reordering', { transactions: [{ ...write, callMs: 4, returnMs: 5 }, read] }, /ended before/],
  ['two holders', { holds: [first, { token: 2, fromMs: 4, untilMs: 7 }] }, /while 1 held/],
  ['a falling token', { holds: [first, { token: 0, fromMs: 6, untilMs: 7 }] }, /came after/],
] as const) {
  test(`the check finds ${fault}`, (t) => {
    t.regex(checkCoordination({ ...correct, ...change }).join('\n'), expected)
  })
}
