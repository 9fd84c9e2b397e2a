/** The HTTP client of programs built on clustor. Unlike `fetch`, it presents client certificates and reaches Unix sockets. */
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import https from 'node:https'
import type { ConnectionOptions } from 'node:tls'

import { nodeHttp } from '../os/node-http.js'

/** One request. */
export interface HttpRequest {
  /** GET by default. */
  readonly method?: string
  /** Additional request headers; `content-length` is set from `body`. */
  readonly headers?: Readonly<Record<string, string>>
  /** A string is sent as UTF-8. Default: no body. */
  readonly body?: string | Buffer | undefined
  /** Connects to this Unix socket instead of the URL's host. */
  readonly socketPath?: string | undefined
  /** For https; replaces the client's own. */
  readonly tls?: ConnectionOptions | undefined
  /** Aborting it cancels the request, including the reading of the response body. */
  readonly signal?: AbortSignal | undefined
  /** How long the server may be silent. */
  readonly timeoutMs?: number | undefined
  /** How long the whole exchange may take, including the response body. */
  readonly deadlineMs?: number | undefined
  /** For a request that may take long: how long the server may be frozen. While the response is silent, the client requests `/livez`,
   *  and fails with ETIMEDOUT if that gets no response either. Default: no such check. */
  readonly frozenMs?: number | undefined
  /** Sends the request again if a reused connection is reset before any response, as when the server closes it as idle. The server
   *  may then receive the request twice. */
  readonly retryStale?: boolean
}

/** A response whose body must be read once, or destroyed. */
export interface HttpResponse {
  /** The HTTP status code; redirects are not followed, and error statuses do not throw. */
  readonly status: number
  /** The response headers, with lower-case names. */
  readonly headers: IncomingHttpHeaders
  /** The unread response stream; `text` and `json` consume it. */
  readonly body: IncomingMessage
  /** @param bytesMax stops reading once this many bytes have arrived. */
  text(bytesMax?: number): Promise<string>
  /** Reads the whole body and parses it. @throws SyntaxError if it is not JSON. */
  json(): Promise<unknown>
}

/** Idle connections close after this time, or sooner if the server announces a shorter one. */
const agentOptions = { keepAlive: true, timeout: 30_000 }

/** Sends requests over connections that stay open. Idle connections do not keep the process alive. */
export class HttpClient {
  readonly #plain = new (nodeHttp().Agent)(agentOptions)
  readonly #secure = new https.Agent(agentOptions)
  readonly #tls: () => ConnectionOptions | undefined
  /** The probes under way, by server. Requests that wait for the same server share one. */
  readonly #probes = new Map<string, Promise<boolean>>()

  /** @param tls certificates for https. A function is called for each request, so that a renewed certificate is used at once. */
  constructor(tls?: ConnectionOptions | (() => ConnectionOptions | undefined)) {
    this.#tls = typeof tls === 'function' ? tls : () => tls
  }

  /** Resolves when the response's headers have arrived, whatever its status.
   *  @throws the connection's error, with its `code`; ETIMEDOUT after a timeout or the deadline. */
  async request(url: string | URL, request: HttpRequest = {}): Promise<HttpResponse> {
    const target = new URL(url)
    const endMs = performance.now() + (request.deadlineMs ?? Infinity)
    for (;;) {
      const outgoing = this.#open(target, request)
      try {
        const isFrozen: Probe = (timeoutMs) => this.#isFrozen(target, { ...request, timeoutMs })
        return responseOf(await exchange(outgoing, request, endMs, isFrozen), target)
      } catch (error) {
        const isReset = (error as NodeJS.ErrnoException).code === 'ECONNRESET'
        if (request.retryStale !== true || !outgoing.reusedSocket || !isReset) throw error
      }
    }
  }

  /** Closes all connections, also those in use. */
  close(): void {
    this.#plain.destroy()
    this.#secure.destroy()
  }

  /** Any response shows a running server. So does a refused connection: one that is stopping still ends its requests. */
  #isFrozen(url: URL, { socketPath, tls, timeoutMs, signal }: HttpRequest): Promise<boolean> {
    const server = socketPath ?? url.origin
    const probe =
      this.#probes.get(server) ??
      this.request(new URL('/livez', url), { socketPath, tls, timeoutMs, signal })
        .then((response) => response.text(1))
        .then(
          () => false,
          (error: unknown) => (error as NodeJS.ErrnoException).code === 'ETIMEDOUT',
        )
        .finally(() => this.#probes.delete(server))
    this.#probes.set(server, probe)
    return probe
  }

  #open(url: URL, request: HttpRequest): ClientRequest {
    const { method = 'GET', headers = {}, body, socketPath, signal } = request
    const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }
    const options = { method, headers: { ...headers, ...length }, socketPath, signal }
    return url.protocol === 'https:'
      ? https.request(url, { ...(request.tls ?? this.#tls()), ...options, agent: this.#secure })
      : nodeHttp().request(url, { ...options, agent: this.#plain })
  }
}

type Probe = (timeoutMs: number) => Promise<boolean>

/** Probes the server whenever a request has received nothing for a quarter of `frozenMs`. */
function watchForFreeze(
  outgoing: ClientRequest,
  frozenMs: number,
  isFrozen: Probe,
  onFrozen: () => void,
): void {
  let lastBytes: number | undefined
  const timer = setInterval(() => {
    const bytes = outgoing.socket?.bytesRead ?? 0
    const isSilent = bytes === (lastBytes ?? bytes)
    lastBytes = bytes
    if (!isSilent) return
    isFrozen(frozenMs / 2).then((hasFailed) => {
      if (hasFailed && !outgoing.destroyed && (outgoing.socket?.bytesRead ?? 0) === bytes)
        onFrozen()
    }, onFrozen)
  }, frozenMs / 4).unref()
  outgoing.once('close', () => clearInterval(timer))
}

function exchange(
  outgoing: ClientRequest,
  { body, timeoutMs = 0, deadlineMs, frozenMs }: HttpRequest,
  endMs: number,
  isFrozen: Probe,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    let incoming: IncomingMessage | undefined
    const expire = (message: string): void => {
      // Destroying only the request would tell the reader of the body "aborted".
      const stream = incoming ?? outgoing
      stream.destroy(Object.assign(new Error(message), { code: 'ETIMEDOUT' }))
    }
    if (timeoutMs > 0) {
      // `outgoing.setTimeout` would start only when the connection is established.
      outgoing.once('socket', (socket) => socket.setTimeout(timeoutMs))
      outgoing.once('timeout', () => expire(`no answer within ${timeoutMs / 1000} s`))
    } else outgoing.setTimeout(0)
    if (deadlineMs !== undefined) {
      const message = `no complete response within ${deadlineMs} ms`
      const timer = setTimeout(expire, Math.max(0, endMs - performance.now()), message)
      outgoing.once('close', () => clearTimeout(timer))
    }
    if (frozenMs !== undefined)
      watchForFreeze(outgoing, frozenMs, isFrozen, () =>
        expire('the server answers neither this request nor /livez'),
      )
    outgoing.on('error', reject)
    outgoing.once('response', (response) => {
      incoming = response
      resolve(response)
    })
    outgoing.end(body)
  })
}

function responseOf(body: IncomingMessage, { origin }: URL): HttpResponse {
  const { statusCode: status = 0, headers } = body
  const json = async (): Promise<unknown> => {
    const text = await readText(body)
    try {
      return JSON.parse(text)
    } catch (cause) {
      throw new SyntaxError(`invalid JSON response from ${origin} (HTTP ${status})`, { cause })
    }
  }
  return { status, headers, body, text: (bytesMax) => readText(body, bytesMax), json }
}

async function readText(body: IncomingMessage, bytesMax = Infinity): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of body as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes >= bytesMax) break
  }
  return Buffer.concat(chunks).toString()
}
