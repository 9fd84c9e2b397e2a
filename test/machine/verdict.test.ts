import test from 'ava'

import { verdictOf } from '../../src/machine/metadata/verdict.js'
import type { Ballot, Poll } from '../../src/machine/metadata/verdict.js'

const conflict = (index = 5, isReplayed = false) => ({
  conflict: { index, commands: ['pay'], code: '', isReplayed },
  isAnswering: false,
})
const replayed = conflict(5, true)
const restored = {
  ...conflict(),
  conflict: { ...conflict().conflict, predatesStart: true as const },
}
const own = { foreignCount: 0 }
const foreign = { foreignCount: 20 }
const edited = { code: 'edited' }
const copy = { origin: 'n1' }
const outvoted = { isOutvoted: true, isAnswering: false }

type Row = [digest: string, ...Partial<Ballot>[]]

/** The partition has three voters, and n1 leads. */
function decide(rows: Row[], poll: Partial<Poll> = {}): string {
  const ballots = rows.map(([digest, ...changes], at): Ballot => {
    const node = `n${at + 1}`
    const report = { stateId: node, origin: node, code: 'original', conflict: null }
    const flags = { isVoter: true, isOutvoted: false, isAnswering: true }
    return Object.assign({ node, digest, ...report, ...flags }, ...changes) as Ballot
  })
  const verdict = verdictOf({ index: 9, ballots, voterCount: 3, leader: 'n1', ...poll })
  if (verdict === 'unneeded') return verdict
  return verdict.rule === 'undecided' ? verdict.cause : `${verdict.rule} ${verdict.kept.join(' ')}`
}

const cases: [string, Row[], string][] = [
  ['equal states', [['a'], ['a'], ['a']], 'unneeded'],
  ['a damaged leader', [['a'], ['b', conflict()], ['b', replayed]], 'majority n2 n3'],
  ['a silent difference', [['a'], ['b'], ['a']], 'majority n1 n3'],
  ['a copy and its source against one', [['a'], ['b'], ['a', copy]], 'two-states'],
  [
    'a copy and its source against a conflict',
    [['a'], ['b', conflict()], ['a', copy]],
    'only-a-copy',
  ],
  [
    'a copy and its source against an edit',
    [['a'], ['b', conflict(), edited], ['a', copy]],
    'answered n1 n3',
  ],
  ['one of two copies differs', [['a'], ['b', conflict(), copy], ['a', copy]], 'answered n1 n3'],
  ['a copy that all agree with', [['a'], ['a'], ['a', copy]], 'agreement n1 n2 n3'],
  ['a copy that only its source agrees with', [['a'], ['a', copy]], 'unneeded'],
  [
    'edited followers',
    [['a'], ['b', conflict(), edited], ['b', conflict(), edited]],
    'answered n1',
  ],
  ['an edit while a voter is absent', [['a'], ['b', conflict(), edited]], 'answered n1'],
  ['random results', [['a', conflict()], ['b'], ['c', conflict()]], 'answered n2'],
  [
    'random results of two leaders',
    [
      ['a', conflict()],
      ['b', conflict(7)],
      ['c', conflict()],
    ],
    'answered n2',
  ],
  ['one against one', [['a'], ['b', conflict()]], 'absent-voter'],
  ['a learner as the third', [['a'], ['b', conflict()], ['b', { isVoter: false }]], 'absent-voter'],
  [
    'a majority that may have replayed an edit',
    [['a'], ['b', replayed], ['b', replayed]],
    'possible-edit',
  ],
  [
    'all replayed an edit',
    [
      ['b', replayed],
      ['b', replayed],
      ['b', replayed],
    ],
    'contradicts-log',
  ],
  ['states that were outvoted before', [['a'], ['b', outvoted], ['b', outvoted]], 'unneeded'],
  [
    'only outvoted states',
    [
      ['b', outvoted],
      ['b', outvoted],
    ],
    'all-outvoted',
  ],
  [
    'another version as the majority',
    [
      ['a', own],
      ['b', foreign],
      ['b', foreign],
    ],
    'answered n1',
  ],
  [
    'another version that leads now',
    [
      ['b', foreign],
      ['a', own],
      ['b', foreign],
    ],
    'answered n2',
  ],
  [
    'another version with conflicts',
    [
      ['a', own],
      ['b', foreign, conflict()],
      ['b', foreign, conflict()],
    ],
    'answered n1',
  ],
  [
    'another version without the state that answered',
    [
      ['b', foreign, conflict()],
      ['b', foreign, conflict()],
    ],
    'absent-voter',
  ],
  [
    'another version while a voter is absent',
    [
      ['a', own],
      ['b', foreign],
    ],
    'absent-voter',
  ],
  [
    'another version that cannot confirm itself',
    [
      ['b', foreign],
      ['b', foreign],
    ],
    'unneeded',
  ],
  [
    'another version with equal rows',
    [
      ['a', own],
      ['a', foreign],
    ],
    'agreement n1 n2',
  ],
  [
    'a contradicting peer of the same version',
    [
      ['a', own],
      ['b', own, conflict()],
      ['b', foreign, conflict()],
    ],
    'mixed-versions',
  ],
  [
    'leaders of both versions',
    [
      ['b', foreign],
      ['a', { foreignCount: 2 }],
      ['b', foreign],
    ],
    'answered n2',
  ],
  [
    'versions that the log does not name',
    [
      ['a', { engine: 'old' }],
      ['b', { engine: 'new' }],
      ['b', { engine: 'new' }],
    ],
    'answered n1',
  ],
  [
    'restored states that contradict the log',
    [
      ['b', restored],
      ['b', restored],
      ['b', restored],
    ],
    'contradicts-log',
  ],
]

test('a lone state with a conflict needs an operator, unless a verdict has settled that conflict', (t) => {
  const settled = { conflict: { ...restored.conflict, isSettled: true as const } }

  t.is(decide([['a', conflict()]], { voterCount: 1 }), 'contradicts-log')
  t.is(decide([['a', restored]], { voterCount: 1, chosen: 'n1' }), 'operator n1')
  t.is(decide([['a', restored, settled]], { voterCount: 1 }), 'majority n1')
})

test('an open dispute does not end when the contradicting voter goes away', (t) => {
  t.is(decide([['a'], ['a', copy]], { isOpen: true }), 'absent-voter')
  t.is(decide([['a'], ['a']], { isOpen: true }), 'agreement n1 n2')
})

for (const [title, rows, expected] of cases) {
  test(`${title}: ${expected}`, (t) => t.is(decide(rows), expected))
}

test('an operator can keep any voter, also an outvoted one', (t) => {
  t.is(decide([['a'], ['b', outvoted], ['a']], { chosen: 'n2' }), 'operator n2')
  t.is(decide([['a'], ['b'], ['a']], { chosen: 'n4' }), 'unknown-source')
})

test('a leader and its two copies do not outvote two independent states that agree with the log', (t) => {
  const ballots = [1, 2, 3, 4, 5].map((id) => ({
    node: `n${id}`,
    stateId: `n${id}`,
    digest: id <= 3 ? 'damaged' : 'intact',
    origin: id <= 3 ? 'n1' : `n${id}`,
    code: '',
    conflict: null,
    isVoter: true,
    isOutvoted: false,
    isAnswering: true,
  }))

  t.like(verdictOf({ index: 9, ballots, voterCount: 5, leader: 'n1' }), {
    cause: 'independent-rivals',
  })
})
