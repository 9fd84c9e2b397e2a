import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { Agent as HttpAgent, request as requestHttp } from 'node:http'
import { Agent as HttpsAgent, request as requestHttps } from 'node:https'
import { text } from 'node:stream/consumers'
import type { PeerCertificate } from 'node:tls'

/** Certificates for TLS, PEM: `cert` and `key` say who calls, `ca` whom to trust. */
export interface TlsOptions {
  readonly cert?: string | Buffer
  readonly key?: string | Buffer
  readonly ca?: string | Buffer
  /** Decides whether a server that `ca` vouches for is the right one; by default its host name does. */
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined
}

export interface Call {
  readonly method: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Buffer
  readonly signal?: AbortSignal | undefined
  /** Silence after which the call fails; none when absent. */
  readonly timeoutMs?: number | undefined
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** To be read, or destroyed. */
  readonly body: IncomingMessage
  text(): Promise<string>
}

/** Calls over connections that stay open between calls. An address may be `unix:/PATH/admin.sock`, too. */
export class Transport {
  readonly #http = new HttpAgent({ keepAlive: true })
  readonly #https: HttpsAgent

  constructor(tls: TlsOptions = {}) {
    this.#https = new HttpsAgent({ keepAlive: true, ...tls })
  }

  /** @throws what the connection says, with `code`; ETIMEDOUT after the timeout. */
  call(url: string, { method, headers = {}, body, signal, timeoutMs }: Call): Promise<Answer> {
    const isSecure = url.startsWith('https:')
    const [, socketPath, path] = /^unix:(.*?)(\/(?:v1|metrics|status)\b.*)$/.exec(url) ?? []
    const options = {
      method,
      agent: isSecure ? this.#https : this.#http,
      headers:
        body === undefined ? headers : { ...headers, 'content-length': Buffer.byteLength(body) },
      ...(signal === undefined ? {} : { signal }),
      ...(socketPath === undefined ? {} : { socketPath, path }),
    }
    return new Promise((resolve, reject) => {
      const request = (isSecure ? requestHttps : requestHttp)(
        socketPath === undefined ? url : 'http://localhost',
        options,
        (response) => {
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            body: response,
            text: () => text(response),
          })
        },
      )
      request.once('error', reject)
      if (timeoutMs !== undefined) {
        request.setTimeout(timeoutMs, () => {
          const message = `no answer within ${timeoutMs / 1000} s`
          request.destroy(Object.assign(new Error(message), { code: 'ETIMEDOUT' }))
        })
      }
      request.end(body)
    })
  }

  close(): void {
    this.#http.destroy()
    this.#https.destroy()
  }
}
