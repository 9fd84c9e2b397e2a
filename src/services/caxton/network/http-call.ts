import type { ConnectionOptions } from 'node:tls'
import type { Credentials } from 'clustor/security'
import { HttpClient } from 'clustor/service'

export interface CallAnswer {
  readonly status: number
  readonly body: unknown
}

export interface CallOptions {
  readonly headers?: Readonly<Record<string, string>>
  readonly timeoutMs: number
}

/** Exchanges JSON with the API of a node. */
export class HttpCaller {
  readonly #client: HttpClient

  /** @param identity a node's certificates, or a client's TLS options. */
  constructor(identity: Credentials | ConnectionOptions | null = null) {
    this.#client = new HttpClient(() =>
      identity !== null && 'dialOptions' in identity ? identity.dialOptions() : (identity ?? {}),
    )
  }

  post(url: string, body: unknown, options: CallOptions): Promise<CallAnswer> {
    return this.#call('POST', url, JSON.stringify(body), options)
  }

  get(url: string, options: CallOptions): Promise<CallAnswer> {
    return this.#call('GET', url, '', options)
  }

  close(): void {
    this.#client.close()
  }

  async #call(
    method: string,
    url: string,
    body: string,
    { headers = {}, timeoutMs }: CallOptions,
  ): Promise<CallAnswer> {
    const response = await this.#client.request(url, {
      method,
      headers: { ...headers, 'content-type': 'application/json' },
      body,
      deadlineMs: timeoutMs,
      retryStale: true,
    })
    return { status: response.status, body: await response.json() }
  }
}
