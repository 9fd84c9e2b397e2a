import type net from 'node:net'
import type { Duplex } from 'node:stream'

import { ClustorError } from '../../base/errors.js'
import { untrustedNode } from '../../security/admission.js'
import { decodeError, encodeError } from './control-codec.js'
import { bodyBytesMax, controlBytesMax, frameTypes } from './frame-types.js'
import { FrameReader } from './frame-reader.js'
import type { BorrowsBody, TakeBody } from './frame-reader.js'
import { FrameWriter } from './frame-writer.js'
import type { Timer, Timers } from '../../base/timers.js'

/** How long a refused peer may take to read why, before its connection is cut. */
const lingerMs = 1_000
/** A quarter of the silence that a client bears. */
const lifeSignMs = 150
/** The most that Node.js reads from a socket at once. */
const readBytesMax = 64 * 1024
/** The same under TLS: one record. */
const recordBytesMax = 16 * 1024
const gatheredBytesMax = 256 * 1024
/** A silent connection is looked at this many times before it counts as lost; from half of them on it is asked. */
export const silentChecksMax = 4

/** A socket, or a connection in memory, which has no address. */
type Stream = Duplex & Partial<Pick<net.Socket, 'remoteAddress' | 'remotePort'>>

/** Who uses a connection at the moment. */
export interface FramedSocketUser {
  /** Gets every body but pings, pongs and refusals. What it throws ends the connection with a refusal of that code. */
  onBody(body: Buffer): void
  /** Comes before `onBody` once the handshake is over, for the frames that are too frequent to make a view of each. */
  readonly takeBody?: TakeBody
  /** Counts once the handshake is over. Other bodies stay valid for ever. */
  readonly borrows?: BorrowsBody
  /** Bytes were read, whether or not they completed a body, and no more bodies follow in this call. */
  onRead?(): void
  /** The connection is over; nothing follows. */
  onClose(error: ClustorError): void
}

/** A connection that carries frames in both directions: what peers, clients and servers have in common. */
export class FramedSocket {
  readonly writer: FrameWriter
  /** Resolves when the operating system has let go of it. */
  readonly whenClosed: Promise<void>
  readonly #socket: Stream
  readonly #timers: Timers
  readonly #reader: FrameReader
  readonly #fullReadBytes: number
  #user: FramedSocketUser
  #gathered: Buffer[] = []
  #lifeSign: Timer | null = null
  #closed = false
  #heard = false
  #silentChecks = 0
  #receivedBytes = 0

  /** Starts as before a handshake: bodies are limited to controlBytesMax until `open`. */
  constructor(socket: Stream, timers: Timers, user: FramedSocketUser) {
    this.#socket = socket
    this.#timers = timers
    this.#fullReadBytes = 'encrypted' in socket ? recordBytesMax : readBytesMax
    this.#user = user
    this.writer = new FrameWriter(socket, { reusesMemory: true })
    this.#reader = new FrameReader(controlBytesMax, (body) => this.#dispatch(body))
    socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    socket.on('end', () => this.#deliver())
    socket.on('error', (error) => {
      this.#deliver()
      // The connection counts as lost whatever the cause, so that the next node is tried.
      const cause = untrustedNode(socket, error) ?? error
      this.close(connectionLost(cause.message, cause))
    })
    this.whenClosed = new Promise((resolve) => {
      socket.on('close', () => {
        this.close(connectionLost('closed by the remote end'))
        resolve()
      })
    })
  }

  get closed(): boolean {
    return this.#closed
  }

  get receivedBytes(): number {
    return this.#receivedBytes
  }

  get remoteAddress(): string {
    return `${this.#socket.remoteAddress ?? 'unknown'}:${this.#socket.remotePort ?? 0}`
  }

  /** The handshake is over: another user takes the connection, and bodies may be as large as the protocol allows. */
  open(user: FramedSocketUser, bytesMax = bodyBytesMax): void {
    this.#user = user
    this.#reader.takeBody = user.takeBody
    this.#reader.borrows = user.borrows
    this.#reader.setBodyBytesMax(Math.min(bytesMax, bodyBytesMax))
  }

  /** Hands bodies on as if they came at this moment. */
  take(bodies: readonly Buffer[]): void {
    this.#read(() => {
      for (const body of bodies) {
        if (!this.#closed && this.#user.takeBody?.(body, 0, body.length) !== true)
          this.#dispatch(body)
      }
    })
  }

  /** Stops reading: TCP makes the other side wait. */
  pauseReading(): void {
    this.#socket.pause()
    this.#reader.pause()
    this.#showLife()
  }

  resumeReading(): void {
    this.#read(() => this.#reader.resume())
    // What was held may have been enough for another pause.
    if (!this.#reader.isPaused) this.#socket.resume()
  }

  /** Runs a function each time that the system has taken everything it was slow to take. */
  onDrain(run: () => void): void {
    this.#socket.on('drain', run)
  }

  /** To be called in even intervals: asks a silent other side for a sign of life, and gives it up at the fourth.
   *  @param giveUp by default it closes the connection. */
  checkSilence(giveUp = (error: ClustorError): void => this.close(error)): void {
    this.#silentChecks = this.#heard ? 0 : this.#silentChecks + 1
    this.#heard = false
    if (this.#silentChecks >= silentChecksMax)
      giveUp(connectionLost('the remote end stopped responding'))
    else if (this.#silentChecks >= silentChecksMax / 2) this.ping()
  }

  /** Asks the other side for a sign of life. */
  ping(): void {
    this.writer.frame(ping)
  }

  /** Says why, then ends the connection. */
  refuse(error: ClustorError): void {
    if (this.#closed) return
    this.writer.frame(Buffer.concat([Buffer.of(frameTypes.refusal), encodeError(error)]))
    this.writer.flush()
    this.#finish(error)
    // Half-closed, not destroyed: unread bytes would turn the end into a reset that overtakes the refusal.
    this.#socket.resume()
    this.#socket.end()
    const linger = this.#timers.after(lingerMs, () => this.#socket.destroy())
    this.#socket.once('close', () => linger.cancel())
  }

  /** Ends the connection at once. */
  close(error: ClustorError): void {
    if (!this.#closed) this.#finish(error)
    this.#socket.destroy()
  }

  /** Pings are not read during a pause, so they are answered unasked: else the other side would give up, and send everything again. */
  #showLife(): void {
    if (this.#closed) return
    this.#lifeSign ??= this.#timers.after(lifeSignMs, () => {
      this.#lifeSign = null
      if (this.writer.queuedBytes === 0) this.writer.frame(pong)
      if (this.#reader.isPaused) this.#showLife()
    })
  }

  #finish(error: ClustorError): void {
    this.#lifeSign?.cancel()
    this.#closed = true
    this.#reader.stop()
    this.writer.end()
    this.#user.onClose(error)
  }

  #receive(chunk: Buffer): void {
    this.#heard = true
    this.#receivedBytes += chunk.length
    const count = this.#gathered.push(chunk)
    if (chunk.length < this.#fullReadBytes || count * this.#fullReadBytes >= gatheredBytesMax)
      this.#deliver()
    else if (count === 1) setImmediate(() => this.#deliver())
  }

  /** More usually follows a full read. Handed on separately, proposals that were sent together would become two batches. */
  #deliver(): void {
    const chunks = this.#gathered
    if (chunks.length === 0) return
    this.#gathered = []
    this.#read(() => {
      for (const chunk of chunks) this.#reader.pushOwn(chunk)
    })
  }

  #read(deliverBodies: () => void): void {
    try {
      deliverBodies()
      if (!this.#closed) this.#user.onRead?.()
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      this.refuse(error)
    }
  }

  #dispatch(body: Buffer): void {
    switch (body[0]) {
      case frameTypes.ping:
        this.writer.frame(pong)
        return
      case frameTypes.pong:
        return
      case frameTypes.refusal:
        this.close(decodeError(body, 1))
        return
      default:
        this.#user.onBody(body)
    }
  }
}

const ping = Buffer.of(frameTypes.ping)
const pong = Buffer.of(frameTypes.pong)

/** A connection ended: what was under way may have arrived. */
export const connectionLost = (why: string, cause?: unknown): ClustorError =>
  new ClustorError('ERR_CONNECTION_LOST', `connection failed: ${why}`, {
    outcome: 'unknown',
    cause,
  })
