import test from 'ava'

import { asReplica } from '../../src/base/ids.js'
import { applyControl } from '../../src/control-plane/apply-control.js'
import { feedsOf, judgeBarrier } from '../../src/control-plane/apply-feeds.js'
import { readControlCommand } from '../../src/control-plane/control-command.js'
import { emptyControlState } from '../../src/control-plane/control-state.js'
import type { FeedChange, Warmup } from '../../src/control-plane/feeds.js'
import { readStoredState, storedState } from '../../src/control-plane/stored-state.js'
import { wantedMembers } from '../../src/control-plane/wanted-members.js'

/** `_control` of three nodes with two partitions; each command and each state goes through its form of bytes. */
class Control {
  state = emptyControlState

  constructor(gates = ['placement', 'feeds']) {
    const members = [1, 2, 3].map((replica) => ({
      replica,
      node: `n${replica}`,
      directory: `d${replica}`,
      listen: '',
      clientListen: '',
    }))
    const partitions = ['p1', 'p0'].map((name) => ({ name, machine: 'rules' }))
    this.apply({ kind: 'found', founders: [1, 2, 3], members, partitions, gates })
  }

  apply(change: object, atMs = 0): string {
    const { state, result } = applyControl(this.state, readControlCommand({ atMs, change }))
    this.state = readStoredState(JSON.parse(JSON.stringify(storedState(state))))
    return result.ok ? 'ok' : result.code
  }

  change(change: FeedChange, atMs = 0): string {
    return this.apply({ kind: 'feeds', change }, atMs)
  }

  report(node: string, atMs = 0, ofP1: Partial<Warmup> = {}): string {
    const ready = { bundle: 'v2', state: 'Ready', checkpointIndex: 9, readyRatio: 1 } as const
    const warmups = [
      { ...ready, partition: 'p0' },
      { ...ready, partition: 'p1', ...ofP1 },
    ]
    return this.change({ what: 'warmup', node, warmups }, atMs)
  }

  verdict(atMs = 0): string {
    const judged = feedsOf(this.state).barriers.map((each) => judgeBarrier(this.state, each, atMs))
    return judged.flatMap(({ state, missing }) => [state, ...missing]).join(' ')
  }
}

const name = { id: 'rules', bundle: 'v2' }
const barrier = { ...name, partitions: ['p1', 'p0'], threshold: 0.9, deadlineMs: 100, windowMs: 30 }

function raised(): Control {
  const control = new Control()
  control.change({ what: 'raise', barrier })
  return control
}

test('a barrier waits for a majority, and for every replica that reports', (t) => {
  const control = raised()

  control.report('n1')
  t.is(control.verdict(), 'Pending p0 p1')
  control.report('n2')
  t.is(control.verdict(), 'Ready')
  control.report('n3', 0, { state: 'Replaying' })
  t.is(control.verdict(), 'Pending p1')
  control.report('n3', 0, { readyRatio: 0.8 })
  t.is(control.change({ what: 'pass', ...name }), 'ERR_BARRIER')
})

test('a record counts within the window, and a barrier up to its deadline', (t) => {
  const control = raised()
  control.report('n3', 50, { state: 'Replaying' })
  for (const node of ['n1', 'n2']) control.report(node, 75)

  t.deepEqual(
    [80, 81, 100, 101, 106].map((atMs) => control.verdict(atMs)),
    ['Pending p1', 'Ready', 'Ready', 'Expired', 'Expired p0 p1'],
  )
  t.is(control.change({ what: 'pass', ...name }, 101), 'ERR_BARRIER')
})

test('a barrier that was passed stays until it is finished, and its records go with it', (t) => {
  const control = raised()
  for (const node of ['n1', 'n2']) control.report(node)

  t.is(control.change({ what: 'pass', ...name, bundle: 'v1' }), 'ERR_NOT_FOUND')
  t.is(control.change({ what: 'pass', ...name }), 'ok')
  t.is(control.change({ what: 'withdraw', ...name }), 'ERR_BARRIER')
  t.is(control.change({ what: 'raise', barrier: { ...barrier, bundle: 'v3' } }), 'ERR_BARRIER')
  t.is(control.verdict(1_000), 'Passed')
  control.change({ what: 'finish', ...name })
  t.deepEqual(feedsOf(control.state).warmups, [])
  t.is(control.report('n3'), 'ERR_NOT_FOUND')
})

test('a cutover raises the routing epochs once, and never goes back', (t) => {
  const control = new Control()
  const cutOver = (epoch: number): string =>
    control.change({ what: 'cutover', cutover: { epoch, routes: ['https://madrid'] } })

  t.deepEqual([7, 7, 6].map(cutOver), ['ok', 'ok', 'ERR_FENCE_EPOCH'])
  t.deepEqual(
    control.state.partitions.map(({ routingEpoch }) => routingEpoch),
    [7, 7],
  )
})

test('chosen voters are those of the control plane, and data keep three', (t) => {
  const control = new Control()
  const ids = (...numbers: number[]) => numbers.map(asReplica)

  t.is(control.change({ what: 'voters', nodes: ['n9'] }), 'ERR_NODE_UNKNOWN')
  control.change({ what: 'voters', nodes: ['n3'] })

  const { state } = control
  t.deepEqual(wantedMembers(state, undefined, ids(1, 2)), { voters: ids(3), learners: ids(1, 2) })
  t.deepEqual(wantedMembers(state, state.partitions[0], ids(1, 2)).voters, ids(3, 1, 2))
})

test('before its gate nothing of the feeds is accepted or stored', (t) => {
  const control = new Control(['placement'])

  t.is(control.change({ what: 'raise', barrier }), 'ERR_GATE_CLOSED')
  t.is(control.apply({ kind: 'set-role', name: 'DNS:n4', role: 'node' }), 'ERR_GATE_CLOSED')
  t.false('feeds' in storedState(control.state))
})
