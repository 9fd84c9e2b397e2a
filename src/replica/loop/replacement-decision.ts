/** Decides whether a leader that still sends heartbeats is replaced, how, and why (docs/explanation/liveness.md). Pure.
 *
 *  A leader that can store nothing still serves reads, and could serve none after stepping down, because it cannot store another term.
 *  So each rule needs a sign that the others can elect a successor without it. */
import { noReplica } from '../../base/ids.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import type { CoreStatus, ProgressStatus } from '../../raft/core-status.js'
import { jointVoteResult } from '../../raft/quorum.js'
import type { ReplicaSettings } from '../settings.js'
import type { ReplacementCause } from '../status/partition-status.js'

/** `unfit`: its node is drained, or no client can connect to it. `callable`: clients can, as far as the nodes can tell. */
export type Fitness = 'callable' | 'unknown' | 'unfit'

/** What a replica has measured. A wait is 0 while its condition does not hold. */
export interface Symptoms {
  /** Why the leader's log refuses writes. */
  readonly refusal: 'disk-full' | 'no-descriptors' | null
  /** The leader's entries wait for its disk. */
  readonly storeWaitMs: number
  /** Its entries wait for a commit, and it fails to read those that a follower lacks. */
  readonly readWaitMs: number
  /** Its entries wait for its disk and for a commit, and it must not hear a peer that it cannot record. */
  readonly recordWaitMs: number
  /** See DiskLag. */
  readonly lostMs: number
  /** No new client can connect to the leader's node. */
  readonly isUncallable: boolean
  /** A follower's durable entries wait for a commit. */
  readonly commitWaitMs: number
}

/** What the replica knows of the others. */
export interface Surroundings {
  readonly status: CoreStatus
  readonly durableIndex: LogIndex
  /** Whether entries for a follower wait for the leader's disk. */
  readonly sendsWaitForDisk: boolean
  /** Whether no message to it has been lost lately. */
  isReached(replica: ReplicaId): boolean
  fitnessOf(replica: ReplicaId): Fitness
  /** Whether the node of `from` says that it is connected to the node of `to`. */
  isLinked(from: ReplicaId, to: ReplicaId): boolean
}

export type Replacement = { readonly cause: ReplacementCause } & (
  | { readonly action: 'hand-over' | 'planned-hand-over'; readonly to: ReplicaId }
  | { readonly action: 'step-down' | 'fall-silent' | 'poll-voters' }
)

export type Limits = Pick<
  ReplicaSettings,
  'syncStallMs' | 'electionTimeoutMsMax' | 'electionPatienceMs'
>

/** How long a leader must be silent for an election to take place. */
export const silenceMs = (limits: Limits): number =>
  limits.electionPatienceMs + 4 * limits.electionTimeoutMsMax

/** @param survey is called only if there is a symptom, because a status is expensive. @returns null if the leader stays. */
export function decideReplacement(
  symptoms: Symptoms,
  limits: Limits,
  survey: () => Surroundings,
): Replacement | null {
  const { refusal, storeWaitMs, readWaitMs, recordWaitMs, lostMs, isUncallable } = symptoms
  const { syncStallMs } = limits
  // A leader cannot tell whether a voter that it does not reach is down. Its followers can.
  if (symptoms.commitWaitMs >= Math.max(syncStallMs, silenceMs(limits)))
    return { action: 'poll-voters', cause: 'no-commits' }
  const longestMs = Math.max(storeWaitMs, readWaitMs, recordWaitMs, lostMs)
  if (longestMs < syncStallMs && refusal === null && !isUncallable) return null

  const around = survey()
  const { status, durableIndex } = around
  const isHung = storeWaitMs >= syncStallMs
  const cause = refusal ?? 'disk-hung'
  const othersAnswer = areMajority(status, ({ recentActive }) => recentActive)
  if (othersAnswer && readWaitMs >= syncStallMs)
    return { action: 'step-down', cause: 'log-unreadable' }
  if (othersAnswer && isHung && cannotSend(symptoms, around)) return { action: 'step-down', cause }
  if (status.transferee !== noReplica) return null
  // What is committed beyond the leader's disk stands on a quorum of others, so their disks work.
  const othersStore = status.commitIndex > durableIndex
  const [best] = successors(around)
  if (best !== undefined && othersStore && (isHung || refusal !== null))
    return { action: 'hand-over', cause, to: best.id }
  if (recordWaitMs >= syncStallMs && needsUnheardVoter(around))
    return { action: 'fall-silent', cause }
  const callable = isUncallable ? callableSuccessor(around) : undefined
  if (callable !== undefined) return { action: 'hand-over', cause: 'uncallable', to: callable.id }
  if (best === undefined || !areMajority(status, (peer) => isLive(peer, status))) return null
  const fitness = best.matchIndex < status.commitIndex ? 'unfit' : around.fitnessOf(best.id)
  if (lostMs >= syncStallMs && fitness !== 'unfit' && othersStore)
    return { action: 'planned-hand-over', cause: 'disk-slow', to: best.id }
  return null
}

const isHeard = (peer: ProgressStatus): boolean => peer.recentActive || peer.previouslyActive
const isLive = (peer: ProgressStatus, { quiesced }: CoreStatus): boolean =>
  (quiesced || isHeard(peer)) && !peer.isUnreachable

/** Whether the voters that count are a majority without the leader. */
function areMajority(
  { id, voters, progress }: CoreStatus,
  counts: (peer: ProgressStatus) => boolean,
): boolean {
  const isCounted = (voter: ReplicaId): boolean =>
    voter !== id && progress.some((peer) => peer.id === voter && counts(peer))
  return jointVoteResult(voters, isCounted) === 'vote-won'
}

/** The other voters, the best successor first. */
function successors(around: Surroundings): ProgressStatus[] {
  const { id, progress, commitIndex } = around.status
  const ranks = ['unfit', 'unknown', 'callable']
  const rankOf = (peer: ProgressStatus): number => {
    if (peer.matchIndex < commitIndex) return -2
    return isLive(peer, around.status) ? ranks.indexOf(around.fitnessOf(peer.id)) : -1
  }
  return progress
    .filter((peer) => !peer.learner && peer.id !== id)
    .sort((a, b) => rankOf(b) - rankOf(a) || b.matchIndex - a.matchIndex)
}

/** The best voter that clients can call and the others can elect. A leader without descriptors cannot connect to a voter again, so the
 *  successor's links count too. */
function callableSuccessor(around: Surroundings): ProgressStatus | undefined {
  const { status } = around
  return successors(around).find(
    (successor) =>
      successor.matchIndex >= status.commitIndex &&
      isLive(successor, status) &&
      around.fitnessOf(successor.id) === 'callable' &&
      areMajority(status, (peer) => isLive(peer, status) || around.isLinked(successor.id, peer.id)),
  )
}

/** Whether the leader's disk holds back the entries or the snapshot that a voter lacks. A disk that is only full can be read. */
function cannotSend({ refusal }: Symptoms, around: Surroundings): boolean {
  const { commitIndex, progress } = around.status
  const isAwaited = progress.some(({ learner, state }) => !learner && state === 'snapshot')
  const holdsBackSnapshot =
    isAwaited && commitIndex <= around.durableIndex && refusal !== 'disk-full'
  return around.sendsWaitForDisk || holdsBackSnapshot
}

/** Whether the others are a majority with the voters that get the leader's messages but are not heard, and none without them. */
const needsUnheardVoter = (around: Surroundings): boolean =>
  !areMajority(around.status, isHeard) &&
  areMajority(around.status, (peer) => isHeard(peer) || around.isReached(peer.id))
