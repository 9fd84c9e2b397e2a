/** Pulls large data in pieces from another node. The connection carries nothing else, so that heartbeats and appends never wait
 *  behind it: docs/reference/peer-protocol.md, "Snapshot transfer". */
import { ClustorError } from '../../base/errors.js'
import type { Timer, Timers } from '../../base/timers.js'
import { partOf } from '../../os/lent-bytes.js'
import type { Credentials } from '../../security/credentials.js'
import { endWhenRevoked } from '../admit.js'
import { dialSocket, parseAddress } from '../sockets.js'
import { decodeError, encodePlain } from '../wire/control-codec.js'
import type { ControlMap } from '../wire/control-codec.js'
import { frameTypes } from '../wire/frame-types.js'
import { FramedSocket, silentChecksMax } from '../wire/framed-socket.js'
import { encodeGreeting, protocolVersions, readWelcome } from '../wire/handshake.js'
import { headBytes, onlyPull, pullNumberMax, readHead, writeFrame } from './pull-frames.js'
import type { PieceSource } from './pull-frames.js'

export interface PullOptions {
  readonly cluster: string
  readonly timers: Timers
  /** For a pull to open, and for a sign of life on its connection. */
  readonly timeoutMs: number
  /** Absent: plain TCP. */
  readonly credentials?: Credentials | undefined
  /** The name that the certificate of the other side must have. */
  readonly node?: string
}

interface Waiter<Value> {
  resolve(value: Value): void
  reject(error: ClustorError): void
}

interface Pull {
  /** Null once the other node has found the data. */
  opening: (Waiter<PieceSource> & { readonly deadline: Timer }) | null
  readonly waiting: Map<number, Waiter<Uint8Array>>
  stalledMs: number
  ended: ClustorError | null
}

/** A sender that answers pings may hold pieces back for its rate limit; after so long without any its disk counts as hung. */
const stallMs = 60_000
/** A connection that has had no pull for this long closes. */
const idleMsMax = 10_000

/** Pulls over a connection of its own, as nodes before 0.8.0 require. @throws as `PullConnection.open`. */
export const openPull = (
  address: string,
  request: ControlMap,
  options: PullOptions,
): Promise<PieceSource> => PullConnection.openOnly(address, request, options)

/** All pulls from one node. */
export class PullConnection {
  readonly #address: string
  readonly #options: PullOptions
  readonly #socket: FramedSocket
  readonly #pulls = new Map<number, Pull>()
  /** The requests of the pulls that were opened before the welcome; null after it. */
  #unsent: Map<number, Buffer> | null = new Map()
  #lastNumber = onlyPull
  #watch: Timer
  #dialingMs = 0
  #idleMs = 0

  /** Begins to connect to the node that listens for its peers at an address. */
  static dial(address: string, options: PullOptions): PullConnection {
    return new PullConnection(address, options, { purpose: 'pulls' })
  }

  static async openOnly(
    address: string,
    request: ControlMap,
    options: PullOptions,
  ): Promise<PieceSource> {
    return await new PullConnection(address, options, { purpose: 'pull', request }).#add(onlyPull)
  }

  private constructor(address: string, options: PullOptions, hello: ControlMap) {
    const { cluster, timers, credentials, node } = options
    this.#address = address
    this.#options = options
    const raw = dialSocket(parseAddress(address), credentials?.dialOptions(node), () =>
      this.#socket.writer.frame(
        encodeGreeting('hello', { ...protocolVersions, cluster, ...hello }),
      ),
    )
    this.#socket = new FramedSocket(raw, timers, {
      onBody: (body) => {
        readWelcome(body)
        endWhenRevoked(raw, this.#socket, credentials)
        this.#onWelcome()
      },
      onClose: (error) => this.#onClose(error),
    })
    this.#watch = this.#scheduleCheck()
  }

  /** Whether a further pull can be opened on it. */
  isUsableFor(address: string): boolean {
    return address === this.#address && !this.#socket.closed && this.#lastNumber < pullNumberMax
  }

  /** @throws (by rejection) ERR_CONNECTION_LOST, ERR_TIMEOUT, ERR_CLUSTER_MISMATCH; what the other node's handler throws. */
  open(request: ControlMap): Promise<PieceSource> {
    const [number, bytes] = [++this.#lastNumber, encodePlain(request)]
    if (this.#unsent !== null) this.#unsent.set(number, bytes)
    else writeFrame(this.#socket.writer, { type: frameTypes.pullOpen, pull: number }, bytes)
    return this.#add(number)
  }

  close(error: ClustorError): void {
    this.#socket.close(error)
  }

  #add(number: number): Promise<PieceSource> {
    const { timers, timeoutMs } = this.#options
    this.#idleMs = 0
    return new Promise((resolve, reject) => {
      const deadline = timers.after(timeoutMs, () =>
        this.#giveUp(number, this.#timedOut('did not answer in time')),
      )
      const opening = { resolve, reject, deadline }
      this.#pulls.set(number, { opening, waiting: new Map(), stalledMs: 0, ended: null })
    })
  }

  #onWelcome(): void {
    this.#socket.open({
      borrows: (type) => type === frameTypes.piece,
      onBody: (body) => this.#onBody(body),
      onClose: (error) => this.#onClose(error),
    })
    for (const [pull, bytes] of this.#unsent ?? [])
      writeFrame(this.#socket.writer, { type: frameTypes.pullOpen, pull }, bytes)
    this.#unsent = null
    this.#opened(onlyPull)
  }

  #onBody(body: Buffer): void {
    const { type, pull: number, position } = readHead(body)
    const pull = this.#pulls.get(number)
    if (pull === undefined) return
    if (type === frameTypes.pullOpen) this.#opened(number)
    else if (type === frameTypes.pullEnd) this.#end(number, decodeError(body, headBytes))
    else {
      pull.waiting.get(position)?.resolve(partOf(body, headBytes, body.length))
      pull.waiting.delete(position)
      pull.stalledMs = 0
    }
  }

  #opened(number: number): void {
    const pull = this.#pulls.get(number)
    if (pull === undefined || pull.opening === null) return
    pull.opening.deadline.cancel()
    pull.opening.resolve({
      piece: (position) =>
        new Promise<Uint8Array>((resolve, reject) => {
          if (pull.ended !== null) throw pull.ended
          pull.waiting.set(position, { resolve, reject })
          writeFrame(this.#socket.writer, { type: frameTypes.pull, pull: number, position })
        }),
      close: () => this.#giveUp(number, new ClustorError('ERR_CLOSED', 'the pull is over')),
    })
    pull.opening = null
  }

  /** Ends a pull from this side. */
  #giveUp(number: number, error: ClustorError): void {
    if (!this.#pulls.has(number)) return
    this.#end(number, error)
    if (number === onlyPull || (this.#unsent !== null && this.#pulls.size === 0)) this.close(error)
    else if (this.#unsent !== null) this.#unsent.delete(number)
    else writeFrame(this.#socket.writer, { type: frameTypes.pullEnd, pull: number })
  }

  #end(number: number, error: ClustorError): void {
    const pull = this.#pulls.get(number)
    if (pull === undefined) return
    this.#pulls.delete(number)
    pull.ended = error
    pull.opening?.deadline.cancel()
    pull.opening?.reject(error)
    for (const waiter of pull.waiting.values()) waiter.reject(error)
    pull.waiting.clear()
  }

  #onClose(error: ClustorError): void {
    this.#watch.cancel()
    for (const number of [...this.#pulls.keys()]) this.#end(number, error)
  }

  #scheduleCheck(): Timer {
    const periodMs = this.#options.timeoutMs / silentChecksMax
    return this.#options.timers.after(periodMs, () => {
      this.#watch = this.#scheduleCheck()
      for (const [number, pull] of this.#pulls) {
        if (pull.waiting.size > 0 && (pull.stalledMs += periodMs) >= stallMs)
          this.#giveUp(number, this.#timedOut(`sent no snapshot data for ${stallMs} ms`))
      }
      if (this.#pulls.size === 0 && (this.#idleMs += periodMs) >= idleMsMax)
        this.close(new ClustorError('ERR_CLOSED', 'the connection is idle'))
      else if (this.#unsent === null) this.#socket.checkSilence()
      // A connection that is not made in time is dialed again, even while further pulls keep coming.
      else if ((this.#dialingMs += periodMs) >= this.#options.timeoutMs)
        this.close(this.#timedOut('did not answer in time'))
    })
  }

  #timedOut(what: string): ClustorError {
    return new ClustorError('ERR_TIMEOUT', `${this.#address} ${what}`)
  }
}
