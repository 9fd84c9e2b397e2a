/** The calls on one lasting connection between two nodes, in both directions: docs/reference/peer-protocol.md, "Calls". */
import { ClustorError } from '../../base/errors.js'
import type { Timers } from '../../base/timers.js'
import {
  decodeControl,
  decodeError,
  encodeError,
  encodePlain,
  readInteger,
} from '../wire/control-codec.js'
import type { ControlMap } from '../wire/control-codec.js'
import { frameTypes } from '../wire/frame-types.js'
import type { FrameWriter } from '../wire/frame-writer.js'
import { assertBodyBytesMin } from '../wire/integers.js'
import { callTimedOut, readMap } from './peer-call.js'
import type { CallHandler, CallLimits } from './peer-call.js'

/** Type, three zeros, number of the call. */
const headBytes = 8

interface Outgoing {
  readonly resolve: (answer: ControlMap) => void
  readonly reject: (error: unknown) => void
}

export class ConnectionCalls {
  readonly #writer: Pick<FrameWriter, 'frame'>
  readonly #timers: Timers
  readonly #handler: CallHandler
  readonly #outgoing = new Map<number, Outgoing>()
  /** The calls of the peer that it still waits for. */
  readonly #incoming = new Set<number>()
  #lastNumber = 0

  constructor(writer: Pick<FrameWriter, 'frame'>, timers: Timers, handler: CallHandler) {
    this.#writer = writer
    this.#timers = timers
    this.#handler = handler
  }

  /** @param address names the peer in errors. @throws as `callPeer`. */
  async call(
    address: string,
    request: ControlMap,
    { timeoutMs, signal }: CallLimits,
  ): Promise<ControlMap> {
    signal?.throwIfAborted()
    const number = (this.#lastNumber = (this.#lastNumber + 1) >>> 0)
    this.#send(frameTypes.call, number, encodePlain({ request, timeoutMs: Math.ceil(timeoutMs) }))
    const giveUp = (error: unknown): void => {
      this.#send(frameTypes.callCancelled, number)
      this.#outgoing.get(number)?.reject(error)
    }
    const abort = (): void => giveUp(signal?.reason)
    const deadline = this.#timers.after(timeoutMs, () =>
      giveUp(callTimedOut(address, timeoutMs, true)),
    )
    signal?.addEventListener('abort', abort)
    try {
      return await new Promise((resolve, reject) => this.#outgoing.set(number, { resolve, reject }))
    } finally {
      this.#outgoing.delete(number)
      deadline.cancel()
      signal?.removeEventListener('abort', abort)
    }
  }

  /** Takes a frame of one of the four types. A body that cannot be read fails only its call. @throws ERR_PROTOCOL without a head. */
  receive(body: Buffer): void {
    assertBodyBytesMin(body, headBytes)
    const number = body.readUInt32LE(4)
    if (body[0] === frameTypes.call) this.#answer(number, body)
    else if (body[0] === frameTypes.callCancelled) this.#incoming.delete(number)
    else this.#settle(number, body)
  }

  /** The connection is over. */
  close(error: ClustorError): void {
    this.#incoming.clear()
    for (const { reject } of this.#outgoing.values()) reject(error)
  }

  #answer(number: number, body: Buffer): void {
    const arrivedMs = this.#timers.now()
    const run = async (): Promise<Buffer> => {
      // A busy node reads a call together with its cancellation.
      await Promise.resolve()
      const call = decodeControl(body, headBytes)
      const endMs = arrivedMs + readInteger(call, 'timeoutMs')
      const assertAwaited = (): void => {
        if (!this.#incoming.has(number) || this.#timers.now() > endMs)
          throw new ClustorError('ERR_TIMEOUT', 'the caller no longer waits')
      }
      assertAwaited()
      return encodePlain(await this.#handler(readMap(call, 'request'), assertAwaited))
    }
    const reply = (type: number, bytes: Buffer): void => {
      if (this.#incoming.delete(number)) this.#send(type, number, bytes)
    }
    this.#incoming.add(number)
    run().then(
      (answer) => reply(frameTypes.callAnswer, answer),
      (error: unknown) => reply(frameTypes.callError, encodeError(error)),
    )
  }

  #settle(number: number, body: Buffer): void {
    const outgoing = this.#outgoing.get(number)
    try {
      if (body[0] === frameTypes.callAnswer) outgoing?.resolve(decodeControl(body, headBytes))
      else outgoing?.reject(decodeError(body, headBytes))
    } catch (error) {
      outgoing?.reject(error)
    }
  }

  #send(type: number, number: number, bytes: Buffer = Buffer.alloc(0)): void {
    const head = Buffer.alloc(headBytes)
    head.writeUInt32LE(type, 0)
    head.writeUInt32LE(number, 4)
    this.#writer.frame(Buffer.concat([head, bytes]))
  }
}
