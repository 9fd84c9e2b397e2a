import { copyFileSync, cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Archive } from 'clustor/snapshot'
import type { ErrorCode } from '../core/errors.js'
import { CratonError } from '../core/errors.js'
import { renameDurably } from '../store/durable.js'

/** Where a continuous backup goes: files by name. */
export interface BackupStore {
  putFile(name: string, file: string): Promise<void>
  putText(name: string, text: string): Promise<void>
  /** @returns null when there is none. */
  getText(name: string): Promise<string | null>
  copyTo(directory: string): Promise<void>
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

  async putFile(name: string, file: string): Promise<void> {
    await this.#replace(name, (target) => {
      copyFileSync(file, target)
    })
  }

  async putText(name: string, text: string): Promise<void> {
    await this.#replace(name, (target) => {
      writeFileSync(target, text, { mode: 0o600, flush: true })
    })
  }

  async getText(name: string): Promise<string | null> {
    const file = path.join(this.#directory, name)
    return existsSync(file) ? readFile(file, 'utf8') : null
  }

  async copyTo(directory: string): Promise<void> {
    if (existsSync(this.#directory)) cpSync(this.#directory, directory, { recursive: true })
    await Promise.resolve()
  }

  /** A reader sees the old file or the new one. */
  async #replace(name: string, write: (target: string) => void): Promise<void> {
    const file = path.join(this.#directory, name)
    mkdirSync(path.dirname(file), { recursive: true })
    write(`${file}.part`)
    renameDurably(`${file}.part`, file)
    await Promise.resolve()
  }
}

/** An S3 bucket, through the engine's client. */
class S3Store implements BackupStore {
  readonly #url: string
  #archive: Promise<Archive> | null = null

  constructor(url: string) {
    this.#url = url
  }

  async putFile(name: string, file: string): Promise<void> {
    const bytes = await readFile(file)
    await this.#call((archive) => archive.put(name, bytes))
  }

  async putText(name: string, text: string): Promise<void> {
    await this.#call((archive) => archive.put(name, Buffer.from(text)))
  }

  async getText(name: string): Promise<string | null> {
    return (await this.#call((archive) => archive.get(name)))?.toString() ?? null
  }

  async copyTo(directory: string): Promise<void> {
    for (const name of await this.#call((archive) => archive.list(''))) {
      // Folders are objects on some servers, and no name may lead out of the directory.
      if (name === '' || name.endsWith('/') || name.split('/').includes('..')) continue
      const bytes = await this.#call((archive) => archive.get(name))
      if (bytes === null) continue
      const file = path.join(directory, name)
      await mkdir(path.dirname(file), { recursive: true })
      await writeFile(file, bytes)
    }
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
