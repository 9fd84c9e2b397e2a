import { setTimeout } from 'node:timers/promises'
import type { KMSClient } from '@aws-sdk/client-kms'
import type * as Sdk from '@aws-sdk/client-kms'
import { CratonError } from '../core/errors.js'
import type { MasterKey } from './master-key.js'

const answerMs = 10_000
/** Before each retry of a call that failed in a way that may pass. */
const pausesMs = [250, 1000]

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
    return Buffer.from(wrapped ?? []).toString('base64url')
  }

  async unwrap(wrapped: string): Promise<Buffer> {
    const { DecryptCommand } = await loadSdk()
    const blob = Buffer.from(wrapped, 'base64url')
    const command = new DecryptCommand({ KeyId: this.#keyId, CiphertextBlob: blob })
    const { Plaintext: key } = await this.#send((client) => client.send(command))
    return Buffer.from(key ?? [])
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
      requestHandler: { connectionTimeout: answerMs, socketTimeout: answerMs },
    })
    return this.#client
  }
}

async function loadSdk(): Promise<typeof Sdk> {
  try {
    return await import('@aws-sdk/client-kms')
  } catch (error) {
    const message =
      'encryption.kms_provider aws-kms needs a package: npm install @aws-sdk/client-kms'
    throw new CratonError('unavailable', message, {}, { cause: error })
  }
}

/** Where a service is, and where a machine of that cloud gets its token. The environment may name others. */
export interface CloudAddresses {
  readonly service: string
  readonly token: string
  /** A token that is known already. */
  readonly given?: string | undefined
}

export const googleAddresses = (environment: NodeJS.ProcessEnv): CloudAddresses => ({
  service: environment['CRATON_GCP_KMS_URL'] ?? 'https://cloudkms.googleapis.com/v1',
  token:
    environment['CRATON_GCP_TOKEN_URL'] ??
    'http://metadata.google.internal/computeMetadata/v1/instance/service-accounts/default/token',
  given: environment['GOOGLE_OAUTH_ACCESS_TOKEN'],
})

export const azureAddresses = (environment: NodeJS.ProcessEnv): CloudAddresses => ({
  service: '',
  token:
    environment['CRATON_AZURE_TOKEN_URL'] ??
    'http://169.254.169.254/metadata/identity/oauth2/token?api-version=2018-02-01&resource=https%3A%2F%2Fvault.azure.net',
  given: environment['AZURE_KEYVAULT_ACCESS_TOKEN'],
})

/** A key of Google Cloud KMS: `projects/P/locations/L/keyRings/R/cryptoKeys/K`. */
export class GoogleMasterKey implements MasterKey {
  readonly #key: string
  readonly #addresses: CloudAddresses

  constructor(keyId: string, addresses: CloudAddresses) {
    this.#key = `${addresses.service}/${keyId}`
    this.#addresses = addresses
  }

  async wrap(key: Buffer): Promise<string> {
    const { ciphertext } = await this.#call('encrypt', { plaintext: key.toString('base64') })
    return Buffer.from(ciphertext ?? '', 'base64').toString('base64url')
  }

  async unwrap(wrapped: string): Promise<Buffer> {
    const ciphertext = Buffer.from(wrapped, 'base64url').toString('base64')
    const { plaintext } = await this.#call('decrypt', { ciphertext })
    return Buffer.from(plaintext ?? '', 'base64')
  }

  async #call(verb: string, body: object): Promise<Record<string, string>> {
    const token = await tokenOf(this.#addresses, { 'Metadata-Flavor': 'Google' })
    return post(`${this.#key}:${verb}`, token, body)
  }
}

/** A key of Azure Key Vault: `https://VAULT.vault.azure.net/keys/NAME/VERSION`. */
export class AzureMasterKey implements MasterKey {
  readonly #key: string
  readonly #addresses: CloudAddresses

  constructor(keyId: string, addresses: CloudAddresses) {
    this.#key = keyId.replace(/\/$/, '')
    this.#addresses = addresses
  }

  async wrap(key: Buffer): Promise<string> {
    return (await this.#call('wrapkey', key.toString('base64url'))).toString('base64url')
  }

  unwrap(wrapped: string): Promise<Buffer> {
    return this.#call('unwrapkey', wrapped)
  }

  async #call(verb: string, value: string): Promise<Buffer> {
    const token = await tokenOf(this.#addresses, { Metadata: 'true' })
    const url = `${this.#key}/${verb}?api-version=7.4`
    const answer = await post(url, token, { alg: 'RSA-OAEP-256', value })
    return Buffer.from(answer['value'] ?? '', 'base64url')
  }
}

async function tokenOf(
  { token: url, given }: CloudAddresses,
  headers: Readonly<Record<string, string>>,
): Promise<string> {
  if (given !== undefined) return given
  const { access_token: token } = await ask(url, { headers })
  return token ?? ''
}

const post = (url: string, token: string, body: object): Promise<Record<string, string>> =>
  ask(url, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })

/** @throws unavailable with what the service says. */
async function ask(url: string, call: RequestInit): Promise<Record<string, string>> {
  for (let attempt = 0; ; attempt += 1) {
    let mayPass = true
    try {
      const response = await fetch(url, { ...call, signal: AbortSignal.timeout(answerMs) })
      const text = await response.text()
      if (response.ok) return JSON.parse(text) as Record<string, string>
      mayPass = response.status >= 500 || [408, 429].includes(response.status)
      throw new Error(`it answered ${response.status}: ${text.slice(0, 300)}`)
    } catch (error) {
      const pauseMs = pausesMs[attempt]
      if (!mayPass || pauseMs === undefined) throw unusable(`at ${new URL(url).host}`, error)
      await setTimeout(pauseMs)
    }
  }
}

function unusable(key: string, cause: unknown): CratonError {
  const message = `the master key ${key} cannot be used: ${(cause as Error).message}`
  return new CratonError('unavailable', message, {}, { cause })
}
