import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import { installerOf } from '../control/hooks.js'
import { RollingDriver } from '../control/rolling-driver.js'
import { nextStep, rollbackOf, statusOfPlan } from '../control/rolling.js'
import type { RollingPlan } from '../control/rolling.js'
import type { Host } from '../host/host.js'
import { planMoves, planRebalance } from '../host/placement.js'
import { admittedPercentage, refusalOf } from '../state/admission.js'
import type { Agent, Message } from '../state/types.js'

const plan: RollingPlan = {
  kind: 'upgrade',
  reason: '',
  version: '1.2.0',
  previous: '1.1.0',
  nodes: ['n1', 'n2', 'n3'],
  done: [],
  startedAt: 0,
  canarySince: null,
  canaryDurationMs: 1_000,
  state: 'running',
  isRollback: false,
  steps: [],
}

test('a leader that the plan has restarted runs no hook again while it records its new start', async (t) => {
  const nodes = new Map([['n1', { startedAt: 1, version: plan.previous }]])
  const restarting = { ...plan, nodes: ['n1'], current: { node: 'n1', startedAt: 1 } }
  const calls: string[] = []

  // The driver's first proposal readmits the node.
  await new Promise((proposed) => {
    const driver = new RollingDriver({
      id: 'n1',
      isOpen: true,
      registered: pause(400).then(() => nodes.set('n1', { startedAt: 2, version: plan.version })),
      nodes: () => [{ id: 'n1' }],
      machine: { nodes, settings: { get: () => restarting } },
      partition: { status: () => ({ role: 'leader', peers: [] }) },
      gossip: { members: () => [] },
      peers: { call: (_node: string, name: string) => Promise.resolve(calls.push(name)) },
      proposals: { settle: () => new Promise(() => proposed(null)) },
    } as unknown as Host)
    t.teardown(() => driver.close())
  })

  t.deepEqual(calls, ['ping'])
})

test('an upgrade observes its canary before it goes on, and a rollback does not', (t) => {
  const canaryDone = { ...plan, done: ['n1'], canarySince: 5_000 }

  t.deepEqual(nextStep(plan, 0), { kind: 'node', node: 'n1' })
  t.deepEqual(nextStep(canaryDone, 5_500), { kind: 'observe', untilMs: 6_000 })
  t.deepEqual(nextStep(canaryDone, 6_000), { kind: 'node', node: 'n2' })
  t.deepEqual(nextStep({ ...plan, done: plan.nodes, canarySince: 1 }, 9_000), { kind: 'complete' })
  t.deepEqual(nextStep({ ...canaryDone, state: 'paused' }, 9_000), { kind: 'nothing' })

  const back = rollbackOf({ ...canaryDone, done: ['n1', 'n2'] }, 7_000)
  t.deepEqual([back.version, back.nodes], ['1.1.0', ['n2', 'n1']])
  t.deepEqual(nextStep({ ...back, done: ['n2'], canarySince: 7_000 }, 7_001), {
    kind: 'node',
    node: 'n1',
  })
  t.is(statusOfPlan(canaryDone, 5_500).progress, '1/3 nodes upgraded')
})

test('a rollback includes the node whose upgrade has not ended', (t) => {
  t.deepEqual(rollbackOf({ ...plan, current: { node: 'n1', startedAt: 1 } }, 0).nodes, ['n1'])
})

test('a node is upgraded the way that it was installed', (t) => {
  const commandOf = (folder: string): string => installerOf(folder)?.command ?? 'none'

  t.regex(commandOf('/usr/lib/caxton/'), /^(sudo -n )?apt-get /)
  t.regex(
    commandOf('/usr/local/lib/node_modules/@clustor/caxton/'),
    /--global --prefix '.usr.local' /,
  )
  t.regex(commandOf('/srv/app/node_modules/@clustor/caxton/'), /--save-exact --prefix '.srv.app' /)
  t.is(commandOf('/home/ann/clustor/src/services/caxton/'), 'none')
})

const agent = (name: string, node: string | null): Agent =>
  ({ name, node, epoch: 1, wanted: 'running' }) as Agent

test('agents of a silent node move only when its lease has run out', (t) => {
  const agents = [agent('a', 'n1'), agent('b', 'n2'), agent('c', null)]

  const early = planMoves(agents, ['n2', 'n3'], () => false)
  const late = planMoves(agents, ['n2', 'n3'], () => true)

  t.deepEqual(early, [{ agent: 'c', epoch: 1, to: 'n3' }])
  t.deepEqual(
    late.map((move) => [move.agent, move.to]),
    [
      ['a', 'n3'],
      ['c', 'n2'],
    ],
  )
})

test('rebalancing ends when no node has two agents more than another', (t) => {
  const agents = ['a', 'b', 'c', 'd', 'e'].map((name) => agent(name, 'n1'))

  const transfers = planRebalance(agents, ['n1', 'n2'])

  t.is(transfers.length, 2)
  t.true(transfers.every(({ from, to }) => from === 'n1' && to === 'n2'))
})

test('a breaker that closes by and by lets more and more conversations through, never half of one', (t) => {
  const breaker = { state: 'half-open', since: 0, durationMs: 100 } as const
  const settings = new Map([['breaker', breaker]])
  const conversations = Array.from({ length: 1_000 }, (_, position) => `talk-${position}`)
  const admittedAt = (now: number): string[] =>
    conversations.filter(
      (conversation_id) => refusalOf(settings, { conversation_id } as Message, now) === null,
    )

  const [early, late] = [admittedAt(20), admittedAt(60)]

  t.is(admittedPercentage(breaker, 60), 60)
  t.true(early.length > 100 && early.length < 300, String(early.length))
  t.true(late.length > 500 && late.length < 700, String(late.length))
  t.true(early.every((conversation) => late.includes(conversation)))
  t.is(admittedAt(100).length, 1_000)
})
