import test from 'ava'

import { decideStart } from '../../src/node/members/decide-start.js'
import type { StartEvidence } from '../../src/node/members/decide-start.js'

const allEvidence: StartEvidence[] = (['none', 'member', 'contested'] as const).flatMap(
  (membership) =>
    (['joiner', 'join', 'table', 'alone'] as const).flatMap((discovery) =>
      [true, false].flatMap((hasLogs) =>
        [true, false].map((isRestored) => ({ membership, discovery, hasLogs, isRestored })),
      ),
    ),
)

const leadingTo = (...kinds: string[]): StartEvidence[] =>
  allEvidence.filter((evidence) => kinds.includes(decideStart(evidence)))

test('a member keeps its identity, whatever else is found or configured', (t) => {
  t.deepEqual(
    leadingTo('restart', 'contested'),
    allEvidence.filter(({ membership }) => membership !== 'none'),
  )
})

test('a node founds a cluster only without logs, and never if it is told to join', (t) => {
  const founding = leadingTo('found-alone', 'found-or-join')

  t.is(founding.length, 4)
  t.true(founding.every(({ hasLogs, discovery }) => !hasLogs && !discovery.startsWith('join')))
})

test('restored logs start only on a node without other members', (t) => {
  const restored = { membership: 'none', hasLogs: true, isRestored: true }

  t.deepEqual(leadingTo('restored'), [{ ...restored, discovery: 'alone' }])
  t.deepEqual(
    leadingTo('refuse'),
    ['joiner', 'join', 'table'].map((discovery) => ({ ...restored, discovery })),
  )
})
