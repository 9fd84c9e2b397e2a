/** Where backups are kept: a directory, or a bucket of an S3-compatible server. Keys are paths with slashes. */
import { mkdir, open, readdir, readFile, rename } from 'node:fs/promises'
import { dirname, join } from 'node:path'

import type * as AwsSdk from '@aws-sdk/client-s3'
import type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3'

import { ClustorError } from '../../base/errors.js'

/** Objects by key. An object is there as a whole or not at all. */
export interface Archive {
  put(key: string, bytes: Uint8Array): Promise<void>
  /** Null when there is no such object. */
  get(key: string): Promise<Buffer | null>
  /** All keys that begin with a prefix, in order. */
  list(prefix: string): Promise<readonly string[]>
}

/** Opens `s3://bucket/prefix?endpoint=URL&region=NAME`, or a directory. Credentials of a bucket come from the surroundings, as for
 *  every program of AWS.
 *  @throws ERR_INVALID_ARGUMENT; ERR_PACKAGE_MISSING when @aws-sdk/client-s3 is not installed. */
export async function openArchive(place: string): Promise<Archive> {
  if (!place.startsWith('s3://')) return new DirectoryArchive(place)
  const { hostname, pathname, searchParams } = new URL(place)
  if (hostname === '') {
    throw new ClustorError('ERR_INVALID_ARGUMENT', `${place} names no bucket: s3://BUCKET/PREFIX`)
  }
  const endpoint = searchParams.get('endpoint')
  const sdk = await loadSdk()
  const client = new sdk.S3Client({
    region: searchParams.get('region') ?? process.env['AWS_REGION'] ?? 'us-east-1',
    // Other servers than that of AWS do not know the newer checksums.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    ...(endpoint === null ? {} : { endpoint, forcePathStyle: true }),
  })
  return new BucketArchive(sdk, client, { bucket: hostname, prefix: pathname.slice(1) })
}

class DirectoryArchive implements Archive {
  readonly #root: string

  constructor(root: string) {
    this.#root = root
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.#root, key)
    await mkdir(dirname(path), { recursive: true })
    const file = await open(`${path}.part`, 'w')
    try {
      await file.writeFile(bytes)
      await file.datasync()
    } finally {
      await file.close()
    }
    await rename(`${path}.part`, path)
  }

  async get(key: string): Promise<Buffer | null> {
    try {
      return await readFile(join(this.#root, key))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
      throw error
    }
  }

  async list(prefix: string): Promise<readonly string[]> {
    const found = await readdir(this.#root, { recursive: true, withFileTypes: true }).catch(
      (error: unknown) => {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
        throw error
      },
    )
    return found
      .filter((entry) => entry.isFile() && !entry.name.endsWith('.part'))
      .map((entry) => join(entry.parentPath, entry.name).slice(join(this.#root, '/').length))
      .filter((key) => key.startsWith(prefix))
      .sort()
  }
}

type Sdk = typeof AwsSdk

class BucketArchive implements Archive {
  readonly #sdk: Sdk
  readonly #client: S3Client
  readonly #bucket: string
  readonly #prefix: string

  constructor(sdk: Sdk, client: S3Client, place: { bucket: string; prefix: string }) {
    this.#sdk = sdk
    this.#client = client
    this.#bucket = place.bucket
    this.#prefix = place.prefix === '' ? '' : `${place.prefix.replace(/\/$/, '')}/`
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const object = { Bucket: this.#bucket, Key: this.#prefix + key, Body: bytes }
    await this.#client.send(new this.#sdk.PutObjectCommand(object))
  }

  async get(key: string): Promise<Buffer | null> {
    const command = new this.#sdk.GetObjectCommand({
      Bucket: this.#bucket,
      Key: this.#prefix + key,
    })
    let answer: GetObjectCommandOutput
    try {
      answer = await this.#client.send(command)
    } catch (error) {
      if (error instanceof this.#sdk.NoSuchKey) return null
      throw error
    }
    return Buffer.from((await answer.Body?.transformToByteArray()) ?? [])
  }

  async list(prefix: string): Promise<readonly string[]> {
    const keys: string[] = []
    let after: string | undefined
    do {
      const page = await this.#client.send(
        new this.#sdk.ListObjectsV2Command({
          Bucket: this.#bucket,
          Prefix: this.#prefix + prefix,
          ContinuationToken: after,
        }),
      )
      for (const { Key: key } of page.Contents ?? []) {
        if (key !== undefined) keys.push(key.slice(this.#prefix.length))
      }
      after = page.NextContinuationToken
    } while (after !== undefined)
    return keys.sort()
  }
}

async function loadSdk(): Promise<Sdk> {
  try {
    return await import('@aws-sdk/client-s3')
  } catch (cause) {
    const message =
      'backups in S3 need the package @aws-sdk/client-s3: npm install @aws-sdk/client-s3'
    throw new ClustorError('ERR_PACKAGE_MISSING', message, {
      cause,
      fields: { package: '@aws-sdk/client-s3' },
    })
  }
}
