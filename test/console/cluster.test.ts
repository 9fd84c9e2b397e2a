import test from 'ava'
import { headline, partitionsOf } from '../../src/console/cluster.js'
import type { ClusterFacts, NodeFacts, PartitionFacts } from '../../src/console/facts.js'
import { happenings, nextSpans } from '../../src/console/journal.js'
import { writePicture } from '../../src/console/picture.js'
import { clusterWork } from '../../src/node/observe/cluster-work.js'
import { encodeReport } from '../../src/node/observe/node-report.js'
import type { Report } from '../../src/node/observe/node-report.js'

const latency = { medianMs: 0.9, p99Ms: 2 }
const stages = { queue: latency, disk: latency, quorum: latency, apply: latency, write: latency }
const follower: PartitionFacts = {
  partition: 'orders',
  role: 'follower',
  leader: 'n1',
  term: 3,
  firstIndex: 1,
  commitIndex: 900,
  durableIndex: 900,
  logBytes: 1e6,
  snapshot: null,
  writesPerSecond: 0,
  diskMs: 0.9,
  refuses: null,
  stages: null,
  members: [],
}
const member = (node: string): PartitionFacts['members'][number] => ({
  node,
  learns: false,
  isActive: true,
  matchIndex: 900,
  roundTripMs: 0.4,
  snapshotIndex: null,
})
const leader: PartitionFacts = {
  ...follower,
  role: 'leader',
  writesPerSecond: 1_305,
  stages,
  members: [member('n1'), member('n2'), member('n3')],
}
const node = (name: string, part: PartitionFacts, more: Partial<NodeFacts> = {}): NodeFacts => ({
  node: name,
  silentSinceMs: null,
  version: '1.0.0',
  diskFree: 0.6,
  partitions: [part],
  partitionsLeftOut: 0,
  ...more,
})
const cluster = (...nodes: NodeFacts[]): ClusterFacts => ({
  cluster: 'harbor',
  seenThrough: 'n1',
  atMs: 0,
  nodes,
  partitionCount: 0,
  reasons: [],
  operations: [],
})
const full = { ...follower, refuses: 'refuses entries until there is space' }
const silent = { silentSinceMs: Date.UTC(2026, 0, 1, 14, 21, 8) }

const clusters = [
  {
    name: 'all answer',
    facts: cluster(node('n1', leader), node('n2', follower), node('n3', follower)),
    states: ['leads', 'votes', 'votes'],
    says: 'orders accepts writes.',
    line: 'on 2 of 3 disks after 2.2 ms',
  },
  {
    name: 'a voter is gone',
    facts: cluster(node('n1', leader), node('n2', follower), node('n3', follower, silent)),
    states: ['leads', 'votes', 'gone'],
    says: 'orders accepts writes.',
    line: 'on 2 of 3 disks after 2.2 ms',
  },
  {
    name: 'the quorum is gone',
    facts: cluster(
      node('n1', { ...follower, role: 'candidate', leader: null }),
      node('n2', follower, silent),
      node('n3', leader, silent),
    ),
    states: ['behind', 'gone', 'gone'],
    says: 'No partition accepts writes.',
    line: null,
  },
  {
    name: 'the answers of the followers were timed',
    facts: cluster(
      node('n1', {
        ...leader,
        members: [
          member('n1'),
          { ...member('n2'), write: { diskMs: 2, heardMs: 7 } },
          { ...member('n3'), write: { diskMs: 30, heardMs: 31 } },
        ],
      }),
      node('n2', follower),
      node('n3', follower),
    ),
    states: ['leads', 'votes', 'slow'],
    says: 'orders accepts writes.',
    line: 'on 2 of 3 disks after 7.9 ms',
  },
  {
    name: 'the leader refuses',
    facts: cluster(
      node('n1', { ...leader, refuses: 'is frozen' }),
      node('n2', follower),
      node('n3', follower),
    ),
    states: ['refuses', 'votes', 'votes'],
    says: 'No partition accepts writes.',
    line: null,
  },
  {
    name: 'the disks of both followers are full',
    facts: cluster(node('n1', leader), node('n2', full), node('n3', full)),
    states: ['leads', 'refuses', 'refuses'],
    says: 'No partition accepts writes.',
    line: null,
  },
  {
    name: 'a voter answers the console, but not its leader',
    facts: cluster(
      node('n1', {
        ...leader,
        members: [member('n1'), member('n2'), { ...member('n3'), isActive: false }],
      }),
      node('n2', follower),
      node('n3', follower),
    ),
    states: ['leads', 'votes', 'gone'],
    says: 'orders accepts writes.',
    line: 'on 2 of 3 disks after 2.2 ms',
  },
  {
    name: 'a node still has a copy, but is no member',
    facts: cluster(
      node('n1', { ...leader, members: [member('n1'), member('n2')] }),
      node('n2', follower),
      node('n3', follower),
    ),
    states: ['leads', 'votes', undefined],
    says: 'orders accepts writes.',
    line: 'on 2 of 2 disks after 2.2 ms',
  },
  {
    name: 'nobody writes',
    facts: cluster(
      node('n1', { ...leader, stages: null, diskMs: null }),
      node('n2', { ...follower, diskMs: 6 }),
      node('n3', follower),
    ),
    states: ['leads', 'votes', 'votes'],
    says: 'orders accepts writes.',
    line: 'on 2 of 3 disks',
  },
  {
    name: 'a disk is slow',
    facts: cluster(
      node('n1', leader),
      node('n2', { ...follower, diskMs: 8.4 }),
      node('n3', follower),
    ),
    states: ['leads', 'slow', 'votes'],
    says: 'orders accepts writes.',
    line: 'on 2 of 3 disks after 2.2 ms',
  },
]

for (const { name, facts, states, says, line } of clusters) {
  test(`${name}: the matrix, the sentence and the picture say so`, (t) => {
    const [view] = partitionsOf(facts)
    if (view === undefined) throw new Error('there is a partition')

    t.deepEqual(
      view.members.map((each) => each?.state),
      states,
    )
    t.is(headline(facts).state, says)
    t.is(writePicture(view).line?.says ?? null, line)
  })
}

test('a leader of an older term that was cut off is not taken for the leader', (t) => {
  const old = node('n1', { ...leader, term: 2 })
  const [view] = partitionsOf(cluster(old, node('n2', leader), node('n3', follower)))

  t.is(view?.leaderNode, 'n2')
})

test('a partition that its leader has no room to list is counted, and not taken for leaderless', (t) => {
  const crowded = node(
    'n1',
    { ...leader, partition: 'carts' },
    { leads: 300, partitionsLeftOut: 299 },
  )

  t.is(headline(cluster(crowded, node('n2', follower))).state, 'All 300 partitions accept writes.')
})

test('a partition whose nodes were gone before the console was opened takes no writes', (t) => {
  const facts = { ...cluster(node('n1', leader), node('n2', follower)), partitionCount: 2 }

  t.is(headline(facts).state, 'One of two partitions rejects writes.')
})

test('a console whose node is cut off says whose view it shows', (t) => {
  const alone = node('n1', { ...follower, leader: null })
  const facts = cluster(alone, node('n2', leader, silent), node('n3', follower, silent))

  t.is(headline(facts).wrong, 'Two of three nodes do not answer n1.')
})

test('a silence that began on another day is told with its date', (t) => {
  const facts = cluster(node('n1', leader), node('n2', follower, silent))
  const saidAfter = (ms: number) =>
    partitionsOf({ ...facts, atMs: silent.silentSinceMs + ms })[0]?.members[1]?.said

  t.is(saidAfter(60_000), 'voter, no answer since 14:21:08')
  t.is(saidAfter(86_460_000), 'voter, no answer since 2026-01-01 14:21:08')
})

test('a report with very many reasons is cut to what an answer between nodes holds', (t) => {
  const reason = { code: 'no-leader', subject: 'p', sentence: 'ä'.repeat(100), help: '' }

  const text = encodeReport({
    facts: node('n1', leader),
    reasons: Array.from({ length: 1_000 }, () => reason),
  })

  t.true(Buffer.byteLength(text) < 60 * 1024)
  t.like(JSON.parse(text) as Report, { facts: { partitions: [leader] }, reasons: [reason] })
})

test('the loss of a leader and its successor are told as what happened', (t) => {
  const before = partitionsOf(cluster(node('n1', leader), node('n2', follower)))
  const after = partitionsOf(
    cluster(node('n1', leader, silent), node('n2', { ...leader, term: 4 })),
  )

  t.deepEqual(
    happenings(before, after, 0).map(({ says }) => says),
    ['n1 stops answering; it led', 'n2 leads in term 4'],
  )
  t.deepEqual(happenings(after, after, 0), [])
})

test('an operation is remembered from its first look until half an hour after its end', (t) => {
  const operations = [{ id: 'm', title: 'Move', done: null, progress: '', waitsFor: '' }]
  const looks = [{ atMs: 1, operations }, { atMs: 2, operations }, { atMs: 3 }, { atMs: 4 }]

  const spans = looks.map((look) => ({ ...cluster(), ...look })).reduce(nextSpans, [])

  t.like(spans, { 0: { fromMs: 1, endedMs: 3 }, length: 1 })
  t.deepEqual(nextSpans(spans, { ...cluster(), atMs: 31 * 60_000 }), [])
})

test('the third node of a cluster is told as becoming a voter while it learns', (t) => {
  const members = [member('n1'), member('n2'), { ...member('n3'), learns: true }]
  const nodes = members.map((each) => ({ node: each.node, state: 'active' as const }))

  const work = clusterWork([node('n1', { ...leader, members })], { nodes, partitions: [] })

  t.deepEqual(
    work.map(({ title }) => title),
    ['n3 becomes a voter'],
  )
})
