/** What a node does with its copy of `_control` as far as partitions go: which are held here, and who holds those that it leads. */
import type { ReplicaId } from '../../base/ids.js'
import type { ControlChange, HoldersNote } from '../../control-plane/control-command.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { memberIds } from '../../raft/membership.js'
import type { PartitionStatus } from '../../replica/partition-status.js'

/** Whether a node is to hold a partition: it is wanted there, or still belongs to it. */
export const isHeldBy = (
  { replicas, members, holders }: ControlPartition,
  { node, replica }: { readonly node: string; readonly replica: ReplicaId },
): boolean => replicas === null || members.includes(node) || holders.replicas.includes(replica)

/** As many as a command takes. */
const notesMax = 200

/** What `_control` does not know yet of the placed partitions that this node leads. */
export class HoldersNews {
  readonly #notes = new Map<string, HoldersNote>()

  /** Compares what a leader sees with what `_control` says. */
  look(known: ControlPartition | undefined, status: PartitionStatus): void {
    const { partition: name, configuration, appliedIndex: index } = status
    const replicas = memberIds(configuration)
    const isNews =
      known !== undefined &&
      known.replicas !== null &&
      known.holders.index < index &&
      !isSameSet(replicas, known.holders.replicas)
    if (isNews) this.#notes.set(name, { name, created: known.created, replicas, index })
    else this.#notes.delete(name)
  }

  /** What is to be told next; null for nothing. What gets lost is seen again at the next look. */
  take(): ControlChange | null {
    const partitions = [...this.#notes.values()].slice(0, notesMax)
    for (const { name } of partitions) this.#notes.delete(name)
    return partitions.length === 0 ? null : { kind: 'note-holders', partitions }
  }
}

const isSameSet = (a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean =>
  a.length === b.length && a.every((id) => b.includes(id))
