import type { ClustorError } from '../../base/errors.js'
import { noReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Core } from '../../raft/core.js'
import type { Ready, Role } from '../../raft/ready.js'
import type { ReadQueue } from '../reads/reads.js'
import type { LoopClock } from './loop-clock.js'

interface ReadRoundParts {
  readonly core: Core
  readonly reads: ReadQueue
  readonly clock: LoopClock
  readonly notLeader: (leader: ReplicaId) => ClustorError
}

/** Asks the core for the read index of the linearizable reads that wait, and gives them its answers. */
export class ReadRounds {
  readonly #parts: ReadRoundParts

  constructor(parts: ReadRoundParts) {
    this.#parts = parts
  }

  /** Makes one round of all reads that wait. */
  start(role: Role, leader: ReplicaId): void {
    const { core, reads, notLeader } = this.#parts
    // The leader that refused reads are told of may be gone.
    if (role !== 'leader' && reads.refuseAtFollower(() => notLeader(leader))) core.wake()
    const context = reads.startRound()
    if (context === null) return
    this.lookAtClock()
    const result = core.readIndex(context)
    if (result.kind !== 'accepted') reads.dropped(context, () => notLeader(result.leader))
  }

  finish({ readStates, droppedReads }: Ready): void {
    const { reads, notLeader } = this.#parts
    for (const state of readStates) reads.confirmed(state)
    for (const context of droppedReads) reads.dropped(context, () => notLeader(noReplica))
  }

  /** Reads are asked before this look at the clock. So if a lease still runs by it, nobody else led when they were
   *  asked, however late the ticks are and however long the process stood still before. */
  lookAtClock(): void {
    this.#parts.core.skipTicks(this.#parts.clock.takeSkipped())
  }
}
