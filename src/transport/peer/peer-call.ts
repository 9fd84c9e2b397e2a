/** One question from a node to another, and its answer, on a connection of their own. That is the way to a node that is no
 *  connected peer, or is older: docs/reference/peer-protocol.md, "Calls". */
import type tls from 'node:tls'

import { ClustorError } from '../../base/errors.js'
import type { Timers } from '../../base/timers.js'
import { asClustorError } from '../wire/control-codec.js'
import type { ControlMap } from '../wire/control-codec.js'
import { FramedSocket } from '../wire/framed-socket.js'
import {
  assertCluster,
  chosenVersion,
  encodeGreeting,
  protocolVersions,
  purposeOf,
  readHello,
  readWelcome,
} from '../wire/handshake.js'
import { dialSocket, parseAddress, withResolvedAddress } from '../sockets.js'

/** Answers the calls of other nodes. What it throws reaches the caller with its code and fields.
 *  @param assertAwaited throws once the caller has given up. A handler that has had to wait calls it before it acts. */
export type CallHandler = (request: ControlMap, assertAwaited: () => void) => Promise<ControlMap>

export interface CallLimits {
  readonly timeoutMs: number
  /** Ends the call, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** How to call. */
export interface CallPeerOptions extends CallLimits {
  readonly cluster: string
  readonly timers: Timers
  readonly secure?: tls.ConnectionOptions | undefined
}

/** A call may wait for minutes without sending anything, and a machine that loses power closes no connection. */
const keepAliveMs = 2_000

/** Asks the node that listens for its peers at an address. Request and answer have at most 60 KiB.
 *  @throws ERR_CONNECTION_LOST when it cannot be reached; ERR_TIMEOUT, whose field `isConnected` says whether a process
 *  listens there; ERR_CLUSTER_MISMATCH; what the other node throws. */
export function callPeer(
  address: string,
  request: ControlMap,
  { cluster, timers, timeoutMs, signal, secure }: CallPeerOptions,
): Promise<ControlMap> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const raw = dialSocket(parseAddress(address), secure, () => {
      const hello = { ...protocolVersions, purpose: 'call', cluster, request }
      socket.writer.frame(encodeGreeting('hello', hello))
    })
    const socket = new FramedSocket(raw, timers, {
      onBody: (body) => {
        resolve(readMap(readWelcome(body), 'answer'))
        socket.close(new ClustorError('ERR_CLOSED', 'the call is over'))
      },
      onClose: (error) => {
        deadline.cancel()
        signal?.removeEventListener('abort', abort)
        // Any other error is the answer of the node.
        const isOfConnection =
          error.effect === 'stranger' || ['ERR_CONNECTION_LOST', 'ERR_TIMEOUT'].includes(error.code)
        reject(isOfConnection ? withResolvedAddress(error, address) : error)
      },
    })
    const abort = (): void => {
      reject(signal?.reason as Error)
      socket.close(new ClustorError('ERR_CLOSED', 'the call was aborted'))
    }
    signal?.addEventListener('abort', abort)
    let isConnected = false
    raw.once('connect', () => {
      isConnected = true
      raw.setKeepAlive(true, keepAliveMs)
    })
    const deadline = timers.after(timeoutMs, () =>
      socket.close(callTimedOut(address, timeoutMs, isConnected)),
    )
  })
}

export const callTimedOut = (
  address: string,
  timeoutMs: number,
  isConnected: boolean,
): ClustorError =>
  new ClustorError('ERR_TIMEOUT', `${address} did not answer within ${timeoutMs} ms`, {
    outcome: 'unknown',
    fields: { isConnected },
  })

/** Answers a call, and leaves the end of the connection to the caller. */
export function answerCall(
  socket: FramedSocket,
  body: Buffer,
  { cluster, node, handler }: { cluster: string; node: string; handler: CallHandler },
): void {
  const assertAwaited = (): void => {
    if (socket.closed) throw new ClustorError('ERR_TIMEOUT', 'the caller no longer waits')
  }
  handler(readRequest(body, 'call', cluster), assertAwaited).then(
    (answer) => {
      if (!socket.closed) startAnswer(socket, body, { cluster, node, answer })
    },
    (error: unknown) => socket.refuse(asClustorError(error)),
  )
}

/** What a node asks for that comes without being a peer. @throws as readHello, ERR_CLUSTER_MISMATCH */
export function readRequest(body: Buffer, purpose: 'call' | 'pull', cluster: string): ControlMap {
  const hello = readHello(body, purpose)
  assertCluster(cluster, hello.cluster)
  return readMap(hello.map, 'request')
}

/** Welcomes such a node. */
export function startAnswer(socket: FramedSocket, body: Buffer, welcome: ControlMap): void {
  const protocol = chosenVersion(readHello(body, purposeOf(body) as 'call' | 'pull' | 'pulls'))
  socket.writer.frame(encodeGreeting('welcome', { protocol, ...welcome }))
}

/** @throws ERR_PROTOCOL */
export function readMap(map: ControlMap, key: string): ControlMap {
  const value = map[key]
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    return value as ControlMap
  }
  throw new ClustorError('ERR_PROTOCOL', `key ${key} of a call is not a map`, { fields: { key } })
}
