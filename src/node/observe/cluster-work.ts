/** What is under way in the whole cluster, seen from the reports of all nodes: who comes, who goes, who gets another version. Pure. */
import type { NodeFacts, PartitionFacts } from '../../console/facts.js'
import type { ControlNode, ControlPartition } from '../../control-plane/control-state.js'
import { newestOf } from '../../control-plane/upgrade-plan.js'
import type { Operation, OperationStep } from '../../telemetry/running-work.js'

/** As wanted-members.ts has it: further nodes learn for good. */
const votersMax = 5

/** What `_control` wants; empty without one. */
interface Wanted {
  readonly nodes: readonly Pick<ControlNode, 'node' | 'state'>[]
  readonly partitions: readonly Pick<ControlPartition, 'name' | 'replicas'>[]
}

export function clusterWork(nodes: readonly NodeFacts[], wanted: Wanted): readonly Operation[] {
  const led = nodes
    .filter(({ silentSinceMs }) => silentSinceMs === null)
    .flatMap(({ node, partitions }) =>
      partitions.filter(({ role }) => role === 'leader').map((facts) => ({ node, facts })),
    )
  // A node that lost its disk is there twice; the newest counts.
  const newest = [...new Map(wanted.nodes.map((each) => [each.node, each])).values()]
  // Who comes to a partition of chosen nodes is told as a move of it: partition-moves.ts.
  const placed = new Set(
    wanted.partitions.flatMap((each) => (each.replicas === null ? [] : each.name)),
  )
  const everywhere = led.filter(({ facts }) => !placed.has(facts.partition))
  const staying = newest.filter(({ state }) => state !== 'leaving').length
  const moves = newest.flatMap(({ node, state }) => {
    if (state === 'drained') return drain(node, led)
    return state === 'leaving'
      ? leave(node, led)
      : join(node, everywhere, Math.min(votersMax, staying))
  })
  return [...moves, ...upgrade(nodes)]
}

interface Led {
  readonly node: string
  readonly facts: PartitionFacts
}

function drain(node: string, led: readonly Led[]): readonly Operation[] {
  const left = led.filter((each) => each.node === node)
  const [first] = left
  if (first === undefined) return []
  return [
    {
      id: `drain ${node}`,
      title: `${node} hands over what it leads`,
      done: 1 - left.length / led.length,
      progress: `${left.length} left`,
      waitsFor: `another voter of ${first.facts.partition} to catch up`,
    },
  ]
}

function leave(node: string, led: readonly Led[]): readonly Operation[] {
  const holds = ({ node: leader, facts }: Led): boolean =>
    leader === node || facts.members.some((member) => member.node === node)
  const [first, ...rest] = led.filter(holds)
  if (first === undefined) return []
  return [
    {
      id: `leave ${node}`,
      title: `${node} leaves the cluster`,
      ...partsOf(led.length - rest.length - 1, led.length),
      waitsFor: `${first.facts.partition} to do without it`,
    },
  ]
}

function join(node: string, led: readonly Led[], voterCount: number): readonly Operation[] {
  const late = led.flatMap(({ facts }) => {
    const member = facts.members.find((each) => each.node === node)
    const voters = facts.members.filter(({ learns }) => !learns).length
    return member?.learns === true && voters < voterCount ? [{ facts, member }] : []
  })
  const [first] = late
  if (first === undefined) return []
  const { facts, member } = first
  const lacks = Math.max(0, facts.commitIndex - member.matchIndex).toLocaleString('en-US')
  const what = member.snapshotIndex === null ? `the ${lacks} entries that it lacks` : 'its snapshot'
  return [
    {
      id: `join ${node}`,
      title: `${node} becomes a voter`,
      ...partsOf(led.length - late.length, led.length),
      waitsFor: `${what} of ${facts.partition}`,
    },
  ]
}

/** Nodes of two versions: somebody has begun, and will want to end. */
function upgrade(nodes: readonly NodeFacts[]): readonly Operation[] {
  const to = newestOf(nodes.flatMap(({ version }) => version ?? []))
  const late = nodes.filter(({ version }) => version !== null && version !== to)
  if (to === undefined || late.length === 0) return []
  const silent = nodes.find(({ silentSinceMs }) => silentSinceMs !== null)
  const steps = nodes.map(({ node, version, silentSinceMs }): OperationStep => {
    if (silentSinceMs !== null) return { name: node, state: 'stuck', note: 'no answer' }
    return { name: node, state: version === to ? 'done' : 'next', note: version ?? '' }
  })
  return [
    {
      id: `upgrade ${to}`,
      title: `Upgrade to ${to}`,
      ...partsOf(nodes.length - late.length, nodes.length),
      waitsFor:
        silent === undefined
          ? `${late.map(({ node }) => node).join(', ')} to be restarted`
          : `${silent.node} to answer`,
      steps,
      command: 'clustor upgrade next',
    },
  ]
}

const partsOf = (done: number, of: number): Pick<Operation, 'done' | 'progress'> => ({
  done: done / of,
  progress: `${done} of ${of}`,
})
