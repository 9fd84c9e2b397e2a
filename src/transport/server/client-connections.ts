import { ClustorError } from '../../base/errors.js'
import type { Timers } from '../../base/timers.js'
import type { OptionsOf } from '../../config/options.js'
import type { Caller } from '../../security/identity.js'
import type { ClientService } from '../wire/client-service.js'
import type { FramedSocket } from '../wire/framed-socket.js'
import { assertCluster, chosenVersion, encodeGreeting, readHello } from '../wire/handshake.js'
import { restrictTo } from './restricted-service.js'
import { ServerConnection } from './server-connection.js'
import { TimeSlice, TurnQueue } from './time-slice.js'

interface ConnectionsOptions {
  readonly service: ClientService
  readonly options: OptionsOf<'transport'>
  readonly timers: Timers
  /** Hears of refused clients and broken connections; not of those that clients end. */
  readonly onProblem: (error: ClustorError) => void
}

/** The connections that speak the client protocol and share one set of limits, from their hello on. */
export class ClientConnections {
  readonly #service: ClientService
  readonly #options: OptionsOf<'transport'>
  readonly #timers: Timers
  readonly #onProblem: (error: ClustorError) => void
  /** Those that were welcomed. */
  readonly #sockets = new Map<FramedSocket, ServerConnection>()
  readonly #slice = new TimeSlice(() => this.#timers.now())
  readonly #subscriptions = { count: 0, turns: new TurnQueue() }
  #isClosed = false

  constructor({ service, options, timers, onProblem }: ConnectionsOptions) {
    this.#service = service
    this.#options = options
    this.#timers = timers
    this.#onProblem = onProblem
  }

  get connectionCount(): number {
    return this.#sockets.size
  }

  get subscriptionCount(): number {
    return this.#subscriptions.count
  }

  /** Answers the hello of an admitted caller, and serves it from then on.
   *  @param sessionName see `restrictTo`. @throws why it is refused. */
  welcome(socket: FramedSocket, body: Buffer, caller: Caller, sessionName?: string): void {
    if (this.#isClosed) throw nodeClosing()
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
    const onClose = (error: ClustorError): void => this.ended(socket, error)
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
      ServerConnection.serve(
        socket,
        restrictTo(caller, this.#service, sessionName),
        this.#options,
        ends,
      ),
    )
  }

  /** To be told of a connection that has ended before its welcome. */
  ended(socket: FramedSocket, error: ClustorError): void {
    this.#sockets.delete(socket)
    if (this.#isClosed || error.code === 'ERR_CONNECTION_LOST') return
    const from = socket.remoteAddress
    const message = `client at ${from}: ${error.message}`
    this.#onProblem(new ClustorError(error.code, message, { cause: error, fields: { from } }))
  }

  /** Tells the clients and ends their connections; what they have under way gets no answer. */
  close(): void {
    this.#isClosed = true
    for (const socket of this.#sockets.keys()) socket.refuse(nodeClosing())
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
}

const nodeClosing = (): ClustorError =>
  new ClustorError('ERR_CLOSED', 'the node is closing', { outcome: 'unknown' })

const tooMany = ({ clientConnectionsMax }: OptionsOf<'transport'>): ClustorError =>
  new ClustorError(
    'ERR_BUSY',
    `the node has ${clientConnectionsMax} busy client connections: retry, or raise clientConnectionsMax`,
  )
