import type net from 'node:net'

import { ClustorError } from '../../base/errors.js'
import type { OptionsOf } from '../../config/options.js'
import { resolveGroup } from '../../config/resolve.js'
import type { Credentials } from '../../security/credentials.js'
import { admitOrRefuse } from '../admit.js'
import type { ClientService } from '../wire/client-service.js'
import { ConnectionLimit } from '../connection-limit.js'
import { FramedSocket } from '../wire/framed-socket.js'
import { ClientConnections } from './client-connections.js'
import { closeServer, listeningAddress, listenOn, parsePlace } from '../sockets.js'
import { systemTimers } from '../../os/timers.js'
import type { Timers } from '../../base/timers.js'

/** How to serve clients. */
export interface ClientServerOptions {
  /** `host:port` to listen on; port 0 lets the system choose. `unix:PATH` for a socket in the file system. */
  readonly listen: string
  readonly service: ClientService
  /** Absent: the defaults of the options table. */
  readonly options?: Partial<OptionsOf<'transport'>>
  /** Absent: plain TCP. */
  readonly credentials?: Credentials | undefined
  /** Hears of refused clients and broken connections; not of those that clients end. */
  readonly onProblem?: (error: ClustorError) => void
  readonly timers?: Timers
}

/** Room for handshakes while clientConnectionsMax are in use. */
const spareConnections = 64
const keepAliveMs = 30_000

/** Serves the client protocol on a port of its own: docs/reference/client-protocol.md. */
export class ClientServer {
  readonly #options: OptionsOf<'transport'>
  readonly #timers: Timers
  readonly #connections: ClientConnections
  readonly #credentials: Credentials | undefined
  readonly #server: net.Server
  readonly #limit: ConnectionLimit
  #closed: Promise<void> | null = null

  /** Listens.
   *  @param bound a server without TLS that already listens at the address, and is taken over.
   *  @throws ERR_IO when the address cannot be had; ERR_INVALID_ARGUMENT for an option or address that is not valid. */
  static async listen(options: ClientServerOptions, bound?: net.Server): Promise<ClientServer> {
    const settings = resolveGroup(
      ['transport'],
      [{ source: 'client server options', values: options.options ?? {} }],
    )
    const limit = new ConnectionLimit(settings.clientConnectionsMax + spareConnections)
    const listenOptions = { limit, credentials: options.credentials }
    const greet = (socket: net.Socket): void => server.#greet(socket)
    if (bound !== undefined)
      limit.watch(bound.removeAllListeners('connection').on('connection', greet))
    const listener = bound ?? (await listenOn(parsePlace(options.listen), listenOptions, greet))
    const server = new ClientServer(options, settings, listener, limit)
    return server
  }

  private constructor(
    options: ClientServerOptions,
    settings: OptionsOf<'transport'>,
    server: net.Server,
    limit: ConnectionLimit,
  ) {
    this.#credentials = options.credentials
    this.#options = settings
    this.#timers = options.timers ?? systemTimers
    this.#connections = new ClientConnections({
      service: options.service,
      options: settings,
      timers: this.#timers,
      onProblem: options.onProblem ?? (() => undefined),
    })
    this.#server = server
    this.#limit = limit
  }

  /** Where it listens, `host:port`. */
  get address(): string {
    return listeningAddress(this.#server)
  }

  /** Clients at the moment. */
  get connectionCount(): number {
    return this.#connections.connectionCount
  }

  get subscriptionCount(): number {
    return this.#connections.subscriptionCount
  }

  /** Tells the clients and ends their connections; what they have under way gets no answer. */
  close(): Promise<void> {
    this.#closed ??= this.#closeAll()
    return this.#closed
  }

  #closeAll(): Promise<void> {
    const closed = closeServer(this.#server)
    this.#connections.close()
    this.#limit.dropUnprotected()
    return closed
  }

  #greet(raw: net.Socket): void {
    raw.setKeepAlive(true, keepAliveMs)
    const socket = new FramedSocket(raw, this.#timers, {
      onBody: (body) => {
        deadline.cancel()
        if (caller === null) return
        this.#connections.welcome(socket, body, caller)
        this.#limit.protect(raw)
      },
      onClose: (error) => {
        deadline.cancel()
        this.#connections.ended(socket, error)
      },
    })
    const deadline = this.#timers.after(this.#options.connectTimeoutMs, () =>
      socket.refuse(new ClustorError('ERR_TIMEOUT', 'the handshake timed out')),
    )
    const caller = admitOrRefuse(raw, socket, this.#credentials, this.#timers)
  }
}
