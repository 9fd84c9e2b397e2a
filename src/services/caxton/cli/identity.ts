import { readFileSync } from 'node:fs'
import type { ConnectionOptions } from 'node:tls'
import { ConfigError } from '../config/config.js'

/** Where the files are that show a caller from another machine who answers, and the node who calls. */
export interface IdentityFlags {
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
}

const variables = {
  tlsCa: 'CAXTON_TLS_CA',
  tlsCert: 'CAXTON_TLS_CERT',
  tlsKey: 'CAXTON_TLS_KEY',
} as const

/** Reads what the flags name, or the variables. @throws ConfigError for a file that is not there. */
export function readIdentity(flags: IdentityFlags): ConnectionOptions {
  const read = (name: keyof IdentityFlags): Buffer | undefined => {
    const file = flags[name] ?? process.env[variables[name]]
    if (file === undefined) return undefined
    try {
      return readFileSync(file)
    } catch (error) {
      throw new ConfigError(`${file} cannot be read: ${(error as Error).message}`)
    }
  }
  const [ca, cert, key] = [read('tlsCa'), read('tlsCert'), read('tlsKey')]
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
  }
}
