import { ClustorError } from '../base/errors.js'
import type { ClusterAdministration, PartitionRow } from '../control-plane/administration.js'

/** On which nodes a partition is to be afterwards. */
export interface ShrinkTarget {
  readonly partition: string
  readonly nodes: readonly string[]
}

export interface ShrinkPlan {
  readonly id: string
  readonly state: 'Draft' | 'Armed' | 'Cancelled' | 'RolledBack'
  readonly targets: readonly ShrinkTarget[]
  /** The nodes that hold nothing afterwards, and leave the cluster. */
  readonly leaving: readonly string[]
  readonly createdAtMs: number
  readonly armedAtMs: number | null
  readonly cancelledAtMs: number | null
}

/** Plans to go on with fewer nodes, as scripts of an earlier system make them. This node keeps them until it ends; what an armed one
 *  did is kept by the cluster. */
export class ShrinkPlans {
  readonly #plans = new Map<string, ShrinkPlan>()

  list(): readonly ShrinkPlan[] {
    return [...this.#plans.values()].sort((left, right) => (left.id < right.id ? -1 : 1))
  }

  /** Nothing happens before the plan is armed. @throws ERR_INVALID_ARGUMENT, ERR_PLACEMENT_REFUSED */
  add(
    id: string,
    targets: readonly ShrinkTarget[],
    partitions: readonly PartitionRow[],
  ): ShrinkPlan {
    if (this.#plans.has(id)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `there is a plan ${id} already`)
    }
    const leaving = leavingBy(targets, partitions)
    const times = { createdAtMs: Date.now(), armedAtMs: null, cancelledAtMs: null }
    return this.#put({ id, state: 'Draft', targets, leaving, ...times })
  }

  /** Lets its nodes leave, one after the other; resolves when they are gone. Armed again, a plan goes on where it was.
   *  @throws as removeNode; ERR_NOT_FOUND; ERR_PLACEMENT_REFUSED for one that was cancelled */
  async arm(id: string, cluster: ClusterAdministration, self: string): Promise<ShrinkPlan> {
    const { state, leaving, armedAtMs } = this.#get(id)
    if (state !== 'Draft' && state !== 'Armed') throw refused(`plan ${id} was cancelled`)
    this.#put({ ...this.#get(id), state: 'Armed', armedAtMs: armedAtMs ?? Date.now() })
    // This node goes last, since it can remove no other once it is leaving.
    for (const node of leaving.toSorted((a, b) => Number(a === self) - Number(b === self))) {
      const isThere = (await cluster.nodes()).some((each) => each.node === node)
      if (isThere && this.#get(id).state === 'Armed') await cluster.removeNode({ node })
    }
    return this.#get(id)
  }

  /** Nodes that have not left yet stay. @throws ERR_NOT_FOUND; ERR_PLACEMENT_REFUSED when one has left */
  async cancel(id: string, cluster: ClusterAdministration): Promise<ShrinkPlan> {
    const plan = this.#get(id)
    if (plan.state === 'Cancelled' || plan.state === 'RolledBack') return plan
    const cancelledAtMs = Date.now()
    if (plan.state === 'Draft') return this.#put({ ...plan, state: 'Cancelled', cancelledAtMs })
    const present = (await cluster.nodes()).map(({ node }) => node)
    const gone = plan.leaving.filter((node) => !present.includes(node))
    if (gone.length > 0) {
      throw refused(
        `${gone.join(', ')} has left; a node comes back with: clustor nodes add ADDRESS`,
      )
    }
    this.#put({ ...plan, state: 'RolledBack', cancelledAtMs })
    for (const node of plan.leaving) await cluster.resumeNode({ node })
    return this.#get(id)
  }

  #get(id: string): ShrinkPlan {
    const plan = this.#plans.get(id)
    if (plan !== undefined) return plan
    throw new ClustorError(
      'ERR_NOT_FOUND',
      `this node has no plan ${id}; it forgets them at its end`,
    )
  }

  #put(plan: ShrinkPlan): ShrinkPlan {
    this.#plans.set(plan.id, plan)
    return plan
  }
}

/** A partition keeps its number of copies as long as there are nodes for them, so it shrinks when whole nodes go. */
function leavingBy(
  targets: readonly ShrinkTarget[],
  partitions: readonly PartitionRow[],
): readonly string[] {
  const wanted = new Map(targets.map(({ partition, nodes }) => [partition, nodes]))
  for (const { partition, nodes } of targets) {
    const held = partitions.find((each) => each.partition === partition)?.nodes
    if (held === undefined) throw refused(`there is no partition ${partition}`)
    const isSmaller =
      new Set(nodes).size < held.length && nodes.every((node) => held.includes(node))
    if (nodes.length === 0 || !isSmaller) {
      throw refused(`${partition} is on ${held.join(', ')}: name some of these nodes, not all`)
    }
  }
  const after = partitions.map((each) => ({
    ...each,
    nodes: wanted.get(each.partition) ?? each.nodes,
  }))
  const kept = new Set(after.flatMap(({ nodes }) => nodes))
  const left = new Set(
    partitions.flatMap(({ partition, nodes }) =>
      nodes.filter((node) => wanted.get(partition)?.includes(node) === false),
    ),
  )
  for (const node of left) {
    if (!kept.has(node)) continue
    const holds = after.filter(({ nodes }) => nodes.includes(node)).map((each) => each.partition)
    throw refused(
      `${node} would still hold ${holds.join(', ')}, and a node leaves as a whole: plan these, too, or move one copy with clustor partitions move`,
    )
  }
  return [...left]
}

const refused = (message: string): ClustorError =>
  new ClustorError('ERR_PLACEMENT_REFUSED', message)
