import type { Term } from '../../base/ids.js'
import type { Core } from '../../raft/core.js'
import type { ReplicaSettings } from '../settings.js'
import type { ReadyExecutor } from './ready-executor.js'

interface HeartbeatPauseParts {
  readonly core: Core
  readonly settings: Pick<ReplicaSettings, 'syncStallMs' | 'electionTimeoutMsMax'>
  readonly executor: Pick<ReadyExecutor, 'durableIndex'>
  /** Whether healthy peers may fail to connect: each needs a file descriptor, and a new one must first be recorded on the disk. */
  readonly mayShutOutPeers: () => boolean
}

/** The first pause lasts this many election timeouts. Each further one doubles, because the followers may be slow. */
const firstTimeoutCount = 4

/** A leader that cannot store entries hands over once the others have committed them. If it cannot accept all its followers, they
 *  never do, although they may be a healthy majority. Stepping down would end its reads if they are not, because it cannot store
 *  another term. So it sends nothing for a while: a majority then elects a successor, and a minority fails at its pre-vote. */
export class HeartbeatPause {
  readonly #parts: HeartbeatPauseParts
  /** The term in which the leader is shut off; null while it is not. */
  #term: Term | null = null
  #durableIndex = 0
  #isPausing = false
  /** When the pause ends, or the next one begins. */
  #dueMs = 0
  #pauseCount = 0

  constructor(parts: HeartbeatPauseParts) {
    this.#parts = parts
  }

  get isActive(): boolean {
    return this.#isPausing && this.#term === this.#parts.core.leadingTerm
  }

  /** To be called before each tick of the core. */
  tick(nowMs: number): void {
    const { core, executor, settings, mayShutOutPeers } = this.#parts
    const { durableIndex } = executor
    const isWaiting = core.lastIndex > durableIndex && durableIndex === this.#durableIndex
    const term = isWaiting && mayShutOutPeers() ? core.leadingTerm : null
    this.#durableIndex = durableIndex
    if (term !== this.#term) {
      this.#term = term
      this.#pauseCount = 0
      this.#resume(nowMs)
    }
    if (term === null) return
    // Nobody answers during a pause, which is no reason to step down.
    if (this.#isPausing) core.rearmElectionTimer()
    if (nowMs < this.#dueMs) return
    if (this.#isPausing || !this.#missesVoter()) {
      this.#resume(nowMs)
      return
    }
    const firstMs = firstTimeoutCount * settings.electionTimeoutMsMax
    const longestMs = Math.max(firstMs, settings.syncStallMs)
    this.#dueMs = nowMs + Math.min(firstMs * 2 ** this.#pauseCount, longestMs)
    this.#pauseCount += 1
    this.#isPausing = true
  }

  #resume(nowMs: number): void {
    this.#isPausing = false
    this.#dueMs = nowMs + this.#parts.settings.syncStallMs
  }

  /** One of two voters can elect nobody. */
  #missesVoter(): boolean {
    const { id, progress } = this.#parts.core.status()
    const others = progress.filter((peer) => !peer.learner && peer.id !== id)
    return others.length > 1 && others.some(({ recentActive }) => !recentActive)
  }
}
