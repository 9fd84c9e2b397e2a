import type { Term } from '../../base/ids.js'
import type { Core } from '../../raft/core.js'
import type { Message } from '../../raft/messages.js'
import { deadlineTicks } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
import type { ReadyExecutor } from './ready-executor.js'

interface StuckLeaderParts {
  readonly core: Pick<Core, 'commitIndex' | 'pollVoters' | 'forgetLeader'>
  readonly settings: Pick<
    ReplicaSettings,
    'syncStallMs' | 'electionTimeoutMsMax' | 'electionPatienceMs' | 'tickMs'
  >
  readonly executor: Pick<ReadyExecutor, 'durableIndex'>
}

/** How long a leader must be silent for an election to take place. */
export const silenceMs = (settings: Omit<StuckLeaderParts['settings'], 'tickMs'>): number =>
  settings.electionPatienceMs + 4 * settings.electionTimeoutMsMax

/** A leader that can store nothing commits only with a majority of the others, and cannot tell whether a voter that it does not
 *  reach is down. Its followers can. One whose entries do not commit asks for pre-votes, which disturbs nobody. If a voter without
 *  a leader grants one, the leader's quorum is a majority with that voter in the leader's place. So the follower ignores the leader
 *  for a while, as if the network had lost its messages, and an ordinary election follows. */
export class StuckLeader {
  readonly #parts: StuckLeaderParts
  #term: Term | null = null
  #commitIndex = 0
  /** Since when durable entries have waited for this leader's next commit. */
  #waitsSinceMs = Infinity
  /** Null unless the wait has lasted too long. */
  #polledMs: number | null = null
  #ignoredTerm: Term | null = null
  /** Counted in looks, which a slow event loop stretches as it does the election timeout. */
  #ignoredLookCount = 0

  constructor(parts: StuckLeaderParts) {
    this.#parts = parts
  }

  /** To be called every `deadlineTicks`. @param term null unless this replica follows a leader. */
  look(nowMs: number, term: Term | null): void {
    const { core, executor, settings } = this.#parts
    const { commitIndex } = core
    if (this.#ignoredTerm !== null && --this.#ignoredLookCount <= 0) this.#ignoredTerm = null
    const isUnchanged = term === this.#term && commitIndex === this.#commitIndex
    const isStuck = term !== null && isUnchanged && executor.durableIndex > commitIndex
    this.#term = term
    this.#commitIndex = commitIndex
    this.#waitsSinceMs = isStuck ? Math.min(this.#waitsSinceMs, nowMs) : Infinity
    if (nowMs - this.#waitsSinceMs < Math.max(settings.syncStallMs, silenceMs(settings))) {
      this.#polledMs = null
    } else if (nowMs - (this.#polledMs ?? -Infinity) >= settings.electionTimeoutMsMax) {
      this.#polledMs = nowMs
      core.pollVoters()
    }
  }

  /** Notes an answer to the poll. @returns whether the core is to get the message. */
  admits(message: Message): boolean {
    const { kind, term } = message
    if (kind === 'pre-vote-response' && !message.rejected) this.#noteGrant(term)
    if (term !== this.#ignoredTerm) return true
    return kind !== 'heartbeat' && kind !== 'append-entries' && kind !== 'install-snapshot'
  }

  #noteGrant(grantedTerm: Term): void {
    const { core, settings } = this.#parts
    const isAnswer = this.#polledMs !== null && grantedTerm - 1 === this.#term
    if (!isAnswer || core.commitIndex !== this.#commitIndex) return
    this.#ignoredTerm = this.#term
    this.#ignoredLookCount = Math.ceil(silenceMs(settings) / (deadlineTicks * settings.tickMs))
    // The leader's connection is open, so the core would be patient with it.
    core.forgetLeader()
  }
}
