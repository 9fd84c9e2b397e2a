import { readFileSync } from 'node:fs'
import type { Config } from '../config/config.js'
import { ConfigError } from '../config/config-keys.js'

/** What an API key may do, from least to most. */
export const accessLevels = ['public', 'read', 'write', 'admin'] as const
export type Access = (typeof accessLevels)[number]

/** A line of the file of API keys. Only the hash of a key is kept. */
export interface ApiKey {
  readonly name: string
  readonly access: Access
  /** The tenants that it may use; null: all. */
  readonly tenants: readonly number[] | null
  readonly sha256: string
}

/** @returns the API keys. @throws ConfigError when others could reach the API without showing who they are. */
export function checkAccess({ auth, server, security }: Config): ReadonlyMap<string, ApiKey> {
  const keys = readKeys(auth.api_keys_file)
  const isSafe = isLoopbackAddress(server.bind_address) && isLoopbackAddress(server.http_address)
  const asksWho = auth.mode === 'none' || keys.size > 0 || security.require_client_cert
  if (!isSafe && !asksWho) {
    throw new ConfigError([
      'other machines can reach this node, and nothing says who they are: set security.require_client_cert with tls_cert, tls_key and tls_ca, or auth.api_keys_file, or auth.mode = "none" to let everybody in',
    ])
  }
  return keys
}

function readKeys(file: string): ReadonlyMap<string, ApiKey> {
  if (file === '') return new Map()
  try {
    const lines = readFileSync(file, 'utf8')
      .split('\n')
      .filter((line) => line !== '')
    return new Map(
      lines.map((line) => {
        const key = JSON.parse(line) as ApiKey
        return [key.sha256, key]
      }),
    )
  } catch (error) {
    throw new ConfigError([
      `auth.api_keys_file ${file} cannot be read: ${(error as Error).message}`,
    ])
  }
}

const isLoopbackAddress = (address: string): boolean => /^(127\.|localhost:|\[::1\])/.test(address)
