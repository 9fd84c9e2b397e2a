import type net from 'node:net'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import type { OptionsOf } from '../../config/options.js'
import { resolveGroup } from '../../config/resolve.js'
import type { Admitted } from '../../security/admission.js'
import type { Credentials } from '../../security/credentials.js'
import { admitOrRefuse, assertNode, assertSameNode, isNode } from '../admit.js'
import { ConnectionLimit } from '../connection-limit.js'
import { Datagrams } from './datagrams.js'
import { FramedSocket, silentChecksMax } from '../wire/framed-socket.js'
import { GracePeriod } from './grace-period.js'
import {
  acceptPeer,
  assertCluster,
  isFromForwarder,
  purposeOf,
  readHello,
} from '../wire/handshake.js'
import type { PeerConfig, PeerIdentity } from '../wire/handshake.js'
import { readText } from '../wire/control-codec.js'
import type { ControlMap } from '../wire/control-codec.js'
import type { DecodeFrames } from '../wire/message-codec.js'
import { Peer } from './peer.js'
import { answerCall, callPeer } from './peer-call.js'
import type { CallHandler, CallLimits } from './peer-call.js'
import type { PeerContext } from './peer.js'
import type { PieceSource, PullHandler } from './pull-frames.js'
import { servePulls } from './serve-pulls.js'
import type { AttachedPartition } from './peer-connection.js'
import { closeServer, listeningAddress, listenOn, parseAddress } from '../sockets.js'
import { systemTimers } from '../../os/timers.js'
import type { Timer, Timers } from '../../base/timers.js'
import type { PeerMessage } from '../wire/message-codec.js'
import type {
  NodePulse,
  PartitionKey,
  PartitionLink,
  PeerAdmission,
  PeerStatus,
  PeerTransport,
} from './transport.js'

/** How to reach the other nodes. */
export interface PeerTransportOptions extends PeerIdentity {
  /** 0 while the node belongs to no cluster: `identify` follows, and peers after that. */
  readonly replica: ReplicaId
  /** `host:port` to listen on; port 0 lets the system choose. */
  readonly listen: string
  /** The other nodes. */
  readonly peers: readonly PeerConfig[]
  /** Checks the frames of an append: `ReplicaLog.decode`, its range. */
  readonly decodeFrames: DecodeFrames
  /** Spreads the pauses between attempts to connect. */
  readonly random: Random
  /** Absent: the defaults of the options table. */
  readonly options?: Partial<OptionsOf<'transport'>>
  /** Absent: plain TCP. */
  readonly credentials?: Credentials | undefined
  /** Hears of refusals and lost connections, in both directions, once until the kind changes. */
  readonly onProblem?: (error: ClustorError) => void
  /** Answers the calls of other nodes (`call`); absent: they are refused. */
  readonly onCall?: CallHandler
  /** Finds what other nodes pull (`pull`); absent: they are refused. */
  readonly onPull?: PullHandler
  /** Takes over the connection of a node that forwards its own requests; absent: it is refused. */
  readonly onForwarder?: (socket: FramedSocket, hello: Buffer, caller: Admitted) => void
  /** Hears that a peer opens a channel to a partition that is not attached.
   *  @returns a promise, which must not reject, if it is being opened for that; the channel waits meanwhile. */
  readonly onWanted?: (partition: string) => Promise<void> | undefined
  /** Further keys of this node's hello. */
  readonly introduce?: () => ControlMap
  /** Sees the hello of every authenticated node with this cluster's name, known or not. @throws to refuse it. */
  readonly onHello?: (hello: ControlMap) => void
  readonly timers?: Timers
}

/** Those of each peer, single calls, and connections that wait for their handshake or are about to be replaced. */
const connectionsMax = 512
/** A call that may take longer gets a connection of its own, which outlasts a pause of the other node. */
const sharedCallMsMax = 30_000
const keepAliveMs = 30_000
/** Answers after which the caller tries again: it looks for its cluster or for a leader, waits until a new leader may hand over, or
 *  repeats a comparison that was interrupted. */
const retriedCodes = ['ERR_UNAVAILABLE', 'ERR_NOT_LEADER', 'ERR_TRANSFER_TOO_SOON', 'ERR_ABORTED']

/** Connections to the other nodes over TCP: docs/reference/peer-protocol.md. */
export class TcpPeerTransport implements PeerTransport {
  readonly datagrams = new Datagrams({
    send: (to, body) =>
      [...this.#peers.values()].find(({ config }) => config.node === to)?.sendDatagram(body) ??
      false,
    onProblem: (error) => this.#onProblem(error),
  })
  readonly #pulse: NodePulse = {
    receivedBytes: (replica) => this.#peers.get(replica)?.receivedBytes ?? 0,
    ping: (replica) => this.#peers.get(replica)?.ping(),
  }
  /** When the connections were last checked for silence, and when a long stall of this process last ended. */
  #checkedMs = 0
  #stalledMs = -Infinity
  #identity: PeerIdentity
  readonly #options: OptionsOf<'transport'>
  readonly #timers: Timers
  readonly #onProblem: (error: ClustorError) => void
  #context: PeerContext
  readonly #partitions = new Map<string, AttachedPartition>()
  readonly #peers = new Map<ReplicaId, Peer>()
  /** A removed node keeps dialing until it is stopped, which is no problem. */
  readonly #formerPeers = new Set<number>()
  readonly #grace: GracePeriod
  readonly #greeting = new Set<FramedSocket>()
  readonly #onCall: CallHandler
  readonly #onPull: PullHandler
  readonly #onForwarder: PeerTransportOptions['onForwarder']
  readonly #onHello: PeerTransportOptions['onHello']
  readonly #server: net.Server
  readonly #limit: ConnectionLimit
  #silenceCheck: Timer
  #lastRefusal = ''
  #closed: Promise<void> | null = null

  /** Listens, and begins to dial the peers.
   *  @throws ERR_IO when the address cannot be had; ERR_INVALID_ARGUMENT for an option or address that is not valid. */
  static async listen(options: PeerTransportOptions): Promise<TcpPeerTransport> {
    const accept = (socket: net.Socket): void => transport.#greet(socket)
    const limit = new ConnectionLimit(connectionsMax)
    const listenOptions = { limit, credentials: options.credentials }
    for (const peer of options.peers) parseAddress(peer.address)
    const settings = resolveGroup(
      ['transport'],
      [{ source: 'transport options', values: options.options ?? {} }],
    )
    const server = await listenOn(parseAddress(options.listen), listenOptions, accept)
    // A socket is handed over on a later turn of the event loop than the one in which listening begins.
    const transport = new TcpPeerTransport(options, settings, server, limit)
    return transport
  }

  private constructor(
    options: PeerTransportOptions,
    settings: OptionsOf<'transport'>,
    server: net.Server,
    limit: ConnectionLimit,
  ) {
    const { cluster, node, replica } = options
    this.#identity = { cluster, node, replica }
    this.#options = settings
    this.#timers = options.timers ?? systemTimers
    this.#onProblem = options.onProblem ?? (() => undefined)
    this.#onCall = options.onCall ?? (() => Promise.reject(takesNoCalls()))
    this.#onPull = options.onPull ?? (() => Promise.reject(takesNoCalls()))
    this.#onForwarder = options.onForwarder
    this.#onHello = options.onHello
    this.#grace = new GracePeriod(this.#timers, settings.reconnectMsMax)
    this.#server = server
    this.#limit = limit
    this.#context = {
      identity: this.#identity,
      options: settings,
      credentials: options.credentials,
      timers: this.#timers,
      random: options.random,
      decodeFrames: options.decodeFrames,
      partitions: this.#partitions,
      onCall: this.#onCall,
      onWanted: options.onWanted ?? (() => undefined),
      datagrams: this.datagrams,
      introduce: options.introduce ?? (() => ({})),
      onProblem: this.#onProblem,
    }
    this.#silenceCheck = this.#scheduleSilenceCheck()
    for (const peer of options.peers) this.addPeer(peer)
  }

  /** Where it listens, `host:port`. */
  get address(): string {
    return listeningAddress(this.#server)
  }

  /** Which replica this node is; 0 before `identify`. */
  get replica(): ReplicaId {
    return this.#identity.replica
  }

  /** Says which replica this node is, once it has learned that.
   *  @throws ERR_INVALID_ARGUMENT when it has peers already. */
  identify(replica: ReplicaId): void {
    if (this.#peers.size > 0) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', 'a node with peers keeps its replica id')
    }
    this.#identity = { ...this.#identity, replica }
    this.#context = { ...this.#context, identity: this.#identity }
  }

  /** Makes these the peers: dials who is new, lets go of who is gone, and finds who has moved under its new address.
   *  @throws ERR_INVALID_ARGUMENT for an address that is none. */
  setPeers(peers: readonly PeerConfig[]): void {
    this.#assertOpen()
    const wanted = new Map(peers.map((peer) => [peer.replica, peer]))
    for (const [replica, { config }] of this.#peers) {
      if (wanted.get(replica)?.node !== config.node) this.#dropPeer(replica)
    }
    for (const peer of peers) {
      const known = this.#peers.get(peer.replica)
      if (known === undefined) this.addPeer(peer)
      else known.moveTo(peer.address)
    }
  }

  /** Begins to dial one more node.
   *  @throws ERR_INVALID_ARGUMENT when the replica id is taken. */
  addPeer(peer: PeerConfig): void {
    this.#assertOpen()
    if (peer.replica === this.#identity.replica || this.#peers.has(peer.replica)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `replica ${peer.replica} is known already`)
    }
    parseAddress(peer.address)
    this.#peers.set(peer.replica, new Peer(peer, this.#context))
  }

  #dropPeer(replica: ReplicaId): void {
    const peer = this.#peers.get(replica)
    const wasConnected = peer?.status().state === 'connected'
    peer?.close()
    this.#peers.delete(replica)
    this.#formerPeers.add(replica)
    // Otherwise the listeners would rely on that node's last datagrams for ever.
    if (wasConnected) this.#context.datagrams.disconnected(peer.config.node)
  }

  attach(
    partition: PartitionKey,
    receive: (message: PeerMessage) => void,
    unreachable: (replica: ReplicaId) => void,
    admission: PeerAdmission,
  ): PartitionLink {
    this.#assertOpen()
    const { name } = partition
    if (this.#partitions.has(name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `partition ${name} is attached already`)
    }
    const attached: AttachedPartition = { key: partition, receive, unreachable, admission }
    this.#partitions.set(name, attached)
    return {
      pulse: this.#pulse,
      send: (message) => {
        if (this.#partitions.get(name) !== attached) return
        this.#peers.get(message.message.to)?.send(attached, message)
      },
      reopen: (replica) => this.#peers.get(replica)?.reopen(attached),
      detach: () => this.#detach(attached),
    }
  }

  /** Asks the node that listens for its peers at an address, over the lasting connection to it if there is one.
   *  @throws as `callPeer`. */
  call(address: string, request: ControlMap, limits: CallLimits): Promise<ControlMap> {
    const peer = [...this.#peers.values()].find(({ callAddress }) => callAddress === address)
    const calls = peer?.calls ?? null
    if (calls !== null && limits.timeoutMs <= sharedCallMsMax && !this.#hasStalled())
      return calls.call(address, request, limits)
    const { credentials, timers, identity } = this.#context
    const secure = credentials?.dialOptions()
    return callPeer(address, request, { ...limits, cluster: identity.cluster, timers, secure })
  }

  /** The address at which a peer takes forwarded requests; null if it is older, or this node has not reached it there. */
  callAddressOf(replica: ReplicaId): string | null {
    return this.#peers.get(replica)?.callAddress ?? null
  }

  async pull(replica: ReplicaId, request: ControlMap): Promise<PieceSource> {
    const peer = this.#peers.get(replica)
    if (peer === undefined) {
      throw new ClustorError('ERR_UNAVAILABLE', `replica ${replica} is not a peer of this node`)
    }
    return await peer.pull(request)
  }

  status(): readonly PeerStatus[] {
    return [...this.#peers.values()]
      .map((peer) => peer.status())
      .sort((a, b) => a.replica - b.replica)
  }

  close(): Promise<void> {
    this.#closed ??= this.#closeAll()
    return this.#closed
  }

  #closeAll(): Promise<void> {
    this.#silenceCheck.cancel()
    const closed = closeServer(this.#server)
    for (const peer of this.#peers.values()) peer.close()
    for (const socket of this.#greeting) socket.close(transportClosed())
    this.#limit.dropUnprotected()
    this.#partitions.clear()
    return closed
  }

  #detach(partition: AttachedPartition): void {
    if (this.#partitions.get(partition.key.name) !== partition) return
    this.#partitions.delete(partition.key.name)
    for (const peer of this.#peers.values()) peer.forget(partition)
  }

  /** A connection came in: it has connectTimeoutMs to say who it is. */
  #greet(raw: net.Socket): void {
    let called = false
    const socket = new FramedSocket(raw, this.#timers, {
      onBody: (body) => {
        deadline.cancel()
        if (caller === null) return
        const purpose = purposeOf(body)
        const onForwarder = isFromForwarder(body) ? this.#onForwarder : undefined
        const isPull = purpose === 'pull' || purpose === 'pulls'
        called = purpose === 'call' || isPull || onForwarder !== undefined
        if (called) assertNode(caller)
        if (isNode(caller)) this.#limit.protect(raw)
        // Nothing else notices that the machine at the other end has gone.
        if (isPull || onForwarder !== undefined) raw.setKeepAlive(true, keepAliveMs)
        if (purpose === 'call') {
          answerCall(socket, body, { ...this.#identity, handler: this.#onCall })
        } else if (isPull) {
          raw.once('close', () => this.#greeting.delete(socket))
          servePulls(socket, body, { ...this.#identity, handler: this.#onPull })
        } else if (onForwarder !== undefined) {
          onForwarder(socket, body, caller)
          this.#greeting.delete(socket)
        } else {
          this.#greeting.delete(socket)
          const { peer, welcome } = this.#acceptPeer(body, caller)
          socket.writer.frame(welcome)
          peer.accept(socket, body)
        }
      },
      onClose: (error) => {
        deadline.cancel()
        this.#greeting.delete(socket)
        // A caller that has its answer, or has given up, goes without a word. So does one that only checks whether this node runs.
        const hasLeft = called || socket.receivedBytes === 0
        if (!hasLeft || error.code !== 'ERR_CONNECTION_LOST') this.#noteProblem(socket, error)
      },
    })
    this.#greeting.add(socket)
    const deadline = this.#timers.after(this.#options.connectTimeoutMs, () =>
      socket.refuse(new ClustorError('ERR_TIMEOUT', 'the handshake timed out')),
    )
    const caller = admitOrRefuse(raw, socket, this.#context.credentials, this.#timers)
  }

  #acceptPeer(body: Buffer, caller: Admitted): { peer: Peer; welcome: Buffer } {
    const findPeer = (replica: number): PeerConfig | undefined =>
      this.#peers.get(replica as ReplicaId)?.config
    const { cluster, map } = readHello(body, 'peer')
    assertCluster(this.#identity.cluster, cluster)
    assertSameNode(caller, readText(map, 'node'))
    this.#onHello?.(map)
    const { peer, welcome } = acceptPeer(body, this.#identity, findPeer)
    return { peer: this.#peers.get(peer.replica) as Peer, welcome }
  }

  #noteProblem(socket: FramedSocket, error: ClustorError): void {
    if (this.#closed !== null || retriedCodes.includes(error.code)) return
    if (this.#formerPeers.has(Number(error.fields['unknownReplica']))) return
    if (this.#grace.hides(error)) return
    const from = socket.remoteAddress
    // Who is refused comes again and again.
    if (error.message === this.#lastRefusal) return
    this.#lastRefusal = error.message
    const message = `connection from ${from}: ${error.message}`
    this.#onProblem(new ClustorError(error.code, message, { cause: error, fields: { from } }))
  }

  /** Whether a peer may lately have closed its connections for this process's silence, which this process reads only later. */
  #hasStalled(): boolean {
    this.#noteStall()
    return this.#timers.now() - this.#stalledMs < this.#options.peerSilenceMsMax
  }

  /** A peer gives up when its ping has had no answer for half of `peerSilenceMsMax`. */
  #noteStall(): void {
    const nowMs = this.#timers.now()
    if (nowMs - this.#checkedMs > this.#options.peerSilenceMsMax / 2) this.#stalledMs = nowMs
  }

  #scheduleSilenceCheck(): Timer {
    this.#checkedMs = this.#timers.now()
    return this.#timers.after(this.#options.peerSilenceMsMax / silentChecksMax, () => {
      this.#noteStall()
      for (const peer of this.#peers.values()) peer.checkSilence()
      this.#silenceCheck = this.#scheduleSilenceCheck()
    })
  }

  #assertOpen(): void {
    if (this.#closed !== null) throw transportClosed()
  }
}

const takesNoCalls = (): ClustorError =>
  new ClustorError('ERR_PROTOCOL', 'this node takes no calls of other nodes')

const transportClosed = (): ClustorError =>
  new ClustorError('ERR_CLOSED', 'the transport was closed')
