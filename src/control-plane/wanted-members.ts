import type { ReplicaId } from '../base/ids.js'
import type { ControlNode, ControlPartition, ControlState } from './control-state.js'
import type { WantedMembers } from './membership-plan.js'

/** More voters make every write wait for more disks, and five survive the loss of two. */
export const votersMax = 5
/** Choosing few voters for `_control` must not leave data on fewer disks than survive the loss of one. */
const dataVotersMin = 3

/** Whether a node is to hold a partition: it is wanted there, or still belongs to it. */
export const isHeldBy = (
  { replicas, members, holders }: ControlPartition,
  { node, replica }: { readonly node: string; readonly replica: ReplicaId },
): boolean => replicas === null || members.includes(node) || holders.replicas.includes(replica)

/** Who is to belong to a partition. One that is placed belongs to its nodes, and all of them vote. Of the others every node holds a
 *  copy, and at most five vote: who votes already goes on, unless it is drained and another one can take its place. Voters
 *  that somebody chose come before all others.
 *  @param partition undefined for `_control`, and for one that a program opens itself.
 *  @param incumbents the voters that there are.
 *  @param countMax replaces five. */
export function wantedMembers(
  { nodes, feeds }: Pick<ControlState, 'nodes' | 'feeds'>,
  partition: ControlPartition | undefined,
  incumbents: readonly ReplicaId[],
  countMax = votersMax,
): WantedMembers {
  if (partition !== undefined && partition.replicas !== null) {
    return { voters: membersOf({ nodes }, partition).map(({ replica }) => replica), learners: [] }
  }
  const chosen = feeds?.voters ?? []
  const countMin = partition === undefined ? 1 : dataVotersMin
  const count = chosen.length === 0 ? countMax : Math.max(countMin, chosen.length)
  const rank = ({ node, state, replica }: ControlNode): number =>
    (chosen.includes(node) ? 0 : 4) +
    (state === 'drained' ? 2 : 0) +
    (incumbents.includes(replica) ? 0 : 1)
  const ranked = nodes
    .filter(({ state }) => state !== 'leaving')
    .sort((a, b) => rank(a) - rank(b) || a.replica - b.replica)
  const ids = ranked.map(({ replica }) => replica)
  return { voters: ids.slice(0, count), learners: ids.slice(count) }
}

/** The nodes that are to hold a partition; of each name the newest, for a lost directory does not come back. */
export function membersOf(
  { nodes }: Pick<ControlState, 'nodes'>,
  { replicas, members }: Pick<ControlPartition, 'replicas' | 'members'>,
): readonly ControlNode[] {
  const present = nodes.filter(({ state }) => state !== 'leaving')
  return replicas === null ? present : present.filter(({ node }) => members.includes(node))
}
