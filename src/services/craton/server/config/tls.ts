import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import type { Config } from './config.js'
import { ConfigError } from './config-keys.js'

/** How the server shows who it is, and whom it asks the same. */
export interface ServerTls {
  readonly cert: Buffer
  readonly key: Buffer
  readonly ca?: Buffer
  readonly requestCert: boolean
  readonly rejectUnauthorized: boolean
  readonly minVersion: 'TLSv1.2'
}

/** @returns null without a certificate. @throws ConfigError naming the file that cannot be read. */
export function readTls({ security }: Config): ServerTls | null {
  const { tls_cert: cert, tls_key: key, tls_ca: ca, require_client_cert: isRequired } = security
  if (cert === '') return null
  const tls: ServerTls = {
    cert: readPem('security.tls_cert', cert),
    key: readPem('security.tls_key', key),
    ...(ca === '' ? {} : { ca: readPem('security.tls_ca', ca) }),
    requestCert: ca !== '',
    rejectUnauthorized: isRequired,
    minVersion: 'TLSv1.2',
  }
  try {
    createSecureContext(tls)
  } catch (error) {
    throw new ConfigError([
      `security.tls_cert and security.tls_key are no pair: ${(error as Error).message}`,
    ])
  }
  return tls
}

function readPem(key: string, file: string): Buffer {
  try {
    return readFileSync(file)
  } catch (error) {
    throw new ConfigError([`${key} cannot be read: ${(error as Error).message}`])
  }
}
