import { ByteRanges } from '../../base/byte-ranges.js'
import { viewOf } from '../../base/bytes.js'
import { continuesStamp, readUint32 } from '../../base/integers.js'
import {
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

/** Proposals or queries that a client sent in a row, with the same flags and on the same channel. They stay in their receive
 *  buffer. Those of a session also have consecutive sequence numbers and the same acknowledged one. What they share is checked once. */
export class RequestBatch {
  readonly channel: number
  /** Null for proposals. */
  readonly consistency: Consistency | null
  /** Of the first proposal; null outside a session. */
  readonly stamp: RequestStamp | null
  readonly payloads: ByteRanges
  readonly replies: PendingReplies
  /** Of the first request. */
  readonly #start: number
  readonly #payloadOffset: number
  #bytes = 0

  /** `bytes[start, end)` is the body of the first request. @throws ERR_PROTOCOL */
  constructor(bytes: Buffer, start: number, end: number, replies: PendingReplies) {
    const body = viewOf(bytes, start, end)
    const isQuery = body[0] === frameTypes.query
    this.channel = readTag(body).channel
    this.consistency = isQuery ? readConsistency(body) : null
    this.stamp = isQuery ? null : readStamp(body)
    this.replies = replies
    this.payloads = new ByteRanges(bytes)
    this.#start = start
    this.#payloadOffset = this.stamp === null ? requestHeadBytes : proposalHeadBytesMax
    this.#add(start, end)
  }

  /** A local query runs at once and may take long, so it is a batch by itself. */
  isFull(countMax: number): boolean {
    const isLarge = this.payloads.count >= countMax || this.#bytes >= bytesMax
    return isLarge || this.consistency === 'local'
  }

  /** Adds a request if it continues this batch. @returns whether it does. */
  extend(bytes: Buffer, start: number, end: number): boolean {
    if (bytes !== this.payloads.bytes || end - start < this.#payloadOffset) return false
    const { words, count } = this.payloads
    const first = this.#start
    // Type, flags and channel.
    if (words.getInt32(start) !== words.getInt32(first)) return false
    const isNext =
      this.stamp === null ||
      continuesStamp(words, first + requestHeadBytes, start + requestHeadBytes, count)
    if (isNext) this.#add(start, end)
    return isNext
  }

  #add(start: number, end: number): void {
    this.payloads.add(start + this.#payloadOffset, end)
    this.replies.add(readUint32(this.payloads.bytes, start + 4), end - start)
    this.#bytes += end - start
  }
}
