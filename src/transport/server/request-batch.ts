import { viewOf } from '../../base/bytes.js'
import { readUint32 } from '../../base/integers.js'
import {
  hasStamp,
  proposalHeadBytesMax,
  readConsistency,
  readStamp,
  readTag,
  requestHeadBytes,
} from '../wire/client-codec.js'
import type { Consistency, RequestStamp } from '../wire/client-service.js'
import { frameTypes } from '../wire/frame-types.js'
import type { PendingReplies } from './pending-replies.js'

/** A batch is handed over in one call, which the node's time slice cannot interrupt, so both limits are small. */
const requestsMax = 64
const bytesMax = 64 * 1024
/** How long that call should take at most. It runs the state machine's `admit` for each proposal. */
const batchMsMax = 2

/** How many requests the next batch of a connection may have, after one of `count` took `tookMs`. */
export const nextBatchLimit = (limit: number, count: number, tookMs: number): number =>
  tookMs > batchMsMax
    ? Math.ceil((count * batchMsMax) / tookMs)
    : Math.min(requestsMax, Math.max(limit, 2 * count))

/** Proposals or queries that a client sent in a row, with the same flags and on the same channel. Those of a session also have
 *  consecutive sequence numbers and the same acknowledged one. Everything they share is checked once. */
export class RequestBatch {
  readonly channel: number
  /** Null for proposals. */
  readonly consistency: Consistency | null
  /** Of the first proposal; null outside a session. */
  readonly stamp: RequestStamp | null
  readonly payloads: Buffer[] = []
  readonly replies: PendingReplies
  /** Type, flags and channel. */
  readonly #head: number
  readonly #payloadOffset: number
  #bytes = 0

  /** @param body of the first request. @throws ERR_PROTOCOL */
  constructor(body: Buffer, replies: PendingReplies) {
    const isQuery = body[0] === frameTypes.query
    this.channel = readTag(body).channel
    this.consistency = isQuery ? readConsistency(body) : null
    this.stamp = isQuery ? null : readStamp(body)
    this.replies = replies
    this.#head = readUint32(body, 0)
    this.#payloadOffset = this.stamp === null ? requestHeadBytes : proposalHeadBytesMax
    this.#add(body)
  }

  /** A local query runs at once and may take long, so it is a batch by itself. */
  isFull(countMax: number): boolean {
    const isLarge = this.payloads.length >= countMax || this.#bytes >= bytesMax
    return isLarge || this.consistency === 'local'
  }

  /** Adds a request if it continues this batch. @returns whether it does. */
  extend(body: Buffer): boolean {
    if (body.length < this.#payloadOffset || readUint32(body, 0) !== this.#head) return false
    if (this.stamp !== null && !hasStamp(body, this.stamp, this.payloads.length)) return false
    this.#add(body)
    return true
  }

  #add(body: Buffer): void {
    this.payloads.push(viewOf(body, this.#payloadOffset, body.length))
    this.replies.add(readUint32(body, 4), body.length)
    this.#bytes += body.length
  }
}
