// What the server, the process of the embedded databases and its threads send each other. Requests and replies travel as bytes of
// `v8.serialize`, because `postMessage` would turn their buffers into plain arrays.
import type { Place } from './embedded.js'
import type { Known } from './lazy-tables.js'
import type { Request, RequestOf } from './messages.js'

/** A request as the thread of a database gets it. */
export type ThreadRequest =
  | Exclude<Request, { kind: 'open' }>
  | (RequestOf<'open'> & Place & { readonly known: Known | null })

/** The server numbers the threads. */
export type ToProcess = { readonly thread: number } & (
  { readonly kind: 'start' | 'end' } | { readonly kind: 'request'; readonly bytes: Uint8Array }
)

/** What the server learns about one thread. */
export type ThreadEvent =
  | { readonly kind: 'reply'; readonly bytes: Uint8Array; readonly memoryBytes: number }
  | { readonly kind: 'warning'; readonly message: string }
  /** The database is new, and waits for the template. */
  | { readonly kind: 'creating' }
  /** The thread ends, and the database is made again when it is opened next. */
  | { readonly kind: 'damaged'; readonly problem: string }
  | { readonly kind: 'ended'; readonly hasCrashed: boolean }

export type FromProcess = ThreadEvent & { readonly thread: number }

export type ToThread =
  | { readonly kind: 'request'; readonly bytes: Uint8Array }
  | { readonly kind: 'template'; readonly archive: Uint8Array }

export type FromThread = Exclude<ThreadEvent, { kind: 'ended' }>
