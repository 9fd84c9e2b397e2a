import type { AddressInfo, Server } from 'node:net'
import { promisify } from 'node:util'
import { ConfigError, configKeys } from '../config/config-keys.js'

/** The ports that a second node of the same machine finds taken. */
const passedOver: Readonly<Record<string, string>> = {
  'server.http_address': configKeys.server.http_address.default,
  'telemetry.metrics_address': configKeys.telemetry.metrics_address.default,
}

/** @returns the address that it got: another one than asked for when a usual port is taken.
 *  @throws ConfigError for a configured one that cannot be had. */
export async function listen(server: Server, key: string, address: string): Promise<string> {
  const colon = address.lastIndexOf(':')
  const host = address.slice(0, colon)
  const start = promisify((port: number, done: (error: Error | null) => void) => {
    server.once('error', done)
    server.listen(port, host.replace(/^\[|\]$/g, ''), () => {
      server.off('error', done)
      done(null)
    })
  })
  try {
    await start(Number(address.slice(colon + 1)))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code !== 'EADDRINUSE' || passedOver[key]?.endsWith(address.slice(colon)) !== true) {
      throw new ConfigError([`${key}: cannot listen on ${address}: ${message}`])
    }
    await start(0)
  }
  return `${host}:${(server.address() as AddressInfo).port}`
}
