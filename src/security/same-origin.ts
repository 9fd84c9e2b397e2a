/** Keeps web pages of other sites from using a browser's certificate, or its access to loopback. */
import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import { ClustorError } from '../base/errors.js'

/** A browser sends the requesting page's origin with every cross-origin request that can change something. @throws ERR_FORBIDDEN */
export function assertOwnOrigin(
  { host = '', origin }: IncomingHttpHeaders,
  schemes: readonly ('http' | 'https')[],
): void {
  if (origin === undefined || schemes.some((scheme) => origin === `${scheme}://${host}`)) return
  throw foreign('Origin', origin)
}

/** With DNS rebinding, a page reaches loopback under its own host name. @throws ERR_FORBIDDEN */
export function assertLocalHost(headers: IncomingHttpHeaders): void {
  if (!hasLocalHost(headers)) throw foreign('Host', headers.host ?? '')
}

export function hasLocalHost({ host = '' }: IncomingHttpHeaders): boolean {
  const name = host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')
  return name === '' || name === 'localhost' || name.endsWith('.localhost') || isIP(name) !== 0
}

function foreign(header: string, value: string): ClustorError {
  const message = `the ${header} header names ${value}, which is not this node`
  return new ClustorError('ERR_FORBIDDEN', message, { fields: { header, value } })
}
