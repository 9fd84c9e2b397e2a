import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { diskTmpdir } from 'clustor/service'
import { apiRoutes } from '../../api/routes.js'
import { openHost } from '../../bench/host.js'
import { addReports } from '../../control/reports.js'
import type { Host } from '../../host/host.js'
import type { Format } from '../../state/commands.js'
import { until } from './commands.js'

export type Reply = Readonly<Record<string, unknown>> & { readonly http: number }

export interface Seen {
  readonly path: string
  readonly body: string
  readonly key: string
}

type Answer =
  string | number | { readonly status: number; readonly headers: Record<string, string> }

/** Answers a request of an agent with a text, or with a status alone. */
type Respond = (request: Seen, earlier: readonly Seen[]) => Answer | Promise<Answer>

/** A cluster of one in this process with its HTTP API, and a server that its agents may call. */
export class OneNode {
  host!: Host
  #folder = ''
  readonly #agents = new Map<string, { readonly seen: Seen[]; readonly respond: Respond }>()
  readonly #server = createServer((request, response) => {
    const [, agent = '', ...rest] = (request.url ?? '').split('/')
    const { seen, respond } = this.#agents.get(agent) as { seen: Seen[]; respond: Respond }
    text(request)
      .then(async (body) => {
        const one = {
          path: `/${rest.join('/')}`,
          body,
          key: String(request.headers['idempotency-key']),
        }
        seen.push(one)
        const answer = await respond(one, seen.slice(0, -1))
        if (typeof answer === 'number') response.statusCode = answer
        if (typeof answer === 'object') response.writeHead(answer.status, answer.headers).end()
        else response.end(String(answer))
      })
      .catch(() => response.destroy())
  })

  /** @param limit see `limitFormat`. */
  async open(limit?: { readonly format: Format }): Promise<void> {
    this.#folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-one-node-'))
    // After a stall, the server would close an idle connection just as an agent uses it again.
    this.#server.keepAliveTimeout = 0
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    this.host = await openHost(this.#folder, (host) => {
      this.host = host
      if (limit !== undefined) this.limitFormat(limit.format)
      return [apiRoutes(host)]
    })
    addReports(this.host)
  }

  /** Acts as a cluster whose newer gates are closed; without a format, as one that has none open. */
  limitFormat(format: Format): void {
    Object.defineProperty(this.host, 'format', { value: format, configurable: true })
  }

  openGates(): void {
    Reflect.deleteProperty(this.host, 'format')
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections()
    this.#server.close()
    await this.host.close()
    await rm(this.#folder, { recursive: true, force: true })
  }

  async http(
    route: string,
    body?: object,
    method = body === undefined ? 'GET' : 'POST',
  ): Promise<Reply> {
    const json = body && {
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await fetch(`http://${this.host.listening}${route}`, { method, ...json })
    return { ...((await response.json()) as object), http: response.status }
  }

  /** Deploys the body of a handler, which has `message`, `content`, `ctx`, `loaded`, `url(path)` and `post(path, body, headers)`.
   *  @returns the requests that it makes, as they arrive. */
  async deploy(
    name: string,
    body: string,
    respond: Respond = () => 'ok',
    more: object = {},
  ): Promise<Seen[]> {
    const origin = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
    const code = btoa(`const loaded = [Date.now(), Math.random()]
    export default async (message, ctx) => {
      const { content } = message
      const url = (path) => '${origin}/${name}' + path
      const post = (path, body = '', headers = {}) => ctx.fetch(url(path), { method: 'POST', body, headers });
      ${body}
    }`)
    const seen = this.#agents.get(name)?.seen ?? []
    this.#agents.set(name, { seen, respond })
    const { http, error } = await this.http('/v1/agents', {
      agents: [{ name, code, hosts: [origin], ...more }],
    })
    if (http !== 201) throw new Error(String(error))
    return seen
  }

  invocation(id: string): Promise<Reply> {
    return this.http(`/v1/invocations/${encodeURIComponent(id)}`)
  }

  untilStatus(id: string, status: string): Promise<void> {
    return until(async () => (await this.invocation(id)).status === status)
  }

  async statusAtEnd(id: string): Promise<unknown> {
    return (await this.http('/v1/invocations/result', { id, timeout_ms: 240_000 })).status
  }

  /** Sends a message. @param id of the invocation that it starts. */
  send(id: string, content: unknown = null): Promise<Reply> {
    const [receiver, message_id] = id.split('@')
    return this.http('/v1/messages', { receiver, message_id, content })
  }

  /** @returns the content of the reply. */
  async ask(receiver: string, content: unknown = null, more: object = {}): Promise<unknown> {
    const reply = await this.http('/v1/ask', { receiver, content, timeout_ms: 240_000, ...more })
    if (reply.http !== 200) throw new Error(String(reply.error))
    return reply.content
  }
}

/** Holds requests until the test opens it. */
export function newGate(): { readonly opened: Promise<string>; readonly open: () => void } {
  let open = (): void => undefined
  const opened = new Promise<string>((resolve) => (open = () => resolve('ok')))
  return { opened, open }
}
