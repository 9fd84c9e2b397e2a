import {
  closeSync,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readSync,
  writeSync,
} from 'node:fs'
import { promisify } from 'node:util'
import { CratonError } from '../core/errors.js'
import { ForOneTurn } from './for-one-turn.js'

const syncData = promisify(fdatasync)
/** A larger buffer is released once it is written. */
const keptBytesMax = 1024 * 1024

const windowBytes = 8 * 1024

/** A file that only grows. Appended bytes are gathered, and written at once by `write`. */
export class AppendFile {
  readonly path: string
  readonly #window = new ForOneTurn<{ readonly start: number; readonly data: Buffer }>()
  /** null: the file is made by the first `write`. */
  #fd: number | null
  #bytes: number
  #gathered = Buffer.alloc(0)
  #gatheredBytes = 0
  /** The window of the last call of `readEntries`. */
  #lastStart = -1
  /** Linux reports a failed sync once, and to only one of the calls that overlap. The pages that it has dropped stay lost. */
  #syncError: Error | null = null
  #isClosed = false

  /** Opens a file that holds `bytes` bytes that count; what a crash left behind them is cut off. One without any is made anew by `write`, so that
   *  a full disk does not matter before.
   *  @throws log_damaged when it has fewer. */
  constructor(path: string, bytes: number) {
    this.path = path
    this.#fd = bytes === 0 ? null : openWhole(path, bytes)
    this.#bytes = bytes
  }

  /** With what is gathered. */
  get bytes(): number {
    return this.#bytes + this.#gatheredBytes
  }

  append(data: Buffer): void {
    this.#reserve(data.length)
    this.#gathered.set(data, this.#gatheredBytes)
    this.#gatheredBytes += data.length
  }

  appendText(text: string, encoding: 'utf8' | 'base64'): void {
    // A UTF-16 code unit takes at most three bytes.
    this.#reserve(3 * text.length)
    this.#gatheredBytes += this.#gathered.write(text, this.#gatheredBytes, encoding)
  }

  /** After a failure it can be called again. */
  write(): void {
    const fd = (this.#fd ??= openSync(this.path, 'w+'))
    if (this.#gatheredBytes === 0) return
    const data = this.#gathered.subarray(0, this.#gatheredBytes)
    try {
      writeAt(fd, data, this.#bytes)
    } catch (error) {
      throw this.#named(error)
    }
    this.#bytes += data.length
    if (this.#gathered.length > keptBytesMax) this.#gathered = Buffer.alloc(0)
    this.#gatheredBytes = 0
  }

  /** @returns what was appended there; shorter at the end of the file. What a full disk did not take yet is read from memory. */
  read(offset: number, bytes: number): Buffer {
    const written = Math.max(0, Math.min(bytes, this.#bytes - offset))
    const data = Buffer.allocUnsafe(written)
    const found = this.#fd === null ? written : readSync(this.#fd, data, 0, written, offset)
    const first = found === written ? data : data.subarray(0, found)
    if (written === bytes || this.#gatheredBytes === 0) return first
    const gathered = this.#gathered.subarray(0, this.#gatheredBytes)
    const start = Math.max(0, offset - this.#bytes)
    return Buffer.concat([first, gathered.subarray(start, start + bytes - written)])
  }

  /** Like `read`, for small entries whose neighbors are likely to be read next. */
  readEntries(offset: number, bytes: number): Buffer {
    const start = offset - (offset % windowBytes)
    const end = offset + bytes - start
    // Read a whole window only at its second use in a row: the records of a stream are often far apart.
    const isNear = start === this.#lastStart
    this.#lastStart = start
    if (!isNear || end > windowBytes) return this.read(offset, bytes)
    let window = this.#window.value
    if (window?.start !== start || window.data.length < end)
      window = this.#window.set({ start, data: this.read(start, windowBytes) })
    return window.data.subarray(offset - start, end)
  }

  /** Replaces damaged bytes. Those that are only gathered yet cannot be damaged, and are left out. */
  overwrite(offset: number, data: Buffer): void {
    if (this.#fd === null || offset >= this.#bytes) return
    this.#window.clear()
    writeAt(this.#fd, data.subarray(0, this.#bytes - offset), offset)
    try {
      fdatasyncSync(this.#fd)
    } catch (error) {
      throw this.#noteSyncError(error)
    }
  }

  /** @throws also if any earlier sync of this file has failed. */
  async sync(): Promise<void> {
    if (this.#fd !== null)
      await syncData(this.#fd).catch((error: unknown) => this.#noteSyncError(error))
    if (this.#syncError !== null) throw this.#syncError
  }

  close(): void {
    if (this.#fd !== null && !this.#isClosed) closeSync(this.#fd)
    this.#isClosed = true
  }

  #noteSyncError(error: unknown): Error {
    return (this.#syncError ??= this.#named(error))
  }

  /** The errors of calls with a descriptor do not name their file. */
  #named(error: unknown): Error {
    const { message } = error as Error
    return Object.assign(error as Error, { message: `${message} '${this.path}'`, path: this.path })
  }

  #reserve(bytes: number): void {
    const neededBytes = this.#gatheredBytes + bytes
    if (neededBytes <= this.#gathered.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(neededBytes, 2 * this.#gathered.length))
    this.#gathered.copy(grown, 0, 0, this.#gatheredBytes)
    this.#gathered = grown
  }
}

export function writeAt(fd: number, data: Buffer, offset: number): void {
  for (let done = 0; done < data.length;)
    done += writeSync(fd, data, done, data.length - done, offset + done)
}

function openWhole(path: string, bytes: number): number {
  const fd = openSync(path, 'r+')
  try {
    const { size } = fstatSync(fd)
    if (size < bytes) {
      const message = `${path} has ${size} bytes, but ${bytes} were written and synced`
      throw new CratonError('log_damaged', message)
    }
    if (size > bytes) ftruncateSync(fd, bytes)
    return fd
  } catch (error) {
    closeSync(fd)
    throw error
  }
}
