import { isWithin } from './bounds.js'
import type { Bounds } from './bounds.js'
import { ChangeChunk, changeBytes } from './change-chunk.js'
import { scanBytesMax } from './codec.js'
import type { ChangeFields, ChangePage } from './extended-queries.js'

/** Chunks grow with the log, so that a partition with few changes takes little. The smallest has room for any one change. */
const chunkBytesMin = 8 * 1024
const chunkBytesMax = 64 * 1024
/** Buffers of dropped chunks that wait to be used again. */
const sparesMax = 16
/** Changes that one poll looks at, and that it returns; it finishes the version that it is in. */
const visitedChangesMax = 20_000
const pageChangesMax = 2_000
/** Leaves room in a wire frame for one more version, which is at most a whole transaction. */
const pageBytesMax = scanBytesMax / 2

/** Stands for the chunk of an empty log, and is always full. */
const noChunk = new ChangeChunk(Buffer.alloc(0))

/** The recent changes of a store, oldest first. */
export class ChangeLog {
  readonly #chunks: ChangeChunk[] = []
  #newest: ChangeChunk | null = null
  readonly #spares: Buffer[] = []
  /** Of all chunks but the newest. */
  #sealedBytes = 0
  #compactedVersion: number

  constructor(compactedVersion: number) {
    this.#compactedVersion = compactedVersion
  }

  /** The log holds every change after this version. */
  get compactedVersion(): number {
    return this.#compactedVersion
  }

  get bytes(): number {
    return this.#sealedBytes + (this.#newest?.bytes ?? 0)
  }

  /** The chunk that takes the next change, unless it is full. */
  get openChunk(): ChangeChunk {
    return this.#newest ?? noChunk
  }

  /** @param value null for a deletion. It is copied. */
  add(key: string, version: number, value: Uint8Array | null): void {
    if (this.openChunk.add(key, version, value)) return
    this.beginChunk()
    this.openChunk.add(key, version, value)
  }

  /** A change must follow at once. */
  beginChunk(): void {
    this.#sealedBytes += this.#newest?.bytes ?? 0
    const bytes = this.#sealedBytes >= 8 * chunkBytesMax ? chunkBytesMax : chunkBytesMin
    this.#newest = new ChangeChunk(this.#spares.pop() ?? Buffer.allocUnsafeSlow(bytes))
    this.#chunks.push(this.#newest)
  }

  /** Drops the oldest chunks until the rest fits; the newest always stays. */
  trim(bytesMax: number): void {
    while (this.#sealedBytes > 0 && this.bytes > bytesMax) {
      const oldest = this.#chunks.shift()
      if (oldest === undefined) return
      this.#sealedBytes -= oldest.bytes
      oldest.release()
      this.#compactedVersion = oldest.lastVersion
      const isWanted = oldest.buffer.length === chunkBytesMax && this.#spares.length < sparesMax
      if (isWanted) this.#spares.push(oldest.buffer)
    }
  }

  /** The next changes of a range, in whole versions. Their values are valid until the next `add`.
   *  @param after at least `compactedVersion`. @param version the store's current version. */
  page(bounds: Bounds, after: number, version: number): ChangePage {
    const changes: ChangeFields[] = []
    let [reached, visited, bytes] = [after, 0, 0]
    for (const { chunk, start } of this.#after(after)) {
      const { keys, versions } = chunk.index()
      for (let at = start; at < keys.length; at++, visited++) {
        const isFull =
          bytes >= pageBytesMax || changes.length >= pageChangesMax || visited >= visitedChangesMax
        if (isFull && versions[at] !== reached) return { version: reached, changes }
        reached = versions[at] ?? 0
        const key = keys[at] ?? ''
        if (!isWithin(bounds, key)) continue
        const change = chunk.changeAt(at)
        changes.push(change)
        // A UTF-16 unit takes up to three bytes on the wire.
        bytes += changeBytes(key, change[2]) + key.length
      }
    }
    return { version: Math.max(after, version), changes }
  }

  /** The keys that changed after a version. */
  keysAfter(after: number): string[] {
    return [...this.#after(after)].flatMap(({ chunk, start }) => chunk.index().keys.slice(start))
  }

  /** Copies of the newest whole versions that fit into `bytesMax`, and the version before them. */
  newest(bytesMax: number): { compactedVersion: number; changes: ChangeFields[] } {
    const compactedVersion = Math.max(this.#compactedVersion, this.#newestBeyond(bytesMax))
    const changes: ChangeFields[] = []
    for (const { chunk, start } of this.#after(compactedVersion)) {
      for (let at = start; at < chunk.index().keys.length; at++) {
        const [key, version, value] = chunk.changeAt(at)
        changes.push([key, version, value && Buffer.from(value)])
      }
    }
    return { compactedVersion, changes }
  }

  /** The version of the newest change that does not fit into `bytesMax` with those after it; 0 when all fit. */
  #newestBeyond(bytesMax: number): number {
    let bytes = 0
    for (const chunk of [...this.#chunks].reverse()) {
      for (let at = chunk.index().keys.length - 1; at >= 0; at--) {
        const [key, version, value] = chunk.changeAt(at)
        bytes += changeBytes(key, value)
        if (bytes > bytesMax) return version
      }
    }
    return 0
  }

  /** The chunks with changes after a version, each with the position of the first such change. */
  *#after(version: number): Generator<{ chunk: ChangeChunk; start: number }, void> {
    const chunks = this.#chunks
    const first = firstWhere(chunks, (chunk) => chunk.lastVersion > version)
    for (const chunk of chunks.slice(first)) {
      yield { chunk, start: firstWhere(chunk.index().versions, (each) => each > version) }
    }
  }
}

/** Binary search: the position from which `holds` is true to the end, or the length. */
export function firstWhere<Item>(items: readonly Item[], holds: (item: Item) => boolean): number {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(items[middle] as Item)) high = middle
    else low = middle + 1
  }
  return low
}
