import test from 'ava'

import type { MemberRow } from '../../src/control-plane/administration.js'
import { newestOf, planUpgrade } from '../../src/control-plane/upgrade-plan.js'
import type { UpgradeView } from '../../src/control-plane/upgrade-plan.js'

const names = ['n1', 'n2', 'n3']

const row = (node: string, more: Partial<MemberRow> = {}): MemberRow => ({
  node,
  replica: names.indexOf(node) + 1,
  role: 'voter',
  lagEntries: 3,
  isActive: true,
  ...more,
})
const leader = { role: 'leader' } as const

/** Three nodes of which n1 leads orders; each runs the version of its place. */
const view = (versions: readonly string[], more: Partial<UpgradeView> = {}): UpgradeView => ({
  nodes: versions.map((version, at) => ({
    node: names[at] ?? '',
    version,
    isThere: true,
    gates: version === '2' ? ['new'] : [],
  })),
  partitions: [{ partition: 'orders', members: [row('n1', leader), row('n2'), row('n3')] }],
  to: '2',
  openGates: [],
  ...more,
})
const orders = (...members: MemberRow[]): Partial<UpgradeView> => ({
  partitions: [{ partition: 'orders', members }],
})

const cases: readonly {
  readonly name: string
  readonly given: UpgradeView
  readonly next: string | null
  readonly why: string
}[] = [
  {
    name: 'who leads nothing comes first',
    given: view(['1', '1', '1']),
    next: 'n2',
    why: 'it leads nothing, and n1, n3 are up to date',
  },
  {
    name: 'who leads comes last, and hands over',
    given: view(['1', '2', '2']),
    next: 'n1',
    why: 'it transfers its leaderships (1) when it is stopped, and n2, n3 are up to date',
  },
  {
    name: 'the way back is the same',
    given: view(['2', '2', '1'], { to: '1' }),
    next: 'n2',
    why: 'it leads nothing, and n1, n3 are up to date',
  },
  {
    name: 'nobody is stopped while a majority needs it',
    given: view(
      ['1', '1', '2'],
      orders(row('n1', leader), row('n2'), row('n3', { lagEntries: 90_000 })),
    ),
    next: null,
    why: 'orders needs n2 until n3 has caught up',
  },
  {
    name: 'nobody is stopped while a partition has no leader',
    given: view(['1', '1', '2'], { partitions: [{ partition: 'orders', members: null }] }),
    next: null,
    why: 'orders has no leader: wait until it has one',
  },
  {
    name: 'one node alone cannot be spared, and is restarted all the same',
    given: view(['1'], orders(row('n1', leader))),
    next: 'n1',
    why: 'fewer than three nodes vote, so writes wait until it is back',
  },
  {
    name: 'at the end the way back is still open',
    given: view(['2', '2', '2']),
    next: null,
    why: 'every node runs 2; a downgrade is possible until `clustor upgrade finalize`',
  },
  {
    name: 'after the end nothing is left',
    given: view(['2', '2', '2'], { openGates: ['new'] }),
    next: null,
    why: 'every node runs 2, and nothing is left to do',
  },
]

for (const { name, given, next, why } of cases) {
  test(name, (t) => {
    t.like(planUpgrade(given), { next, why })
  })
}

test('a node that does not answer is waited for, whatever its version', (t) => {
  const { nodes, ...rest } = view(['2', '2', '1'])
  const gone = nodes.map((each) => ({ ...each, isThere: each.node !== 'n1' }))

  t.like(planUpgrade({ ...rest, nodes: gone }), {
    next: null,
    isDone: false,
    why: 'n1 does not answer: wait until it is back',
  })
})

test('versions are compared by their numbers, and a release is newer than what led to it', (t) => {
  t.is(newestOf(['0.9.1', '0.10.0', '0.2.0']), '0.10.0')
  t.is(newestOf(['0.2.0', '0.2.0-rc.1']), '0.2.0')
  t.is(newestOf(['0.2.0-rc.2', '0.2.0-rc.10']), '0.2.0-rc.10')
  t.is(newestOf([]), undefined)
})
