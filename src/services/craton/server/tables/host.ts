import type { CratonError } from '../../core/errors.js'
import type { Reply, Request } from '../../sql/messages.js'

/** What answers the requests to one open database: a thread with PGlite, or a connection to a server. */
export interface Host {
  readonly generation: string
  /** Resolves when it takes no more requests. */
  readonly ended: Promise<void>
  /** The database did not exist, and is not open yet. */
  readonly isBeingCreated?: boolean
  /** How many of the back end's `openMax` it fills; 1 when absent. */
  readonly slots?: number
  /** One request at a time. @returns null when the host has ended. */
  exchange(request: Request): Promise<Reply | null>
  /** The error for the request that was under way when it ended. */
  whyEnded(): CratonError
  /** Ends it after a `close` request has succeeded, with the answer to that. */
  release(answer: unknown): void
  kill(): void
}
