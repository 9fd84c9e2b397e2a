import type { ReplicaDisk } from '../../replica/replica-options.js'
import { LogBudget } from '../../replica/snapshots/log-budget.js'
import type { NodeVolumes } from '../common/node-volumes.js'
import { startBytes } from '../common/volume.js'

const stepBytes = 2 ** 20
const logBytesPerStep = 16 * stepBytes
const stateBytesMax = 32 * stepBytes
/** What a snapshot takes beside the state, however small that is: the key-value store adds up to 1 MiB of recent changes. */
const overheadBytes = 2 * stepBytes

/** The disk as a node's replicas see it. Cutting a log takes a snapshot, and a snapshot takes space. So this asks for a reserve that
 *  grows with the longest log, and a node with little to cut pays nothing. */
export class PartitionDisk implements ReplicaDisk {
  readonly logBudget = new LogBudget()
  readonly volumes: NodeVolumes

  constructor(volumes: NodeVolumes) {
    this.volumes = volumes
  }

  get isShort(): boolean {
    return this.volumes.space.isShort
  }

  reserveFor(logBytes: number): void {
    const stateBytes = Math.min(stateBytesMax, Math.floor(logBytes / logBytesPerStep) * stepBytes)
    if (stateBytes > 0) this.volumes.snapshots.reserveForSnapshot(stateBytes + overheadBytes)
  }

  /** A busy log would otherwise fill the disk again while there is no reserve, and could never be compacted. */
  noteCompacted(): void {
    this.volumes.snapshots.endSnapshot()
  }

  /** @returns false when nothing more can be spent. */
  spendReserve(): Promise<boolean> {
    const { data, logs, snapshots } = this.volumes
    // On a volume without logs, a start finds no spare or headroom to give up.
    return snapshots.spendOnSnapshot(snapshots === data && logs !== data ? startBytes : 0)
  }
}
