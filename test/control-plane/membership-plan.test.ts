import test from 'ava'

import { asIndex, asReplica } from '../../src/base/ids.js'
import { nextMembershipStep } from '../../src/control-plane/membership-plan.js'
import type { MembershipStep, PlanningView } from '../../src/control-plane/membership-plan.js'
import type { ReplicaChange } from '../../src/raft/membership.js'

interface Given {
  readonly voters: readonly number[]
  readonly learners?: readonly number[]
  /** Who was heard of late, besides the leader, replica 1. */
  readonly active: readonly number[]
  /** Who is silent, but not yet taken for gone. */
  readonly unheard?: readonly number[]
  /** Whose connection was lost since. */
  readonly unreachable?: readonly number[]
  /** Who lacks most of the log. */
  readonly behind?: readonly number[]
}

const ids = (numbers: readonly number[] = []) => numbers.map(asReplica)

function view({
  voters,
  learners,
  active,
  unreachable = [],
  behind = [],
  unheard = [],
}: Given): PlanningView {
  const others = [...voters, ...(learners ?? [])].filter((id) => id !== 1)
  return {
    self: asReplica(1),
    absent: ids(others.filter((id) => !active.includes(id) && !unheard.includes(id))),
    lastIndex: asIndex(100_000),
    configuration: {
      incoming: ids(voters),
      outgoing: [],
      learners: ids(learners),
      learnersNext: [],
      autoLeave: false,
    },
    peers: others.map((id) => ({
      replica: asReplica(id),
      matchIndex: asIndex(behind.includes(id) ? 5 : 100_000),
      isActive: active.includes(id),
      isUnreachable: unreachable.includes(id),
    })),
  }
}

const change = (kind: ReplicaChange['kind'], id: number): MembershipStep => ({
  kind: 'change',
  change: { transition: 'auto', changes: [{ kind, id: asReplica(id) }] },
})

const cases: readonly {
  readonly name: string
  readonly given: Given
  readonly wanted: readonly number[]
  readonly learners?: readonly number[]
  readonly expected: MembershipStep | 'wait'
}[] = [
  {
    name: 'a leaving voter that is not heard yet stays while its successor catches up',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 4], unheard: [3], behind: [4] },
    wanted: [1, 2, 4],
    expected: 'wait',
  },
  {
    name: 'a voter that is not heard yet is not demoted before its successor votes',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 4], unheard: [3], behind: [4] },
    wanted: [1, 2, 4],
    learners: [3],
    expected: 'wait',
  },
  {
    name: 'a promotion waits until the leaving voter has answered or is absent',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 4], unheard: [3] },
    wanted: [1, 2, 4],
    expected: 'wait',
  },
  {
    name: 'a membership that is as wanted stays',
    given: { voters: [1, 2, 3], active: [2, 3] },
    wanted: [1, 2, 3],
    expected: { kind: 'settled' },
  },
  {
    name: 'a new member begins as a learner',
    given: { voters: [1], active: [] },
    wanted: [1, 2],
    expected: change('add-learner', 2),
  },
  {
    name: 'a learner that has caught up votes',
    given: { voters: [1], learners: [2], active: [2] },
    wanted: [1, 2],
    expected: change('add-voter', 2),
  },
  {
    name: 'one that is lost goes before its successor votes, although that has caught up',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 4] },
    wanted: [1, 2, 4],
    expected: change('remove', 3),
  },
  {
    name: 'a learner that lags does not vote yet',
    given: { voters: [1], learners: [2], active: [2], behind: [2] },
    wanted: [1, 2],
    expected: 'wait',
  },
  {
    name: 'a learner that is not there does not vote',
    given: { voters: [1], learners: [2], active: [] },
    wanted: [1, 2],
    expected: 'wait',
  },
  {
    name: 'who is replaced stays until its successor votes',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 3, 4], behind: [4] },
    wanted: [1, 2, 4],
    expected: 'wait',
  },
  {
    name: 'who is to become a learner votes until its successor does',
    given: { voters: [1, 2, 3], learners: [4, 5], active: [2, 3] },
    wanted: [1, 4, 5],
    learners: [2, 3],
    expected: 'wait',
  },
  {
    name: 'then it goes',
    given: { voters: [1, 2, 3, 4], active: [2, 3, 4] },
    wanted: [1, 2, 4],
    expected: change('remove', 3),
  },
  {
    name: 'one that is lost goes before its successor has caught up',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 4], behind: [4] },
    wanted: [1, 2, 4],
    expected: change('remove', 3),
  },
  {
    name: 'nobody goes whose absence would leave no majority',
    given: { voters: [1, 2, 3], active: [3] },
    wanted: [1, 2],
    expected: 'wait',
  },
  {
    name: 'a voter whose connection was just lost does not count for the majority',
    given: { voters: [1, 2, 3], active: [2, 3], unreachable: [2] },
    wanted: [1, 2],
    expected: 'wait',
  },
  {
    name: 'a voter whose connection was just lost stays until its successor has caught up',
    given: { voters: [1, 2, 3], learners: [4], active: [2, 3, 4], unreachable: [3], behind: [4] },
    wanted: [1, 2, 4],
    expected: 'wait',
  },
  {
    name: 'a leader that is to go hands over first',
    given: { voters: [1, 2, 3], active: [2, 3] },
    wanted: [2, 3],
    expected: { kind: 'hand-over', to: asReplica(2) },
  },
  {
    name: 'a voter that is to learn only loses its vote',
    given: { voters: [1, 2, 3, 4], active: [2, 3, 4] },
    wanted: [1, 2, 3],
    learners: [4],
    expected: change('add-learner', 4),
  },
  {
    name: 'a learner that is not wanted goes at once',
    given: { voters: [1], learners: [2], active: [] },
    wanted: [1],
    expected: change('remove', 2),
  },
]

for (const { name, given, wanted, learners, expected } of cases) {
  test(name, (t) => {
    const step = nextMembershipStep(view(given), { voters: ids(wanted), learners: ids(learners) })

    if (expected === 'wait') t.is(step.kind, 'wait')
    else t.deepEqual(step, expected)
  })
}

test('nothing else begins in a joint configuration', (t) => {
  const seen = view({ voters: [1, 2], active: [2] })
  const joint = { ...seen, configuration: { ...seen.configuration, outgoing: ids([1]) } }

  t.is(nextMembershipStep(joint, { voters: ids([1, 2, 3]), learners: [] }).kind, 'wait')
})
