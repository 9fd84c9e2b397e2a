import type { KMSClient } from '@aws-sdk/client-kms'
import type * as Sdk from '@aws-sdk/client-kms'
import { loadOptional } from '../core/optional-package.js'
import { authorizedCall, google } from './cloud-tokens.js'
import type { AuthorizedCall } from './cloud-tokens.js'
import { bytesIn, callTimeoutMs, unusable } from './key-service.js'
import type { MasterKey } from './master-key.js'

/** A key of AWS KMS, by its SDK, which is installed by who needs it. Region and credentials are found as the SDK finds them. */
export class AwsMasterKey implements MasterKey {
  readonly #keyId: string
  #client: KMSClient | null = null

  constructor(keyId: string) {
    this.#keyId = keyId
  }

  async wrap(key: Buffer): Promise<string> {
    const { EncryptCommand } = await loadSdk()
    const command = new EncryptCommand({ KeyId: this.#keyId, Plaintext: key })
    const { CiphertextBlob: wrapped } = await this.#send((client) => client.send(command))
    return this.#present(wrapped, 'CiphertextBlob').toString('base64url')
  }

  async unwrap(wrapped: string): Promise<Buffer> {
    const { DecryptCommand } = await loadSdk()
    const blob = Buffer.from(wrapped, 'base64url')
    const decrypt = (client: KMSClient, KeyId?: string): Promise<Sdk.DecryptCommandOutput> =>
      client.send(new DecryptCommand({ KeyId, CiphertextBlob: blob }))
    const { Plaintext: key } = await this.#send((client) =>
      decrypt(client, this.#keyId).catch((error: unknown) => {
        // An alias was pointed to a new key. The ciphertext names the one that made it.
        if ((error as Error).name !== 'IncorrectKeyException') throw error
        return decrypt(client)
      }),
    )
    return this.#present(key, 'Plaintext')
  }

  #present(bytes: Uint8Array | undefined, field: string): Buffer {
    if (bytes !== undefined && bytes.length > 0) return Buffer.from(bytes)
    throw unusable(this.#keyId, new Error(`its answer has no "${field}"`))
  }

  async #send<Output>(send: (client: KMSClient) => Promise<Output>): Promise<Output> {
    const client = await this.#open()
    try {
      return await send(client)
    } catch (error) {
      throw unusable(this.#keyId, error)
    }
  }

  async #open(): Promise<KMSClient> {
    const { KMSClient: Client } = await loadSdk()
    const region = /^arn:[^:]+:kms:([^:]+):/.exec(this.#keyId)?.[1]
    this.#client ??= new Client({
      ...(region === undefined ? {} : { region }),
      // The SDK retries with back-off, but has no deadline of its own.
      requestHandler: { connectionTimeout: callTimeoutMs, socketTimeout: callTimeoutMs },
    })
    return this.#client
  }
}

const loadSdk = (): Promise<typeof Sdk> =>
  loadOptional(() => import('@aws-sdk/client-kms'), {
    setting: 'encryption.kms_provider aws-kms',
    packages: '@aws-sdk/client-kms',
  })

/** A key of Google Cloud KMS: `projects/P/locations/L/keyRings/R/cryptoKeys/K`. */
export class GoogleMasterKey implements MasterKey {
  readonly #key: string
  readonly #call: AuthorizedCall

  constructor(keyId: string, environment: NodeJS.ProcessEnv) {
    this.#key = `${environment['CRATON_GCP_KMS_URL'] ?? 'https://cloudkms.googleapis.com/v1'}/${keyId}`
    this.#call = authorizedCall(google, environment)
  }

  async wrap(key: Buffer): Promise<string> {
    const body = { plaintext: key.toString('base64') }
    const wrapped = await this.#call(
      `${this.#key}:encrypt`,
      (answer) => bytesIn(answer, 'ciphertext'),
      body,
    )
    return wrapped.toString('base64url')
  }

  async unwrap(wrapped: string): Promise<Buffer> {
    const body = { ciphertext: Buffer.from(wrapped, 'base64url').toString('base64') }
    return await this.#call(`${this.#key}:decrypt`, (answer) => bytesIn(answer, 'plaintext'), body)
  }
}
