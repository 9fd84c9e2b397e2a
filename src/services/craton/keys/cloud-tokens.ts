/** Access tokens for Google Cloud KMS and Azure Key Vault. The vendors' libraries find, cache and refresh them. */
import { once } from 'node:events'
import { CratonError } from '../core/errors.js'
import { loadOptional } from '../core/optional-package.js'
import { callKeyService, callTimeoutMs, statusOf, textIn, unusable } from './key-service.js'
import type { ReadAnswer } from './key-service.js'

/** Calls a key service with a bearer token: a POST of `body`, or a GET without one. */
export type AuthorizedCall = <Value>(
  url: string,
  read: ReadAnswer<Value>,
  body?: object,
) => Promise<Value>

type TokenSource = () => Promise<string>

interface Vendor {
  readonly name: string
  /** The variable with a fixed token. */
  readonly tokenVariable: string
  /** The variable with the URL of a token endpoint, and the headers that it expects. */
  readonly urlVariable: string
  readonly urlHeaders: Readonly<Record<string, string>>
  readonly openLibrary: () => Promise<TokenSource>
}

export const google: Vendor = {
  name: 'Google Cloud',
  tokenVariable: 'GOOGLE_OAUTH_ACCESS_TOKEN',
  urlVariable: 'CRATON_GCP_TOKEN_URL',
  urlHeaders: { 'Metadata-Flavor': 'Google' },
  openLibrary: async () => {
    const { GoogleAuth } = await loadOptional(() => import('google-auth-library'), {
      setting: 'encryption.kms_provider gcp-kms',
      packages: 'google-auth-library',
    })
    // Without a project id the library would search for one, which KMS calls do not need.
    const auth = new GoogleAuth({
      scopes: 'https://www.googleapis.com/auth/cloudkms',
      projectId: '-',
    })
    return async () => (await auth.getAccessToken()) ?? ''
  },
}

/** A token is valid for one service of one cloud, which the vault's address names: `NAME.managedhsm.azure.net`, `NAME.vault.azure.cn`.
 *  Any other address is taken for a proxy to the public cloud. */
export function azureScopeOf(keyId: string): string {
  const service = /\.((?:vault|managedhsm)\..+)$/.exec(URL.parse(keyId)?.hostname ?? '')?.[1]
  return `https://${service ?? 'vault.azure.net'}/.default`
}

export const azure = (keyId: string): Vendor => ({
  name: 'Azure',
  tokenVariable: 'AZURE_KEYVAULT_ACCESS_TOKEN',
  urlVariable: 'CRATON_AZURE_TOKEN_URL',
  urlHeaders: { Metadata: 'true' },
  openLibrary: async () => {
    const library = await loadOptional(() => import('@azure/identity'), {
      setting: 'encryption.kms_provider azure-keyvault',
      packages: '@azure/identity',
    })
    const credential = new library.DefaultAzureCredential()
    return library.getBearerTokenProvider(credential, azureScopeOf(keyId))
  },
})

export function authorizedCall(vendor: Vendor, environment: NodeJS.ProcessEnv): AuthorizedCall {
  const fixed = environment[vendor.tokenVariable]
  const url = environment[vendor.urlVariable]
  const tokenOf: TokenSource =
    fixed !== undefined
      ? () => Promise.resolve(fixed)
      : url !== undefined
        ? () => fromEndpoint(url, vendor)
        : fromLibrary(vendor)
  return async <Value>(target: string, read: ReadAnswer<Value>, body?: object): Promise<Value> => {
    const headers = {
      authorization: `Bearer ${await tokenOf()}`,
      'content-type': 'application/json',
    }
    const post = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
    return callKeyService(target, { headers, ...post }, read).catch((error: unknown) => {
      if (fixed === undefined || statusOf(error) !== 401) throw error
      const message = `the token in ${vendor.tokenVariable} is expired or invalid, and cannot be refreshed: unset it and restart, to use a key file or the machine's identity`
      throw new CratonError('unavailable', message, {}, { cause: error })
    })
  }
}

function fromEndpoint(url: string, { urlHeaders: headers }: Vendor): Promise<string> {
  return callKeyService(url, { headers }, (answer) => textIn(answer, 'access_token'))
}

function fromLibrary({ name, openLibrary }: Vendor): TokenSource {
  let source: TokenSource | undefined
  return async () => {
    source ??= await openLibrary()
    try {
      const token = await withDeadline(source())
      if (token === '') throw new Error('the library returned an empty one')
      return token
    } catch (error) {
      // The libraries would share a request that hangs with every later caller.
      source = undefined
      throw unusable(
        `in ${name}`,
        new Error(`no access token: ${(error as Error).message}`, { cause: error }),
      )
    }
  }
}

function withDeadline(token: Promise<string>): Promise<string> {
  const late = once(AbortSignal.timeout(callTimeoutMs), 'abort').then(() => {
    throw new Error(`timed out after ${callTimeoutMs} ms`)
  })
  return Promise.race([token, late])
}
