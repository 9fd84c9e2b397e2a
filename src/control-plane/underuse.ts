/** Whether a node has much less to do than another, judged cheaply from what it knows itself. Pure. */
import type { ControlState } from './control-state.js'
import { zoneCost } from './spread.js'

export interface Underuse {
  readonly what: 'replicas' | 'leaders'
  readonly own: number
  /** The node with the most, and their number. */
  readonly crowded: string
  readonly count: number
}

/** A smaller difference is not worth a note. */
const differenceMin = 8
/** A node is underused with at most this share of what the most crowded one has. */
const shareMax = 0.25

/** Counts only placed partitions, and requires that the zones let one of them move here. */
export function replicaUnderuse(
  { nodes, partitions }: Pick<ControlState, 'nodes' | 'partitions'>,
  self: string,
): Underuse | null {
  const active = nodes.filter(({ state }) => state === 'active').map(({ node }) => node)
  if (!active.includes(self)) return null
  const placed = partitions.flatMap(({ replicas, members }) => (replicas === null ? [] : [members]))
  const holders = placed.flat().filter((node) => active.includes(node))
  const found = underuseIn('replicas', holders, self)
  if (found === null) return null
  const zoneOf = (name: string): string => nodes.findLast(({ node }) => node === name)?.zone ?? ''
  const couldMove = (members: readonly string[]): boolean =>
    members.includes(found.crowded) &&
    !members.includes(self) &&
    zoneCost(members, found.crowded, self, zoneOf) <= 0
  return placed.some(couldMove) ? found : null
}

/** @param leaders of each partition that this node could lead. */
export const leaderUnderuse = (leaders: readonly string[], self: string): Underuse | null =>
  underuseIn('leaders', leaders, self)

function underuseIn(
  what: Underuse['what'],
  names: readonly string[],
  self: string,
): Underuse | null {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  const own = counts.get(self) ?? 0
  const [crowded, count] = [...counts].sort((a, b) => b[1] - a[1])[0] ?? [self, own]
  const isUnderused = count - own >= differenceMin && own <= count * shareMax
  return isUnderused ? { what, own, crowded, count } : null
}
