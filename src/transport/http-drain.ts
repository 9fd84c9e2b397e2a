import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server, Socket } from 'node:net'

/** Well within the 10 s that Docker and the 30 s that Kubernetes give a process to stop. */
const drainMsDefault = 5000
/** Time to send the errors of requests whose work was cancelled after the drain. */
const closeMs = 500
const eventStream = 'text/event-stream'

/** Stops HTTP listeners without losing a response. Call `drain`, then close what the handlers use, and then call `close`. */
export class HttpDrain {
  readonly #servers = new Set<Server>()
  readonly #sockets = new Set<Socket>()
  readonly #running = new Set<ServerResponse>()
  readonly #idleListeners = new Set<() => void>()
  #isDraining = false

  /** Makes `close` end a server and its connections. Call it before the server accepts any. */
  watch(server: Server): void {
    this.#servers.add(server)
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
    })
  }

  /** Call it before handling a request.
   *  @returns false during the drain: answer with status 503 instead. `Retry-After` and `Connection: close` are already set. */
  admit(response: ServerResponse): boolean {
    if (this.#isDraining) {
      response.setHeader('retry-after', '1').setHeader('connection', 'close')
      return false
    }
    // A pipelined response that never gets its turn emits no `close`.
    if (response.socket === null) response.once('socket', () => this.#track(response))
    else if (!response.destroyed) this.#track(response)
    return true
  }

  /** Makes `admit` refuse new requests, and disconnects subscribers of server-sent events. Resolves when all other
   *  requests are answered, or after `timeoutMs` (default: 5 s). */
  async drain(timeoutMs = drainMsDefault): Promise<void> {
    this.#isDraining = true
    for (const response of this.#running) {
      if (isSubscription(response.req, response)) response.destroy()
      else if (!response.headersSent) response.setHeader('connection', 'close')
    }
    if (this.#running.size === 0) return
    await new Promise<void>((resolve) => {
      const finish = (): void => {
        clearTimeout(timer)
        this.#idleListeners.delete(finish)
        resolve()
      }
      const timer = setTimeout(finish, timeoutMs)
      this.#idleListeners.add(finish)
    })
  }

  /** Gives running requests another half second, then stops listening and closes every connection. */
  async close(): Promise<void> {
    await this.drain(closeMs)
    const closed = [...this.#servers].map(
      (server) => new Promise((resolve) => server.close(resolve)),
    )
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(closed)
  }

  #track(response: ServerResponse): void {
    this.#running.add(response)
    response.once('close', () => {
      this.#running.delete(response)
      if (this.#running.size === 0) for (const listener of this.#idleListeners) listener()
    })
  }
}

/** The events that answer a POST have an end, and are waited for. */
const isSubscription = ({ method, headers }: IncomingMessage, response: ServerResponse): boolean =>
  method === 'GET' &&
  String(response.getHeader('content-type') ?? headers.accept).includes(eventStream)
