import { ClustorError } from '../../base/errors.js'
import { statementsBytesMax } from '../../machine/entries/sql-partition.js'

interface Upload {
  readonly chunks: Uint8Array[]
  readonly timer: NodeJS.Timeout
  byteCount: number
}

const uploadsMax = 8
const keptMs = 10_000
/** Bounds the number of chunks that are kept. */
const chunkBytesMin = 64 * 1024

/** Collects the statements of requests that exceed a frame. The request itself brings the last chunk. */
export class RequestChunks {
  readonly #uploads = new Map<string, Upload>()

  /** A repeated chunk is ignored. @throws ERR_NOT_FOUND; ERR_INVALID_ARGUMENT; ERR_BUSY */
  add(id: string, offset: number, chunk: Uint8Array): void {
    const byteCount = this.#uploads.get(id)?.byteCount ?? 0
    if (offset < byteCount) return
    if (offset > byteCount) throw chunksLost()
    if (chunk.length < chunkBytesMin || offset + chunk.length > statementsBytesMax) {
      const message = `a chunk must have at least ${chunkBytesMin} bytes, and all together at most ${statementsBytesMax}`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    const upload = this.#uploads.get(id) ?? this.#begin(id)
    // The request's memory is used again.
    upload.chunks.push(Buffer.from(chunk))
    upload.byteCount += chunk.length
    upload.timer.refresh()
  }

  /** @returns all chunks together, and forgets them. @throws ERR_NOT_FOUND */
  finish(id: string, offset: number, last: Uint8Array): Uint8Array {
    const upload = this.#uploads.get(id)
    if (upload?.byteCount !== offset) throw chunksLost()
    clearTimeout(upload.timer)
    this.#uploads.delete(id)
    return Buffer.concat([...upload.chunks, last])
  }

  #begin(id: string): Upload {
    if (this.#uploads.size === uploadsMax) {
      const message = `the leader is already receiving ${uploadsMax} large requests; try again`
      throw new ClustorError('ERR_BUSY', message)
    }
    const timer = setTimeout(() => this.#uploads.delete(id), keptMs).unref()
    const upload = { chunks: [], timer, byteCount: 0 }
    this.#uploads.set(id, upload)
    return upload
  }
}

const chunksLost = (): ClustorError =>
  new ClustorError(
    'ERR_NOT_FOUND',
    'the leader lacks the first chunks of a large request; send it again',
  )
