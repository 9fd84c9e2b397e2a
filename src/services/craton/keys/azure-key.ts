import { CratonError } from '../core/errors.js'
import { authorizedCall, azure } from './cloud-tokens.js'
import type { AuthorizedCall } from './cloud-tokens.js'
import { bytesIn, statusOf, textIn, unusable } from './key-service.js'
import type { ServiceAnswer } from './key-service.js'
import type { MasterKey } from './master-key.js'

interface Operation {
  /** The key's URL, with the version that was used. */
  readonly kid: string | undefined
  readonly value: Buffer
}

interface VersionPage {
  readonly versions: readonly string[]
  /** Empty on the last page. */
  readonly nextQuery: string
}

const apiVersion = 'api-version=7.4'

/** A key of Azure Key Vault: `https://VAULT.vault.azure.net/keys/NAME[/VERSION]`. Unlike AWS and Google, Azure does not record the
 *  key version in a ciphertext, so a wrapped key is stored as `CIPHERTEXT.VERSION`. */
export class AzureMasterKey implements MasterKey {
  readonly #configured: string
  /** Without a version. */
  readonly #key: string
  readonly #call: AuthorizedCall
  readonly #storesVersion: () => boolean

  /** @param storesVersion whether every node can read a wrapped key that has its version. */
  constructor(keyId: string, environment: NodeJS.ProcessEnv, storesVersion: () => boolean) {
    this.#configured = keyId.replace(/\/$/, '')
    this.#key = this.#configured.replace(/(\/keys\/[^/]+)\/[^/]+$/, '$1')
    this.#call = authorizedCall(azure(keyId), environment)
    this.#storesVersion = storesVersion
  }

  async wrap(key: Buffer): Promise<string> {
    const { kid, value } = await this.#run(this.#configured, 'wrapkey', key.toString('base64url'))
    const wrapped = value.toString('base64url')
    return kid !== undefined && this.#storesVersion() ? `${wrapped}.${versionOf(kid)}` : wrapped
  }

  async unwrap(wrapped: string): Promise<Buffer> {
    const [value = '', version] = wrapped.split('.')
    if (version !== undefined) return this.#unwrapWith(this.#atVersion(version), value)
    try {
      return await this.#unwrapWith(this.#configured, value)
    } catch (error) {
      if (statusOf(error) !== 400) throw error
      return this.#searchVersions(value, error)
    }
  }

  /** For a key that was wrapped without its version, before a rotation. */
  async #searchVersions(value: string, refusal: unknown): Promise<Buffer> {
    const versions = await this.#versions().catch((cause: unknown) => {
      const message = `${(refusal as Error).message}. The key may have been rotated, and its versions cannot be listed: grant the permission "list", or set encryption.previous_kms_key_id to the earlier version`
      throw new CratonError('unavailable', message, {}, { cause })
    })
    for (const version of versions) {
      try {
        return await this.#unwrapWith(this.#atVersion(version), value)
      } catch (error) {
        // 400: another version wrapped it. 403: this one is disabled.
        if (statusOf(error) !== 400 && statusOf(error) !== 403) throw error
      }
    }
    throw unusable(
      this.#key,
      new Error(
        `none of its ${versions.length} versions unwraps the stored key; enable or recover the version that wrapped it`,
      ),
    )
  }

  async #versions(): Promise<string[]> {
    const versions: string[] = []
    for (let query = `?${apiVersion}`; query !== '';) {
      const page = await this.#call(`${this.#key}/versions${query}`, readVersionPage)
      versions.push(...page.versions)
      query = page.nextQuery
    }
    return versions
  }

  #atVersion(version: string): string {
    return `${this.#key}/${encodeURIComponent(version)}`
  }

  async #unwrapWith(key: string, value: string): Promise<Buffer> {
    return (await this.#run(key, 'unwrapkey', value)).value
  }

  #run(key: string, verb: string, value: string): Promise<Operation> {
    return this.#call(`${key}/${verb}?${apiVersion}`, readOperation, { alg: 'RSA-OAEP-256', value })
  }
}

const readOperation = (answer: ServiceAnswer): Operation => ({
  kid: answer['kid'] === undefined ? undefined : textIn(answer, 'kid'),
  value: bytesIn(answer, 'value'),
})

function readVersionPage({ value, nextLink }: ServiceAnswer): VersionPage {
  if (!Array.isArray(value)) throw new Error('its answer has no list of versions')
  return {
    versions: value.map((each: ServiceAnswer) => versionOf(textIn(each, 'kid'))),
    // Only the query is followed, so the token goes to no other host.
    nextQuery: typeof nextLink === 'string' && nextLink !== '' ? new URL(nextLink).search : '',
  }
}

const versionOf = (kid: string): string => kid.slice(kid.lastIndexOf('/') + 1)
