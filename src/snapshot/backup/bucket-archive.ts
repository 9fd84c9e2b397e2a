/** Objects in a bucket of an S3-compatible server. */
import { createHash, getFips } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'

import type * as AwsSdk from '@aws-sdk/client-s3'
import type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3'

import { ClustorError } from '../../base/errors.js'

/** Pauses before a download that broke off is repeated. The SDK only retries until the response headers have arrived. */
const downloadPausesMs = [100, 500, 2_000]

/** A server that takes a connection and then says nothing must not hold a backup up for ever. */
const timeouts = { connectionTimeout: 10_000, socketTimeout: 30_000 }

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
  const { hostname, pathname } = url
  const sdk = await loadSdk()
  const client = new sdk.S3Client({
    region: region ?? process.env['AWS_REGION'] ?? 'us-east-1',
    requestHandler: timeouts,
    // Other servers than that of AWS do not know the newer checksums.
    ...(process.env['AWS_REQUEST_CHECKSUM_CALCULATION'] === undefined && {
      requestChecksumCalculation: 'WHEN_REQUIRED',
    }),
    responseChecksumValidation: 'WHEN_REQUIRED',
    ...(endpoint === null ? {} : { endpoint, forcePathStyle: true }),
  })
  return new BucketArchive(sdk, client, { bucket: hostname, prefix: pathname.slice(1) })
}

type Sdk = typeof AwsSdk

/** An `Archive`. */
class BucketArchive {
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
    const object = {
      Bucket: this.#bucket,
      Key: this.#prefix + key,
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
    const object = { Bucket: this.#bucket, Key: this.#prefix + key }
    try {
      return await this.#client.send(new this.#sdk.GetObjectCommand(object), until(signal))
    } catch (error) {
      if (error instanceof this.#sdk.NoSuchKey) return null
      throw error
    }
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
