import type { SessionStamp } from '../../apply/command.js'
import type { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'

/** Sessions that are remembered so: a forgotten one only writes entries in vain. */
const sessionsMax = 4_096

/** The sessions whose proposals are refused from one of them on.
 *
 *  A client sends the proposals of a session without waiting for answers. When one is refused, those behind it must be, too, until it
 *  comes again: in the log they would be gaps in the session, which are applied never and cost as much as any entry. */
export class RefusedSessions {
  readonly #sessions = new Map<LogIndex, { sequence: number; error: ClustorError }>()

  /** @returns the error of an earlier proposal of the same session; null if none is refused. */
  errorBefore(stamp: SessionStamp | null): ClustorError | null {
    if (stamp === null || this.#sessions.size === 0) return null
    const refused = this.#sessions.get(stamp.session)
    return refused !== undefined && stamp.sequence > refused.sequence ? refused.error : null
  }

  refuse(stamp: SessionStamp | null, error: ClustorError): void {
    if (stamp === null) return
    const [oldest] = this.#sessions.keys()
    if (oldest !== undefined && this.#sessions.size >= sessionsMax) this.#sessions.delete(oldest)
    this.#sessions.set(stamp.session, { sequence: stamp.sequence, error })
  }

  accept(stamp: SessionStamp | null): void {
    if (stamp !== null && this.#sessions.size > 0) this.#sessions.delete(stamp.session)
  }

  clear(): void {
    this.#sessions.clear()
  }
}
