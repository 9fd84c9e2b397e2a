/** Keeps a replica that fails again and again from winning every election.
 *
 *  A fast replica times out before slow ones do. If it then crashes or loses its links in each of its terms, every vote for it
 *  restarts the timers of the others, and they never campaign. It cannot hold back by itself, since a restart erases its memory.
 *  So its voters ignore its pre-votes for a while. That equals a loss of messages, and cannot affect safety. */
import type { ReplicaId } from '../base/ids.js'

/** The first timeout begins this replica's own campaign, and the second ends it. */
const ignoredTimeoutCount = 2

/** Who has begun a term since a leadership last proved stable. */
export class ShortTerms {
  /** For each such replica, how many election timeouts must pass before its pre-votes are answered again. */
  readonly #timeoutCounts = new Map<ReplicaId, number>()
  #beganTicks = 0
  readonly #stableTicks: number

  constructor(electionTicksMax: number) {
    this.#stableTicks = 5 * electionTicksMax
  }

  /** One short term is common, as after a split vote or a restart, so only the next has a consequence. */
  noteTerm(beginner: ReplicaId, nowTicks: number): void {
    this.#timeoutCounts.set(beginner, this.#timeoutCounts.has(beginner) ? ignoredTimeoutCount : 0)
    this.#beganTicks = nowTicks
  }

  /** The term has a leader, which may be this replica. */
  noteLeader(nowTicks: number): void {
    if (nowTicks - this.#beganTicks >= this.#stableTicks) this.forget()
  }

  noteTimeout(): void {
    for (const [id, count] of this.#timeoutCounts) {
      if (count > 0) this.#timeoutCounts.set(id, count - 1)
    }
  }

  isIgnored(candidate: ReplicaId): boolean {
    return (this.#timeoutCounts.get(candidate) ?? 0) > 0
  }

  forget(): void {
    // `clear` allocates, and this runs for every message of a leader.
    if (this.#timeoutCounts.size > 0) this.#timeoutCounts.clear()
  }
}
