/** A connection whose two ends are in one thread. It needs no descriptor, port or path. */
import { Duplex } from 'node:stream'

/** As much as Node.js reads from a socket at once. */
const chunkBytesMax = 64 * 1024

/** Like a socket, it copies what is written, and delivers it in a later turn of the event loop. */
export class MemorySocket extends Duplex {
  #other!: MemorySocket
  /** Ends the write of the other side, which waits until this one reads again. */
  #resumeWriter: (() => void) | null = null

  static pair(): readonly [MemorySocket, MemorySocket] {
    const [one, two] = [new MemorySocket(), new MemorySocket()]
    one.#other = two
    two.#other = one
    return [one, two]
  }

  private constructor() {
    super({ allowHalfOpen: false })
  }

  override _read(): void {
    const resume = this.#resumeWriter
    this.#resumeWriter = null
    resume?.()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this._writev([{ chunk }], done)
  }

  override _writev(writes: readonly { readonly chunk: Buffer }[], done: () => void): void {
    const chunks = copyInChunks(writes.map(({ chunk }) => chunk))
    const other = this.#other
    setImmediate(() => other.#receive(chunks))
    if (other.isPaused() && !other.destroyed) other.#resumeWriter = done
    else done()
  }

  override _final(done: () => void): void {
    setImmediate(() => this.#other.#receive([null]))
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this._read()
    setImmediate(() => {
      this.#other.destroy()
      done(error)
    })
  }

  #receive(chunks: readonly (Buffer | null)[]): void {
    for (const chunk of chunks) if (!this.destroyed) this.push(chunk)
  }
}

/** Each chunk has memory of its own, which its reader may free. */
function copyInChunks(parts: readonly Buffer[]): Buffer[] {
  const chunks: Buffer[] = []
  let leftBytes = parts.reduce((sum, { length }) => sum + length, 0)
  let [chunk, filledBytes] = [Buffer.alloc(0), 0]
  for (const part of parts) {
    for (let start = 0; start < part.length;) {
      if (filledBytes === chunk.length) {
        chunks.push((chunk = Buffer.allocUnsafeSlow(Math.min(leftBytes, chunkBytesMax))))
        leftBytes -= chunk.length
        filledBytes = 0
      }
      const copiedBytes = part.copy(chunk, filledBytes, start)
      filledBytes += copiedBytes
      start += copiedBytes
    }
  }
  return chunks
}
