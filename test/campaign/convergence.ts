/** Waits until the cluster is in the state that the operator has asked for. */
import type { NodeRow, PartitionRow } from '../../src/client.js'
import { votersMax } from '../../src/control-plane/wanted-members.js'
import type { PartitionStatus } from '../../src/replica/status/partition-status.js'
import type { Nodes } from './nodes.js'
import type { Replicas } from './step-rules.js'
import { describeError, eventually, expect } from './violation.js'

export interface Goal {
  /** The partitions that exist. */
  readonly partitions: ReadonlyMap<string, Replicas>
  /** Those of them that may be closed, and need only be listed. */
  readonly unexamined: readonly string[]
  readonly drained: string | null
  readonly timeoutMs: number
}

/** Where a partition is. */
export interface Placement {
  readonly leader: string
  readonly holders: readonly string[]
  /** Every holder has applied the entries up to this one. */
  readonly appliedIndex: number
  /** Rises with each move. */
  readonly routingEpoch: number
}

type Replica = PartitionStatus & { readonly node: string }

/** Resolves when the cluster lists exactly the expected nodes and partitions, and each partition
 *  has one leader and the expected number of voters, all of which have caught up.
 *  @returns the placement of each partition that was examined. @throws Violation */
export function converge(nodes: Nodes, goal: Goal): Promise<Map<string, Placement>> {
  const wanted = new Map<string, Replicas>([['_control', 'all'], ...goal.partitions])
  const targets = new Map<string, number>()
  const attempt = async (): Promise<Map<string, Placement>> => {
    nodes.assertNoneExited()
    const replicas = (await Promise.all(nodes.names.map((name) => replicasOn(nodes, name)))).flat()
    const placements = new Map<string, Placement>()
    for (const [name, count] of wanted) {
      if (goal.unexamined.includes(name)) continue
      const own = replicas.filter(({ partition }) => partition === name)
      const leader = checkGroup(name, own, Math.min(nodes.names.length, Number(count) || Infinity))
      // Clients keep writing, so followers have to reach a fixed index rather than the newest.
      if (!targets.has(name)) targets.set(name, leader.commitIndex)
      const appliedIndex = Math.min(...own.map((each) => each.appliedIndex))
      expect(appliedIndex >= targets.get(name)!, `a replica of ${name} lags: ${summary(own)}`)
      const holders = own.map(({ node }) => node)
      placements.set(name, { leader: leader.node, holders, appliedIndex, routingEpoch: 0 })
    }
    const stray = replicas.find(({ partition }) => !wanted.has(partition))
    expect(stray === undefined, `${stray?.node} still serves ${stray?.partition}`)
    await nodes.ask([placements.get('_control')!.leader], async ({ cluster }) => {
      checkNodeList(await cluster.nodes(), nodes, goal)
      const rows = await cluster.partitions()
      checkPartitionList(rows, placements, goal)
      for (const { partition, routingEpoch } of rows) {
        const placement = placements.get(partition)
        if (placement !== undefined) placements.set(partition, { ...placement, routingEpoch })
      }
    })
    return placements
  }
  return eventually('the cluster converges', attempt, goal.timeoutMs)
}

async function replicasOn(nodes: Nodes, node: string): Promise<Replica[]> {
  try {
    return (await nodes.replicas(node)).map((status) => ({ ...status, node }))
  } catch (error) {
    throw new Error(`no status from ${node}: ${describeError(error)}`)
  }
}

/** @returns the leader. */
function checkGroup(name: string, replicas: readonly Replica[], count: number): Replica {
  const check = (condition: boolean, problem: string): void =>
    expect(condition, `${name} ${problem}: ${summary(replicas)}`)
  const leaders = replicas.filter(({ role }) => role === 'leader')
  check(leaders.length === 1, `has ${leaders.length} leaders`)
  check(replicas.length === count, `has ${replicas.length} replicas instead of ${count}`)
  const ids = sorted(replicas.map(({ replica }) => replica))
  for (const { node, leader, configuration, abstains } of replicas) {
    const { incoming, outgoing, learners } = configuration
    check(leader === leaders[0]!.node, `has a replica on ${node} that does not follow its leader`)
    const hasAll = sorted([...incoming, ...learners]) === ids
    const isFinal =
      hasAll && incoming.length === Math.min(count, votersMax) && outgoing.length === 0
    check(isFinal && !abstains, `has not finished a membership change on ${node}`)
  }
  return leaders[0]!
}

function checkNodeList(rows: readonly NodeRow[], nodes: Nodes, { drained }: Goal): void {
  type Row = Pick<NodeRow, 'node' | 'state' | 'listen' | 'clientListen' | 'zone'>
  const format = ({ node, state, listen, clientListen, zone }: Row): string =>
    `${node} ${state} ${listen} ${clientListen} ${zone}`.trim()
  const listed = sorted(rows.map(format))
  const expected = sorted(
    nodes.names.map((node) =>
      format({ ...nodes.settings(node), node, state: node === drained ? 'drained' : 'active' }),
    ),
  )
  expect(listed === expected, `the nodes are listed as ${listed} instead of ${expected}`)
}

function checkPartitionList(
  rows: readonly PartitionRow[],
  placements: ReadonlyMap<string, Placement>,
  { unexamined }: Goal,
): void {
  const listed = sorted(
    rows.map(({ partition, nodes }) =>
      unexamined.includes(partition) ? partition : `${partition} on ${sorted(nodes)}`,
    ),
  )
  const served = [...placements].filter(([name]) => name !== '_control')
  const expected = sorted([
    ...served.map(([name, { holders }]) => `${name} on ${sorted(holders)}`),
    ...unexamined,
  ])
  expect(listed === expected, `the partitions are listed as ${listed} instead of ${expected}`)
}

const sorted = (items: readonly (string | number)[]): string => `[${[...items].sort().join(', ')}]`

const summary = (replicas: readonly Replica[]): string =>
  replicas
    .map(
      ({ node, replica, role, term, appliedIndex, configuration }) =>
        `${node} (id ${replica}, ${role}, term ${term}, applied ${appliedIndex}, voters ${sorted(configuration.incoming)})`,
    )
    .join(', ')
