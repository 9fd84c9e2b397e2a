import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import type { RecoveredLog } from '../../wal/replica-log.js'

interface Mark {
  /** The last entry when the mark was made. */
  readonly index: LogIndex
  /** Bytes that the log had taken by then. */
  readonly bytes: number
  /** Milliseconds since 1970. */
  readonly atMs: number
}

/** Marks of a log that was there at the start. */
const recoveredMarks = 16

/** How many bytes of log lie between two entries, and since when they are there, roughly: a mark is set several times a second. */
export class LogMarks {
  readonly #marks: Mark[]

  /** @param nowMs when entries that were there already count as written: nobody knows better. */
  constructor({ entries, report }: RecoveredLog, nowMs: number) {
    const { firstIndex, byteLengths } = entries
    this.#marks = [{ index: asIndex(firstIndex - 1), bytes: 0, atMs: nowMs }]
    const step = Math.max(1, Math.ceil(byteLengths.length / recoveredMarks))
    const frameBytes = byteLengths.reduce((sum, byteLength) => sum + byteLength, 0)
    // On disk blocks are padded: what was read tells by how much.
    const factor = Math.max(1, report.scannedBytes / Math.max(1, frameBytes))
    let bytes = 0
    for (const [position, byteLength] of byteLengths.entries()) {
      bytes += byteLength * factor
      const isLast = position === byteLengths.length - 1
      if (isLast || position % step === step - 1) {
        this.#marks.push({ index: asIndex(firstIndex + position), bytes, atMs: nowMs })
      }
    }
  }

  /** Bytes of the whole log so far, those that were cut included. */
  get bytes(): number {
    return this.#marks.at(-1)?.bytes ?? 0
  }

  /** Where the log ended at the newest mark. */
  get lastIndex(): number {
    return this.#marks.at(-1)?.index ?? 0
  }

  /** The log has taken so many more bytes and ends at `index`. */
  advance(index: LogIndex, moreBytes: number, atMs: number): void {
    if (index <= this.lastIndex) return
    this.#marks.push({ index, bytes: this.bytes + moreBytes, atMs })
  }

  /** The first entry that was written at a time or later. */
  since(ms: number): LogIndex {
    const before = this.#marks.findLast(({ atMs }) => atMs < ms)
    return asIndex((before?.index ?? 0) + 1)
  }

  /** Bytes behind an entry. */
  bytesSince(index: LogIndex): number {
    return this.bytes - this.#at(index).bytes
  }

  /** The first entry to keep, so that `keepBytes` of log stay before `index`. */
  keptFrom(index: LogIndex, keepBytes: number): LogIndex {
    if (keepBytes === 0) return index
    return asIndex(this.#before(this.#at(index).bytes - keepBytes).index + 1)
  }

  /** Another log takes its place, empty and behind an entry. */
  restart(index: LogIndex, atMs: number): void {
    this.#marks.splice(0, Infinity, { index, bytes: 0, atMs })
  }

  /** The log begins here from now on. */
  dropBefore(index: LogIndex): void {
    const kept = this.#marks.findLastIndex((mark) => mark.index < index)
    if (kept > 0) this.#marks.splice(0, kept)
  }

  /** The last mark that is not beyond an entry. */
  #at(index: LogIndex): Mark {
    return this.#lastUpTo('index', index)
  }

  #before(bytes: number): Mark {
    return this.#lastUpTo('bytes', bytes)
  }

  /** A binary search, since every status of a partition needs one. @returns the first mark if all are beyond the limit. */
  #lastUpTo(field: 'index' | 'bytes', limit: number): Mark {
    let low = 0
    let high = this.#marks.length - 1
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if ((this.#marks[middle] as Mark)[field] <= limit) low = middle
      else high = middle - 1
    }
    return this.#marks[low] as Mark
  }
}
