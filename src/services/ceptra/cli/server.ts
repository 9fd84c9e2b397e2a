import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { ConnectionOptions } from 'node:tls'
import type { Command } from 'commander'
import { adminUrl } from '../address.js'
import { CeptraClient } from '../client.js'

/** Options of commands that speak to a cluster. */
export interface ServerOptions {
  readonly server: string
  readonly identity?: string
}

/** Blank is as good as unset. */
function variable(name: string): string | undefined {
  const value = process.env[name]?.trim()
  return value === '' ? undefined : value
}

/** Where the node of this machine answers. */
export const ownServer = (): string =>
  adminUrl(variable('CEPTRA_ADMIN_BIND') ?? '127.0.0.1:26020', variable('CEPTRA_ADVERTISE_HOST'))

/** The node that the variables name; null when they name none. */
export const configuredServer = (): string | null =>
  variable('CEPTRA_ADMIN_BIND') === undefined
    ? (variable('CEPTRA_CONTROL_PLANE_URL') ?? null)
    : ownServer()

/** @param server the default; null for none. */
export function withServer(
  command: Command,
  server: string | null = configuredServer() ?? ownServer(),
): Command {
  return command
    .option('--server <url>', 'URLs of nodes, separated by commas', server ?? undefined)
    .option(
      '--identity <folder>',
      'directory with cert.pem, key.pem and ca.pem, from `clustor security issue`',
    )
}

export const clientOf = ({ server, identity }: ServerOptions): CeptraClient =>
  new CeptraClient(server.split(','), server.includes('https:') ? identityOf(identity) : undefined)

/** Without a folder, the certificate of the node whose variables are set here. */
function identityOf(folder: string | undefined): ConnectionOptions | undefined {
  const { CEPTRA_TLS_IDENTITY_CERT, CEPTRA_TLS_IDENTITY_KEY, CEPTRA_TLS_TRUST_BUNDLE } = process.env
  const files = [CEPTRA_TLS_IDENTITY_CERT, CEPTRA_TLS_IDENTITY_KEY, CEPTRA_TLS_TRUST_BUNDLE]
  const named = ['cert.pem', 'key.pem', 'ca.pem'].map((name) => folder && path.join(folder, name))
  const [cert, key, ca] = folder === undefined ? files : named
  if (cert === undefined || key === undefined || ca === undefined) return undefined
  return { cert: readFileSync(cert), key: readFileSync(key), ca: readFileSync(ca) }
}
