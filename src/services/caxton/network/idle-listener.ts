import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { json } from 'node:stream/consumers'
import type { Socket } from 'node:net'
import type { Credentials } from '../security/credentials.js'
import { CaxtonError } from '../base/errors.js'
import { FrontDoor, callerOf, isOfThisMachine } from './front-door.js'

type Handler = (body: Record<string, unknown>) => unknown

interface IdleOptions {
  readonly credentials: Credentials | null
  /** What the node does meanwhile, for who asks for anything else. */
  readonly state: string
  /** By method and path, such as `POST /v1/cluster/start`. */
  readonly routes: Readonly<Record<string, Handler>>
}

/** Answers on a node's API address while the node itself is closed: it waits for others, or for being started again. */
export class IdleListener {
  readonly #server: Server
  readonly #state: string
  readonly #wantsCertificates: boolean
  readonly #routes: Readonly<Record<string, Handler>>

  #door: FrontDoor | null = null

  private constructor(
    state: string,
    routes: Readonly<Record<string, Handler>>,
    wantsCertificates: boolean,
  ) {
    this.#state = state
    this.#wantsCertificates = wantsCertificates
    this.#routes = routes
    this.#server = createServer((request, response) => {
      this.#answer(request, response).catch((error: unknown) => {
        const { code, message, status } = error as Partial<CaxtonError> & Error
        send(response, status ?? 500, { code: code ?? 'ERR_INTERNAL', error: message })
      })
    })
  }

  static async open(
    listen: string,
    { credentials, state, routes }: IdleOptions,
  ): Promise<IdleListener> {
    const listener = new IdleListener(state, routes, credentials !== null)
    if (credentials !== null) {
      const accept = (socket: Socket): void => {
        listener.#server.emit('connection', socket)
      }
      listener.#door = await FrontDoor.open(listen, credentials, accept)
      return listener
    }
    const { hostname, port } = new URL(`http://${listen}`)
    listener.#server.listen(Number(port === '' ? '80' : port), hostname)
    await once(listener.#server, 'listening')
    return listener
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections()
    if (this.#door !== null) {
      await this.#door.close()
      return
    }
    const closed = once(this.#server, 'close')
    this.#server.close()
    await closed
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = ''] = (request.url ?? '').split('?')
    const handle = this.#routes[`${request.method} ${path}`]
    if (path === '/healthz' || path === '/livez') {
      send(response, 200, { status: 'ok' })
    } else if (handle === undefined) {
      throw new CaxtonError('ERR_STANDBY', 503, `this node ${this.#state}`)
    } else if (
      this.#wantsCertificates &&
      !isOfThisMachine(request.socket) &&
      callerOf(request, []) === null
    ) {
      throw new CaxtonError('ERR_FORBIDDEN', 403, 'show a certificate of the cluster')
    } else {
      const body = request.method === 'POST' ? await json(request).catch(() => ({})) : {}
      send(response, 200, await handle(body as Record<string, unknown>))
    }
  }
}

function send(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' })
  response.end(JSON.stringify(body))
}
