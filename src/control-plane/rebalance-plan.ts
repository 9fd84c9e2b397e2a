/** Which moves and transfers of leadership make the nodes' loads even (docs/guide/members.md). Pure. */
import type { NodeBalance, RebalanceReport, RebalanceStep } from './administration.js'
import { spread, zoneCost } from './spread.js'
import type { Computation, SpreadItem, ZoneOf } from './spread.js'

/** A node that is not leaving. */
export interface BalancedNode {
  readonly node: string
  readonly zone: string
  readonly state: 'active' | 'drained' | 'silent'
  /** Negative if its disk is too full already. */
  readonly roomBytes: number
  /** Each value of `BalancedPartition.needs` that it meets. */
  readonly machines: ReadonlySet<string>
}

export interface BalancedPartition {
  readonly partition: string
  /** Its state machine, with the version if it has one. */
  readonly needs: string
  readonly bytes: number
  /** The nodes that are to hold it, also while a move is under way. */
  readonly members: readonly string[]
  /** For a partition on every node, whose replicas cannot move: those that vote. Null for a placed one. */
  readonly voters: readonly string[] | null
  /** Null if none is known. Its replicas can still be moved. */
  readonly leader: string | null
  readonly mountedOn: readonly string[]
  /** The nodes that have given up its leadership for a fault. They would keep it if they got it back. */
  readonly yieldedOn?: readonly string[]
  /** Why nothing about it may change, such as `is frozen`. */
  readonly obstacle: string | null
}

export interface BalanceFacts {
  readonly nodes: readonly BalancedNode[]
  readonly partitions: readonly BalancedPartition[]
}

type Nodes = ReadonlyMap<string, BalancedNode>

/** Balances the numbers of replicas with the fewest moves, and then those of leaderships with the fewest transfers. */
export function* planRebalance({
  nodes,
  partitions: given,
}: BalanceFacts): Computation<RebalanceReport> {
  const byName: Nodes = new Map(nodes.map((each) => [each.node, each]))
  const zoneOf: ZoneOf = (node) => byName.get(node)?.zone ?? ''
  const active = nodes.filter(({ state }) => state === 'active')

  const replicas = given.map((each) => replicasOf(each, byName))
  const members = yield* spread(replicas, active, zoneOf)
  const moved = given.map((each, at) => ({ ...each, members: members[at] ?? [] }))

  const leaderships = moved.map((each) => leadershipOf(each, byName))
  const roomy = active.map(({ node }) => ({ node, roomBytes: Infinity }))
  const leaders = yield* spread(leaderships, roomy, () => '')
  const after = moved.map((each, at) => ({ ...each, leader: leaders[at]?.[0] ?? null }))

  const moves = given.map((each, at) => movesOf(each, members[at] ?? [], zoneOf))
  const transfers = given.flatMap(({ partition, leader: from }, at): RebalanceStep[] => {
    const to = after[at]?.leader ?? from
    return from === null || to === null || to === from
      ? []
      : [{ kind: 'transfer', partition, from, to }]
  })
  return {
    steps: [...inRounds(moves), ...transfers],
    nodes: nodes.map((node) => balanceOf(node, given, after)),
    skipped: given.flatMap((each) => {
      const why = obstacleToMoves(each, byName) ?? mountNoteOf(each)
      return why === null ? [] : [{ partition: each.partition, why }]
    }),
  }
}

function replicasOf(partition: BalancedPartition, nodes: Nodes): SpreadItem {
  const { members, bytes, voters, mountedOn, leader, needs } = partition
  const isMovable = voters === null && obstacleToMoves(partition, nodes) === null
  // Moving the leader's replica would also move the leadership.
  const kept = mountedOn.length === 0 ? [] : [...mountedOn, leader]
  return {
    at: members,
    bytes,
    mayLeave: (node) => isMovable && !kept.includes(node),
    mayEnter: (node) => nodes.get(node)?.machines.has(needs) === true,
  }
}

/** @param partition with its members after the moves. */
function leadershipOf(partition: BalancedPartition, nodes: Nodes): SpreadItem {
  const { members, voters, leader, mountedOn, yieldedOn = [], obstacle, needs } = partition
  const mayEnter = (node: string): boolean => {
    if (node !== leader && yieldedOn.includes(node)) return false
    const found = (voters ?? members).includes(node) ? nodes.get(node) : undefined
    return found?.state === 'active' && found.machines.has(needs)
  }
  const isFree = obstacle === null && mountedOn.length === 0
  const item = { bytes: 0, mayLeave: () => isFree, mayEnter }
  if (leader === null) return { ...item, at: [] }
  if (!isFree || members.includes(leader)) return { ...item, at: [leader] }
  // A leader whose replica moves away needs a successor anyway, so each one costs the same.
  return { ...item, at: members.filter(mayEnter).slice(0, 1), origin: [] }
}

/** A partition that lacks a replica already must not depend on a change of its members, too. */
function obstacleToMoves(
  { obstacle, members, voters }: BalancedPartition,
  nodes: Nodes,
): string | null {
  if (obstacle !== null || voters !== null) return obstacle
  const gone = members.find((node) => !nodes.has(node))
  if (gone !== undefined) return `has yet to replace its replica on ${gone}`
  const silent = members.find((node) => nodes.get(node)?.state === 'silent')
  return silent === undefined ? null : `has a replica on ${silent}, which does not answer`
}

const mountNoteOf = ({ mountedOn }: BalancedPartition): string | null =>
  mountedOn.length === 0 ? null : `is mounted on ${mountedOn.join(', ')}`

/** Pairs the nodes that go with those that come, so that no single move narrows the spread over zones. */
function movesOf(
  { partition, members }: BalancedPartition,
  wanted: readonly string[],
  zoneOf: ZoneOf,
): RebalanceStep[] {
  const moves: RebalanceStep[] = []
  for (let at = members; ;) {
    const now = at
    const arriving = wanted.filter((node) => !now.includes(node))
    const [best] = now
      .filter((node) => !wanted.includes(node))
      .flatMap((from) => arriving.map((to) => ({ from, to })))
      .sort((a, b) => zoneCost(now, a.from, a.to, zoneOf) - zoneCost(now, b.from, b.to, zoneOf))
    if (best === undefined) return moves
    moves.push({ kind: 'move', partition, ...best })
    at = now.map((node) => (node === best.from ? best.to : node))
  }
}

/** Each partition's first move, then each one's second: a partition makes only one at a time. */
const inRounds = (moves: readonly (readonly RebalanceStep[])[]): RebalanceStep[] =>
  moves
    .flatMap((steps) => steps.map((step, round) => ({ step, round })))
    .sort((a, b) => a.round - b.round)
    .map(({ step }) => step)

function balanceOf(
  { node, state, roomBytes }: BalancedNode,
  before: readonly BalancedPartition[],
  after: readonly BalancedPartition[],
): NodeBalance {
  const shareIn = (partitions: readonly BalancedPartition[]): NodeBalance['before'] => ({
    replicas: partitions.filter(({ members }) => members.includes(node)).length,
    leaders: partitions.filter(({ leader }) => leader === node).length,
  })
  const obstacle = {
    active: roomBytes < 0 ? 'has too little free space' : null,
    drained: 'is drained',
    silent: 'does not answer',
  }[state]
  return { node, before: shareIn(before), after: shareIn(after), obstacle }
}
