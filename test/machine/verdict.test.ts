import test from 'ava'

import { verdictOf } from '../../src/machine/metadata/verdict.js'
import type { Ballot } from '../../src/machine/metadata/verdict.js'

const conflict = (index = 5, isReplayed = false) => ({
  conflict: { index, commands: ['pay'], code: '', isReplayed },
  isAnswering: false,
})
const replayed = conflict(5, true)
const edited = { code: 'edited' }
const copy = { origin: 'n1' }
const outvoted = { isOutvoted: true, isAnswering: false }

type Row = [digest: string, ...Partial<Ballot>[]]

/** The partition has three voters, and n1 leads. */
function decide(rows: Row[], chosen?: string): string {
  const ballots = rows.map(([digest, ...changes], at): Ballot => {
    const node = `n${at + 1}`
    const report = { stateId: node, origin: node, code: 'original', conflict: null }
    const flags = { isVoter: true, isOutvoted: false, isAnswering: true }
    return Object.assign({ node, digest, ...report, ...flags }, ...changes) as Ballot
  })
  const verdict = verdictOf({ index: 9, ballots, voterCount: 3, leader: 'n1', chosen })
  return typeof verdict === 'string' ? verdict : `${verdict.rule} ${verdict.kept.join(' ')}`
}

const cases: [string, Row[], string][] = [
  ['equal states', [['a'], ['a'], ['a']], 'unneeded'],
  ['a damaged leader', [['a'], ['b', conflict()], ['b', replayed]], 'majority n2 n3'],
  ['a silent difference', [['a'], ['b'], ['a']], 'majority n1 n3'],
  ['a copy and its source against one', [['a'], ['b'], ['a', copy]], 'undecided'],
  [
    'a copy and its source against a conflict',
    [['a'], ['b', conflict()], ['a', copy]],
    'undecided',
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
  ['one against one', [['a'], ['b', conflict()]], 'undecided'],
  ['a learner as the third', [['a'], ['b', conflict()], ['b', { isVoter: false }]], 'undecided'],
  [
    'a majority that may have replayed an edit',
    [['a'], ['b', replayed], ['b', replayed]],
    'undecided',
  ],
  [
    'all replayed an edit',
    [
      ['b', replayed],
      ['b', replayed],
      ['b', replayed],
    ],
    'undecided',
  ],
  ['states that were outvoted before', [['a'], ['b', outvoted], ['b', outvoted]], 'unneeded'],
  [
    'only outvoted states',
    [
      ['b', outvoted],
      ['b', outvoted],
    ],
    'undecided',
  ],
]

for (const [title, rows, expected] of cases) {
  test(`${title}: ${expected}`, (t) => t.is(decide(rows), expected))
}

test('an operator can keep any voter, also an outvoted one', (t) => {
  t.is(decide([['a'], ['b', outvoted], ['a']], 'n2'), 'operator n2')
  t.is(decide([['a'], ['b'], ['a']], 'n4'), 'undecided')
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

  t.is(verdictOf({ index: 9, ballots, voterCount: 5, leader: 'n1' }), 'undecided')
})
