import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import { keysOf, warnUnknown } from '../options/check.js'
import type { Credentials, ListenerTls } from '../security/credentials.js'
import { isTlsHandshake, peek } from '../transport/plain-connections.js'

/** How long a client may be silent before its first byte. Proxies and browsers connect ahead of time. */
const silentMsMax = 60_000

/** What a shared port does with its connections. */
export interface SharedPortOptions {
  /** Absent: the port speaks no TLS. */
  readonly credentials: Credentials | undefined
  /** Overrides the minimum TLS version (default 1.3) and the handling of unverified clients. */
  readonly tls?: ListenerTls
  /** Takes an HTTP connection, plain or after the TLS handshake. */
  readonly onHttp: (socket: net.Socket) => void
  /** Takes a paused PostgreSQL connection. `startTls` answers its SSLRequest; it is null when TLS is unavailable or in use. */
  readonly onPostgres?: (socket: net.Socket, startTls: (() => void) | null) => void
}

const portKeys = keysOf<SharedPortOptions>({ credentials: 0, tls: 0, onHttp: 0, onPostgres: 0 })

/** One port for plain HTTP, HTTPS and optionally PostgreSQL, told apart by their first bytes. It serves the newest certificate. */
export class SharedPort {
  /** The underlying TCP server; `server.address()` gives the bound port after `listen`. */
  readonly server: net.Server
  readonly #options: SharedPortOptions
  /** It never listens, but only a TLS server verifies client certificates. */
  readonly #secure: tls.Server | null = null
  readonly #sockets = new Set<net.Socket>()

  /** Creates the server, which accepts no connections until `listen` is called. */
  constructor(options: SharedPortOptions) {
    warnUnknown('SharedPort', options, portKeys)
    this.#options = options
    const { credentials } = options
    if (credentials !== undefined) {
      this.#secure = tls.createServer(credentials.listenOptions(options.tls), (socket) => {
        this.#dispatch(socket, null)
      })
      this.#secure.on('tlsClientError', (_error, socket) => socket.destroy())
      credentials.serve(this.#secure, options.tls)
    }
    this.server = net.createServer({ noDelay: true, keepAlive: true }, (socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      this.#dispatch(socket, this.#secure)
    })
  }

  /** Listens on `host:port`. @throws the system's error, such as EADDRINUSE. */
  async listen(address: string): Promise<this> {
    const colon = address.lastIndexOf(':')
    const host = address.slice(0, colon).replace(/^\[|\]$/g, '')
    await once(this.server.listen(Number(address.slice(colon + 1)), host), 'listening')
    return this
  }

  /** Stops listening, and closes every connection. */
  async close(): Promise<void> {
    this.#secure?.close()
    const closed = new Promise((resolve) => this.server.close(resolve))
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  #dispatch(socket: net.Socket, secure: tls.Server | null): void {
    const { onHttp, onPostgres } = this.#options
    const startTls = secure && (() => secure.emit('connection', socket.setTimeout(0)))
    peek(socket, silentMsMax, (head) => {
      if (startTls !== null && isTlsHandshake(head)) {
        startTls()
      } else if (onPostgres !== undefined && head[0] === 0) {
        // PostgreSQL's first message begins with its length, whose first byte is 0. The handler clears the timeout after login.
        socket.setTimeout(silentMsMax, () => socket.destroy())
        onPostgres(socket, startTls)
      } else {
        onHttp(socket)
        socket.resume()
      }
    })
  }
}
