/** Every change of a log's values stores all of them, so a queue of such changes takes up to 16 KiB for each. When many wait for the
 *  disk, further writes are merged into one, which keeps only the newest values. It is atomic, so a crash still leaves a prefix of the calls. */
import type { ClustorError } from '../base/errors.js'
import type { PendingWrite } from './log-driver.js'
import type { LogSettings } from './log-settings.js'
import type { LogHardState, LogMetadata, LogState, WriteChange } from './log-state.js'
import { segmentRoomBytes, storedEntryBytes, storedMetadataBytes } from './storable-payload.js'
import type { UnframedEntry } from './write-size.js'

/** Consecutive changes that will be submitted as one. */
export class MergedWrite {
  /** The log before the first change. */
  readonly before: LogState
  readonly #settings: LogSettings
  readonly #callers: PendingWrite['settle'][] = []
  readonly #entries: UnframedEntry[] = []
  #truncateFrom: number | undefined
  #hardState: LogHardState | undefined
  #metadata: LogMetadata | undefined
  #bytes = 0
  /** An upper bound of what the entries take in a segment. */
  #storedBytes = 0

  constructor(settings: LogSettings, before: LogState) {
    this.#settings = settings
    this.before = before
  }

  /** The index of the first entry of `change`. */
  get firstIndex(): number {
    return this.#truncateFrom ?? this.before.nextIndex
  }

  /** The frame bytes of all entries that were added, also of those that a later truncation has dropped. */
  get bytes(): number {
    return this.#bytes
  }

  /** Has the effect of all added changes. */
  get change(): WriteChange {
    return {
      kind: 'write',
      truncateFrom: this.#truncateFrom,
      entries: this.#entries,
      hardState: this.#hardState,
      metadata: this.#metadata,
    }
  }

  /** Whether the write would stay within a segment, and its entries within the limits of a group.
   *  @param bytes the frame bytes of the change's entries. */
  hasRoomFor({ entries = [], metadata = this.#metadata }: WriteChange, bytes: number): boolean {
    const { groupBytesMax, groupEntriesMax } = this.#settings
    const fitsGroup =
      this.#bytes + bytes <= groupBytesMax &&
      this.#entries.length + entries.length <= groupEntriesMax
    if (entries.length > 0 && !fitsGroup) return false
    const metadataBytes = storedMetadataBytes(this.#settings, metadata?.values.length ?? 0)
    const storedBytes = this.#storedBytes + this.#storedBytesOf(entries) + metadataBytes
    return storedBytes <= segmentRoomBytes(this.#settings, { isSealed: true })
  }

  /** Copies the payloads. The change must be valid for the log after the earlier ones. */
  add(change: WriteChange, bytes: number, settle: PendingWrite['settle']): void {
    const { truncateFrom, entries = [] } = change
    if (truncateFrom !== undefined) {
      if (truncateFrom <= this.firstIndex) this.#truncateFrom = truncateFrom
      this.#entries.length = truncateFrom - this.firstIndex
    }
    // A copy in Node's shared pool would keep the replaced values beside it alive.
    for (const entry of entries)
      this.#entries.push({ ...entry, payload: new Uint8Array(entry.payload) })
    this.#hardState = change.hardState ?? this.#hardState
    this.#metadata = change.metadata ?? this.#metadata
    this.#bytes += bytes
    this.#storedBytes += this.#storedBytesOf(entries)
    this.#callers.push(settle)
  }

  /** Settles the callers in order. It does not keep the payloads alive. */
  get settle(): PendingWrite['settle'] {
    return settlingAll(this.#callers)
  }

  #storedBytesOf(entries: readonly UnframedEntry[]): number {
    const index = Number.MAX_SAFE_INTEGER
    let bytes = 0
    for (const { payload, term, type } of entries) {
      bytes += storedEntryBytes(this.#settings, { term, index, type, payloadBytes: payload.length })
    }
    return bytes
  }
}

const settlingAll =
  (callers: readonly PendingWrite['settle'][]) =>
  (error: ClustorError | null): void => {
    for (const settle of callers) settle(error)
  }
