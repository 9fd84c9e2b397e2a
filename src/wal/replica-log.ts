import type { ClustorError } from '../base/errors.js'
import type { LogIndex, Term } from '../base/ids.js'
import type { TimeCount } from '../native/log-stats.js'
import type { Ownership } from '../os/lent-bytes.js'
import type { EntryKind, EntryRange } from '../raft/entry-range.js'
import type { RecoveredEntries } from '../raft/core-options.js'
import type { HardState } from '../raft/ready.js'
import type { KeyRing } from './key-ring.js'
import type { LogListener } from './log-driver.js'
import type { LogStatus, RecoveryReport } from './log-report.js'

/** Entries with their bytes: the frames of `range`, back to back, exactly as on disk and on the wire. */
export interface FrameBatch {
  readonly range: EntryRange
  /** Length = sum of `range.byteLengths`. Read-only by contract: the log and the network share it. */
  readonly bytes: Uint8Array
}

/** Frames whose payloads are in place, and whose headers and checksums are yet to be written. */
export interface BlankFrames {
  readonly bytes: Uint8Array
  readonly byteLengths: Uint32Array
}

/** One atomic change of the log; its parts take effect in the order in which they stand here. */
export interface LogWrite {
  /** The log begins anew at this index, behind a snapshot, and holds nothing but `hardState`, which must be given. */
  readonly beginAt?: LogIndex
  readonly hardState?: HardState | undefined
  /** Entries at this index and above go. Not below the commit index; not below the first index. */
  readonly truncateFrom?: LogIndex | undefined
  /** Starts at the last index + 1, counted after the truncation. */
  readonly frames?: FrameBatch | undefined
}

/** What was on disk when the log was opened, without payloads. */
export interface RecoveredLog {
  /** Of identity.json: a log that begins anew has a larger one. */
  readonly incarnation: number
  /** All zero for a new log. */
  readonly hardState: HardState
  readonly entries: RecoveredEntries
  readonly report: RecoveryReport
}

/** The durable log of one replica, as its loop sees it. */
export interface ReplicaLog {
  readonly recovered: RecoveredLog

  /** The most frame bytes that one write may have, unless it is a single entry: more may not fit into a segment. */
  readonly writeBytesMax: number

  /** The largest payload that fits into a segment, up to this term and this far beyond the last entry. */
  storablePayloadBytes(term: number, entriesAhead: number): number

  /** Frames payloads of one term and kind, checksums included, in one native call.
   *  @param payloads at least one; each at most payloadBytesMax. A list is copied; blank frames are completed in place.
   *  @throws ERR_TOO_LARGE naming the payload; nothing is kept. */
  encode(
    term: Term,
    firstIndex: LogIndex,
    kind: EntryKind,
    payloads: readonly Uint8Array[] | BlankFrames,
  ): FrameBatch

  /** Checks received frames: every checksum, contiguous indexes, terms that never fall.
   *  @returns a batch over the same bytes, not a copy.
   *  @throws ERR_FRAME_CORRUPT with the offset of the first bad frame. */
  decode(bytes: Uint8Array): FrameBatch

  /** A view of the payload of the position-th entry; walking a batch forwards costs O(1) per entry. */
  payload(batch: FrameBatch, position: number): Uint8Array

  /** Queues a write at once; the frames are readable through `cached` from then on. Lent ones must be held until `done`.
   *  `done` runs on a later turn, after segment and ledger are synced, in call order.
   *  Errors: ERR_DISK_FULL fails this write and all queued behind it, later ones may succeed; ERR_LOG_POISONED fails
   *  all writes from then on; ERR_CLOSED after `close`. */
  persist(write: LogWrite, done: (error: ClustorError | null) => void): void

  /** Recent frames from memory, from firstIndex on and up to lastIndex, at most bytesMax bytes but at least one entry; null when
   *  firstIndex is not in memory. Their bytes may be lent. */
  cached(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): FrameBatch | null

  /** Lets go of cached frames before an index, apart from the newest `keptBytes`. The index is asked for only when more is cached. */
  releaseCached(firstNeeded: () => LogIndex, keptBytes: number): void

  /** Frames from disk, verified, as many of firstIndex..lastIndex as fit bytesMax, at least one entry.
   *  @throws ERR_INDEX_COMPACTED below the first index; ERR_INDEX_OUT_OF_RANGE above the durable index;
   *  ERR_LOG_CORRUPT when durable bytes do not verify. */
  read(
    firstIndex: LogIndex,
    lastIndex: LogIndex,
    bytesMax: number,
    ownership?: Ownership,
  ): Promise<FrameBatch>

  /** Lets go of entries below `before`; whole segments are removed, so `firstIndex` may stay lower. */
  truncatePrefix(before: LogIndex): Promise<void>

  /** Adds somebody who hears of stalls and of damage. */
  listen(listener: LogListener): void

  /** New segments take the active epochs of these keys; as DurableLog.rotateKeys. */
  rotateKeys(ring: KeyRing): Promise<void>

  /** Changes the option `durability` for the writes that are not committed yet. */
  setDurability(durability: 'strict' | 'group'): void

  /** For a disk that is short of space: removes the spares, and makes short segments as long as they leave so many bytes free.
   *  Null ends that. */
  economize?(keptFreeBytes: number | null): void

  /** Closing then gives the log's preallocated space back, except for what an election and a small write take. */
  trimOnClose?(): void

  /** The next entries begin a new segment if there is space for one, so that the present one can be removed. */
  endSegment?(): void

  /** Gives most of a long ledger back to the file system, and the unused end of the newest segment except for so many bytes.
   *  @throws ERR_IO where files cannot have holes. */
  releaseUnused?(keptBytes: number): Promise<void>

  /** What entries can take of the newest segment, whose space is already allocated. */
  tailFreeBytes?(): number

  status(): LogStatus

  /** How long the syncs of segments took since the log was opened. */
  syncTimes(): readonly TimeCount[]

  /** Commits what was persisted, fails what cannot be, each before the promise resolves; releases the directory. */
  close(): Promise<void>
}

/** One write, for callers that wait for it. */
export const persist = (log: ReplicaLog, write: LogWrite): Promise<void> =>
  new Promise((resolve, reject) => {
    log.persist(write, (error) => {
      if (error === null) resolve()
      else reject(error)
    })
  })
