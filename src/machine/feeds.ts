/** The caller's side of `events` and `live`. Both pull: a poll carries all that a node needs to know of its reader, so any node can take the
 *  next one. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../base/errors.js'
import { decodeReply } from './codec/replies.js'
import { unpackTokens } from './codec/tokens.js'
import { readValue } from './codec/value-reader.js'
import { encodeEngineQuery } from './entries/entries.js'
import type { EngineQuery } from './entries/entries.js'
import type { EventPage } from './metadata/event-log.js'
import { digestOf, liveIntervalMs, liveMark } from './runtime/live-queries.js'

/** How to end a feed. */
export interface LiveOptions {
  /** Ends the iteration with ERR_ABORTED. */
  readonly signal?: AbortSignal | undefined
}

/** Where a feed of events begins. */
export interface EventsOptions extends LiveOptions {
  /** The `index` of the last event that the reader has, or 0. Default: it begins with the oldest event that is retained. */
  readonly after?: number | undefined
}

/** What a command has emitted. */
export interface MachineEvent<Event = unknown> {
  /** The value that the command passed to `emit`. */
  readonly event: Event
  /** A partition numbers its events from 1, without gaps. This is not the position of the command in the log. */
  readonly index: number
}

interface Queries {
  readonly query: (request: Uint8Array, options: LiveOptions) => Promise<Uint8Array>
}

const retryMs = 100

export async function* followEvents(
  access: Queries,
  { after: start, signal }: EventsOptions,
): AsyncGenerator<MachineEvent, void> {
  for (let after = start ?? null; ;) {
    const page = (await askEngine(access, { kind: 'events', after }, signal)) as EventPage
    after = page.after
    for (const bytes of page.events) {
      if (signal?.aborted === true) throw aborted(signal)
      yield { event: readValue(unpackTokens(bytes), 0, bytes.length), index: ++after }
    }
    if (page.events.length === 0)
      await askEngine(access, { kind: 'wait', of: 'events', seen: after }, signal)
  }
}

export async function* followQuery(
  access: Queries,
  { name, request }: { readonly name: string; readonly request: Uint8Array },
  { signal }: LiveOptions,
): AsyncGenerator<unknown, void> {
  let digest: string | null = null
  for (let seen: number | null = null; ;) {
    const poll = encodeEngineQuery({ kind: 'wait', of: 'state', seen, live: { request, digest } })
    // Until its first result, the query itself may be what has ended the nodes.
    const answer = await persistently(
      access,
      poll,
      signal,
      digest === null ? isSafeToRepeat : undefined,
    )
    let reply = answer.subarray(1)
    if (answer[0] !== liveMark) {
      // A node of 0.2.0 only tells that the state has changed.
      const before: number | null = seen
      seen = decodeEngineReply(answer) as number
      if (seen === before) continue
      reply = await persistently(access, request, signal)
    }
    if (reply.length === 0) continue
    const nextMs = performance.now() + liveIntervalMs
    const last: string | null = digest
    digest = digestOf(reply)
    if (digest !== last) yield decodeReply(reply, name)
    if (performance.now() < nextMs) await pause(nextMs - performance.now())
  }
}

const isSafeToRepeat = ({ fields }: ClustorError): boolean => fields['lostNodes'] === undefined

async function askEngine(
  access: Queries,
  query: EngineQuery,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  return decodeEngineReply(await persistently(access, encodeEngineQuery(query), signal))
}

function decodeEngineReply(reply: Uint8Array): unknown {
  const answer = decodeReply(reply, 'feed')
  // An earlier release answers every such query with its activation.
  if (typeof answer === 'number' || !('commands' in (answer as object))) return answer
  const message = 'the node runs a release without events and live queries; upgrade every node'
  throw new ClustorError('ERR_VERSION_MISMATCH', message)
}

/** Repeats a query through elections and outages. */
async function persistently(
  access: Queries,
  request: Uint8Array,
  signal: AbortSignal | undefined,
  mayRepeat: (error: ClustorError) => boolean = () => true,
): Promise<Uint8Array> {
  for (;;) {
    try {
      return await unlessAborted(() => access.query(request, { signal }), signal)
    } catch (error) {
      if (signal?.aborted === true) throw aborted(signal)
      if (!(error instanceof ClustorError) || !error.retryable || !mayRepeat(error)) throw error
    }
    await pause(retryMs)
  }
}

/** A poll that a replica in this process has begun to answer no longer listens to the signal. */
function unlessAborted<Value>(
  start: () => Promise<Value>,
  signal: AbortSignal | undefined,
): Promise<Value> {
  if (signal === undefined) return start()
  signal.throwIfAborted()
  return new Promise((resolve, reject) => {
    const work = start()
    const abort = (): void => reject(aborted(signal))
    signal.addEventListener('abort', abort)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort))
  })
}

const aborted = (signal: AbortSignal): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the caller aborted the feed', { cause: signal.reason })
