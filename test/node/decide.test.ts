import test from 'ava'

import { decide, logConditions, matches, replicaCases } from '../../src/node/replicas/decide.js'
import type { ReplicaEvidence } from '../../src/node/replicas/decide.js'

const flag = [false, true]
const values: { [Name in keyof ReplicaEvidence]: readonly ReplicaEvidence[Name][] } = {
  log: logConditions,
  state: ['intact', 'damaged', 'outvoted'],
  isRunning: flag,
  hadLog: flag,
  isReplacement: flag,
  isProgramOwned: flag,
  otherCopies: ['unknown', 'some', 'none'],
  hasPeers: flag,
  isDispensable: flag,
  isRebuildable: flag,
  hasNodeFile: flag,
  staleScope: ['replica', 'node'],
}

const all = Object.entries(values).reduce<object[]>(
  (some, [name, choices]) => some.flatMap((each) => choices.map((it) => ({ ...each, [name]: it }))),
  [{}],
) as ReplicaEvidence[]
const decided = all.map((evidence) => ({ ...evidence, action: decide(evidence) }))
const whenever = (...actions: string[]) => decided.filter(({ action }) => actions.includes(action))

test('exactly one case matches any evidence, and every case is reached', (t) => {
  const matched = all.map((evidence) => replicaCases.filter((each) => matches(each, evidence)))

  t.deepEqual(
    all.filter((_, at) => matched[at]!.length !== 1),
    [],
  )
  t.is(new Set(matched.flat()).size, replicaCases.length)
})

test('only an intact log is opened, and none is created where one has existed', (t) => {
  t.true(whenever('open').every(({ log }) => log === 'intact'))
  t.true(whenever('create').every(({ log, hadLog }) => log === 'absent' && !hadLog))
})

test('a lost log is forgotten only when no node has entries of its partition', (t) => {
  t.true(whenever('forget').every((each) => each.isProgramOwned && each.otherCopies === 'none'))
})

test('a log that may be the last copy is never given up', (t) => {
  const mayBeLast = ({ log, state, hasPeers, isDispensable }: ReplicaEvidence): boolean =>
    (log === 'intact' && state === 'damaged' && !isDispensable) ||
    log === 'contradicted' ||
    (log === 'corrupt' && !hasPeers) ||
    (log === 'distrusted' && !isDispensable)

  t.deepEqual(whenever('replace', 'leave-cluster', 'forget').filter(mayBeLast), [])
})
