/** Access tokens for Google Cloud KMS and Azure Key Vault. The vendors' libraries find, cache and refresh them. */
import { once } from 'node:events'
import { CratonError } from '../core/errors.js'
import { loadOptional } from '../core/optional-package.js'
import { callKeyService, callTimeoutMs, statusOf, unusable } from './key-service.js'

/** Calls a key service with a bearer token: a POST of `body`, or a GET without one. */
export type AuthorizedCall = <Answer>(url: string, body?: object) => Promise<Answer>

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

export const azure: Vendor = {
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
    return library.getBearerTokenProvider(credential, 'https://vault.azure.net/.default')
  },
}

export function authorizedCall(vendor: Vendor, environment: NodeJS.ProcessEnv): AuthorizedCall {
  const fixed = environment[vendor.tokenVariable]
  const url = environment[vendor.urlVariable]
  const tokenOf: TokenSource =
    fixed !== undefined
      ? () => Promise.resolve(fixed)
      : url !== undefined
        ? () => fromEndpoint(url, vendor)
        : fromLibrary(vendor)
  return async <Answer>(target: string, body?: object): Promise<Answer> => {
    const headers = {
      authorization: `Bearer ${await tokenOf()}`,
      'content-type': 'application/json',
    }
    const post = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
    return callKeyService<Answer>(target, { headers, ...post }).catch((error: unknown) => {
      if (fixed === undefined || statusOf(error) !== 401) throw error
      const message = `the token in ${vendor.tokenVariable} is expired or invalid, and cannot be refreshed: unset it and restart, to use a key file or the machine's identity`
      throw new CratonError('unavailable', message, {}, { cause: error })
    })
  }
}

async function fromEndpoint(url: string, { urlHeaders: headers }: Vendor): Promise<string> {
  return (await callKeyService<{ access_token?: string }>(url, { headers })).access_token ?? ''
}

function fromLibrary({ name, openLibrary }: Vendor): TokenSource {
  let source: TokenSource | undefined
  return async () => {
    source ??= await openLibrary()
    try {
      return await withDeadline(source())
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
