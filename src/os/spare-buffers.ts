/** The buffers of a thread that wait to be lent again (lent-bytes.ts). */
import { setTimeout } from 'node:timers'

export const spareBytesMax = 48 * 1024 * 1024
/** A buffer that is not needed for one whole period is freed. */
const trimMs = 5_000

interface Spares {
  /** The last one was returned most recently. */
  readonly buffers: Buffer[]
  /** How many were not needed since the last trim. */
  unusedCount: number
}

const bySize = new Map<number, Spares>()
let totalBytes = 0
let isTrimming = false

/** Frees the memory at once. Every view of it is then empty. */
export function free({ buffer }: Uint8Array): void {
  if (buffer.byteLength > 0 && 'transfer' in buffer) buffer.transfer(0)
}

export const spareBytes = (): number => totalBytes

/** Rounds up to one of four sizes for each power of two. */
function sizeFor(byteCount: number): number {
  const step = 2 ** Math.max(0, 29 - Math.clz32(byteCount - 1))
  return Math.ceil(byteCount / step) * step
}

/** An uninitialized buffer with memory of its own, at most a quarter longer than asked for. */
export function takeSpare(byteCount: number): Buffer {
  const size = sizeFor(byteCount)
  const spares = bySize.get(size)
  const buffer = spares?.buffers.pop()
  if (spares === undefined || buffer === undefined) return Buffer.allocUnsafeSlow(size)
  totalBytes -= size
  spares.unusedCount = Math.min(spares.unusedCount, spares.buffers.length)
  // A program may have transferred the memory of a payload that it had only borrowed.
  return buffer.length === size ? buffer : takeSpare(byteCount)
}

/** Takes back a buffer of `takeSpare`, to which nothing refers any more. */
export function addSpare(buffer: Buffer): void {
  const size = buffer.length
  if (size === 0 || totalBytes + size > spareBytesMax) {
    free(buffer)
    return
  }
  const spares = bySize.get(size)
  if (spares === undefined) bySize.set(size, { buffers: [buffer], unusedCount: 0 })
  else spares.buffers.push(buffer)
  totalBytes += size
  if (!isTrimming) trimLater()
}

/** Frees the buffers that were not needed since the last call. */
export function trimSpares(): void {
  for (const [size, spares] of bySize) {
    for (const buffer of spares.buffers.splice(0, spares.unusedCount)) {
      totalBytes -= size
      free(buffer)
    }
    spares.unusedCount = spares.buffers.length
  }
}

function trimLater(): void {
  isTrimming = true
  setTimeout(() => {
    isTrimming = false
    trimSpares()
    if (totalBytes > 0) trimLater()
  }, trimMs).unref()
}
