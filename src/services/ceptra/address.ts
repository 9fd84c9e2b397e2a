import { once } from 'node:events'
import { createServer } from 'node:net'
import { messageOf } from './errors.js'

export const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':'))

export const portOf = (address: string): number =>
  Number(address.slice(address.lastIndexOf(':') + 1))

/** A host as sockets and certificates have it: an IPv6 address without its brackets. */
export const bareHost = (host: string): string => host.replace(/^\[|\]$/g, '')

/** Where an admin listener answers. On loopback it asks nobody for a certificate, and is plain. */
export function adminUrl(bind: string, advertiseHost = hostOf(bind)): string {
  const isLoopback = /^(localhost|127\..*|::1)$/.test(bareHost(hostOf(bind)))
  return isLoopback ? `http://${bind}` : `https://${advertiseHost}:${portOf(bind)}`
}

export const isHttpUrl = (text: string): boolean => /^https?:\/\//.test(text) && URL.canParse(text)

/** Why nobody can listen at `host:port`; null when one can. */
export async function whyTaken(address: string): Promise<string | null> {
  // A peer that dials in this moment must not keep the probe open.
  const server = createServer((socket) => socket.destroy())
  try {
    await once(server.listen(portOf(address), bareHost(hostOf(address))), 'listening')
  } catch (error) {
    return messageOf(error)
  }
  await once(server.close(), 'close')
  return null
}
