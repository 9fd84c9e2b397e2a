import test from 'ava'

import { asReplica } from '../../src/base/ids.js'
import { applyControl } from '../../src/control-plane/apply-control.js'
import { readControlCommand } from '../../src/control-plane/control-command.js'
import type { ControlChange } from '../../src/control-plane/control-command.js'
import { fateOf } from '../../src/control-plane/control-epochs.js'
import { emptyControlState } from '../../src/control-plane/control-state.js'
import type { ControlState } from '../../src/control-plane/control-state.js'
import { ownGates } from '../../src/control-plane/gates.js'

const n1 = {
  replica: asReplica(1),
  node: 'n1',
  directory: '',
  listen: 'a:1',
  clientListen: 'a:2',
  zone: '',
}
const epoch = 1_800_000_000_000

const founded = (gates: readonly string[] = ownGates): ControlState =>
  after(emptyControlState, { kind: 'found', founders: [1], members: [n1], partitions: [], gates })

const after = (state: ControlState, ...changes: readonly ControlChange[]): ControlState =>
  changes.reduce(
    (before, change) =>
      applyControl(before, readControlCommand(JSON.parse(JSON.stringify({ atMs: 1, change }))))
        .state,
    state,
  )

const create: ControlChange = {
  kind: 'create-partition',
  name: 'orders',
  machine: 'key-value',
  replicas: 1,
  atLeast: 1,
  views: [],
}

test('the new changes do nothing while their gates are closed', (t) => {
  const closed = founded(['placement'])

  const state = after(
    closed,
    { kind: 'identify', clusterId: 'a' },
    { kind: 'begin-epoch', epoch },
    { kind: 'announce', member: { ...n1, directory: 'd', zone: 'z' } },
  )

  t.is(state, closed)
})

test('a cluster keeps its first id', (t) => {
  const state = after(
    founded(),
    { kind: 'identify', clusterId: 'a' },
    { kind: 'identify', clusterId: 'b' },
  )

  t.is(state.clusterId, 'a')
})

test('an announcement assigns no replica id, and is refused from another directory', (t) => {
  const moved = { ...n1, directory: 'd', listen: 'b:1' }

  const state = after(
    founded(),
    { kind: 'announce', member: moved },
    { kind: 'announce', member: { ...moved, directory: 'other', listen: 'c:1' } },
  )

  t.deepEqual(state.nodes, [{ ...moved, state: 'active' }])
})

test('after a forced recovery, a creation that the survivor missed is neither reused nor taken for deleted', (t) => {
  const [lost] = after(founded(), create).partitions

  const recovered = after(
    founded(),
    { kind: 'begin-epoch', epoch },
    { kind: 'begin-epoch', epoch },
    create,
  )

  const [fresh] = recovered.partitions
  t.is(fresh?.created, epoch + 1)
  t.deepEqual([fateOf(recovered, lost!), fateOf(recovered, fresh!)], ['unknown', 'exists'])
  t.is(fateOf(after(recovered, { kind: 'delete-partition', name: 'orders' }), fresh!), 'deleted')
})

test('a note of holders from a later epoch wins over a higher index', (t) => {
  const note = (replica: number, position: { index: number; epoch?: number }): ControlChange => ({
    kind: 'note-holders',
    partitions: [{ name: 'orders', created: 2, replicas: [asReplica(replica)], ...position }],
  })

  const state = after(
    founded(),
    create,
    note(1, { index: 900 }),
    note(2, { index: 10, epoch }),
    note(3, { index: 901, epoch: 1 }),
  )

  t.deepEqual(state.partitions[0]?.holders, { replicas: [2], index: 10, epoch })
})
