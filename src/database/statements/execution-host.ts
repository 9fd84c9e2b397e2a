import type { ClustorError } from '../../base/errors.js'
import type { StoppedTimers } from './stopped-timers.js'

/** What an execution needs from its database, on either kind of log. */
export interface ExecutionHost {
  readonly isActive: boolean
  /** Why no command may run now. */
  readonly unavailableError: ClustorError | null
  readonly stoppedTimers: StoppedTimers
  /** The least time that a command with an idempotency key gets. */
  readonly keyedTimeoutMs: number
  noteFault(): void
  noteDuration(durationMs: number, hasTimer: boolean): void
}
