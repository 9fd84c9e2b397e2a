import { createReadStream, existsSync } from 'node:fs'
import { mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import type { Archive } from 'clustor/snapshot'
import type { ErrorCode } from '../core/errors.js'
import { CratonError } from '../core/errors.js'
import { renameDurably } from '../store/durable.js'
import type { Chunks } from './entries.js'

/** Where a continuous backup goes: files by name. */
export interface BackupStore {
  /** A reader sees the old file or the new one. @param mode of a local file; by default only its owner reads it. */
  put(name: string, chunks: Chunks, mode?: number): Promise<void>
  /** @returns null when there is none. */
  get(name: string): Promise<Chunks | null>
  /** The files in a folder, as `FOLDER/NAME`. */
  list(folder: string): Promise<readonly string[]>
  /** The same with the bytes of each. */
  sizes(folder: string): Promise<ReadonlyMap<string, number>>
  remove(name: string): Promise<void>
}

const chunkBytes = 64 * 1024

/** @returns null when there is no such file. */
export async function getText(store: BackupStore, name: string): Promise<string | null> {
  const chunks = await store.get(name)
  return chunks === null ? null : text(Readable.from(chunks))
}

/** Opens the file only once it is read, so that its errors reach the reader. */
export async function* readChunks(file: string): AsyncGenerator<Buffer> {
  yield* createReadStream(file) as AsyncIterable<Buffer>
}

/** @param url `s3://BUCKET/PREFIX`, optionally with `?endpoint=URL&region=NAME`, `file:///PATH`, or a path. */
export function openStore(url: string): BackupStore {
  if (url.startsWith('s3://')) return new S3Store(url)
  if (url.startsWith('file://')) return new FileStore(fileURLToPath(url))
  if (!url.includes('://')) return new FileStore(url)
  throw new CratonError('invalid_request', `${url} must begin with s3:// or file://, or be a path`)
}

class FileStore implements BackupStore {
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
  }

  async put(name: string, chunks: Chunks, mode = 0o600): Promise<void> {
    const file = path.join(this.#directory, name)
    await mkdir(path.dirname(file), { recursive: true })
    try {
      await writeFile(`${file}.part`, chunks, { mode })
      renameDurably(`${file}.part`, file)
    } finally {
      await rm(`${file}.part`, { force: true })
    }
  }

  get(name: string): Promise<Chunks | null> {
    const file = path.join(this.#directory, name)
    return Promise.resolve(existsSync(file) ? readChunks(file) : null)
  }

  async list(folder: string): Promise<string[]> {
    const directory = path.join(this.#directory, folder)
    return existsSync(directory)
      ? (await readdir(directory)).map((name) => `${folder}/${name}`)
      : []
  }

  async sizes(folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    for (const name of await this.list(folder))
      sizes.set(name, (await stat(path.join(this.#directory, name))).size)
    return sizes
  }

  remove(name: string): Promise<void> {
    return rm(path.join(this.#directory, name), { force: true })
  }
}

/** An S3 bucket, through the engine's client, which holds one object in memory at a time. */
class S3Store implements BackupStore {
  readonly #url: string
  #archive: Promise<Archive> | null = null

  constructor(url: string) {
    this.#url = url
  }

  async put(name: string, chunks: Chunks): Promise<void> {
    const parts: Buffer[] = []
    for await (const chunk of chunks)
      parts.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk)
    await this.#call((archive) => archive.put(name, Buffer.concat(parts.splice(0))))
  }

  async get(name: string): Promise<Chunks | null> {
    const bytes = await this.#call((archive) => archive.get(name))
    if (bytes === null) return null
    const length = Math.ceil(bytes.length / chunkBytes)
    return Array.from({ length }, (_, at) => bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes))
  }

  async list(folder: string): Promise<string[]> {
    const names = await this.#call((archive) => archive.list(`${folder}/`))
    // Folders are objects on some servers.
    return names.filter((name) => !name.endsWith('/'))
  }

  async sizes(folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    await this.#call((archive) =>
      archive.list(`${folder}/`, undefined, (name, bytes) => sizes.set(name, bytes)),
    )
    return sizes
  }

  remove(name: string): Promise<void> {
    return this.#call((archive) => archive.remove(name))
  }

  async #call<Value>(work: (archive: Archive) => Promise<Value>): Promise<Value> {
    try {
      this.#archive ??= openBucket(this.#url)
      return await work(await this.#archive)
    } catch (error) {
      throw new CratonError(codeOf(error as Error), (error as Error).message, {}, { cause: error })
    }
  }
}

async function openBucket(place: string): Promise<Archive> {
  const { openArchive } = await import('clustor/snapshot')
  return openArchive(place)
}

/** Only `unavailable` is retried. */
function codeOf({ code, cause }: NodeJS.ErrnoException): ErrorCode {
  if (code === 'ERR_INVALID_ARGUMENT') return 'invalid_request'
  if (code === 'ERR_PACKAGE_MISSING') return 'not_found'
  const denials = /^(NoSuchBucket|AccessDenied|InvalidAccessKeyId|SignatureDoesNotMatch)$/
  return denials.test((cause as Error | undefined)?.name ?? '') ? 'forbidden' : 'unavailable'
}
