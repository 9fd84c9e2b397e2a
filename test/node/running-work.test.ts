import test from 'ava'

import type { NodeFacts, PartitionFacts } from '../../src/console/facts.js'
import { clusterWork } from '../../src/node/observe/cluster-work.js'
import { partitionMoves } from '../../src/node/observe/partition-moves.js'
import { partitionWork } from '../../src/node/observe/partition-work.js'
import type { PartitionStatus } from '../../src/replica/status/partition-status.js'

const member = (node: string, more: Partial<PartitionFacts['members'][number]> = {}) => ({
  node,
  learns: false,
  isActive: true,
  matchIndex: 900,
  roundTripMs: 0.4,
  snapshotIndex: null,
  ...more,
})

const led = (partition: string, ...members: PartitionFacts['members'][number][]) =>
  ({
    partition,
    role: 'leader',
    commitIndex: 1_000,
    members: [member('n1'), ...members],
  }) as unknown as PartitionFacts

const node = (name: string, partitions: PartitionFacts[], version = '1'): NodeFacts => ({
  node: name,
  silentSinceMs: null,
  version,
  diskFree: 1,
  partitions,
  partitionsLeftOut: 0,
})

const active = (...names: string[]) =>
  names.map((name) => ({ node: name, state: 'active' as const }))
const both = [member('n2'), member('n3')]

const cases = [
  {
    name: 'a cluster that is as wanted does nothing',
    nodes: [node('n1', [led('a', ...both)])],
    wanted: active('n1', 'n2', 'n3'),
    told: [],
  },
  {
    name: 'a node that joins waits for what it lacks',
    nodes: [
      node('n1', [
        led('a', ...both, member('n4', { learns: true })),
        led('b', ...both, member('n4')),
      ]),
    ],
    wanted: active('n1', 'n2', 'n3', 'n4'),
    told: ['n4 becomes a voter: 1 of 2, waits for the 100 entries that it lacks of a'],
  },
  {
    name: 'or for its snapshot',
    nodes: [node('n1', [led('a', ...both, member('n4', { learns: true, snapshotIndex: 7 }))])],
    wanted: active('n1', 'n2', 'n3', 'n4'),
    told: ['n4 becomes a voter: 0 of 1, waits for its snapshot of a'],
  },
  {
    name: 'a sixth node learns for good',
    nodes: [
      node('n1', [led('a', ...both, member('n4'), member('n5'), member('n6', { learns: true }))]),
    ],
    wanted: active('n1', 'n2', 'n3', 'n4', 'n5', 'n6'),
    told: [],
  },
  {
    name: 'a node leaves when no partition counts on it',
    nodes: [node('n1', [led('a', ...both), led('b', member('n2'))])],
    wanted: [...active('n1', 'n2'), { node: 'n3', state: 'leaving' as const }],
    told: ['n3 leaves the cluster: 1 of 2, waits for a to do without it'],
  },
  {
    name: 'a drained node hands over',
    nodes: [node('n1', [led('a', ...both)]), node('n2', [led('b', member('n1'))])],
    wanted: [...active('n2', 'n3'), { node: 'n1', state: 'drained' as const }],
    told: ['n1 hands over what it leads: 1 left, waits for another voter of a to catch up'],
  },
  {
    name: 'two versions are an upgrade',
    nodes: [node('n1', [], '1.10.0'), node('n2', [], '1.9.0')],
    wanted: [],
    told: ['Upgrade to 1.10.0: 1 of 2, waits for n2 to be restarted'],
  },
]

for (const { name, nodes, wanted, told } of cases) {
  test(name, (t) => {
    const found = clusterWork(nodes, { nodes: wanted, partitions: [] })

    t.deepEqual(
      found.map(({ title, progress, waitsFor }) => `${title}: ${progress}, waits for ${waitsFor}`),
      told,
    )
  })
}

const statusWith = (snapshots: object): PartitionStatus =>
  ({
    partition: 'orders',
    role: 'leader',
    appliedIndex: 50_000,
    snapshots: { incoming: null, taking: false, backup: null, ...snapshots },
  }) as unknown as PartitionStatus

const ofPartition = [
  { name: 'a quiet partition', snapshots: {}, told: [] },
  {
    name: 'a snapshot on its way',
    snapshots: { incoming: { from: 1, bytes: 2 ** 20, totalBytes: 3 * 2 ** 20, lastError: null } },
    told: ['Snapshot of orders to n2: 33 %, waits for n1: 1 of 3 MiB'],
  },
  {
    name: 'one that cannot go on',
    snapshots: { incoming: { from: 1, bytes: 0, totalBytes: 0, lastError: 'no answer' } },
    told: ['Snapshot of orders to n2: 0 %, waits for n1, which fails: no answer'],
  },
  {
    name: 'a snapshot being taken',
    snapshots: { taking: true },
    told: ['Snapshot of orders on n2: , waits for the disk of n2'],
  },
  {
    name: 'a backup that lags',
    snapshots: { backup: { index: 25_000, lastError: null } },
    told: ['Backup of orders: 50 %, waits for the archive'],
  },
  {
    name: 'a backup in step',
    snapshots: { backup: { index: 49_000, lastError: null } },
    told: [],
  },
]

for (const { name, snapshots, told } of ofPartition) {
  test(`${name}: what is told`, (t) => {
    const found = partitionWork('n2', statusWith(snapshots), (replica) => `n${replica}`)

    t.deepEqual(
      found.map(({ title, progress, waitsFor }) => `${title}: ${progress}, waits for ${waitsFor}`),
      told,
    )
  })
}

/** `orders` is to be on n2 to n4; n1 led it first. */
const shop = {
  nodes: [1, 2, 3, 4].map((replica) => ({ node: `n${replica}`, replica, state: 'active' })),
  partitions: [
    { name: 'orders', replicas: 3, members: ['n2', 'n3', 'n4'] },
    { name: 'default', replicas: null, members: [] },
  ],
} as unknown as Parameters<typeof partitionMoves>[1]

const seen = (partition: string, role: string, ...incoming: number[]) =>
  ({ partition, role, configuration: { incoming } }) as unknown as PartitionStatus

const moves = [
  {
    name: 'a partition on its way',
    statuses: [seen('orders', 'leader', 1, 2, 3)],
    why: 'n4 has 7 of 900 entries',
    told: ['orders moves to n4: 2 of 3 copies, waits for its copies: n4 has 7 of 900 entries'],
  },
  {
    name: 'one that has to let go of a node',
    statuses: [seen('orders', 'leader', 1, 2, 3, 4)],
    why: null,
    told: ['orders leaves n1: 3 of 3 copies, waits for a change of its members'],
  },
  { name: 'one that is there', statuses: [seen('orders', 'leader', 2, 3, 4)], why: null, told: [] },
  {
    name: 'one that another node leads, and one that every node holds',
    statuses: [seen('orders', 'follower', 1, 2, 3), seen('default', 'leader', 1, 2, 3)],
    why: null,
    told: [],
  },
]

for (const { name, statuses, why, told } of moves) {
  test(`${name}: what is told of its move`, (t) => {
    const found = partitionMoves(statuses, shop, () => why)

    t.deepEqual(
      found.map(({ title, progress, waitsFor }) => `${title}: ${progress}, waits for ${waitsFor}`),
      told,
    )
  })
}
