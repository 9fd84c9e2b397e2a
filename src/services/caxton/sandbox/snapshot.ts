/** Regions of memory are whole pages. Equal pages are skipped natively, and the others are compared block by block. */
export const pageBytes = 4096
const pageWords = pageBytes / 4
const blockWords = 32

/** A region of memory, as its difference from a base that many snapshots share. */
export class RegionSnapshot {
  /** The size of the region. */
  readonly words: number
  readonly #base: Int32Array
  /** For each block that differs: its offset, then its words. */
  readonly #changes: Int32Array
  /** What lies beyond the end of the base. */
  readonly #tail: Int32Array

  constructor(region: Int32Array, base: Int32Array) {
    this.words = region.length
    this.#base = base
    this.#tail = region.slice(base.length)
    const offsets = changedBlocks(region, base)
    const changes = new Int32Array(offsets.length * (blockWords + 1))
    let end = 0
    for (const offset of offsets) {
      changes[end++] = offset
      for (let word = 0; word < blockWords; word += 1) changes[end++] = region[offset + word] ?? 0
    }
    this.#changes = changes
  }

  /** What it holds besides its base. */
  get bytes(): number {
    return this.#changes.byteLength + this.#tail.byteLength
  }

  /** A later state of the region, against the same base. */
  next(region: Int32Array): RegionSnapshot {
    return new RegionSnapshot(region, this.#base)
  }

  restore(region: Int32Array): void {
    region.set(this.#base.subarray(0, this.words))
    region.set(this.#tail, this.words - this.#tail.length)
    const changes = this.#changes
    for (let next = 0; next < changes.length;) {
      const offset = changes[next++] ?? 0
      for (let word = 0; word < blockWords; word += 1) region[offset + word] = changes[next++] ?? 0
    }
  }
}

function changedBlocks(region: Int32Array, base: Int32Array): number[] {
  const offsets: number[] = []
  const [regionBytes, baseBytes] = [bytesOf(region), bytesOf(base)]
  for (let page = 0; page < Math.min(region.length, base.length); page += pageWords) {
    const [start, end] = [4 * page, 4 * page + pageBytes]
    if (regionBytes.compare(baseBytes, start, end, start, end) === 0) continue
    for (let block = page; block < page + pageWords; block += blockWords) {
      let word = block
      while (word < block + blockWords && region[word] === base[word]) word += 1
      if (word < block + blockWords) offsets.push(block)
    }
  }
  return offsets
}

const bytesOf = ({ buffer, byteOffset, byteLength }: Int32Array): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength)
