import type net from 'node:net'

import { ClustorError } from '../../base/errors.js'
import type { OptionsOf } from '../../config/options.js'
import { resolveGroup } from '../../config/resolve.js'
import type { Credentials } from '../../security/credentials.js'
import type { Caller } from '../../security/identity.js'
import { admitOrRefuse } from '../admit.js'
import { restrictTo } from './restricted-service.js'
import type { ClientService } from '../wire/client-service.js'
import { ConnectionLimit } from '../connection-limit.js'
import { FramedSocket } from '../wire/framed-socket.js'
import { assertCluster, chosenVersion, encodeGreeting, readHello } from '../wire/handshake.js'
import { ServerConnection } from './server-connection.js'
import { closeServer, listeningAddress, listenOn, parsePlace } from '../sockets.js'
import { TimeSlice, TurnQueue } from './time-slice.js'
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
  readonly #service: ClientService
  readonly #options: OptionsOf<'transport'>
  readonly #timers: Timers
  readonly #onProblem: (error: ClustorError) => void
  /** Those that were welcomed. */
  readonly #sockets = new Map<FramedSocket, ServerConnection>()
  readonly #credentials: Credentials | undefined
  readonly #slice = new TimeSlice(() => this.#timers.now())
  readonly #subscriptions = { count: 0, turns: new TurnQueue() }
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
    this.#service = options.service
    this.#credentials = options.credentials
    this.#options = settings
    this.#timers = options.timers ?? systemTimers
    this.#onProblem = options.onProblem ?? (() => undefined)
    this.#server = server
    this.#limit = limit
  }

  /** Where it listens, `host:port`. */
  get address(): string {
    return listeningAddress(this.#server)
  }

  /** Clients at the moment. */
  get connectionCount(): number {
    return this.#sockets.size
  }

  get subscriptionCount(): number {
    return this.#subscriptions.count
  }

  /** Tells the clients and ends their connections; what they have under way gets no answer. */
  close(): Promise<void> {
    this.#closed ??= this.#closeAll()
    return this.#closed
  }

  #closeAll(): Promise<void> {
    const closed = closeServer(this.#server)
    const error = new ClustorError('ERR_CLOSED', 'the node is closing', { outcome: 'unknown' })
    for (const socket of this.#sockets.keys()) socket.refuse(error)
    this.#limit.dropUnprotected()
    return closed
  }

  #greet(raw: net.Socket): void {
    raw.setKeepAlive(true, keepAliveMs)
    const socket = new FramedSocket(raw, this.#timers, {
      onBody: (body) => {
        deadline.cancel()
        if (caller === null) return
        this.#welcome(socket, body, caller)
        this.#limit.protect(raw)
      },
      onClose: (error) => {
        deadline.cancel()
        this.#ended(socket, error)
      },
    })
    const deadline = this.#timers.after(this.#options.connectTimeoutMs, () =>
      socket.refuse(new ClustorError('ERR_TIMEOUT', 'the handshake timed out')),
    )
    const caller = admitOrRefuse(raw, socket, this.#credentials, this.#timers)
  }

  /** Ends the connection that has been idle longest; its client connects again when it has something to ask.
   *  @returns whether there was one. */
  #makeRoom(): boolean {
    let idlest: FramedSocket | null = null
    let sinceMs = Infinity
    for (const [socket, { idleSinceMs }] of this.#sockets) {
      if (idleSinceMs >= sinceMs) continue
      idlest = socket
      sinceMs = idleSinceMs
    }
    idlest?.refuse(
      new ClustorError(
        'ERR_CONNECTION_LOST',
        'idle connection closed: clientConnectionsMax is reached',
      ),
    )
    return idlest !== null
  }

  #welcome(socket: FramedSocket, body: Buffer, caller: Caller): void {
    const { cluster, node, proposalBytesMax } = this.#service
    const hello = readHello(body, 'client')
    assertCluster(cluster, hello.cluster)
    const protocol = chosenVersion(hello)
    const isProbe = hello.map['probe'] === true
    if (!isProbe && this.#sockets.size >= this.#options.clientConnectionsMax && !this.#makeRoom()) {
      throw tooMany(this.#options)
    }
    const clusterId = this.#service.clusterId?.() ?? null
    const welcome = {
      protocol,
      cluster,
      node,
      proposalBytesMax,
      ...(clusterId !== null && { clusterId }),
    }
    socket.writer.frame(encodeGreeting('welcome', welcome))
    if (isProbe) {
      socket.refuse(new ClustorError('ERR_CONNECTION_LOST', 'the probe is complete'))
      return
    }
    const onClose = (error: ClustorError): void => this.#ended(socket, error)
    const now = (): number => this.#timers.now()
    const knowsHistories = hello.map['histories'] === true
    const ends = {
      now,
      slice: this.#slice,
      subscriptions: this.#subscriptions,
      onClose,
      knowsHistories,
    }
    this.#sockets.set(
      socket,
      ServerConnection.serve(socket, restrictTo(caller, this.#service), this.#options, ends),
    )
  }

  #ended(socket: FramedSocket, error: ClustorError): void {
    this.#sockets.delete(socket)
    if (this.#closed !== null || error.code === 'ERR_CONNECTION_LOST') return
    const from = socket.remoteAddress
    const message = `client at ${from}: ${error.message}`
    this.#onProblem(new ClustorError(error.code, message, { cause: error, fields: { from } }))
  }
}

const tooMany = ({ clientConnectionsMax }: OptionsOf<'transport'>): ClustorError =>
  new ClustorError(
    'ERR_BUSY',
    `the node has ${clientConnectionsMax} busy client connections: retry, or raise clientConnectionsMax`,
  )
