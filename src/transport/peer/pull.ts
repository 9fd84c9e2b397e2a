/** Something large, pulled in pieces from another node over a connection of its own, so that heartbeats and appends never wait behind it:
 *  docs/reference/peer-protocol.md, "Snapshot transfer". */
import type tls from 'node:tls'

import { ClustorError } from '../../base/errors.js'
import type { Timer, Timers } from '../../base/timers.js'
import { partOf } from '../../os/lent-bytes.js'
import { asClustorError } from '../wire/control-codec.js'
import type { ControlMap } from '../wire/control-codec.js'
import { bodyBytesMax, frameTypes } from '../wire/frame-types.js'
import { FramedSocket, silentChecksMax } from '../wire/framed-socket.js'
import { encodeGreeting, protocolVersions, readWelcome } from '../wire/handshake.js'
import { assertBodyBytesMin } from '../wire/integers.js'
import { readRequest, startAnswer } from './peer-call.js'
import { dialSocket, parseAddress } from '../sockets.js'

/** Gives pieces by their numbers, in any order, several at a time. */
export interface PieceSource {
  /** The bytes may be lent (os/lent-bytes.ts). @throws (by rejection) why there is no such piece; the connection ends with it. */
  piece(position: number): Promise<Uint8Array>
  /** Called when no further piece will be requested. */
  close(): void
}

/** Finds what another node wants to pull. */
export type PullHandler = (request: ControlMap) => Promise<PieceSource>

export interface PullOptions {
  readonly cluster: string
  readonly timers: Timers
  /** For the connection to open, and for a sign of life on it. */
  readonly timeoutMs: number
  readonly secure?: tls.ConnectionOptions | undefined
}

/** Type, three zeros, number of the piece. */
const headBytes = 8
/** A piece travels in one frame. */
export const pieceBytesMax = bodyBytesMax - headBytes
/** A sender that answers pings may hold pieces back for its rate limit; after so long without any its disk counts as hung. */
const stallMs = 60_000

/** Opens a connection to the node that listens for its peers at an address.
 *  @throws ERR_CONNECTION_LOST, ERR_TIMEOUT, ERR_CLUSTER_MISMATCH; what the other node's handler throws. */
export function openPull(
  address: string,
  request: ControlMap,
  options: PullOptions,
): Promise<PieceSource> {
  const { cluster, timers, timeoutMs, secure } = options
  return new Promise((resolve, reject) => {
    const raw = dialSocket(parseAddress(address), secure, () => {
      const hello = { ...protocolVersions, purpose: 'pull', cluster, request }
      socket.writer.frame(encodeGreeting('hello', hello))
    })
    const socket = new FramedSocket(raw, timers, {
      onBody: (body) => {
        readWelcome(body)
        deadline.cancel()
        resolve(new PulledPieces(socket, options))
      },
      onClose: (error) => {
        deadline.cancel()
        reject(error)
      },
    })
    const deadline = timers.after(timeoutMs, () => {
      socket.close(new ClustorError('ERR_TIMEOUT', `${address} did not answer in time`))
    })
  })
}

interface Waiter {
  resolve(bytes: Uint8Array): void
  reject(error: ClustorError): void
}

class PulledPieces implements PieceSource {
  readonly #socket: FramedSocket
  readonly #options: PullOptions
  readonly #waiting = new Map<number, Waiter>()
  #ended: ClustorError | null = null
  #watch: Timer
  #stalledMs = 0

  constructor(socket: FramedSocket, options: PullOptions) {
    this.#socket = socket
    this.#options = options
    this.#watch = this.#watchSender()
    socket.open({
      borrows: (type) => type === frameTypes.piece,
      onBody: (body) => {
        assertBodyBytesMin(body, headBytes)
        const position = body.readUInt32LE(4)
        this.#waiting.get(position)?.resolve(partOf(body, headBytes, body.length))
        this.#waiting.delete(position)
        this.#stalledMs = 0
      },
      onClose: (error) => {
        this.#ended = error
        this.#watch.cancel()
        for (const waiter of this.#waiting.values()) waiter.reject(error)
        this.#waiting.clear()
      },
    })
  }

  piece(position: number): Promise<Uint8Array> {
    if (this.#ended !== null) return Promise.reject(this.#ended)
    return new Promise<Uint8Array>((resolve, reject) => {
      this.#waiting.set(position, { resolve, reject })
      writeHead(this.#socket, { type: frameTypes.pull, position }, 0)
    })
  }

  close(): void {
    this.#socket.close(new ClustorError('ERR_CLOSED', 'the pull is over'))
  }

  #watchSender(): Timer {
    const periodMs = this.#options.timeoutMs / silentChecksMax
    return this.#options.timers.after(periodMs, () => {
      this.#watch = this.#watchSender()
      if (this.#waiting.size > 0) this.#stalledMs += periodMs
      if (this.#stalledMs < stallMs) this.#socket.checkSilence()
      else
        this.#socket.close(
          new ClustorError('ERR_TIMEOUT', `no snapshot data arrived for ${stallMs} ms`),
        )
    })
  }
}

/** Answers a node that has come to pull, for as long as the connection lasts. */
export function servePull(
  socket: FramedSocket,
  body: Buffer,
  { cluster, node, handler }: { cluster: string; node: string; handler: PullHandler },
): void {
  const request = readRequest(body, 'pull', cluster)
  handler(request).then(
    (source) => {
      if (socket.closed) source.close()
      else serve(socket, source, () => startAnswer(socket, body, { cluster, node }))
    },
    (error: unknown) => socket.refuse(asClustorError(error)),
  )
}

function serve(socket: FramedSocket, source: PieceSource, welcome: () => void): void {
  const send = async (position: number): Promise<void> => {
    const bytes = await source.piece(position)
    if (socket.closed) return
    writeHead(socket, { type: frameTypes.piece, position }, bytes.length)
    socket.writer.block(bytes)
  }
  socket.open({
    onBody: (asked) => {
      assertBodyBytesMin(asked, headBytes)
      send(asked.readUInt32LE(4)).catch((error: unknown) => {
        socket.refuse(asClustorError(error))
      })
    },
    onClose: () => {
      source.close()
    },
  })
  welcome()
}

function writeHead(
  socket: FramedSocket,
  { type, position }: { readonly type: number; readonly position: number },
  blockBytes: number,
): void {
  const offset = socket.writer.begin(headBytes, headBytes + blockBytes)
  socket.writer.buffer.writeUInt32LE(type, offset)
  socket.writer.buffer.writeUInt32LE(position, offset + 4)
}
