import { encodeTimedQuery } from '../machine/entries/caller-time.js'
import { decodeQuery } from '../machine/entries/entries.js'
import type { EngineQuery } from '../machine/entries/entries.js'

/** What decides how a query is queued and repeated. */
export interface QueryKind {
  /** A long poll. It has a queue of its own, where it holds up no other request. */
  readonly isPoll: boolean
  /** Present if it runs the user's code, which may block or end a node. It names the query for an error. */
  readonly describe?: (request: Uint8Array) => string
  /** Present if the node is told how long the caller waits. */
  readonly withTimeLeft?: (request: Uint8Array, timeLeftMs: number) => Uint8Array
}

/** Leaves room in a frame for the time. */
const timedBytesMax = 3 * 1024 * 1024

export const builtInQuery: QueryKind = { isPoll: false }
export const builtInPoll: QueryKind = { isPoll: true }
export const rawQuery: QueryKind = { isPoll: false, describe: () => 'a query' }
const livePoll: QueryKind = { isPoll: true, describe: () => 'a live query' }
const namedQuery: QueryKind = {
  isPoll: false,
  describe: (request) => `the query ${decodeQuery(request).name}`,
}

const timedQuery: QueryKind = { ...namedQuery, withTimeLeft: encodeTimedQuery }

export function kindOfTypedQuery(request: Uint8Array, { isTimed } = { isTimed: false }): QueryKind {
  // The first item of the MessagePack list is the name, which is nil for the engine's own queries.
  const nameAt = request[0] === 0xdd ? 5 : request[0] === 0xdc ? 3 : 1
  if (request[nameAt] !== 0xc0)
    return isTimed && request.length < timedBytesMax ? timedQuery : namedQuery
  const query = decodeQuery(request).input as EngineQuery | null
  if (query?.kind !== 'wait') return builtInQuery
  return query.live === undefined ? builtInPoll : livePoll
}
