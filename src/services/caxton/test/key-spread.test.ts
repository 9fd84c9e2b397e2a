import test from 'ava'
import { planSpread } from '../host/key-spread.js'
import type { NodeView } from '../host/key-spread.js'
import { defaultRetry } from '../invocations/retries.js'
import { newResident } from '../state/agents.js'
import { nodeOf, shareOf } from '../state/key-placement.js'
import type { Agent, KeyPlacement } from '../state/types.js'
import { deployed, message, plan, turn } from './support/replica.js'

const nodes = ['node-1', 'node-2', 'node-3']
const keys = Array.from({ length: 300 }, (_, number) => `customer-${number}`)

const agentWith = (given: Partial<Agent>): Agent => ({
  ...newResident({ ...plan('a'), retry: defaultRetry }, 0).agent,
  ...given,
})
const ownersOf = (keyPlacement: KeyPlacement): (string | null)[] =>
  keys.map((key) => nodeOf({ node: null, keyPlacement }, key))
const view = (usable: string[], { draining = '', dead = '' } = {}): NodeView => ({
  usable,
  isHeard: (node) => usable.includes(node) || node === draining,
  isFree: (node) => node === dead,
})

test('keys are spread evenly, and only those of a node that goes or comes move', (t) => {
  const [three, two] = [
    ownersOf({ revision: 1, nodes }),
    ownersOf({ revision: 2, nodes: nodes.slice(0, 2) }),
  ]
  const handover = ownersOf({ revision: 3, nodes, former: nodes.slice(0, 2) })

  for (const node of nodes)
    t.true(three.filter((owner) => owner === node).length <= 0.4 * keys.length)
  t.true(three.every((owner, position) => owner === 'node-3' || owner === two[position]))
  t.deepEqual(
    handover,
    three.map((owner) => (owner === 'node-3' ? null : owner)),
  )
})

test('keys leave a living node by a handover, a dead one at once, and a silent one not yet', (t) => {
  const spread = agentWith({ node: 'node-1', keyPlacement: { revision: 1, nodes } })
  const two = nodes.slice(0, 2)

  t.deepEqual(planSpread(agentWith({}), view(nodes)), { revision: 1, nodes })
  t.is(planSpread(spread, view(nodes)), null)
  t.is(planSpread(spread, view(two)), null)
  t.deepEqual(planSpread(spread, view(two, { dead: 'node-3' })), { revision: 2, nodes: two })
  t.deepEqual(planSpread(spread, view(two, { draining: 'node-3' })), {
    revision: 2,
    nodes: two,
    former: nodes,
  })
  t.like(planSpread(agentWith({ node: 'node-1' }), view(nodes)), { former: ['node-1'] })
  t.is(planSpread(agentWith({ retry: undefined }), view(nodes)), null)
})

test('the limit of concurrent keys holds for the whole cluster', (t) => {
  for (const concurrency of [1, 2, 4, 256]) {
    const agent = agentWith({ limits: { ...plan('a').limits, concurrency } })
    const keyPlacement = planSpread(agent, view(nodes)) as KeyPlacement
    const shares = keyPlacement.nodes.map((node) =>
      shareOf({ node, keyPlacement }, node, concurrency),
    )

    t.is(
      shares.reduce((sum, share) => sum + share),
      concurrency,
    )
  }
})

test('the log refuses the turn of a key from a node that no longer has it, and an old placement', (t) => {
  const replica = deployed()
  const spread = (revision: number, node: string): unknown =>
    replica.apply({ kind: 'spread', format: 3, placements: [['a', { revision, nodes: [node] }]] })
  replica.apply({ kind: 'send', at: 0, format: 3, messages: [message('m', { receiver: 'a/k' })] })
  const from = (node: string): unknown => replica.apply(turn(1, 'm', { format: 3, key: 'k', node }))

  for (const [revision, node] of [
    [1, 'n1'],
    [2, 'n2'],
    [1, 'n1'],
  ] as const)
    spread(revision, node)

  t.like(from('n1'), { verdict: 'stale' })
  t.like(from('n2'), { verdict: 'committed' })
})
