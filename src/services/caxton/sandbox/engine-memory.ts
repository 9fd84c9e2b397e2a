import { RegionSnapshot, pageBytes } from './snapshot.js'

const MiB = 1024 * 1024
const wasmPageBytes = 64 * 1024
/** The build of QuickJS declares these bounds. Its memory holds static data, then the C stack, then the heap. */
const memoryBytes = { min: 16 * MiB, max: 2048 * MiB }
const stackAreaBytes = 5 * MiB
/** The static data, the stack and an empty runtime, which do not count towards an agent's limit. */
const ownBytes = 6 * MiB
const probeBytes = 4 * pageBytes
/** How much of the stack area a script may use. */
export const stackBytes = 256 * 1024

/** The whole state of an engine between two calls. */
export interface Snapshot {
  readonly statics: RegionSnapshot
  readonly heap: RegionSnapshot
}

export const snapshotBytes = ({ statics, heap }: Snapshot): number => statics.bytes + heap.bytes

/** The memory of an engine. QuickJS in WebAssembly applies its own limit to each allocation and not to their sum, so the memory has
 *  a fixed size. The system commits only the pages that are used. */
export class EngineMemory extends WebAssembly.Memory {
  /** Whether an allocation has failed in this step. */
  isExhausted = false
  readonly words = new Int32Array(this.buffer)
  readonly bytes = Buffer.from(this.buffer)
  readonly #statics: Int32Array
  readonly #heap: Int32Array
  readonly #heapStart: number
  /** The word in which `sbrk` keeps the end of the heap. */
  #breakWord = 0
  #touchedBytes = 0

  constructor(limitBytes: number, heapStart: number) {
    const bytes = Math.min(Math.max(ownBytes + limitBytes, memoryBytes.min), memoryBytes.max)
    const pages = Math.floor(bytes / wasmPageBytes)
    super({ initial: pages, maximum: pages })
    this.#heapStart = heapStart
    this.#statics = this.words.subarray(0, wholePages(heapStart - stackAreaBytes) / 4)
    this.#heap = this.words.subarray((wholePages(heapStart) - pageBytes) / 4)
  }

  override grow(): number {
    this.isExhausted = true
    throw new RangeError('out of memory')
  }

  /** Finds the end of the heap: an allocation that grows the heap changes no static word to a higher value. */
  locateHeap(allocate: (bytes: number) => number): void {
    const before = this.#statics.slice()
    const end = allocate(probeBytes) + probeBytes
    const changed = this.#statics.map((word, position) => (word === before[position] ? 0 : word))
    const highest = changed.reduce((most, word) => Math.max(most, word))
    this.#breakWord = changed.indexOf(highest)
    if (highest < end || highest > end + wasmPageBytes)
      throw new Error('this build of QuickJS has an unknown memory layout; reinstall caxton')
  }

  get heapBytes(): number {
    return wholePages(this.words[this.#breakWord] ?? 0) - this.#heap.byteOffset
  }

  get freeBytes(): number {
    return this.#heap.byteLength - this.heapBytes
  }

  /** What the system has committed. */
  get residentBytes(): number {
    return this.#statics.byteLength + stackBytes + Math.max(this.#touchedBytes, this.heapBytes)
  }

  /** A full copy, as the base of later snapshots. */
  captureBase(): Snapshot {
    const heap = this.#usedHeap()
    return {
      statics: new RegionSnapshot(this.#statics, this.#statics.slice()),
      heap: new RegionSnapshot(heap, heap.slice()),
    }
  }

  /** A snapshot that shares the base of an earlier one. */
  capture({ statics, heap }: Snapshot): Snapshot {
    return { statics: statics.next(this.#statics), heap: heap.next(this.#usedHeap()) }
  }

  /** Leaves nothing of the sandbox that ran before, not even in unused memory. */
  restore({ statics, heap }: Snapshot): void {
    const { heapBytes } = this
    this.#touchedBytes = Math.max(this.#touchedBytes, heapBytes)
    this.words.fill(0, (this.#heapStart - stackBytes) / 4, this.#heapStart / 4)
    this.#heap.fill(0, heap.words, heapBytes / 4)
    statics.restore(this.#statics)
    heap.restore(this.#heap)
  }

  #usedHeap(): Int32Array {
    return this.#heap.subarray(0, this.heapBytes / 4)
  }
}

const wholePages = (bytes: number): number => Math.ceil(bytes / pageBytes) * pageBytes
