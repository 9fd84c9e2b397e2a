/** Partitions on their way to the nodes that are to hold them, as their leader tells them. Pure. */
import type { ControlNode, ControlState } from '../../control-plane/control-state.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Operation } from '../../telemetry/running-work.js'

type Seen = Pick<PartitionStatus, 'partition' | 'role' | 'configuration'>

/** @param whyNot why the members of a partition are not as wanted yet; null while a change is being made. */
export function partitionMoves(
  statuses: readonly Seen[],
  state: Pick<ControlState, 'nodes' | 'partitions'>,
  whyNot: (partition: string) => string | null,
): readonly Operation[] {
  const led = new Map(
    statuses.filter(({ role }) => role === 'leader').map((status) => [status.partition, status]),
  )
  return state.partitions.flatMap((each) => {
    const status = led.get(each.name)
    // A partition that every node holds goes nowhere: there nodes join and leave.
    if (status === undefined || each.replicas === null) return []
    return moveOf(status, membersOf(state, each), state.nodes, whyNot)
  })
}

function moveOf(
  { partition, configuration: { incoming } }: Seen,
  wanted: readonly ControlNode[],
  nodes: readonly ControlNode[],
  whyNot: (partition: string) => string | null,
): readonly Operation[] {
  const missing = wanted.filter(({ replica }) => !incoming.includes(replica))
  const left = nodes.filter((node) => incoming.includes(node.replica) && !wanted.includes(node))
  if (missing.length + left.length === 0) return []
  const done = wanted.length - missing.length
  const where = missing.length > 0 ? `moves to ${namesOf(missing)}` : `leaves ${namesOf(left)}`
  const why = whyNot(partition)
  return [
    {
      id: `move ${partition}`,
      title: `${partition} ${where}`,
      done: done / Math.max(1, wanted.length),
      progress: `${done} of ${wanted.length} copies`,
      waitsFor: why === null ? 'a change of its members' : `its copies: ${why}`,
      command: 'clustor partitions list',
    },
  ]
}

const namesOf = (nodes: readonly ControlNode[]): string =>
  nodes.map(({ node }) => node).join(' and ')
