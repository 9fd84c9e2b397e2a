/** A block of a LevelDB table: sorted entries, whose keys omit the prefix that they share with the one before. Each group of entries
 *  begins with a whole key, and the end of the block lists the groups. */
import { Decoder } from './coding.js'
import { lowerBound } from './lower-bound.js'

/** A key with one character for each byte of its UTF-8, so that strings compare as LevelDB's keys do. */
export type ByteKey = string

const isAscii = (text: string): boolean => !/[\u0080-\uffff]/.test(text)

export const encodeKey = (key: string): ByteKey =>
  isAscii(key) ? key : Buffer.from(key).toString('latin1')

export const decodeKey = (key: ByteKey): string =>
  isAscii(key) ? key : Buffer.from(key, 'latin1').toString()

export interface BlockEntry {
  readonly key: ByteKey
  readonly isRemoved: boolean
  /** The offsets of the value in the block. */
  readonly start: number
  readonly end: number
}

/** A stored key ends with a byte that is 0 for a removal, and a sequence number. Of equal keys, the newest comes first. */
const keySuffixBytes = 8

export class Block {
  readonly #bytes: Buffer
  readonly #groupCount: number
  readonly #entriesEnd: number
  /** The first key of each group that a search has passed. */
  readonly #firstKeys: (ByteKey | undefined)[] = []
  /** The group that was decoded last, since neighboring keys are often looked up in turn. */
  #decoded: { readonly group: number; readonly entries: readonly BlockEntry[] } | undefined

  /** @param bytes verified and uncompressed. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
    this.#groupCount = bytes.readUInt32LE(bytes.length - 4)
    this.#entriesEnd = bytes.length - 4 * (this.#groupCount + 1)
  }

  get first(): BlockEntry | undefined {
    return this.#group(0)[0]
  }

  get last(): BlockEntry | undefined {
    return this.#group(this.#groupCount - 1).at(-1)
  }

  /** The first entry whose key is not below a key. */
  seek(key: ByteKey): BlockEntry | undefined {
    for (let group = this.#groupBefore(key); group < this.#groupCount; group += 1) {
      const entries = this.#group(group)
      const entry = entries[lowerBound(entries, (each) => each.key < key)]
      if (entry !== undefined) return entry
    }
    return undefined
  }

  /** The entries from the first one whose key is not below a key. */
  *forward(key: ByteKey): Generator<BlockEntry> {
    for (let group = this.#groupBefore(key); group < this.#groupCount; group += 1)
      for (const entry of this.#group(group)) if (entry.key >= key) yield entry
  }

  /** The entries whose keys are below a key, last first. */
  *backward(key: ByteKey): Generator<BlockEntry> {
    for (let group = this.#groupBefore(key); group >= 0; group -= 1)
      for (const entry of this.#group(group).toReversed()) if (entry.key < key) yield entry
  }

  /** @returns null for a removal. */
  textOf({ isRemoved, start, end }: BlockEntry): string | null {
    return isRemoved ? null : this.#bytes.toString('utf8', start, end)
  }

  /** The value of an entry that locates another block. */
  handleOf({ start }: BlockEntry): BlockHandle {
    return readHandle(new Decoder(this.#bytes, start))
  }

  /** The last group that begins below a key; the first group if none does. */
  #groupBefore(key: ByteKey): number {
    let [low, high] = [0, this.#groupCount - 1]
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      this.#firstKeys[middle] ??= (this.#decode(middle, 1)[0] as BlockEntry).key
      if (this.#firstKeys[middle] < key) low = middle
      else high = middle - 1
    }
    return low
  }

  #group(group: number): readonly BlockEntry[] {
    if (this.#decoded?.group !== group) this.#decoded = { group, entries: this.#decode(group) }
    return this.#decoded.entries
  }

  #decode(group: number, countMax = Infinity): BlockEntry[] {
    const input = new Decoder(this.#bytes, this.#offsetOf(group))
    const entries: BlockEntry[] = []
    let stored = ''
    for (const groupEnd = this.#offsetOf(group + 1); input.offset < groupEnd;) {
      const sharedBytes = input.varint()
      const ownBytes = input.varint()
      const valueBytes = input.varint()
      const start = input.offset + ownBytes
      stored = stored.slice(0, sharedBytes) + this.#bytes.toString('latin1', input.offset, start)
      input.skip(ownBytes + valueBytes)
      const key = stored.slice(0, -keySuffixBytes)
      entries.push({
        key,
        isRemoved: stored.charCodeAt(key.length) === 0,
        start,
        end: input.offset,
      })
      if (entries.length === countMax) break
    }
    return entries
  }

  #offsetOf(group: number): number {
    const end = this.#entriesEnd
    return group < this.#groupCount ? this.#bytes.readUInt32LE(end + 4 * group) : end
  }
}

/** Where a block is in its file, without its type and checksum. */
export interface BlockHandle {
  readonly offset: number
  readonly bytes: number
}

export const readHandle = (input: Decoder): BlockHandle => ({
  offset: input.varint(),
  bytes: input.varint(),
})
