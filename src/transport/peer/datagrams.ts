/** Messages of a program between its nodes, beside those of Raft: docs/reference/peer-protocol.md, "Datagrams". */
import { ClustorError } from '../../base/errors.js'
import { asClustorError } from '../wire/control-codec.js'
import { frameTypes } from '../wire/frame-types.js'

/** Hears what happens on a channel. What it throws is reported to `onProblem` and costs no connection. */
export interface ChannelListener {
  /** `from` is the name of the sending node; with `tls`, its certificate has proved it. */
  receive(from: string, payload: Buffer): void
  /** The last connection to a node has ended. */
  disconnected?(node: string): void
}

/** A named way to the other nodes, over the connections that carry Raft. */
export interface NodeChannel {
  /** Sends at most once and never waits. The message is not acknowledged.
   *  @returns false when it was dropped here: the node is unknown, not connected or too old, or its connection is congested.
   *  @throws ERR_INVALID_ARGUMENT for more than 64 KiB. */
  send(to: string, payload: Uint8Array): boolean
  /** Stops sending and receiving, and frees the channel's name. Idempotent. */
  close(): void
}

/** Small enough that no heartbeat waits long behind one. */
const payloadBytesMax = 64 * 1024
const headBytes = 2

interface DatagramPorts {
  readonly send: (to: string, body: Buffer) => boolean
  readonly onProblem: (error: ClustorError) => void
}

/** The open channels of a node. */
export class Datagrams {
  readonly #ports: DatagramPorts
  readonly #listeners = new Map<string, ChannelListener>()

  constructor(ports: DatagramPorts) {
    this.#ports = ports
  }

  /** @throws ERR_INVALID_ARGUMENT when a channel of that name is open. */
  open(name: string, listener: ChannelListener): NodeChannel {
    if (this.#listeners.has(name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `channel ${name} is open already`)
    }
    this.#listeners.set(name, listener)
    let isOpen = true
    return {
      send: (to, payload) => isOpen && this.#ports.send(to, encodeDatagram(name, payload)),
      close: () => {
        if (isOpen) this.#listeners.delete(name)
        isOpen = false
      },
    }
  }

  /** What comes for a channel that is not open is dropped. @throws ERR_PROTOCOL */
  receive(from: string, body: Buffer): void {
    const start = headBytes + (body[1] ?? 0)
    if (body.length < start) {
      throw new ClustorError('ERR_PROTOCOL', `a datagram of ${body.length} bytes ends in its name`)
    }
    const listener = this.#listeners.get(body.toString('latin1', headBytes, start))
    // The payload is copied because the body is a view of a buffer that is used again.
    this.#guarded(() => listener?.receive(from, Buffer.from(body.subarray(start))))
  }

  disconnected(node: string): void {
    for (const listener of this.#listeners.values())
      this.#guarded(() => listener.disconnected?.(node))
  }

  #guarded(call: () => void): void {
    try {
      call()
    } catch (error) {
      this.#ports.onProblem(asClustorError(error))
    }
  }
}

function encodeDatagram(name: string, payload: Uint8Array): Buffer {
  if (payload.length > payloadBytesMax) {
    const message = `a message on channel ${name} has ${payload.length} bytes; send at most ${payloadBytesMax}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  return Buffer.concat([
    Buffer.of(frameTypes.datagram, name.length),
    Buffer.from(name, 'latin1'),
    payload,
  ])
}
