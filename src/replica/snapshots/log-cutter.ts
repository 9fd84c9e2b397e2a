import type { Applier } from '../../apply/applier.js'
import { needsWholeLog } from '../../apply/state-machine.js'
import type { KeepingLog, StateMachine } from '../../apply/state-machine.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import type { ReplicaSettings } from '../settings.js'
import { LogMarks } from './log-marks.js'
import { LogRetention } from './log-retention.js'
import type { LogShare } from './log-budget.js'

/** What cutting needs of the replica. */
export interface CutPorts {
  /** Lets others keep what they know only from the entries that go. */
  beforeCut(): Promise<void>
  /** The core forgets entries before an index. */
  compactBefore(index: LogIndex): void
}

/** `short`: four fifths are used. `full`: a write was refused. */
export type DiskState = 'ample' | 'short' | 'full'

interface CutterParts {
  readonly store: SnapshotStore
  readonly log: ReplicaLog
  readonly machine: StateMachine & KeepingLog
  readonly applier: Applier
  readonly settings: ReplicaSettings
  readonly transfers: { readonly neededFrom: LogIndex }
  readonly shipper: { readonly neededFrom: number } | null
  readonly share: LogShare
  readonly diskState: () => DiskState
}

/** Why the log keeps its entries from an index on. */
interface Claim {
  readonly from: number
  readonly by: 'retention' | 'transfer' | 'backup' | 'dispute'
}

/** Knows how large the log of a replica is, and cuts it behind the newest snapshot as far as nobody needs it. */
export class LogCutter {
  readonly #parts: CutterParts
  readonly #ports: CutPorts
  readonly #marks: LogMarks
  readonly #retention: LogRetention
  #bytesWritten: number
  /** What stopped the last cut. */
  #keptBy: Claim['by'] = 'retention'

  constructor(parts: CutterParts, ports: CutPorts) {
    this.#parts = parts
    this.#ports = ports
    this.#marks = new LogMarks(parts.log.recovered, parts.store.nowMs())
    this.#retention = new LogRetention(
      this.#marks,
      parts.settings,
      () => parts.diskState() !== 'ample',
      (bytes) => {
        // The size of a state in the machine's own files is not known.
        const { newest } = parts.store
        return newest?.hasMachineState === true ? parts.share.keptBytes(bytes, newest.bytes) : bytes
      },
    )
    this.#bytesWritten = parts.log.status().bytesWritten
  }

  /** Log that was written behind the newest snapshot, about. */
  get logBytes(): number {
    return Math.round(this.#marks.bytesSince(this.#parts.store.newest?.index ?? asIndex(0)))
  }

  /** Where the log ended when it was measured last. */
  get measuredIndex(): number {
    return this.#marks.lastIndex
  }

  /** Notes how far the log has come. To be called several times a second. */
  measure(): void {
    const { bytesWritten, durableIndex } = this.#parts.log.status()
    this.#marks.advance(durableIndex, bytesWritten - this.#bytesWritten, this.#parts.store.nowMs())
    this.#bytesWritten = bytesWritten
  }

  /** An empty log has begun behind an entry. */
  restart(index: LogIndex): void {
    this.#marks.restart(index, this.#parts.store.nowMs())
    this.#bytesWritten = this.#parts.log.status().bytesWritten
  }

  async cut(): Promise<void> {
    const { store, log, applier } = this.#parts
    const { newest } = store
    // A snapshot that is being installed takes the whole log with it.
    if (newest === null || store.isExpecting || newest.index > applier.appliedIndex) return
    const claim = this.#claims(newest.index).reduce((a, b) => (b.from < a.from ? b : a))
    const before = asIndex(claim.from)
    this.#keptBy = claim.by
    this.#parts.share.noteCut()
    if (before <= log.status().firstIndex) return
    await this.#ports.beforeCut()
    this.#ports.compactBefore(before)
    await log.truncatePrefix(before)
    const { firstIndex } = log.status()
    this.#marks.dropBefore(firstIndex)
    applier.skipped.dropBefore(firstIndex)
  }

  /** Whether more than a fixed number of bytes was kept by the last cut: another one may get further. */
  get isHeldBack(): boolean {
    const { settings, share } = this.#parts
    return this.#keptBy !== 'retention' || settings.retainLogMs > 0 || share.hasShrunk
  }

  /** What stays although the newest snapshot covers it: a part of a sentence. */
  toString(): string {
    if (this.#keptBy === 'transfer')
      return 'those needed by a member that is catching up from an older one'
    if (this.#keptBy === 'backup') return 'those that are not in the backup yet'
    if (this.#keptBy === 'dispute') return 'those that a voter needs to decide a dispute'
    return this.#retention.toString()
  }

  /** The snapshot's own entry always stays: after a restart its term is read there. */
  #claims(snapshotIndex: LogIndex): readonly Claim[] {
    const { store, transfers, shipper, settings, machine, diskState } = this.#parts
    const disk = diskState()
    const retained = this.#retention.keptFrom(snapshotIndex, store.nowMs())
    const claims: Claim[] = [{ by: 'retention', from: retained }]
    if (disk !== 'full') claims.push({ by: 'transfer', from: transfers.neededFrom })
    if (disk !== 'full' && machine[needsWholeLog]?.() === true)
      claims.push({ by: 'dispute', from: 0 })
    if (disk === 'ample' && shipper !== null) {
      // An archive that is away for long must not fill the disk.
      const bound = this.#marks.keptFrom(snapshotIndex, settings.snapshotLogBytes)
      claims.push({ by: 'backup', from: Math.max(shipper.neededFrom, bound) })
    }
    return claims
  }
}
