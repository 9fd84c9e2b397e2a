import type { ClustorError } from '../../src/base/errors.js'
import { release } from '../../src/node/control/leader-handlers.js'
import { isJoint, isVoterOf, memberIds } from '../../src/raft/membership.js'
import type { MembershipConfiguration, ReplicaChange } from '../../src/raft/membership.js'
import { expect } from './checkers/checker.js'
import type { Cluster } from './cluster.js'
import { isQuorum } from './configurations.js'
import type { Configurations } from './configurations.js'
import type { FaultCounts } from './faults.js'
import type { SimulatedNode } from './node.js'
import type { Trace } from './trace.js'

export interface RepairParts {
  readonly cluster: Cluster
  readonly configurations: Configurations
  readonly faults: FaultCounts
  readonly trace: Trace
}

/** How long a replica that nobody talks to waits before it asks again. */
const askAgainSteps = 200

/** Replaces logs that rotted, as a node does it: the leader lets go of the replica, which begins anew and comes back as a learner. */
export class Repairs {
  readonly #parts: RepairParts
  readonly #busy = new Set<SimulatedNode>()
  /** Nodes whose log began anew and that are not voters yet. */
  readonly #returning = new Set<SimulatedNode>()

  constructor(parts: RepairParts) {
    this.#parts = parts
  }

  async act(): Promise<void> {
    const { trace } = this.#parts
    for (const node of this.#parts.cluster.nodes) {
      if (node.disk.isRotten && !node.isGone && !this.#busy.has(node)) this.#begin(node)
    }
    for (const node of this.#returning) {
      const status = node.status()
      const isBack = status !== null && !status.abstains && isVoterOf(status.configuration, node.id)
      if (node.isGone || isBack) this.#returning.delete(node)
      else if (!node.isUp && !node.disk.isRotten) await node.start()
      else if (trace.step % askAgainSteps === 0 && status?.leader === null) this.#insist(node)
    }
  }

  /** Whether every log is whole and every replica back that had lost one. */
  get isDone(): boolean {
    const { nodes } = this.#parts.cluster
    return this.#returning.size === 0 && nodes.every(({ disk, isGone }) => isGone || !disk.isRotten)
  }

  /** Whether too many have lost what they held: the rest is no majority, and nobody can let go of the others. */
  get isImpossible(): boolean {
    const { cluster, configurations } = this.#parts
    const rotten = cluster.nodes.filter(({ disk }) => disk.isRotten)
    if (rotten.length === 0) return false
    const sound = cluster.nodes.filter(
      ({ disk, isGone, replica }) =>
        !disk.isRotten && !isGone && replica?.status().abstains !== true,
    )
    const ids = new Set<number>(sound.map(({ id }) => id))
    // Who has most may not know yet that the newest configuration is committed, and nobody can tell it.
    const [first] = sound
      .flatMap(({ replica }) => replica?.status() ?? [])
      .sort((a, b) => b.lastIndex - a.lastIndex)
    const known = first?.configuration ?? configurations.latest.configuration
    return !isQuorum(configurations.latest.configuration, ids) || !isQuorum(known, ids)
  }

  /** After the healing: who was repaired becomes a voter again, one change at a time. */
  bringBack(): void {
    const leader = this.#parts.cluster.leader()
    const configuration = leader?.status()?.configuration
    if (leader === undefined || configuration === undefined || isJoint(configuration)) return
    const next = [...this.#returning].find(({ id }) => !isVoterOf(configuration, id))
    if (next !== undefined && !this.#busy.has(leader)) this.#add(leader, next, configuration)
  }

  #begin(node: SimulatedNode): void {
    const { cluster, faults, trace } = this.#parts
    const leader = cluster.leader()
    const { id, isUp, stopCode } = node
    expect(!isUp || stopCode !== null, 'a replica whose data rotted stops and says why', { id })
    if (isUp) node.kill()
    const replica = leader?.replica ?? null
    if (replica === null || leader === node || (leader?.stalledSteps ?? 0) > 0) return
    this.#busy.add(node)
    release(replica, node.id)
      .then(
        ({ index, term }) => {
          trace.add(`n${node.id} begins anew before ${index}`)
          faults.logReplaced += 1
          node.replaceDisk(cluster.createDisk(), index, term)
          this.#returning.add(node)
        },
        (error: unknown) => {
          trace.add(`n${node.id} is not let go: ${(error as ClustorError).code}`)
        },
      )
      .finally(() => this.#busy.delete(node))
  }

  /** A change that was under way may have made the lost log a member again. */
  #insist(node: SimulatedNode): void {
    const replica = this.#parts.cluster.leader()?.replica ?? null
    if (replica !== null) release(replica, node.id).catch(() => undefined)
  }

  #add(leader: SimulatedNode, node: SimulatedNode, configuration: MembershipConfiguration): void {
    const isMember = memberIds(configuration).includes(node.id)
    const change: ReplicaChange = { kind: isMember ? 'add-voter' : 'add-learner', id: node.id }
    this.#busy.add(leader)
    leader.replica
      ?.changeMembership({ transition: 'auto', changes: [change] }, { timeoutMs: 500 })
      .catch(() => undefined)
      .finally(() => this.#busy.delete(leader))
  }
}
