/** What a node does with its copy of `_control` as far as partitions go: which are held here, and who holds those that it leads. */
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { isLater } from '../../control-plane/apply-partition.js'
import type { ControlChange, HoldersNote } from '../../control-plane/control-command.js'
import { versionOfExisting } from '../../control-plane/control-state.js'
import type { ControlPartition, ControlState } from '../../control-plane/control-state.js'
import type { WantedMembers } from '../../control-plane/membership-plan.js'
import { partitionIn } from '../../control-plane/partition-index.js'
import { wantedMembers } from '../../control-plane/wanted-members.js'
import { memberIds } from '../../raft/membership.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Partition } from '../../replica/replica.js'
import { storeCommitIndex } from '../members/membership-steward.js'
import type { StewardSource } from '../members/membership-source.js'

/** As many as a command takes. */
const notesMax = 200

/** What a source needs from its node. */
export interface PlacementSourcePorts {
  /** The node's copy of `_control`; null while it replays what the node has seen before. */
  readonly state: () => ControlState | null
  readonly partition: (name: string) => Partition | undefined
  /** The epoch of a partition that is open here; absent where there is only the first. */
  readonly epochOf?: (name: string) => number | undefined
  readonly decide: (change: ControlChange) => Promise<unknown>
  /** See NodeOptions. */
  readonly votersMax?: () => number | undefined
  /** Leaving nodes that stay learners of a partition for now; null if there can be none. */
  readonly followers?: (name: string) => readonly ReplicaId[] | null
}

/** Tells the steward what `_control` wants, and `_control` who belongs to the placed partitions that this node leads. */
export class PlacementSource implements StewardSource {
  readonly #ports: PlacementSourcePorts
  /** What `_control` does not know yet. */
  readonly #notes = new Map<string, HoldersNote>()
  /** Counts what concerns all partitions: other nodes or gates, and news that may have got lost. */
  #revision = 0
  #nodes: ControlState['nodes'] | undefined
  #gates: ControlState['gates'] | undefined

  constructor(ports: PlacementSourcePorts) {
    this.#ports = ports
  }

  generation(): string {
    const state = this.#ports.state()
    return `${this.#revision} ${state && versionOfExisting(state)}`
  }

  revisionOf(name: string): number | undefined {
    if (this.#ports.followers?.(name)) return undefined
    const state = this.#ports.state()
    if (state?.nodes !== this.#nodes || state?.gates !== this.#gates) this.#revision += 1
    this.#nodes = state?.nodes
    this.#gates = state?.gates
    const known = state && partitionIn(state, name)
    // Each of these only rises. Who votes in a partition that is not placed depends on more than the nodes.
    const own = known?.replicas
      ? known.routingEpoch + known.holders.index + (known.holders.epoch ?? 0)
      : state?.version
    return this.#revision + (own ?? 0)
  }

  wanted(status: PartitionStatus): WantedMembers | null {
    const state = this.#ports.state()
    if (state === null) return null
    const known = partitionIn(state, status.partition)
    const note = this.#noteOf(state, status)
    const { replicas = [], epoch = 1 } = known?.holders ?? {}
    const isNews =
      note !== null && (!isSameSet(note.replicas, replicas) || (note.epoch ?? 1) > epoch)
    if (isNews) this.#notes.set(note.name, note)
    else this.#notes.delete(status.partition)
    const { incoming } = status.configuration
    const { voters, learners } = wantedMembers(state, known, incoming, this.#ports.votersMax?.())
    return { voters, learners: [...learners, ...(this.#ports.followers?.(status.partition) ?? [])] }
  }

  /** As `wanted`, for a replica on any node. Until this node's copy of `_control` lists the replica, it is taken to be a voter. */
  expected({ partition, replica, configuration }: PartitionStatus): WantedMembers {
    const state = this.#ports.state()
    if (state?.nodes.some((node) => node.replica === replica) !== true) {
      return { voters: [replica], learners: [] }
    }
    const known = partitionIn(state, partition)
    return wantedMembers(state, known, configuration.incoming, this.#ports.votersMax?.())
  }

  /** Every voter is noted as a holder first. Else a second move, which wants it no more, would have its directory reconciler drop a copy that the
   *  partition counts on. */
  async beforePromotion(status: PartitionStatus): Promise<void> {
    const state = this.#ports.state()
    const note = state && this.#noteOf(state, status)
    if (note === null) return
    await this.#ports.decide({ kind: 'note-holders', partitions: [await this.#secure(note)] })
  }

  voterCountOf(partition: ControlPartition): number {
    const state = this.#ports.state() ?? { nodes: [] }
    return wantedMembers(state, partition, [], this.#ports.votersMax?.()).voters.length
  }

  idle(): readonly ReplicaId[] {
    const nodes = this.#ports.state()?.nodes ?? []
    return nodes.filter(({ state }) => state !== 'active').map(({ replica }) => replica)
  }

  /** To be called now and then, one call at a time. */
  async tellHolders(): Promise<void> {
    const notes = [...this.#notes.values()].slice(0, notesMax)
    if (notes.length === 0) return
    for (const { name } of notes) this.#notes.delete(name)
    try {
      const secured = await Promise.allSettled(notes.map((note) => this.#secure(note)))
      const partitions = secured.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
      if (partitions.length > 0) await this.#ports.decide({ kind: 'note-holders', partitions })
    } finally {
      this.#revision += 1
    }
  }

  /** Null for a partition that is not placed, and when `_control` has heard something newer. */
  #noteOf(state: ControlState, status: PartitionStatus): HoldersNote | null {
    const { partition: name, configuration, appliedIndex: index } = status
    const known = partitionIn(state, name)
    if (known === undefined || known.replicas === null) return null
    const epoch = state.gates.includes('histories') ? this.#ports.epochOf?.(name) : undefined
    const position = epoch === undefined ? { index } : { index, epoch }
    if (!isLater(position, known.holders)) return null
    return { name, created: known.created, replicas: memberIds(configuration), ...position }
  }

  /** Whoever is missing from a note drops its copy, so the others must know of its removal after a restart, too. */
  async #secure(note: HoldersNote): Promise<HoldersNote> {
    const partition = this.#ports.partition(note.name)
    if (partition === undefined) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
    await storeCommitIndex(partition)
    return note
  }
}

const isSameSet = (a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean =>
  a.length === b.length && a.every((id) => b.includes(id))
