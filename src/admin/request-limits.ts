/** Keeps HTTP clients from exhausting the memory of a node, or delaying its heartbeats (docs/management.md, "Limits"). */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { ClustorError } from '../base/errors.js'
import type { ConnectionLimit } from '../transport/connection-limit.js'
import { TurnQueue } from '../transport/server/time-slice.js'
import { probePath } from './entrance.js'
import { httpErrorOf } from './http-error.js'
import type { AdminHandler } from './http.js'
import type { Route } from './route.js'

/** Requests that may wait behind another one on the same connection. Node.js itself parses any number. */
const pipelinedMax = 32
const routeRequestsDefault = 64

/** Starts the requests of a listener in time slices, and refuses those beyond its limit. */
export class RequestLimits {
  readonly #requestsMax: number
  readonly #connections: ConnectionLimit
  readonly #refusal: string
  /** Probes have a queue of their own and are never refused: a kubelet would restart a node that is only busy. */
  readonly #probes = new TurnQueue()
  readonly #others = new TurnQueue()
  readonly #pipelined = new WeakMap<Socket, number>()
  #count = 0

  constructor(requestsMax: number, connections: ConnectionLimit) {
    this.#connections = connections
    this.#requestsMax = requestsMax
    const message = `this node has ${requestsMax} HTTP requests in progress: retry later, or raise adminRequestsMax`
    this.#refusal = JSON.stringify(httpErrorOf(new ClustorError('ERR_BUSY', message)).body)
  }

  around(handle: RequestListener): RequestListener {
    return (request, response) => {
      this.#inOrder(request, response, () => {
        const queue = this.#admit(request, response)
        queue
          ?.turn()
          .then(() => {
            if (!request.socket.destroyed) handle(request, response)
          })
          .catch(() => response.destroy())
      })
    }
  }

  /** A pipelined request starts when the response before it was sent, so a client that does not read holds one response. */
  #inOrder({ socket }: IncomingMessage, response: ServerResponse, start: () => void): void {
    if (response.socket !== null) {
      start()
      return
    }
    if (this.#countPipelined(socket, 1) > pipelinedMax) socket.destroy()
    response.once('socket', () => {
      this.#countPipelined(socket, -1)
      // Node.js is still attaching the socket, and would finish a refusal twice.
      process.nextTick(start)
    })
  }

  #countPipelined(socket: Socket, change: number): number {
    const count = (this.#pipelined.get(socket) ?? 0) + change
    this.#pipelined.set(socket, count)
    return count
  }

  /** @returns where the request waits for its turn; null when it is over. */
  #admit({ url = '', socket }: IncomingMessage, response: ServerResponse): TurnQueue | null {
    if (socket.destroyed) return null
    if (probePath.test(url)) return this.#probes
    if (this.#count >= this.#requestsMax) {
      const headers = {
        'content-type': 'application/json',
        'retry-after': '1',
        connection: 'close',
      }
      response.writeHead(429, headers).end(this.#refusal)
      return null
    }
    this.#count += 1
    const unprotect = this.#connections.protect(socket)
    onceEnded(response, () => {
      this.#count -= 1
      unprotect()
    })
    return this.#others
  }
}

/** Bounds the concurrent requests to a route, for time slices do not cover what a handler does after it has waited. A request
 *  counts until its handler has returned and its response has ended. @throws ERR_BUSY */
export function limitRoute({
  path,
  role,
  handle,
  requestsMax = routeRequestsDefault,
}: Route): AdminHandler {
  // Anybody could use up the places of a route that needs no role.
  if (role === 'none') return handle
  const message = `${path} has ${requestsMax} requests in progress on this node: retry later, or ask another node`
  let count = 0
  return async (request, reply) => {
    if (count >= requestsMax) throw new ClustorError('ERR_BUSY', message)
    count += 1
    try {
      return await handle(request, reply)
    } finally {
      onceEnded(reply.raw, () => (count -= 1))
    }
  }
}

/** Runs when a response is written completely, whether or not its client reads it, or when the client is gone. */
function onceEnded(response: ServerResponse, run: () => void): void {
  const ended = (): void => {
    response.off('prefinish', ended).off('close', ended)
    run()
  }
  if (response.writableEnded || response.destroyed) run()
  else response.on('prefinish', ended).on('close', ended)
}
