import { backoffMs } from '../../base/backoff.js'
import type { ReplicaId, Term } from '../../base/ids.js'
import type { Core } from '../../raft/core.js'
import { jointVoteResult } from '../../raft/quorum.js'
import type { ReplicaSettings } from '../settings.js'
import type { ReadyExecutor } from './ready-executor.js'
import { silenceMs } from './stuck-leader.js'

interface HeartbeatPauseParts {
  readonly core: Core
  readonly settings: Pick<
    ReplicaSettings,
    'syncStallMs' | 'electionTimeoutMsMax' | 'electionPatienceMs'
  >
  readonly executor: Pick<ReadyExecutor, 'durableIndex'>
  /** See ReplicaOptions. */
  readonly hasUnsavedPeers: (() => boolean) | undefined
}

/** A leader that cannot store entries hands over once the others have committed them. If it cannot record a new peer, it hears
 *  nothing from that peer, and they never do, although they may be a healthy majority. Stepping down would end its reads if they
 *  are not, because it cannot store another term. So it sends nothing for a while: a majority then elects a successor, and a
 *  minority fails at its pre-vote. Reads wait meanwhile, so it does not pause for a voter that it cannot reach: see StuckLeader. */
export class HeartbeatPause {
  readonly #parts: HeartbeatPauseParts
  /** The term in which the leader is shut off; null while it is not. */
  #term: Term | null = null
  #durableIndex = 0
  #commitIndex = 0
  #isPausing = false
  /** When the pause ends, or the next one may begin. */
  #dueMs = 0
  #pauseCount = 0
  #nowMs = 0
  /** When messages to each replica were last lost while the leader was shut off. */
  readonly #lostMs = new Map<ReplicaId, number>()

  constructor(parts: HeartbeatPauseParts) {
    this.#parts = parts
  }

  get isActive(): boolean {
    return this.#isPausing && this.#term === this.#parts.core.leadingTerm
  }

  /** Messages to a replica were lost, as each heartbeat to one that is down is. */
  noteLost(replica: ReplicaId): void {
    if (this.#term !== null) this.#lostMs.set(replica, this.#nowMs)
  }

  /** To be called before each tick of the core. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs
    const term = this.#shutOffTerm()
    if (term !== this.#term) {
      this.#term = term
      this.#pauseCount = 0
      this.#lostMs.clear()
      this.#resume()
    }
    if (term === null) return
    // Nobody answers during a pause, which is no reason to step down.
    if (this.#isPausing) this.#parts.core.rearmElectionTimer()
    if (nowMs < this.#dueMs) return
    if (this.#isPausing) this.#resume()
    else if (this.#canPauseHelp()) this.#pause()
  }

  /** Null unless it leads with unsaved peers, and has neither stored nor committed a waiting entry since the last tick. */
  #shutOffTerm(): Term | null {
    const { core, executor, hasUnsavedPeers } = this.#parts
    const { durableIndex } = executor
    const { commitIndex, lastIndex } = core
    const hasAdvanced = durableIndex !== this.#durableIndex || commitIndex !== this.#commitIndex
    this.#durableIndex = durableIndex
    this.#commitIndex = commitIndex
    const isStuck = !hasAdvanced && lastIndex > Math.max(durableIndex, commitIndex)
    return isStuck && hasUnsavedPeers?.() === true ? core.leadingTerm : null
  }

  /** Each further pause doubles, because the followers may be slow. */
  #pause(): void {
    const { settings } = this.#parts
    const msMin = silenceMs(settings)
    const msMax = Math.max(msMin, settings.syncStallMs)
    this.#dueMs = this.#nowMs + backoffMs({ msMin, msMax }, this.#pauseCount)
    this.#pauseCount += 1
    this.#isPausing = true
  }

  #resume(): void {
    this.#isPausing = false
    this.#dueMs = this.#nowMs + this.#parts.settings.syncStallMs
  }

  /** Whether the others are a majority with the voters that get this leader's messages but are not heard, and none without them. */
  #canPauseHelp(): boolean {
    const { core, settings } = this.#parts
    const { id, voters, progress } = core.status()
    const heard = progress.filter((peer) => peer.recentActive || peer.previouslyActive)
    const isHeard = (voter: ReplicaId): boolean => heard.some((peer) => peer.id === voter)
    const isReached = (voter: ReplicaId): boolean =>
      this.#nowMs - (this.#lostMs.get(voter) ?? -Infinity) > settings.electionTimeoutMsMax
    const areMajority = (counts: (voter: ReplicaId) => boolean): boolean =>
      jointVoteResult(voters, (voter) => voter !== id && counts(voter)) === 'vote-won'
    return !areMajority(isHeard) && areMajority((voter) => isHeard(voter) || isReached(voter))
  }
}
