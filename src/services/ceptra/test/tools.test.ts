import test from 'ava'

import { checkCatalog } from '../telemetry/catalog.js'
import { guardMetrics } from '../telemetry/guard.js'
import { readPlan, validatePlan } from '../tools/dr-plan.js'
import { planPods, planPreStop } from '../tools/pod-plan.js'

const plan = {
  primary_cluster: 'berlin',
  dr_cluster: 'madrid',
  partition_groups: [{ group_id: 'p0', freeze_issued: true }],
  wal_shipments: [{ group_id: 'p0', verified: true, last_applied_offset: 7 }],
  ingress_routes: ['https://madrid.example'],
  source_epoch: 1,
  target_epoch: 2,
}

test('a valid plan gives the report that auditors get', (t) => {
  t.deepEqual(validatePlan(readPlan(plan)), {
    primary_cluster: 'berlin',
    dr_cluster: 'madrid',
    fenced_groups: ['p0'],
    verified_shipments: ['p0'],
    ingress_rerouted: ['https://madrid.example'],
    reconciled_epoch: 2,
  })
})

const wrongPlans: readonly (readonly [string, object, RegExp])[] = [
  [
    'a group that is not frozen',
    { partition_groups: [{ group_id: 'p0', freeze_issued: false }] },
    /p0 is not frozen: FreezePartitionGroup/,
  ],
  ['no shipment', { wal_shipments: [] }, /p0 has no verified shipment/],
  [
    'a shipment that nobody verified',
    { wal_shipments: [{ group_id: 'p0', verified: false, last_applied_offset: 7 }] },
    /p0 has no verified/,
  ],
  ['no routes', { ingress_routes: [] }, /ingress_routes is empty/],
  ['the same epoch', { target_epoch: 1 }, /target_epoch 1 must be above source_epoch 1/],
  ['no groups', { partition_groups: [] }, /partition_groups is empty/],
  [
    'a group twice',
    { partition_groups: [plan.partition_groups[0], plan.partition_groups[0]] },
    /p0 is listed twice/,
  ],
  [
    'a freeze that is a text',
    { partition_groups: [{ group_id: 'p0', freeze_issued: 'false' }] },
    /\[0\].freeze_issued must be a boolean/,
  ],
  ['one cluster', { dr_cluster: 'berlin' }, /are the same/],
  ['an epoch that is a text', { target_epoch: '2' }, /target_epoch must be a number/],
]

for (const [name, change, message] of wrongPlans) {
  test(`a plan with ${name} is refused`, (t) => {
    t.throws(() => validatePlan(readPlan({ ...plan, ...change })), { message })
  })
}

const spec = {
  cp_quorum: 2,
  partitions: ['p0', 'p1', 'p2'],
  pods: [
    { name: 'pod-0', ordinal: 0, ready: true },
    { name: 'pod-1', ordinal: 1, ready: true },
    { name: 'pod-2', ordinal: 2, ready: false },
  ],
}

test('the first ready pods vote, the others learn, and partitions go round', (t) => {
  t.deepEqual(planPods(spec), {
    voters: ['pod-0', 'pod-1'],
    learners: ['pod-2'],
    assignments: { 'pod-0': ['p0', 'p2'], 'pod-1': ['p1'] },
  })
  t.throws(() => planPods({ ...spec, cp_quorum: 3 }), {
    message: /2 pods are ready, and 3 must vote/,
  })
})

test('a pod that leads hands over before it stops, and the epoch rises', (t) => {
  const leaving = planPreStop(spec, { pod: 'pod-0', leader: 'pod-0', epoch: 41 })
  const following = planPreStop(spec, { pod: 'pod-1', leader: 'pod-0', epoch: 10 })

  t.deepEqual(leaving, { transfer_to: 'pod-1', fence_epoch: 42 })
  t.deepEqual(following, { transfer_to: null, fence_epoch: 11 })
})

test('an export with a name in _seconds fails, and a catalog has such names as aliases alone', (t) => {
  const milliseconds = { name: 'lag_ms', unit: 'ms', encoding: 'wide_int' }
  const alias = { name: 'lag_seconds', unit: 's', read_only: true, alias_for: 'lag_ms' }

  t.is(guardMetrics('# lag_seconds\nlag_ms{a="1"} 2\n'), '# lag_seconds\nlag_ms{a="1"} 2\n')
  t.throws(() => guardMetrics('lag_seconds{a="1"} 2'), {
    message: /lag_seconds must be in milliseconds/,
  })
  t.notThrows(() => {
    checkCatalog([milliseconds, alias])
  })
  t.throws(() => checkCatalog([{ ...milliseconds, encoding: 'float' }]), { message: /wide_int/ })
  for (const wrong of [
    { alias_for: undefined },
    { read_only: false },
    { alias_for: 'lag' },
    { alias_for: 'gone_ms' },
  ]) {
    t.throws(() => {
      checkCatalog([milliseconds, { ...alias, ...wrong }])
    })
  }
})

test('of several mistakes in a plan the first is told: freeze, shipment, routes, epoch', (t) => {
  const wanted = ['a group that is not frozen', 'no shipment', 'no routes', 'the same epoch']
  const ordered = wrongPlans.filter(([name]) => wanted.includes(name))
  t.plan(wanted.length)

  for (const [at, [, , message]] of ordered.entries()) {
    const wrong = ordered.slice(at).reduce((all, [, change]) => ({ ...all, ...change }), plan)
    t.throws(() => validatePlan(wrong), { message })
  }
})

test('a plan needs every key, and may have shipments of other groups', (t) => {
  const extra = { group_id: 'p9', verified: true, last_applied_offset: 1 }

  for (const key of Object.keys(plan))
    t.throws(() => readPlan({ ...plan, [key]: undefined }), {
      message: new RegExp(`${key}.*missing`),
    })
  t.like(validatePlan({ ...plan, wal_shipments: [...plan.wal_shipments, extra] }), {
    verified_shipments: ['p0', 'p9'],
  })
})
