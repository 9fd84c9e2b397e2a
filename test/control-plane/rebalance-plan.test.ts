import test from 'ava'

import { integerBetween, SeededRandom } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import type { RebalanceReport, RebalanceStep } from '../../src/control-plane/administration.js'
import { planRebalance as beginPlan } from '../../src/control-plane/rebalance-plan.js'
import type {
  BalancedNode,
  BalancedPartition,
  BalanceFacts,
} from '../../src/control-plane/rebalance-plan.js'

function planRebalance(facts: BalanceFacts): RebalanceReport {
  const planning = beginPlan(facts)
  for (;;) {
    const step = planning.next()
    if (step.done === true) return step.value
  }
}

const nodeOf = (node: string, more: Partial<BalancedNode> = {}): BalancedNode => ({
  ...{ node, zone: '', state: 'active', roomBytes: Infinity, machines: new Set(['a', 'b']) },
  ...more,
})

const partitionOf = (
  partition: string,
  members: readonly string[],
  more: Partial<BalancedPartition> = {},
): BalancedPartition => ({
  ...{ partition, members, leader: members[0] ?? null, voters: null },
  ...{ needs: 'a', bytes: 1, mountedOn: [], obstacle: null },
  ...more,
})

const namesOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${at + 1}`)

const movesIn = (steps: readonly RebalanceStep[]): RebalanceStep[] =>
  steps.filter(({ kind }) => kind === 'move')

function drawFacts(random: Random, nodesMax: number, partitionsMax: number): BalanceFacts {
  const isRare = (): boolean => integerBetween(random, 0, 7) === 0
  const oneOf = <Value>(values: readonly Value[]): Value =>
    values[integerBetween(random, 0, values.length - 1)]!
  const zones = oneOf([[''], ['x', 'y'], ['x', 'y', 'z'], ['x', 'x', 'y', '']])
  const names = namesOf('n', integerBetween(random, 2, nodesMax))
  const nodes = names.map((name) =>
    nodeOf(name, {
      zone: oneOf(zones),
      ...(isRare() && { state: oneOf(['drained', 'silent'] as const) }),
      ...(isRare() && { machines: new Set(['a']) }),
      ...(isRare() && { roomBytes: -1 }),
    }),
  )
  const older = names.slice(0, integerBetween(random, 1, names.length))
  const partitions = namesOf('p', integerBetween(random, 1, partitionsMax)).map((name) => {
    const isEverywhere = isRare()
    const some = new Set([oneOf(older), oneOf(older), oneOf(older)])
    const members = isEverywhere ? names : [...some]
    return partitionOf(name, members, {
      ...{ needs: oneOf(['a', 'b']), bytes: integerBetween(random, 1, 9) },
      ...(isEverywhere && { voters: names.slice(0, 3) }),
      ...(isRare() && { leader: null }),
      ...(isRare() && { obstacle: 'is frozen' }),
      ...(isRare() && { mountedOn: [oneOf(members)] }),
    })
  })
  return { nodes, partitions }
}

/** The number of pairs of replicas that share a zone. */
function crowding({ nodes }: BalanceFacts, members: readonly string[]): number {
  const zones = members.map((name) => nodes.find(({ node }) => node === name)!.zone)
  return zones.flatMap((zone, at) => zones.slice(at + 1).filter((z) => z !== '' && z === zone))
    .length
}

/** The rules of the guide, written apart from the planner. */
function mayMove(facts: BalanceFacts, each: BalancedPartition, from: string, to: string): boolean {
  const find = (name: string): BalancedNode => facts.nodes.find(({ node }) => node === name)!
  const isKept = each.mountedOn.length > 0 && [...each.mountedOn, each.leader].includes(from)
  return (
    each.voters === null &&
    each.obstacle === null &&
    !isKept &&
    each.members.every((name) => find(name).state !== 'silent') &&
    [from, to].every((name) => find(name).state === 'active') &&
    find(to).machines.has(each.needs) &&
    find(to).roomBytes >= each.bytes
  )
}

function mayLead({ nodes }: BalanceFacts, each: BalancedPartition, name: string): boolean {
  const { state, machines } = nodes.find(({ node }) => node === name)!
  const isFree = each.obstacle === null && each.mountedOn.length === 0
  const votes = (each.voters ?? each.members).includes(name)
  return isFree && votes && state === 'active' && machines.has(each.needs)
}

/** Takes the steps one by one. @throws for one that breaks a rule. */
function carryOut(facts: BalanceFacts, steps: readonly RebalanceStep[]): BalanceFacts {
  const partitions = new Map(facts.partitions.map((each) => [each.partition, each]))
  for (const step of steps) {
    const { kind, partition, from, to } = step
    const each = partitions.get(partition)!
    const members = each.members.map((name) => (name === from ? to : name))
    const isAllowed =
      kind === 'transfer'
        ? each.leader === from && mayLead(facts, each, to)
        : each.members.includes(from) &&
          !each.members.includes(to) &&
          mayMove(facts, each, from, to) &&
          crowding(facts, members) <= crowding(facts, each.members)
    if (!isAllowed) throw new Error(`${JSON.stringify(step)} breaks a rule`)
    partitions.set(partition, kind === 'move' ? { ...each, members } : { ...each, leader: to })
  }
  return { ...facts, partitions: [...partitions.values()] }
}

const squares = (names: readonly string[]): number =>
  names.reduce((sum, name) => sum + names.filter((each) => each === name).length, 0)

/** The lowest score of all ways to pick one choice from each list. */
function lowest<Choice>(
  lists: readonly (readonly Choice[])[],
  score: (picked: readonly Choice[]) => number,
  picked: readonly Choice[] = [],
): number {
  const list = lists[picked.length]
  if (list === undefined) return score(picked)
  return Math.min(...list.map((choice) => lowest(lists, score, [...picked, choice])))
}

/** Every set of nodes that allowed moves can give a partition. */
function placementsOf(facts: BalanceFacts, each: BalancedPartition): (readonly string[])[] {
  const outsiders = facts.nodes.map(({ node }) => node).filter((n) => !each.members.includes(n))
  let found: (readonly string[])[] = [[]]
  for (const from of each.members) {
    const choices = [from, ...outsiders.filter((to) => mayMove(facts, each, from, to))]
    found = found.flatMap((some) =>
      choices.flatMap((name) => (some.includes(name) ? [] : [[...some, name]])),
    )
  }
  return [...new Map(found.map((names) => [names.toSorted().join(), names])).values()]
}

test('two new nodes get their share of replicas and leaders, with the fewest moves', (t) => {
  const partitions = namesOf('p', 10).map((name) => partitionOf(name, ['n1', 'n2', 'n3']))

  const plan = planRebalance({ nodes: namesOf('n', 5).map((name) => nodeOf(name)), partitions })

  t.is(movesIn(plan.steps).length, 12)
  t.deepEqual(
    plan.nodes.map(({ after }) => after),
    Array(5).fill({ replicas: 6, leaders: 2 }),
  )
  t.deepEqual(plan.nodes[0]?.before, { replicas: 10, leaders: 10 })
})

test('a node that cannot take from the crowded one takes from another, which then does', (t) => {
  const nodes = [nodeOf('n1'), nodeOf('n2'), nodeOf('n3', { machines: new Set(['a']) })]
  const partitions = [
    partitionOf('p1', ['n1'], { needs: 'b' }),
    partitionOf('p2', ['n1'], { needs: 'b' }),
    partitionOf('p3', ['n2']),
  ]

  t.deepEqual(movesIn(planRebalance({ nodes, partitions }).steps), [
    { kind: 'move', partition: 'p1', from: 'n1', to: 'n2' },
    { kind: 'move', partition: 'p3', from: 'n2', to: 'n3' },
  ])
})

test('the smallest partitions move, and only as many as fit', (t) => {
  const nodes = [nodeOf('n1'), nodeOf('n2', { roomBytes: 35 })]
  const partitions = [60, 10, 50, 20, 40, 30].map((bytes) =>
    partitionOf(`p${bytes}`, ['n1'], { bytes }),
  )

  const moved = movesIn(planRebalance({ nodes, partitions }).steps)

  t.deepEqual(
    moved.map(({ partition }) => partition),
    ['p10', 'p20'],
  )
})

test('the plan says what it leaves alone, and why', (t) => {
  const nodes = [nodeOf('n1'), nodeOf('n2', { state: 'silent' }), nodeOf('n3')]
  const partitions = [
    partitionOf('frozen', ['n1'], { obstacle: 'is frozen' }),
    partitionOf('mounted', ['n1'], { mountedOn: ['n1'] }),
    partitionOf('degraded', ['n1', 'n2']),
    partitionOf('orphaned', ['n1', 'n0']),
  ]

  t.like(planRebalance({ nodes, partitions }), {
    steps: { length: 0 },
    nodes: [{ obstacle: null }, { obstacle: 'does not answer' }],
    skipped: [
      { partition: 'frozen', why: 'is frozen' },
      { partition: 'mounted', why: 'is mounted on n1' },
      { partition: 'degraded', why: 'has a replica on n2, which does not answer' },
      { partition: 'orphaned', why: 'has yet to replace its replica on n0' },
    ],
  })
})

test('no placement is better than the planned one: by zones, then evenness, then moves', (t) => {
  let moveCount = 0
  for (let seed = 1; seed <= 1_000; seed++) {
    const facts = drawFacts(new SeededRandom(seed), 5, 4)
    const score = (placements: readonly (readonly string[])[]): number => {
      const zones = placements.reduce((sum, names) => sum + crowding(facts, names), 0)
      const arrivals = placements.flatMap((names, at) =>
        names.filter((name) => !facts.partitions[at]!.members.includes(name)),
      )
      return zones * 1e6 + squares(placements.flat()) * 1e3 + arrivals.length
    }

    const moves = movesIn(planRebalance(facts).steps)

    const planned = carryOut(facts, moves).partitions.map(({ members }) => members)
    const choices = facts.partitions.map((each) => placementsOf(facts, each))
    t.is(score(planned), lowest(choices, score), `seed ${seed}`)
    t.is(moves.length, score(planned) % 1e3, `seed ${seed}`)
    moveCount += moves.length
  }
  t.true(moveCount > 500, `${moveCount} moves`)
})

test('no choice of leaders is more even than the planned one, or as even with fewer transfers', (t) => {
  for (let seed = 1; seed <= 1_000; seed++) {
    const drawn = drawFacts(new SeededRandom(seed), 5, 7)
    const facts = carryOut(drawn, planRebalance(drawn).steps)
    const partitions = facts.partitions.map((each) => ({ ...each, leader: each.members[0]! }))
    const skewed = { ...facts, partitions }
    const score = (leaders: readonly string[]): number =>
      squares(leaders) * 1e3 + leaders.filter((name, at) => name !== partitions[at]!.leader).length
    const { steps } = planRebalance(skewed)
    // With another leader, other replicas of a mounted database may move.
    if (movesIn(steps).length > 0) continue

    const planned = carryOut(skewed, steps).partitions.map(({ leader }) => leader!)

    const choices = partitions.map((each) => {
      const isActive = facts.nodes.find(({ node }) => node === each.leader)!.state === 'active'
      const others = each.members.filter((name) => isActive && mayLead(facts, each, name))
      return [...new Set([each.leader, ...others])]
    })
    t.is(score(planned), lowest(choices, score), `seed ${seed}`)
  }
})

test('a second plan is empty, and one made halfway needs only the remaining moves', (t) => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = new SeededRandom(seed)
    const facts = drawFacts(random, 9, 60)

    const { steps, nodes } = planRebalance(facts)

    const second = planRebalance(carryOut(facts, steps))
    t.deepEqual(second.steps, [], `seed ${seed}`)
    t.deepEqual(
      second.nodes.map(({ before }) => before.replicas),
      nodes.map(({ after }) => after.replicas),
    )
    const moves = movesIn(steps)
    const doneCount = integerBetween(random, 0, moves.length)
    const rest = planRebalance(carryOut(facts, moves.slice(0, doneCount)))
    t.is(movesIn(rest.steps).length, moves.length - doneCount, `seed ${seed}`)
  }
})

test('no node gets more bytes than it has room for', (t) => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = new SeededRandom(seed)
    const { nodes: roomy, partitions } = drawFacts(random, 9, 60)
    const nodes = roomy.map((each) => ({ ...each, roomBytes: integerBetween(random, 0, 40) }))

    const { steps } = planRebalance({ nodes, partitions })

    carryOut({ nodes, partitions }, steps)
    for (const { node, roomBytes } of nodes) {
      const bytes = movesIn(steps)
        .filter(({ to }) => to === node)
        .map((step) => partitions.find(({ partition }) => partition === step.partition)!.bytes)
      t.true(bytes.reduce((sum, each) => sum + each, 0) <= roomBytes, `seed ${seed}`)
    }
  }
})
