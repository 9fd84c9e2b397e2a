import type { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { noReplica } from '../../base/ids.js'
import type { CoreStatus } from '../../raft/core-status.js'
import type { Core } from '../../raft/core.js'
import type { ProposalQueue } from '../proposals/proposals.js'
import { diskRetryTicks } from '../settings.js'
import { copyWith } from '../stop-errors.js'
import type { ReadyExecutor } from './ready-executor.js'

interface FullDiskParts {
  readonly core: Core
  readonly executor: ReadyExecutor
  readonly proposals: ProposalQueue
}

/** What a replica does while its disk takes no writes. */
export class FullDisk {
  readonly #parts: FullDiskParts
  #error: ClustorError | null = null
  #tickCount = 0

  constructor(parts: FullDiskParts) {
    this.#parts = parts
  }

  /** Null while the disk takes writes. */
  get error(): ClustorError | null {
    return this.#error
  }

  refused(error: ClustorError): void {
    this.#error = error
    this.#tickCount = 0
  }

  resumed(): void {
    this.#error = null
  }

  /** Tries the refused write again every few ticks. */
  tick(): void {
    const { core, executor, proposals } = this.#parts
    if (!executor.isDiskFull) return
    this.#tickCount += 1
    if (this.#tickCount % diskRetryTicks !== 0) return
    // Those that a quorum of others made durable have been answered by then.
    const error = this.#error
    if (error !== null) proposals.failInFlight(() => copyWith(error, 'unknown'))
    const successor = successorWithRoom(core.status(), executor.durableIndex)
    if (successor !== noReplica) core.transferLeadership(successor)
    executor.retry()
  }
}

/** Who should lead instead of a leader whose disk is full: the voter that has stored most.
 *  What is committed beyond the leader's own durable index stands on a quorum of others, after this disk had refused it. So they
 *  have room, and can elect one of themselves without this vote. While they have not shown it, the leader stays: it still
 *  serves reads.
 *  @param durableIndex of the leader itself.
 *  @returns noReplica for nobody. */
export function successorWithRoom(status: CoreStatus, durableIndex: LogIndex): ReplicaId {
  const { role, commitIndex, transferee, progress, id } = status
  if (role !== 'leader' || transferee !== noReplica || commitIndex <= durableIndex) return noReplica
  const voters = progress.filter((peer) => !peer.learner && peer.id !== id)
  voters.sort((a, b) => b.matchIndex - a.matchIndex)
  return voters[0]?.id ?? noReplica
}
