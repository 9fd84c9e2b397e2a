/** The options of a replica's calls. */
import type { SessionOwner, SessionStamp } from '../apply/command.js'
import type { CallOptions } from '../transport/call-options.js'

/** How to propose. */
export interface ProposeOptions extends CallOptions {
  /** Makes the proposal exactly-once: `session.next()`, and the same stamp again for a retry. */
  readonly session?: SessionStamp | null | undefined
  /** Whose it is: a leader with too much to do shares its room between tenants (docs/explanation/overload.md). */
  readonly tenant?: string | null | undefined
}

export interface SessionOptions extends CallOptions {
  /** Who may use it from outside this process. */
  readonly owner?: SessionOwner
}

/** Where a subscription begins, and who may end it. */
export interface SubscribeOptions {
  /** The first index wanted; by default the first of the log. */
  readonly from?: number
  readonly signal?: AbortSignal | undefined
}
