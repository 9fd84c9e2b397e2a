import test from 'ava'

import { expectationOf } from './expected-failures.js'

const lost = (partition: string): string =>
  `partition ${partition}: 3 of 9 acknowledged writes are missing or changed`

const isExpected = (problem: string, ...events: string[]): boolean =>
  expectationOf({ problem, events, stepEvents: events.slice(-1) }) !== undefined

test('a loss after a rollback is expected only in its partition, and only if a node was late', (t) => {
  t.true(isExpected(lost('stock'), 'rollback [stock]', 'slow start', 'pause [default]'))
  t.true(isExpected(lost('stock'), 'isolation: n1', 'rollback-at [stock]'))
  t.false(isExpected(lost('default'), 'rollback [stock]', 'slow start', 'pause [default]'))
  t.false(isExpected(lost('stock'), 'rollback [stock]', 'pause [stock]', 'slow start'))
})

test('no damaged file excuses a loss', (t) => {
  for (const file of ['node.json', 'peers.json', 'current.json', 'segment-N.log']) {
    for (const damage of ['flip', 'remove', 'revert']) {
      t.false(isExpected(lost('default'), `${damage}: ${file}`), `${damage} ${file}`)
    }
  }
})
