import path from 'node:path'
import type { ClustorError } from 'clustor'
import { Credentials } from 'clustor/security'
import type { ListenerTls } from 'clustor/security'
import { Logger } from '../telemetry/log.js'
import type { Config } from './config.js'
import { ConfigError } from './config-keys.js'

const fileKeys = ['tls_cert', 'tls_key', 'tls_ca'] as const
const opened = new WeakMap<Config, Credentials>()

/** The node's certificates. All listeners, the engine and the calls to peers share one instance, so a reload or a revocation
 *  reaches all of them. @returns undefined without a certificate. @throws ConfigError naming the key of an unusable file. */
export function credentialsOf(config: Config): Credentials | undefined {
  if (config.security.tls_cert === '') return undefined
  const credentials = opened.get(config) ?? open(config)
  opened.set(config, credentials)
  return credentials
}

/** PostgreSQL drivers may lack TLS 1.3. */
export const listenerTls = ({ security }: Config): ListenerTls => ({
  minVersion: 'TLSv1.2',
  rejectUnauthorized: security.require_client_cert,
})

function open({ security, server, telemetry }: Config): Credentials {
  const { tls_cert: certFile, tls_key: keyFile, tls_ca: caFile } = security
  const files = { certFile, keyFile, ...(caFile === '' ? {} : { caFile }) }
  const logger = new Logger('craton_server', telemetry.log_level)
  try {
    return Credentials.openSync(files, server.cluster_name, ({ code, message }) => {
      logger.warn({ code }, `The previous certificate stays in use: ${message}`)
    })
  } catch (caught) {
    const error = caught as ClustorError
    if (error.code !== 'ERR_CERTIFICATE_FILES') throw error
    // The engine names the file by its absolute path.
    const key = fileKeys.find(
      (each) => path.resolve(security[each]) === path.resolve(String(error.fields['path'])),
    )
    throw new ConfigError([
      key === undefined
        ? `security.tls_cert, tls_key and tls_ca: ${error.message}`
        : `security.${key} cannot be read: ${(error.cause as Error).message}`,
    ])
  }
}
