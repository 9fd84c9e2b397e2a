import type { ConnectionOptions } from 'node:tls'
import { emitResponseWarnings, HttpClient, readLines } from 'clustor/service'
import type { HttpResponse } from 'clustor/service'
import type { Command } from 'commander'
import { reasonOf } from '../network/peers.js'
import type { IdentityFlags } from './identity.js'
import { readIdentity } from './identity.js'

/** What the API said when it refused, or that nobody answered. */
export class ApiError extends Error {
  readonly code: string
  readonly status: number
  readonly help: string | null

  constructor(code: string, status: number, message: string, help: string | null = null) {
    super(message)
    this.code = code
    this.status = status
    this.help = help
  }
}

/** The nodes of `caxton dev`; the first is also where a node of its own machine answers. */
const usualServers = [8080, 8081, 8082].map((port) => `http://127.0.0.1:${port}`)

const frozenMs = 30_000

/** Calls the API of the first node that answers. */
export class ApiClient {
  #servers: readonly string[]
  #lastServer: string | undefined
  readonly #headers: Readonly<Record<string, string>>
  readonly #http: HttpClient

  constructor(servers: readonly string[], key: string | undefined, tls: ConnectionOptions = {}) {
    this.#http = new HttpClient(tls)
    this.#servers = servers
    this.#headers = key === undefined ? {} : { authorization: `Bearer ${key}` }
  }

  static of(command: Command): ApiClient {
    const { server, ...identity } = command.optsWithGlobals<{ server?: string } & IdentityFlags>()
    const given = server ?? process.env.CAXTON_SERVER
    const servers = given === undefined ? usualServers : given.split(',').map(withScheme)
    return new ApiClient(servers, process.env.CAXTON_API_KEY, readIdentity(identity))
  }

  /** Sends all further requests to the node that answered last. */
  keepToLastServer(): void {
    if (this.#lastServer !== undefined) this.#servers = [this.#lastServer]
  }

  get<Result>(path: string): Promise<Result> {
    return this.#call('GET', path)
  }

  post<Result>(path: string, body: unknown = {}): Promise<Result> {
    return this.#call('POST', path, body)
  }

  delete<Result>(path: string): Promise<Result> {
    return this.#call('DELETE', path)
  }

  /** The lines of an endless answer, as they come. */
  async *lines(path: string, body?: unknown): AsyncGenerator<string> {
    const response = await this.#fetch(body === undefined ? 'GET' : 'POST', path, body)
    if (response.status >= 300) throw refusalOf(response.status, (await response.json()) as Refusal)
    yield* readLines(response.body, { dropsUnfinished: true })
  }

  async #call<Result>(method: string, path: string, body?: unknown): Promise<Result> {
    const response = await this.#fetch(method, path, body)
    const answer = (await response.json()) as Result & Refusal
    if (response.status < 300) return answer
    throw refusalOf(response.status, answer)
  }

  async #fetch(method: string, path: string, body?: unknown): Promise<HttpResponse> {
    const reasons: string[] = []
    let undecidedServer: string | null = null
    for (const server of this.#servers) {
      let isChangeSent = false
      try {
        // A frozen node would still carry out a change when it wakes, so it must not get one that another node can take.
        if (method !== 'GET' && this.#servers.length > 1 && server !== this.#lastServer)
          await (await this.#http.request(`${server}/livez`, { timeoutMs: frozenMs / 2 })).text()
        isChangeSent = method !== 'GET'
        const response = await this.#http.request(`${server}${path}`, {
          method,
          frozenMs,
          headers: {
            ...this.#headers,
            ...(body === undefined ? {} : { 'content-type': 'application/json' }),
          },
          ...(body === undefined ? {} : { body: JSON.stringify(body) }),
        })
        if (response.headers['caxton-stale'] !== undefined && method === 'GET')
          console.error('note: this node reaches no majority, so its answer may be stale')
        emitResponseWarnings(response.headers)
        this.#lastServer = server
        return response
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException
        // Behind a proxy, the node may still be running after a broken connection.
        const isBroken = code === 'ECONNRESET' || code === 'EPIPE'
        if (isChangeSent && isBroken && isDestructive(method, path)) throw outcomeUnknown(server)
        if (isChangeSent && isBroken) undecidedServer = server
        if (code === 'ETIMEDOUT') {
          if (isChangeSent) throw outcomeUnknown(server)
          this.#servers = [...this.#servers.filter((each) => each !== server), server]
        }
        reasons.push(`${server}: ${reasonOf(error)}`)
      }
    }
    if (undecidedServer !== null) throw outcomeUnknown(undecidedServer)
    throw new ApiError(
      'ERR_UNREACHABLE',
      0,
      `no node answers (${reasons.join('; ')})`,
      'start one with `caxton dev` or `caxton server start`, or name one with --server',
    )
  }
}

/** A late copy of such a request would destroy what was created after the command had returned. */
const isDestructive = (method: string, path: string): boolean =>
  method === 'DELETE' || /\/(discard|cancel|remove|rebuild|resolve|rollback)$/.test(path)

const outcomeUnknown = (server: string): ApiError =>
  new ApiError(
    'ERR_UNREACHABLE',
    0,
    `${server} has stopped answering, and may still carry out the request`,
    'a repetition may take effect twice: first restart that node, and check the effect once it has rejoined the cluster',
  )

interface Refusal {
  readonly code?: string
  readonly error?: string | { readonly code: string; readonly message: string }
  readonly help?: string | null
}

/** The engine's own refusals have the error as an object. */
function refusalOf(status: number, { code, error, help = null }: Refusal): ApiError {
  if (typeof error === 'object') return new ApiError(error.code, status, error.message, help)
  return new ApiError(code ?? 'ERR_API', status, error ?? `the API answered ${status}`, help)
}

const withScheme = (server: string): string =>
  /^https?:\/\//.test(server) ? server.replace(/\/$/, '') : `http://${server}`

/** The flags that `addCommonOptions` gives every command. They concern the client, not the request. */
const commonFlags = ['server', 'tlsCa', 'tlsCert', 'tlsKey', 'json']

/** A command's own flags, as the body of its request. */
export const bodyOf = (flags: object): object =>
  Object.fromEntries(Object.entries(flags).filter(([name]) => !commonFlags.includes(name)))
