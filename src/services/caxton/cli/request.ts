import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { json } from 'node:stream/consumers'
import { ConfigError } from '../config/config.js'
import type { ClientTls } from '../network/http-call.js'

/** An answer of the API. Its body is read once, by `json` or as a stream. */
export interface ApiAnswer {
  readonly status: number
  readonly ok: boolean
  readonly body: http.IncomingMessage
  json(): Promise<unknown>
}

/** Where the files are that show a caller from another machine who answers, and the node who calls. */
export interface IdentityFlags {
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
}

/** Calls over TLS with a certificate of the cluster's authority, which `fetch` cannot show. */
export class Requests {
  readonly #tls: ClientTls

  constructor(tls: ClientTls = {}) {
    this.#tls = tls
  }

  send(
    method: string,
    url: string,
    { headers, body }: { headers: Readonly<Record<string, string>>; body?: string },
  ): Promise<ApiAnswer> {
    const isSecure = url.startsWith('https:')
    const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }
    const options = { method, headers: { ...headers, ...length }, ...(isSecure ? this.#tls : {}) }
    return new Promise((resolve, reject) => {
      const request = (isSecure ? https : http).request(url, options, (response) => {
        const { statusCode: status = 0 } = response
        if (response.headers['caxton-stale'] !== undefined && method === 'GET')
          console.error('note: this node reaches no majority, so its answer may be stale')
        const ok = status >= 200 && status < 300
        resolve({ status, ok, body: response, json: () => json(response) })
      })
      request.once('error', reject)
      request.end(body)
    })
  }
}

const variables = {
  tlsCa: 'CAXTON_TLS_CA',
  tlsCert: 'CAXTON_TLS_CERT',
  tlsKey: 'CAXTON_TLS_KEY',
} as const

/** Reads what the flags name, or the variables. @throws ConfigError for a file that is not there. */
export function readIdentity(flags: IdentityFlags): ClientTls {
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
