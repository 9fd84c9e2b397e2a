/** Whatever lengthens a timeout. Patience with a paused peer is off unless `patienceTicks` is set.
 *
 *  A process that has died closes its connections, and one that only pauses keeps them open. So a silent peer is given more time
 *  until the transport reports it unreachable. That only delays elections and step-downs: the promises behind leases and leader
 *  stickiness still last for the shortest election timeout. */
import { noReplica, type ReplicaId } from '../base/ids.js'
import { jointVoteResult } from './quorum.js'
import type { CoreState } from './state.js'

/** Ticks that a follower waits beyond its election timeout. */
export function followerPatienceTicks(state: CoreState): number {
  if (state.leader === noReplica) return 0
  const { expectedStall, nowTicks, isLeaderConnected, limits } = state
  const announcedTicks = nowTicks < expectedStall.untilTicks ? expectedStall.ticks : 0
  return Math.max(announcedTicks, isLeaderConnected ? limits.patienceTicks : 0)
}

/** Ends a follower's patience if the lost replica is its leader. */
export function noteDisconnected(state: CoreState, id: ReplicaId): void {
  if (state.role !== 'follower' || id !== state.leader || !state.isLeaderConnected) return
  state.isLeaderConnected = false
  if (state.limits.patienceTicks === 0) return
  // All followers lose the leader at the same moment, so the random part of the timeout must still lie ahead.
  state.electionElapsedTicks = Math.min(state.electionElapsedTicks, state.limits.electionTicksMin)
}

/** Until `forTicks` have passed, a follower waits `ticks` longer for any leader, even a disconnected one. */
export function expectStall(state: CoreState, ticks: number, forTicks: number): void {
  const { expectedStall, nowTicks } = state
  if (nowTicks < expectedStall.untilTicks && ticks < expectedStall.ticks) return
  state.expectedStall = { ticks, untilTicks: nowTicks + forTicks }
}

/** One split vote is common, so the first repetition of an election is not delayed. */
const promptTermCount = 2
const doublingsMax = 6

/** The factor of the election timeout. It doubles with each term without a leader, until slow syncs and slow event loops fit into it.
 *  Without pre-votes, terms also rise in a minority, which says nothing about its speed. */
export function electionBackoff({ leaderlessTermCount, limits }: CoreState): number {
  if (leaderlessTermCount <= promptTermCount || !limits.preVote) return 1
  return 2 ** Math.min(leaderlessTermCount - promptTermCount, doublingsMax)
}

/** For `forTicks`, this replica leaves the other voters time to elect one of themselves. */
export function deferCampaigns(state: CoreState, forTicks: number): void {
  state.reluctantUntilTicks = state.nowTicks + forTicks
}

export function reluctanceTicks(state: CoreState): number {
  const { nowTicks, reluctantUntilTicks, tracker, limits, id } = state
  if (nowTicks >= reluctantUntilTicks) return 0
  const hasOthers = tracker.ids.some((each) => each !== id && tracker.isVoter(each))
  // If it has led, its connections are still open, so the others are patient with it.
  return hasOthers ? limits.patienceTicks + 2 * limits.electionTicksMax : 0
}

/** Ends a check-quorum interval. @returns whether the leader may stay. */
export function passesQuorumCheck(state: CoreState): boolean {
  if (state.tracker.takeQuorumActive(state.id)) {
    state.quorumSilentTicks = 0
    return true
  }
  const isPatient = state.quorumSilentTicks < state.quorumPatienceTicks
  state.quorumSilentTicks += state.limits.electionTicksMin
  return isPatient && reachesQuorum(state)
}

/** Whether a quorum remains without the replicas that were reported unreachable. */
export const reachesQuorum = ({ tracker }: CoreState): boolean =>
  jointVoteResult(
    tracker.configuration,
    (id) => tracker.progressOf(id)?.isUnreachable === false,
  ) === 'vote-won'
