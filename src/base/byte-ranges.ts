import { viewOf, wordsOf } from './bytes.js'

/** Up to this length a loop is faster than `set`, which needs a view of the source. */
const loopBytesMax = 512

/** Payloads that lie in one buffer: the nth is `bytes[starts[n], ends[n])`. */
export class ByteRanges {
  readonly bytes: Uint8Array
  readonly starts: number[] = []
  readonly ends: number[] = []
  /** Set by a receiver that has copied what it needs. Otherwise `bytes` must stay valid for ever. */
  isConsumed = false
  #words: DataView | null = null

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  /** One payload. */
  static of(payload: Uint8Array): ByteRanges {
    const ranges = new ByteRanges(payload)
    ranges.add(0, payload.length)
    return ranges
  }

  get count(): number {
    return this.starts.length
  }

  /** A view of all of `bytes`. */
  get words(): DataView {
    return (this.#words ??= wordsOf(this.bytes))
  }

  add(start: number, end: number): void {
    this.starts.push(start)
    this.ends.push(end)
  }

  lengthAt(position: number): number {
    return (this.ends[position] ?? 0) - (this.starts[position] ?? 0)
  }

  /** A view of one payload. */
  at(position: number): Uint8Array {
    const start = this.starts[position] ?? 0
    const end = this.ends[position] ?? 0
    return end - start === this.bytes.length ? this.bytes : viewOf(this.bytes, start, end)
  }

  views(): Uint8Array[] {
    return this.starts.map((_, position) => this.at(position))
  }

  /** Copies one payload to an offset. The caller ensures that it fits. */
  copy(
    position: number,
    target: { readonly bytes: Uint8Array; readonly words: DataView },
    offset: number,
  ): void {
    const start = this.starts[position] ?? 0
    const end = this.ends[position] ?? 0
    if (end - start > loopBytesMax || end - start === this.bytes.length) {
      target.bytes.set(this.at(position), offset)
    } else {
      copyWords(target.words, offset, this.words, start, end)
    }
  }
}

function copyWords(
  target: DataView,
  offset: number,
  source: DataView,
  start: number,
  end: number,
): void {
  let at = start
  let to = offset
  for (; at + 16 <= end; at += 16, to += 16) {
    target.setInt32(to, source.getInt32(at, true), true)
    target.setInt32(to + 4, source.getInt32(at + 4, true), true)
    target.setInt32(to + 8, source.getInt32(at + 8, true), true)
    target.setInt32(to + 12, source.getInt32(at + 12, true), true)
  }
  while (at < end) target.setUint8(to++, source.getUint8(at++))
}
