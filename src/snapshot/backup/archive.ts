/** Where backups are kept: a directory, or a bucket of an S3-compatible server. Keys are paths with slashes. */
import { randomUUID } from 'node:crypto'
import { readdir, rm, rmdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'

import type * as AwsSdk from '@aws-sdk/client-s3'
import type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3'

import { ClustorError } from '../../base/errors.js'
import { makeDirectories } from '../../wal/replace-file.js'
import { diskFiles } from '../files.js'

/** Objects by key. An object is there as a whole or not at all. Every call may fail with ERR_BACKUP_UNAVAILABLE. */
export interface Archive {
  put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void>
  /** Null when there is no such object. */
  get(key: string, signal?: AbortSignal): Promise<Buffer | null>
  /** All keys that begin with a prefix, in order. */
  list(prefix: string, signal?: AbortSignal): Promise<readonly string[]>
  /** Succeeds if there is no such object. */
  remove(key: string, signal?: AbortSignal): Promise<void>
}

/** Opens `s3://bucket/prefix?endpoint=URL&region=NAME`, or a directory. Credentials of a bucket come from the surroundings, as for
 *  every program of AWS.
 *  @throws ERR_INVALID_ARGUMENT; ERR_PACKAGE_MISSING when @aws-sdk/client-s3 is not installed. */
export async function openArchive(place: string): Promise<Archive> {
  const archive = place.includes('://') ? await openBucket(place) : new DirectoryArchive(place)
  const call = async <Value>(work: () => Promise<Value>, signal?: AbortSignal): Promise<Value> => {
    signal?.throwIfAborted()
    return await work().catch((cause: unknown) => {
      signal?.throwIfAborted()
      throw unavailable(place, cause)
    })
  }
  return {
    put: (key, bytes, signal) => call(() => archive.put(key, bytes, signal), signal),
    get: (key, signal) => call(() => archive.get(key, signal), signal),
    list: (prefix, signal) => call(() => archive.list(prefix, signal), signal),
    remove: (key, signal) => call(() => archive.remove(key, signal), signal),
  }
}

function unavailable(place: string, cause: unknown): ClustorError {
  const { name, message, code = name } = cause as NodeJS.ErrnoException
  const reason = message.includes(code) ? message : `${code}: ${message}`
  const help = place.includes('://')
    ? 'check the endpoint, the bucket, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'
    : 'check that the directory is mounted, writable and not full'
  const text = `the backup at ${place} cannot be used (${reason}); ${help}`
  return new ClustorError('ERR_BACKUP_UNAVAILABLE', text, { cause, fields: { place } })
}

/** A server that takes a connection and then says nothing must not hold a backup up for ever. */
const timeouts = { connectionTimeout: 10_000, socketTimeout: 30_000 }

async function openBucket(place: string): Promise<Archive> {
  const url = URL.parse(place)
  const { endpoint = null, region, ...unknown } = Object.fromEntries(url?.searchParams ?? [])
  const isUnderstood =
    Object.keys(unknown).length === 0 && /^https?:\/\//.test(endpoint ?? 'https://')
  if (url?.protocol !== 's3:' || url.hostname === '' || !isUnderstood) {
    const message = `${place} is neither a directory nor s3://BUCKET/PREFIX?endpoint=https://HOST&region=NAME`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { place } })
  }
  const { hostname, pathname } = url
  const sdk = await loadSdk()
  const client = new sdk.S3Client({
    region: region ?? process.env['AWS_REGION'] ?? 'us-east-1',
    requestHandler: timeouts,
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
    await makeDirectories(dirname(path))
    // An old leader and a new one may write the same object.
    const part = `${path}.${randomUUID()}.part`
    try {
      await diskFiles.write(part, bytes)
    } catch (error) {
      await rm(part, { force: true })
      throw error
    }
    await diskFiles.move(part, path)
  }

  get(key: string): Promise<Buffer | null> {
    return diskFiles.read(join(this.#root, key))
  }

  async list(prefix: string): Promise<readonly string[]> {
    const keys = await this.#keysBelow(prefix.slice(0, prefix.lastIndexOf('/') + 1))
    return keys.filter((key) => key.startsWith(prefix)).sort()
  }

  async remove(key: string): Promise<void> {
    await rm(join(this.#root, key), { force: true })
    for (let parent = dirname(key); parent !== '.'; parent = dirname(parent)) {
      try {
        await rmdir(join(this.#root, parent))
      } catch {
        // The directory still holds other objects.
        return
      }
    }
  }

  /** A recursive `readdir` fails as a whole when a concurrent prune removes one of the directories. */
  async #keysBelow(directory: string): Promise<string[]> {
    const found = await readdir(join(this.#root, directory), { withFileTypes: true }).catch(
      (error: unknown) => {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
        throw error
      },
    )
    const keys: string[][] = []
    for (const entry of found) {
      const key = directory + entry.name
      if (entry.isDirectory()) keys.push(await this.#keysBelow(`${key}/`))
      else if (entry.isFile() && !key.endsWith('.part')) keys.push([key])
    }
    return keys.flat()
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

  async put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    const object = { Bucket: this.#bucket, Key: this.#prefix + key, Body: bytes }
    await this.#client.send(new this.#sdk.PutObjectCommand(object), until(signal))
  }

  async get(key: string, signal?: AbortSignal): Promise<Buffer | null> {
    const command = new this.#sdk.GetObjectCommand({
      Bucket: this.#bucket,
      Key: this.#prefix + key,
    })
    let answer: GetObjectCommandOutput
    try {
      answer = await this.#client.send(command, until(signal))
    } catch (error) {
      if (error instanceof this.#sdk.NoSuchKey) return null
      throw error
    }
    return Buffer.from((await answer.Body?.transformToByteArray()) ?? [])
  }

  async list(prefix: string, signal?: AbortSignal): Promise<readonly string[]> {
    const keys: string[] = []
    let after: string | undefined
    do {
      const page = await this.#client.send(
        new this.#sdk.ListObjectsV2Command({
          Bucket: this.#bucket,
          Prefix: this.#prefix + prefix,
          ContinuationToken: after,
        }),
        until(signal),
      )
      for (const { Key: key } of page.Contents ?? []) {
        if (key !== undefined) keys.push(key.slice(this.#prefix.length))
      }
      after = page.NextContinuationToken
    } while (after !== undefined)
    return keys.sort()
  }

  async remove(key: string, signal?: AbortSignal): Promise<void> {
    const object = { Bucket: this.#bucket, Key: this.#prefix + key }
    await this.#client.send(new this.#sdk.DeleteObjectCommand(object), until(signal))
  }
}

const until = (abortSignal?: AbortSignal) => (abortSignal === undefined ? {} : { abortSignal })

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
