import { copyFileSync, cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type * as Sdk from '@aws-sdk/client-s3'
import type { S3Client } from '@aws-sdk/client-s3'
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

/** @param url `s3://BUCKET/PREFIX`, with `?endpoint=URL` for another server than Amazon's, `file:///PATH`, or a path. */
export function openStore(url: string): BackupStore {
  if (url.startsWith('s3://')) return new S3Store(new URL(url))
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

/** An S3 bucket, by the SDK of AWS, which is installed by who needs it. */
class S3Store implements BackupStore {
  readonly #bucket: string
  readonly #prefix: string
  readonly #endpoint: string | null
  #client: Promise<S3Client> | null = null

  constructor(url: URL) {
    this.#bucket = url.hostname
    this.#prefix = url.pathname.replace(/^\/|\/$/g, '')
    this.#endpoint = url.searchParams.get('endpoint')
  }

  async putFile(name: string, file: string): Promise<void> {
    await this.#put(name, await readFile(file))
  }

  async putText(name: string, text: string): Promise<void> {
    await this.#put(name, Buffer.from(text))
  }

  async getText(name: string): Promise<string | null> {
    const { GetObjectCommand } = await loadSdk()
    try {
      const object = new GetObjectCommand({ Bucket: this.#bucket, Key: this.#key(name) })
      const { Body: body } = await (await this.#open()).send(object)
      return (await body?.transformToString()) ?? ''
    } catch (error) {
      if ((error as Error).name === 'NoSuchKey') return null
      if (
        /^(NoSuchBucket|AccessDenied|InvalidAccessKeyId|SignatureDoesNotMatch)$/.test(
          (error as Error).name,
        )
      ) {
        throw new CratonError('forbidden', `bucket ${this.#bucket}: ${(error as Error).message}`)
      }
      throw error
    }
  }

  async copyTo(directory: string): Promise<void> {
    const { GetObjectCommand, paginateListObjectsV2 } = await loadSdk()
    const client = await this.#open()
    const list = { Bucket: this.#bucket, Prefix: this.#key('') }
    for await (const { Contents: objects = [] } of paginateListObjectsV2({ client }, list)) {
      for (const { Key: key = '' } of objects) {
        // Folders are objects on some servers, and no name may lead out of the directory.
        if (key.endsWith('/') || key.split('/').includes('..')) continue
        const file = path.join(directory, key.slice(list.Prefix.length))
        await mkdir(path.dirname(file), { recursive: true })
        const { Body: body } = await client.send(
          new GetObjectCommand({ Bucket: this.#bucket, Key: key }),
        )
        await writeFile(file, (await body?.transformToByteArray()) ?? Buffer.alloc(0))
      }
    }
  }

  async #put(name: string, body: Buffer): Promise<void> {
    const { PutObjectCommand } = await loadSdk()
    await (
      await this.#open()
    ).send(new PutObjectCommand({ Bucket: this.#bucket, Key: this.#key(name), Body: body }))
  }

  #key(name: string): string {
    return this.#prefix === '' ? name : `${this.#prefix}/${name}`
  }

  #open(): Promise<S3Client> {
    this.#client ??= loadSdk().then(
      ({ S3Client: Client }) =>
        new Client({
          // Servers other than Amazon's do not know the newer checksums.
          requestChecksumCalculation: 'WHEN_REQUIRED',
          responseChecksumValidation: 'WHEN_REQUIRED',
          ...(this.#endpoint === null ? {} : { endpoint: this.#endpoint, forcePathStyle: true }),
        }),
    )
    return this.#client
  }
}

async function loadSdk(): Promise<typeof Sdk> {
  try {
    return await import('@aws-sdk/client-s3')
  } catch (error) {
    const message = 'backups to S3 need a package: npm install @aws-sdk/client-s3'
    throw new CratonError('not_found', message, {}, { cause: error })
  }
}
