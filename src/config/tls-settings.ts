import { ClustorError } from '../base/errors.js'
import { didYouMean } from '../base/near-miss.js'

/** The files by which a node shows who it is, and those that it trusts. */
export interface TlsSettings {
  /** Certificate, with those between it and the authority behind it, PEM. */
  readonly certFile: string
  /** The path of the private key for `certFile`, in PEM format. */
  readonly keyFile: string
  /** The authorities that others' certificates must come from, PEM; two of them while one replaces the other. */
  readonly caFile: string
  /** Serial numbers of revoked certificates, one a line; `clustor security revoke` writes it. */
  readonly revokedFile?: string
  /** Names in the certificates of the other nodes, where these come from elsewhere: `spiffe://mesh/shop`, `n1.shop.example`. */
  readonly nodes?: readonly string[]
}

/** The settings of a `tls` table, of a file or of `Node.open`, under the names that flags and variables have. */
const flatNames = {
  certFile: 'tlsCertFile',
  keyFile: 'tlsKeyFile',
  caFile: 'tlsCaFile',
  revokedFile: 'tlsRevokedFile',
  nodes: 'tlsNodes',
} as const satisfies Record<keyof TlsSettings, string>

/** Puts the entries of a `tls` table beside the other settings.
 *  @throws ERR_INVALID_ARGUMENT for an unknown one, with its near miss. */
export function flattenTls(
  settings: Readonly<Record<string, unknown>>,
  source: string,
): Record<string, unknown> {
  const { tls, ...others } = settings
  if (tls === undefined) return others
  if (typeof tls !== 'object' || tls === null) {
    throw refusal(`tls in ${source} must be a table: certFile, keyFile, caFile`)
  }
  const entries = Object.entries(tls).map(([name, value]: [string, unknown]) => {
    if (Object.hasOwn(flatNames, name)) return [flatNames[name as keyof TlsSettings], value]
    const near = didYouMean(name, Object.keys(flatNames))
    throw refusal(`unknown setting tls.${name} in ${source}${near}`)
  })
  return { ...others, ...(Object.fromEntries(entries) as Record<string, unknown>) }
}

type Read = (
  name: 'identity' | (typeof flatNames)[Exclude<keyof TlsSettings, 'nodes'>],
) => string | undefined

/** The files that the settings name: three by name, or those in the directory `identity`; null for none.
 *  @throws ERR_INVALID_ARGUMENT when some of the three are missing. */
export function readTls(read: Read, nodes: readonly string[] | undefined): TlsSettings | null {
  const directory = read('identity')
  const given = {
    certFile: read('tlsCertFile') ?? inside(directory, 'cert.pem'),
    keyFile: read('tlsKeyFile') ?? inside(directory, 'key.pem'),
    caFile: read('tlsCaFile') ?? inside(directory, 'ca.pem'),
  }
  const missing = Object.entries(given).filter(([, value]) => value === undefined)
  if (missing.length === 3) return null
  if (missing.length > 0) {
    const names = missing.map(([name]) => `tls.${name}`).join(' and ')
    throw refusal(`${names} missing: a node with certificates needs certFile, keyFile and caFile`)
  }
  const revokedFile = read('tlsRevokedFile')
  return {
    ...(given as TlsSettings),
    ...(revokedFile === undefined ? {} : { revokedFile }),
    ...(nodes === undefined ? {} : { nodes }),
  }
}

const inside = (directory: string | undefined, name: string): string | undefined =>
  directory === undefined ? undefined : `${directory.replace(/\/+$/, '')}/${name}`

/** A switch: true, false, or these words. */
export function readSwitch(setting: string, value: unknown, source: string): boolean {
  if (value === true || value === 'true') return true
  if (value === false || value === 'false') return false
  throw refusal(`${setting} in ${source} must be true or false`)
}

const refusal = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
