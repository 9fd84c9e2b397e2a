import http from 'node:http'
import https from 'node:https'
import { json } from 'node:stream/consumers'

export interface CallAnswer {
  readonly status: number
  readonly body: unknown
}

export interface CallOptions {
  readonly headers?: Readonly<Record<string, string>>
  readonly timeoutMs: number
}

/** Certificates for calls to nodes that want them. */
export type ClientTls = Pick<https.AgentOptions, 'ca' | 'cert' | 'key'>

/** Posts JSON over connections that stay open. `fetch` takes no client certificates. */
export class HttpCaller {
  readonly #plain = new http.Agent({ keepAlive: true })
  readonly #secure: https.Agent

  constructor(tls: ClientTls = {}) {
    this.#secure = new https.Agent({ keepAlive: true, ...tls })
  }

  post(url: string, body: unknown, options: CallOptions): Promise<CallAnswer> {
    return this.#call('POST', url, JSON.stringify(body), options)
  }

  get(url: string, options: CallOptions): Promise<CallAnswer> {
    return this.#call('GET', url, '', options)
  }

  close(): void {
    this.#plain.destroy()
    this.#secure.destroy()
  }

  async #call(
    method: string,
    url: string,
    text: string,
    { headers = {}, timeoutMs }: CallOptions,
  ): Promise<CallAnswer> {
    const isSecure = url.startsWith('https:')
    const options = {
      method,
      agent: isSecure ? this.#secure : this.#plain,
      headers: {
        ...headers,
        'content-type': 'application/json',
        'content-length': Buffer.byteLength(text),
      },
      signal: AbortSignal.timeout(timeoutMs),
    }
    const response = await exchange(() => (isSecure ? https : http).request(url, options), text)
    return { status: response.statusCode ?? 0, body: await json(response) }
  }
}

/** A server may close an idle connection just as it is used again; the request then takes another one. */
function exchange(open: () => http.ClientRequest, text: string): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request = open()
    let isAnswered = false
    request.once('response', (response) => {
      isAnswered = true
      resolve(response)
    })
    request.on('error', (error: NodeJS.ErrnoException) => {
      const isStale = !isAnswered && request.reusedSocket && error.code === 'ECONNRESET'
      if (isStale) resolve(exchange(open, text))
      else reject(error)
    })
    request.end(text)
  })
}
