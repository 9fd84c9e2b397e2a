/** Objects in a bucket of an S3-compatible server. */
import { createHash, getFips } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'

import type * as AwsSdk from '@aws-sdk/client-s3'
import type { GetObjectCommandOutput, ListObjectsV2Output, S3Client } from '@aws-sdk/client-s3'

import { ClustorError } from '../../base/errors.js'

/** Pauses before a download that broke off is repeated. The SDK only retries until the response headers have arrived. */
const downloadPausesMs = [100, 500, 2_000]

/** A server that takes a connection and then says nothing must not hold a backup up for ever. */
const timeouts = { connectionTimeout: 10_000, socketTimeout: 30_000 }

const incompleteListing = 'IncompleteListing'

/** @throws ERR_INVALID_ARGUMENT, ERR_PACKAGE_MISSING */
export async function openBucket(place: string): Promise<BucketArchive> {
  const url = URL.parse(place)
  const { endpoint = null, region, ...unknown } = Object.fromEntries(url?.searchParams ?? [])
  const isUnderstood =
    Object.keys(unknown).length === 0 && /^https?:\/\//.test(endpoint ?? 'https://')
  if (url?.protocol !== 's3:' || url.hostname === '' || !isUnderstood) {
    const message = `${place} is neither a directory nor s3://BUCKET/PREFIX?endpoint=https://HOST&region=NAME`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { place } })
  }
  const sdk = await loadSdk()
  const client = new sdk.S3Client({
    region: region ?? regionOf(sdk),
    requestHandler: timeouts,
    // Other servers than that of AWS do not know the newer checksums.
    ...(process.env['AWS_REQUEST_CHECKSUM_CALCULATION'] === undefined && {
      requestChecksumCalculation: 'WHEN_REQUIRED',
    }),
    ...(process.env['AWS_RESPONSE_CHECKSUM_VALIDATION'] === undefined && {
      responseChecksumValidation: 'WHEN_REQUIRED',
    }),
    ...(endpoint === null ? {} : { endpoint, forcePathStyle: true }),
  })
  const typed = /^[^/]*\/\/[^/?#]*\/([^?#]*)/.exec(place)?.[1] ?? ''
  const prefixes = { typed: asFolder(typed), encoded: asFolder(url.pathname.slice(1)) }
  return new BucketArchive(sdk, client, url.hostname, prefixes)
}

/** The region that the SDK finds in the environment or the AWS profile. Other servers than that of AWS need none. */
function regionOf(sdk: Sdk): () => Promise<string> {
  let found: Promise<string> | undefined
  return () => (found ??= new sdk.S3Client({}).config.region().catch(() => 'us-east-1'))
}

const asFolder = (prefix: string): string => (prefix === '' ? '' : `${prefix.replace(/\/$/, '')}/`)

/** The prefix as the user wrote it, and percent-encoded, as earlier versions used it. */
interface Prefixes {
  readonly typed: string
  readonly encoded: string
}

type Sdk = typeof AwsSdk

/** An `Archive`. */
class BucketArchive {
  readonly #sdk: Sdk
  readonly #client: S3Client
  readonly #bucket: string
  readonly #prefixes: Prefixes
  #chosen: string | undefined

  constructor(sdk: Sdk, client: S3Client, bucket: string, prefixes: Prefixes) {
    this.#sdk = sdk
    this.#client = client
    this.#bucket = bucket
    this.#prefixes = prefixes
    if (prefixes.typed === prefixes.encoded) this.#chosen = prefixes.typed
  }

  /** A backup that exists only under the encoded prefix continues there, so that it stays whole and older nodes can share it. */
  async #prefix(signal?: AbortSignal): Promise<string> {
    if (this.#chosen !== undefined) return this.#chosen
    const { typed, encoded } = this.#prefixes
    if (await this.#holdsObjects(typed, signal)) return (this.#chosen = typed)
    // An older node may still begin the backup, so the choice stays open while both are empty.
    return (await this.#holdsObjects(encoded, signal)) ? (this.#chosen = encoded) : typed
  }

  async #holdsObjects(prefix: string, signal?: AbortSignal): Promise<boolean> {
    const request = { Bucket: this.#bucket, Prefix: prefix, MaxKeys: 1 }
    try {
      const page = await this.#client.send(
        new this.#sdk.ListObjectsV2Command(request),
        until(signal),
      )
      return (page.Contents ?? []).length > 0
    } catch (error) {
      // A policy may allow only one of the two.
      if ((error as Error).name === 'AccessDenied') return false
      throw error
    }
  }

  async put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    const object = {
      Bucket: this.#bucket,
      Key: (await this.#prefix(signal)) + key,
      Body: bytes,
      ...checksumOf(bytes),
    }
    await this.#client.send(new this.#sdk.PutObjectCommand(object), until(signal))
  }

  async get(key: string, signal?: AbortSignal): Promise<Buffer | null> {
    for (let attempt = 0; ; attempt++) {
      const response = await this.#open(key, signal)
      if (response === null) return null
      try {
        return Buffer.from((await response.Body?.transformToByteArray()) ?? [])
      } catch (error) {
        const pauseMs = downloadPausesMs[attempt]
        if (pauseMs === undefined) throw error
        await delay(pauseMs, undefined, { signal })
      }
    }
  }

  async #open(key: string, signal?: AbortSignal): Promise<GetObjectCommandOutput | null> {
    const object = { Bucket: this.#bucket, Key: (await this.#prefix(signal)) + key }
    try {
      return await this.#client.send(new this.#sdk.GetObjectCommand(object), until(signal))
    } catch (error) {
      if (error instanceof this.#sdk.NoSuchKey) return null
      throw error
    }
  }

  async list(
    prefix: string,
    signal?: AbortSignal,
    onSize?: (key: string, bytes: number) => void,
  ): Promise<readonly string[]> {
    const root = await this.#prefix(signal)
    const keys: string[] = []
    let after: string | undefined
    do {
      const page = await this.#client.send(
        new this.#sdk.ListObjectsV2Command({
          Bucket: this.#bucket,
          Prefix: root + prefix,
          ContinuationToken: after,
        }),
        until(signal),
      )
      for (const { Key: key, Size: bytes } of page.Contents ?? []) {
        if (key === undefined) continue
        keys.push(key.slice(root.length))
        if (bytes !== undefined) onSize?.(key.slice(root.length), bytes)
      }
      after = nextTokenOf(page, after)
    } while (after !== undefined)
    return keys.sort()
  }

  async remove(key: string, signal?: AbortSignal): Promise<void> {
    const object = { Bucket: this.#bucket, Key: (await this.#prefix(signal)) + key }
    await this.#client.send(new this.#sdk.DeleteObjectCommand(object), until(signal))
  }
}

/** Some compatible servers send a token with the last page too, or omit `IsTruncated`.
 *  @param used the token with which this page was requested.
 *  @returns undefined after the last page. @throws if more pages follow but cannot be requested. */
function nextTokenOf(
  { IsTruncated: isTruncated, NextContinuationToken: token = '' }: ListObjectsV2Output,
  used: string | undefined,
): string | undefined {
  if (!(isTruncated ?? token !== '')) return undefined
  if (token !== '' && token !== used) return token
  const error = new Error('the server has truncated a listing without a new continuation token')
  throw Object.assign(error, { name: incompleteListing })
}

/** A bucket with Object Lock refuses uploads without a checksum. Every server knows MD5, but FIPS mode lacks it. */
const checksumOf = (
  bytes: Uint8Array,
): Pick<AwsSdk.PutObjectRequest, 'ChecksumAlgorithm' | 'ContentMD5'> =>
  getFips() === 1
    ? { ChecksumAlgorithm: 'SHA256' }
    : { ContentMD5: createHash('md5').update(bytes).digest('base64') }

/** What to check after a failed request. */
export function bucketRemedy(cause: unknown): string {
  const { name, $metadata } = cause as Partial<AwsSdk.S3ServiceException>
  const status = $metadata?.httpStatusCode ?? 0
  if (name === incompleteListing) return 'use a server that implements ListObjectsV2'
  if (name === 'CredentialsProviderError' || status === 401 || status === 403)
    return 'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the permissions of that key'
  if (status === 429 || status >= 500) return 'the server is overloaded or failing; try again later'
  return status >= 300
    ? 'check the bucket, its region and the endpoint'
    : 'check the endpoint and the network'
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
