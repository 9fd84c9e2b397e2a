import { ClustorError } from '../../base/errors.js'
import { emptyControlState } from '../../control-plane/control-state.js'
import type {
  ControlNode,
  ControlPartition,
  ControlState,
} from '../../control-plane/control-state.js'
import { gateClosedText, hasLegacyDatabases } from '../../control-plane/gates.js'
import type { Gate } from '../../control-plane/gates.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import { partitionIn } from '../../control-plane/partition-index.js'
import { isUpgradeToPageLogs } from '../../telemetry/incidents.js'
import type { Incident } from '../../telemetry/incidents.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { ControlMachine } from './control-machine.js'

/** What this node knows of its cluster's decisions. Its readers need not ask whether there is a control plane: without one the
 *  state stays empty, and every gate counts as open, because nobody could open it. */
export class Authority {
  readonly #members: ClusterMembers
  readonly #incidents: () => readonly Incident[]
  #machine: ControlMachine | null = null
  #isLeaving = false

  /** @param incidents returns the incidents of this node and its peers. */
  constructor(members: ClusterMembers, incidents: () => readonly Incident[]) {
    this.#incidents = incidents
    this.#members = members
  }

  /** What this node has heard of, at once and possibly old. */
  get state(): ControlState {
    return this.#machine?.state ?? emptyControlState
  }

  /** The same; null before the founding, and while a restarted node replays what it has seen before. */
  get currentState(): ControlState | null {
    const { state } = this
    return state.version > 0 && state.version >= this.#members.version ? state : null
  }

  /** The gates that were opened. While a restarted node replays its log, those that it knew before. */
  get gates(): readonly string[] {
    const { hasControl, belonging } = this.#members
    return this.currentState?.gates ?? (hasControl ? belonging?.gates : null) ?? []
  }

  /** Whether this node is leaving the cluster, or has left it: its copy of `_control` ends before it could tell which. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  mayUse(gate: string): boolean {
    return !this.#members.hasControl || this.gates.includes(gate)
  }

  /** @throws ERR_GATE_CLOSED */
  assertMayUse(gate: Gate): void {
    if (!this.mayUse(gate)) throw new ClustorError('ERR_GATE_CLOSED', gateClosedText(gate))
  }

  partition(name: string): ControlPartition | undefined {
    return partitionIn(this.state, name)
  }

  /** Whether the cluster is known to have run 0.5.0, even if its gates are still those of an earlier release. */
  get hasRunPageLogRelease(): boolean {
    return this.#incidents().some(isUpgradeToPageLogs)
  }

  /** Whether a database comes straight from 0.4.0 or earlier. */
  isLegacy(name: string): boolean {
    if (hasLegacyDatabases(this.gates)) return !this.hasRunPageLogRelease
    const partition =
      this.currentState === null
        ? this.#members.belonging?.partitions.find((each) => each.name === name)
        : this.partition(name)
    return partition?.isLegacy === true
  }

  /** The nodes that belong to a partition, or are to: one of them knows its leader. */
  holdersOf(name: string): readonly ControlNode[] {
    const partition = this.partition(name)
    if (partition === undefined) return []
    const wanted = membersOf(this.state, partition)
    return this.state.nodes.filter(
      (node) => partition.holders.replicas.includes(node.replica) || wanted.includes(node),
    )
  }

  /** Whether a partition is where it is wanted, and nowhere else. */
  isSettled(name: string): boolean {
    const partition = this.partition(name)
    if (partition === undefined) return true
    const wanted = membersOf(this.state, partition).map(({ replica }) => replica)
    const { replicas } = partition.holders
    return wanted.length === replicas.length && wanted.every((id) => replicas.includes(id))
  }

  /** The machine of `_control` from now on, which begins with an empty state. @param onChange hears of each current state. */
  newMachine(onChange: () => void): ControlMachine {
    const changed = (): void => {
      const state = this.currentState
      if (state === null) return
      const own = state.nodes.find(({ replica }) => replica === this.#members.self)
      if (own !== undefined) this.#isLeaving = own.state === 'leaving'
      onChange()
    }
    return (this.#machine = new ControlMachine(changed, this.#members.knownGates))
  }
}
