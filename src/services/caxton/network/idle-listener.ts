import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { json } from 'node:stream/consumers'
import type { Socket } from 'node:net'
import { ClustorError } from 'clustor'
import type { Credentials } from 'clustor/security'
import { Gate, HttpDrain, SharedPort } from 'clustor/service'
import type { LegacyAccess } from 'clustor/service'
import { refusalStatuses } from '../api/access.js'
import { CaxtonError } from '../base/errors.js'

type Handler = (body: Record<string, unknown>) => unknown

interface IdleOptions {
  readonly credentials: Credentials | null
  readonly legacy?: LegacyAccess | undefined
  /** What the node does meanwhile, for who asks for anything else. */
  readonly state: string
  /** By method and path, such as `POST /v1/cluster/start`. */
  readonly routes: Readonly<Record<string, Handler>>
}

/** Answers on a node's API address while the node itself is on standby. */
export class IdleListener {
  readonly #server: Server
  readonly #state: string
  readonly #gate: Gate
  readonly #routes: Readonly<Record<string, Handler>>
  readonly #drain = new HttpDrain()

  #door: SharedPort | null = null

  private constructor(state: string, routes: Readonly<Record<string, Handler>>, gate: Gate) {
    this.#state = state
    this.#gate = gate
    this.#routes = routes
    this.#server = createServer((request, response) => {
      this.#answer(request, response).catch((error: unknown) => {
        const { code, message, status } = error as Partial<CaxtonError> & Error
        const refusal = error instanceof ClustorError ? refusalStatuses[error.code] : undefined
        send(response, refusal ?? status ?? 500, { code: code ?? 'ERR_INTERNAL', error: message })
      })
    })
    this.#drain.watch(this.#server)
  }

  static async open(
    listen: string,
    { credentials, legacy, state, routes }: IdleOptions,
  ): Promise<IdleListener> {
    const gate = new Gate({ credentials: credentials ?? undefined, localRole: 'admin', legacy })
    const listener = new IdleListener(state, routes, gate)
    if (credentials !== null) {
      const onHttp = (socket: Socket): void => {
        listener.#server.emit('connection', socket)
      }
      listener.#door = await new SharedPort({ credentials, onHttp }).listen(listen)
      return listener
    }
    const { hostname, port } = new URL(`http://${listen}`)
    listener.#server.listen(Number(port === '' ? '80' : port), hostname)
    await once(listener.#server, 'listening')
    return listener
  }

  async close(): Promise<void> {
    await this.#drain.close()
    await this.#door?.close()
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = ''] = (request.url ?? '').split('?')
    const handle = this.#routes[`${request.method} ${path}`]
    if (path === '/healthz' || path === '/livez') {
      send(response, 200, { status: 'ok' })
    } else if (!this.#drain.admit(response) || handle === undefined) {
      throw new CaxtonError('ERR_STANDBY', 503, `this node ${this.#state}`)
    } else {
      const call = { call: `${request.method} ${path}`, needed: 'admin', arguments: {} } as const
      this.#gate.authorize(this.#gate.identify(request), call)
      const body = request.method === 'POST' ? await json(request).catch(() => ({})) : {}
      send(response, 200, await handle(body as Record<string, unknown>))
    }
  }
}

function send(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' })
  response.end(JSON.stringify(body))
}
