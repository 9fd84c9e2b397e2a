import { Backoff } from '../../base/backoff.js'
import { ClustorError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import type { OptionsOf } from '../../config/options.js'
import type { Credentials } from '../../security/credentials.js'
import type { ControlMap } from '../wire/control-codec.js'
import type { Datagrams } from './datagrams.js'
import { connectionLost, FramedSocket } from '../wire/framed-socket.js'
import { GracePeriod } from './grace-period.js'
import { checkPeerWelcome, peerHello, takesCalls, takesDatagrams } from '../wire/handshake.js'
import type { PeerConfig, PeerIdentity } from '../wire/handshake.js'
import { hostLookup } from '../host-lookup.js'
import type { DecodeFrames } from '../wire/message-codec.js'
import type { CallHandler } from './peer-call.js'
import { PeerConnection } from './peer-connection.js'
import type { AttachedPartition } from './peer-connection.js'
import { openPull, PullConnection } from './pull.js'
import type { PieceSource } from './pull-frames.js'
import { endWhenRevoked } from '../admit.js'
import { dialSocket, parseAddress, withResolvedAddress } from '../sockets.js'
import type { Timer, Timers } from '../../base/timers.js'
import type { PeerMessage } from '../wire/message-codec.js'
import type { PeerStatus } from './transport.js'

/** What all peers of a transport share. */
export interface PeerContext {
  readonly identity: PeerIdentity
  readonly options: OptionsOf<'transport'>
  readonly credentials: Credentials | undefined
  readonly timers: Timers
  readonly random: Random
  readonly decodeFrames: DecodeFrames
  readonly partitions: ReadonlyMap<string, AttachedPartition>
  /** See PeerTransportOptions. */
  readonly onWanted: (partition: string) => Promise<void> | undefined
  readonly onCall: CallHandler
  readonly datagrams: Datagrams
  /** Further keys of this node's hello. */
  readonly introduce: () => ControlMap
  readonly onProblem: (error: ClustorError) => void
}

/** Another node: dials it for as long as it is configured, and sends over whichever connection there is.
 *  docs/reference/peer-protocol.md. */
export class Peer {
  #config: PeerConfig
  readonly #context: PeerContext
  readonly #backoff: Backoff
  readonly #grace: GracePeriod
  /** The connection that this node dialed, the one that the peer dialed, and the one of them to send over. */
  #outgoing: PeerConnection | null = null
  #incoming: PeerConnection | null = null
  #active: PeerConnection | null = null
  /** Where `#outgoing` was dialed. The peer may have moved since. */
  #dialedAddress = ''
  #dialing: FramedSocket | null = null
  /** The newest one. An earlier one closes when its pulls have ended. */
  #pulls: PullConnection | null = null
  #retry: Timer | null = null
  #closed = false
  #lastError: ClustorError | null = null
  /** What was told last, and the connections that were lost or not made since one was. */
  #toldCode: string | null = null
  #failures = 0
  readonly #lostPartitions = new Set<AttachedPartition>()
  readonly #counts = {
    sentMessages: 0,
    sentBytes: 0,
    receivedMessages: 0,
    droppedMessages: 0,
    corruptMessages: 0,
    connects: 0,
  }
  #silentCount = 0
  #receivedBytesBefore = 0
  /** `receivedBytes` at the last `ping`. */
  #pingedAtBytes = -1

  constructor(config: PeerConfig, context: PeerContext) {
    this.#config = config
    this.#context = context
    const { reconnectMsMin, reconnectMsMax } = context.options
    this.#backoff = new Backoff({ msMin: reconnectMsMin, msMax: reconnectMsMax }, context.random)
    this.#grace = new GracePeriod(context.timers, reconnectMsMax)
    this.#dial()
  }

  get config(): PeerConfig {
    return this.#config
  }

  get receivedBytes(): number {
    const [outgoing, incoming] = [this.#outgoing?.socket, this.#incoming?.socket]
    return (
      this.#receivedBytesBefore + (outgoing?.receivedBytes ?? 0) + (incoming?.receivedBytes ?? 0)
    )
  }

  /** See NodePulse. */
  ping(): void {
    if (this.#pingedAtBytes !== this.receivedBytes) this.#active?.socket.ping()
    this.#pingedAtBytes = this.receivedBytes
  }

  /** From the next attempt on it is dialed there; a connection that works stays. */
  moveTo(address: string): void {
    if (address === this.#config.address) return
    parseAddress(address)
    this.#config = { ...this.#config, address }
    if (this.#retry === null) return
    this.#retry.cancel()
    this.#backoff.reset()
    this.#dial()
  }

  /** Sends a message or drops it; a drop is reported on a later microtask. */
  send(partition: AttachedPartition, message: PeerMessage): void {
    const sentBytes = this.#active?.send(partition, message) ?? 0
    if (sentBytes === 0) {
      this.#counts.droppedMessages += 1
      this.#reportLost(partition)
    } else {
      this.#counts.sentMessages += 1
      this.#counts.sentBytes += sentBytes
    }
  }

  /** Where the peer takes this node's calls; null if it is too old for that, or this node has no connection that it dialed. */
  get callAddress(): string | null {
    return this.calls === null ? null : this.#dialedAddress
  }

  /** The calls of the connection to `callAddress`. */
  get calls(): PeerConnection['calls'] {
    return this.#outgoing?.calls ?? null
  }

  /** See PeerTransport. */
  pull(request: ControlMap): Promise<PieceSource> {
    const { identity, timers, credentials, options } = this.#context
    const { node, address } = this.#config
    const timeoutMs = options.peerSilenceMsMax
    const settings = { cluster: identity.cluster, timers, timeoutMs, credentials, node }
    if (this.calls === null) return openPull(address, request, settings)
    if (this.#pulls?.isUsableFor(address) !== true)
      this.#pulls = PullConnection.dial(address, settings)
    return this.#pulls.open(request)
  }

  sendDatagram(body: Buffer): boolean {
    return this.#active?.sendDatagram(body) ?? false
  }

  /** The peer dialed this node and was let in: it lives, so a pause before dialing it ends. */
  accept(socket: FramedSocket, greeting: Buffer): void {
    this.#incoming?.socket.close(connectionLost('the peer dialed again'))
    this.#incoming = this.#connect(socket, greeting)
    this.#chooseActive()
    if (this.#retry === null) return
    this.#retry.cancel()
    this.#backoff.reset()
    this.#dial()
  }

  /** What comes for a partition is refused until the peer opens its channel again. */
  reopen(partition: AttachedPartition): void {
    this.#outgoing?.refuse(partition)
    this.#incoming?.refuse(partition)
  }

  /** A partition left this process. */
  forget(partition: AttachedPartition): void {
    this.#lostPartitions.delete(partition)
    this.#outgoing?.forget(partition)
    this.#incoming?.forget(partition)
  }

  /** To be called four times in peerSilenceMsMax. */
  checkSilence(): void {
    for (const connection of [this.#outgoing, this.#incoming]) {
      connection?.socket.checkSilence((error) => {
        this.#silentCount += 1
        connection.socket.close(error)
      })
    }
  }

  close(): void {
    this.#closed = true
    this.#retry?.cancel()
    this.#lostPartitions.clear()
    const error = new ClustorError('ERR_CLOSED', 'the transport was closed')
    this.#dialing?.close(error)
    this.#pulls?.close(error)
    this.#outgoing?.socket.close(error)
    this.#incoming?.socket.close(error)
  }

  status(): PeerStatus {
    const { replica, node, address } = this.#config
    const connecting = this.#retry === null ? 'connecting' : 'waiting'
    return {
      replica,
      node,
      address,
      state: this.#active === null ? connecting : 'connected',
      queuedBytes: this.#active?.socket.writer.queuedBytes ?? 0,
      receivedBytes: this.receivedBytes,
      ...this.#counts,
      ...(this.#silentCount > 0 && { silentCount: this.#silentCount }),
      lastError: this.#lastError,
    }
  }

  #dial(): void {
    this.#retry = null
    this.#dialedAddress = this.#config.address
    const { identity, timers, options, credentials } = this.#context
    const secure = credentials?.dialOptions(this.#config.node)
    const raw = dialSocket(parseAddress(this.#config.address), secure, () => {
      socket.writer.frame(peerHello(identity, this.#config, this.#context.introduce()))
    })
    const socket = new FramedSocket(raw, timers, {
      onBody: (body) => {
        deadline.cancel()
        checkPeerWelcome(body, identity, this.#config)
        endWhenRevoked(raw, socket, credentials)
        this.#dialed(socket, body)
      },
      onClose: (error) => {
        deadline.cancel()
        this.#dialing = null
        this.#dialAgain(withResolvedAddress(error, this.#config.address))
      },
    })
    const deadline = timers.after(options.connectTimeoutMs, () =>
      socket.close(tooSlow(this.#config)),
    )
    this.#dialing = socket
  }

  #dialed(socket: FramedSocket, greeting: Buffer): void {
    this.#dialing = null
    this.#failures = 0
    this.#backoff.reset()
    this.#outgoing = this.#connect(socket, greeting)
    this.#chooseActive()
  }

  #dialAgain(error: ClustorError): void {
    this.#failures += 1
    this.#noteProblem(error)
    if (this.#closed) return
    // Only a change of configuration heals these.
    const lasting = error.effect === 'stranger'
    const pauseMs = lasting ? this.#backoff.longest() : this.#backoff.next()
    this.#retry = this.#context.timers.after(pauseMs, () => this.#dial())
  }

  #connect(socket: FramedSocket, greeting: Buffer): PeerConnection {
    const { identity, decodeFrames, timers, options, partitions } = this.#context
    const { sendQueueBytesMax, reconnectMsMin } = options
    this.#counts.connects += 1
    return new PeerConnection(
      socket,
      {
        route: { from: this.#config.replica, to: identity.replica },
        decodeFrames,
        timers,
        sendQueueBytesMax,
        channelRetryMs: reconnectMsMin,
        takesDatagrams: takesDatagrams(greeting),
        takesCalls: takesCalls(greeting),
      },
      {
        findPartition: (name) => partitions.get(name),
        onCall: this.#context.onCall,
        partitionWanted: this.#context.onWanted,
        channelRefused: (partition, error) => {
          partition.admission.refused?.(error)
          this.#noteProblem(error)
          this.#reportLost(partition)
        },
        peerRefused: (error) => this.#noteProblem(error),
        messageReceived: () => {
          this.#counts.receivedMessages += 1
        },
        datagramReceived: (body) => this.#context.datagrams.receive(this.#config.node, body),
        framesCorrupt: () => {
          this.#counts.corruptMessages += 1
        },
        connectionClosed: (connection, error) => this.#closedBy(connection, error),
      },
    )
  }

  #closedBy(connection: PeerConnection, error: ClustorError): void {
    this.#receivedBytesBefore += connection.socket.receivedBytes
    const wasActive = this.#active === connection
    if (this.#incoming === connection) this.#incoming = null
    const wasOutgoing = this.#outgoing === connection
    if (wasOutgoing) this.#outgoing = null
    this.#chooseActive()
    if (wasActive) for (const each of this.#context.partitions.values()) this.#reportLost(each)
    if (wasOutgoing) this.#dialAgain(error)
    else this.#noteProblem(error)
    if (this.#active === null && !this.#closed)
      this.#context.datagrams.disconnected(this.#config.node)
  }

  // Both ends choose the same one, so that acknowledgements ride on data.
  #chooseActive(): void {
    const dialsFirst = this.#context.identity.replica < this.#config.replica
    this.#active = dialsFirst
      ? (this.#outgoing ?? this.#incoming)
      : (this.#incoming ?? this.#outgoing)
  }

  #noteProblem(error: ClustorError): void {
    this.#lastError = error
    if (this.#grace.hides(error)) {
      // The peer answers, so losing it again is news.
      if (isUnreachable(this.#toldCode)) this.#toldCode = null
      return
    }
    const failures = Math.max(1, this.#failures)
    if (isUnreachable(error.code) && failures < this.#context.options.unreachableFailures) return
    const isNews = this.#toldCode !== error.code
    this.#toldCode = error.code
    if (!isNews || this.#closed || error.code === 'ERR_UNAVAILABLE') return
    const { node, address } = this.#config
    const message = `peer ${node} at ${address}: ${error.message}`
    this.#context.onProblem(
      new ClustorError(error.code, message, { cause: error, fields: { node, address } }),
    )
  }

  // Not within `send`: the core that sends must not be entered again from there.
  #reportLost(partition: AttachedPartition): void {
    if (this.#closed) return
    if (this.#lostPartitions.size === 0) queueMicrotask(() => this.#reportAllLost())
    this.#lostPartitions.add(partition)
  }

  #reportAllLost(): void {
    const lost = [...this.#lostPartitions]
    this.#lostPartitions.clear()
    for (const partition of lost) partition.unreachable(this.#config.replica)
  }
}

const isUnreachable = (code: string | null): boolean =>
  code === 'ERR_CONNECTION_LOST' || code === 'ERR_TIMEOUT'

function tooSlow({ node, address }: { node: string; address: string }): ClustorError {
  const { host } = parseAddress(address)
  const what = hostLookup.isWaitingFor(host)
    ? `waiting for the DNS lookup of ${host}; check the name servers`
    : 'connecting'
  return new ClustorError('ERR_TIMEOUT', `${node} at ${address} timed out while ${what}`)
}
