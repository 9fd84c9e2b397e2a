import { noReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'

/** Tells an election after a lost leader from the first one and from a transfer, which skips the pre-vote. */
export class FailoverDetector {
  #hasKnownLeader = false
  #hasTimedOut = false

  /** @returns whether this change of role or leader ends a failover. Without `preVote`, a transfer counts as one. */
  note(
    { role, leader }: { readonly role: string; readonly leader: ReplicaId },
    { preVote }: { readonly preVote: boolean },
  ): boolean {
    if (role === (preVote ? 'pre-candidate' : 'candidate')) this.#hasTimedOut = true
    if (leader === noReplica) return false
    const isFailover = this.#hasKnownLeader && this.#hasTimedOut
    this.#hasKnownLeader = true
    this.#hasTimedOut = false
    return isFailover
  }
}
