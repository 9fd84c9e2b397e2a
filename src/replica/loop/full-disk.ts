import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { noReplica } from '../../base/ids.js'
import type { CoreStatus } from '../../raft/core-status.js'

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
