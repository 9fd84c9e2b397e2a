import type { PeerCertificate } from 'node:tls'
import type { HttpClient, HttpRequest, HttpResponse } from 'clustor/service'

/** Certificates for TLS, PEM: `cert` and `key` say who calls, `ca` whom to trust. */
export interface TlsOptions {
  readonly cert?: string | Buffer
  readonly key?: string | Buffer
  readonly ca?: string | Buffer
  /** Decides whether a server that `ca` vouches for is the right one; by default its host name does. */
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

/** Requests a path from an endpoint, which is a URL or `unix:/PATH/admin.sock`. */
export function requestFrom(
  http: HttpClient,
  endpoint: string,
  path: string,
  request: HttpRequest,
): Promise<HttpResponse> {
  if (!endpoint.startsWith('unix:')) return http.request(endpoint + path, request)
  const socketPath = endpoint.slice('unix:'.length)
  return http.request(`http://localhost${path}`, { ...request, socketPath })
}
