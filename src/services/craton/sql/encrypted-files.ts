import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import {
  chmodSync,
  closeSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  mkdirSync,
  openSync,
  readSync,
  readdirSync,
  renameSync,
  rmdirSync,
  unlinkSync,
  utimesSync,
} from 'node:fs'
import type { Stats } from 'node:fs'
import path from 'node:path'
import type { FsStats } from '@electric-sql/pglite/basefs'
import { BaseFilesystem, ERRNO_CODES } from '@electric-sql/pglite/basefs'
import { writeAt } from '../store/append-file.js'
import type { FileSizes } from './file-sizes.js'
import type { MovingDirectory } from './moving-directory.js'

/** A file begins with its own random id, so that equal blocks of two files look different. */
const idBytes = 16
/** The page size of PostgreSQL: most writes are whole blocks. */
const blockBytes = 8192
/** What XTS needs at least. */
const xtsBytesMin = 16

interface OpenFile {
  readonly descriptor: number
  readonly id: Buffer
  /** As `FileSizes` has it. */
  readonly name: string
}

/** The files of a database, encrypted block by block as disks are (AES-256-XTS). PostgreSQL sees plain ones. */
export class EncryptedFiles extends BaseFilesystem {
  readonly #parent: Pick<MovingDirectory, 'use'>
  readonly #folder: string
  readonly #sizes: FileSizes | undefined
  readonly #blockKey: Buffer
  readonly #tailKey: Buffer
  readonly #open = new Map<number, OpenFile>()

  /** The files in a directory that stays where it is. */
  static at(directory: string, key: Buffer): EncryptedFiles {
    return new EncryptedFiles({ use: (work) => work(directory) }, '.', key)
  }

  /** @param key 32 random bytes. */
  constructor(
    parent: Pick<MovingDirectory, 'use'>,
    folder: string,
    key: Buffer,
    sizes?: FileSizes,
  ) {
    super(folder)
    this.#sizes = sizes
    this.#parent = parent
    this.#folder = folder
    this.#blockKey = Buffer.from(hkdfSync('sha256', key, '', 'blocks', 64))
    this.#tailKey = Buffer.from(hkdfSync('sha256', key, '', 'tails', 32))
  }

  chmod(file: string, mode: number): void {
    this.#run((pathOf) => {
      chmodSync(pathOf(file), mode)
    })
  }

  close(descriptor: number): void {
    this.#open.delete(descriptor)
    closeSync(descriptor)
  }

  fstat(descriptor: number): FsStats {
    const stats = fstatSync(descriptor)
    this.#sizes?.check(this.#fileOf(descriptor).name, stats.size)
    return toStats(stats)
  }

  lstat(file: string): FsStats {
    try {
      return this.#run((pathOf) => toStats(lstatSync(pathOf(file))))
    } catch (error) {
      // PostgreSQL takes a missing segment for the end of its table.
      if ((error as FileError).code === ERRNO_CODES.ENOENT) this.#sizes?.check(nameOf(file), 0)
      throw error
    }
  }

  mkdir(file: string, options?: { recursive?: boolean; mode?: number }): void {
    this.#run((pathOf) => mkdirSync(pathOf(file), options))
  }

  open(file: string): number {
    return this.#run((pathOf) => {
      const descriptor = openSync(pathOf(file), 'r+')
      const id = Buffer.alloc(idBytes)
      readSync(descriptor, id, 0, idBytes, 0)
      this.#open.set(descriptor, { descriptor, id, name: nameOf(file) })
      return descriptor
    })
  }

  readdir(file: string): string[] {
    return this.#run((pathOf) => ['.', '..', ...readdirSync(pathOf(file))])
  }

  read(
    descriptor: number,
    buffer: Uint8Array,
    offset: number,
    length: number,
    position: number,
  ): number {
    const file = this.#fileOf(descriptor)
    const end = Math.min(position + length, sizeOf(descriptor))
    for (let at = position; at < end;) {
      const block = Math.floor(at / blockBytes)
      const start = at - block * blockBytes
      const plain = this.#readBlock(file, block).subarray(start, start + end - at)
      buffer.set(plain, offset + at - position)
      at += plain.length
    }
    return Math.max(0, end - position)
  }

  rename(from: string, to: string): void {
    this.#run((pathOf) => {
      renameSync(pathOf(from), pathOf(to))
    })
  }

  rmdir(file: string): void {
    this.#run((pathOf) => {
      rmdirSync(pathOf(file))
    })
  }

  truncate(file: string, bytes: number): void {
    const descriptor = this.open(file)
    try {
      this.#resize(this.#fileOf(descriptor), bytes)
    } finally {
      this.close(descriptor)
    }
  }

  unlink(file: string): void {
    this.#run((pathOf) => {
      this.#sizes?.shrink(nameOf(file), 0)
      unlinkSync(pathOf(file))
    })
  }

  utimes(file: string, accessed: number, modified: number): void {
    this.#run((pathOf) => {
      utimesSync(pathOf(file), accessed / 1000, modified / 1000)
    })
  }

  writeFile(file: string, data: string | Uint8Array, options?: { mode?: number }): void {
    this.#run((pathOf) => {
      this.#sizes?.shrink(nameOf(file), 0)
      const created = openSync(pathOf(file), 'w', options?.mode)
      try {
        writeAt(created, randomBytes(idBytes), 0)
      } finally {
        closeSync(created)
      }
    })
    const descriptor = this.open(file)
    const bytes = Buffer.from(data)
    this.write(descriptor, bytes, 0, bytes.length, 0)
    this.close(descriptor)
  }

  write(
    descriptor: number,
    buffer: Uint8Array | ArrayBuffer,
    offset: number,
    length: number,
    position: number,
  ): number {
    const file = this.#fileOf(descriptor)
    const data = Buffer.from(
      buffer instanceof Uint8Array ? buffer.buffer : buffer,
      (buffer instanceof Uint8Array ? buffer.byteOffset : 0) + offset,
      length,
    )
    const bytes = sizeOf(descriptor)
    // A write behind a lost end would fill the gap with zeros, which are valid, empty pages.
    this.#sizes?.check(file.name, idBytes + bytes)
    if (position > bytes) this.#resize(file, position)
    for (let done = 0; done < length;) {
      const block = Math.floor((position + done) / blockBytes)
      const start = position + done - block * blockBytes
      const piece = data.subarray(done, done + blockBytes - start)
      this.#writeBlock(file, block, this.#merge(file, block, start, piece))
      done += piece.length
    }
    return length
  }

  /** The whole block with a piece of it replaced. */
  #merge(file: OpenFile, block: number, start: number, piece: Buffer): Buffer {
    if (piece.length === blockBytes) return piece
    const before = this.#readBlock(file, block)
    const merged = Buffer.alloc(Math.max(before.length, start + piece.length))
    before.copy(merged)
    piece.copy(merged, start)
    return merged
  }

  /** Cuts a file, or fills it with zeros. The last block depends on its length, so it is written anew. */
  #resize(file: OpenFile, bytes: number): void {
    const before = sizeOf(file.descriptor)
    if (bytes < before) {
      const block = Math.floor(bytes / blockBytes)
      const tail = this.#readBlock(file, block).subarray(0, bytes - block * blockBytes)
      this.#sizes?.shrink(file.name, idBytes + bytes)
      ftruncateSync(file.descriptor, idBytes + bytes)
      if (tail.length > 0) this.#writeBlock(file, block, tail)
      return
    }
    for (let at = before; at < bytes;) {
      const zeros = Buffer.alloc(Math.min(bytes - at, blockBytes - (at % blockBytes)))
      at += this.write(file.descriptor, zeros, 0, zeros.length, at)
    }
  }

  #readBlock({ descriptor, id }: OpenFile, block: number): Buffer {
    const sealed = Buffer.allocUnsafe(blockBytes)
    const bytes = readSync(descriptor, sealed, 0, blockBytes, idBytes + block * blockBytes)
    if (bytes === 0) return Buffer.alloc(0)
    const [name, key] = this.#cipherFor(bytes)
    return createDecipheriv(name, key, tweak(id, block)).update(sealed.subarray(0, bytes))
  }

  #writeBlock({ descriptor, id, name: file }: OpenFile, block: number, plain: Buffer): void {
    const [name, key] = this.#cipherFor(plain.length)
    const sealed = createCipheriv(name, key, tweak(id, block)).update(plain)
    const offset = idBytes + block * blockBytes
    writeAt(descriptor, sealed, offset)
    this.#sizes?.grow(file, offset + sealed.length)
  }

  #cipherFor(bytes: number): readonly [string, Buffer] {
    return bytes < xtsBytesMin ? ['aes-256-ctr', this.#tailKey] : ['aes-256-xts', this.#blockKey]
  }

  #fileOf(descriptor: number): OpenFile {
    const file = this.#open.get(descriptor)
    if (file === undefined) throw new FileError(ERRNO_CODES.EBADF)
    return file
  }

  /** Errors in the numbers of Emscripten. */
  #run<Value>(work: (pathOf: (file: string) => string) => Value): Value {
    try {
      return this.#parent.use((parent) => work((file) => path.join(parent, this.#folder, file)))
    } catch (error) {
      const codes: Readonly<Record<string, number>> = ERRNO_CODES
      const { code = '' } = error as NodeJS.ErrnoException
      throw new FileError(codes[code] ?? ERRNO_CODES.EINVAL)
    }
  }
}

class FileError extends Error {
  readonly code: number

  constructor(code: number) {
    super(`error ${code} of the file system`)
    this.code = code
  }
}

const nameOf = (file: string): string => (file.startsWith('/') ? file.slice(1) : file)

const sizeOf = (descriptor: number): number => fstatSync(descriptor).size - idBytes

function tweak(id: Buffer, block: number): Buffer {
  const value = Buffer.from(id)
  value.writeUInt32LE((value.readUInt32LE() + block) >>> 0)
  return value
}

function toStats(stats: Stats): FsStats {
  const { dev, ino, mode, nlink, uid, gid, rdev, blksize, blocks } = stats
  return {
    ...{ dev, ino, mode, nlink, uid, gid, rdev, blksize, blocks },
    size: stats.isFile() ? stats.size - idBytes : stats.size,
    atime: stats.atimeMs,
    mtime: stats.mtimeMs,
    ctime: stats.ctimeMs,
  }
}
