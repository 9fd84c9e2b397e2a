import { noReplica } from '../base/ids.js'
import type { LogIndex, ReplicaId, Term } from '../base/ids.js'
import { broadcastHeartbeat, sendHeartbeat } from './heartbeat.js'
import type { Message } from './messages.js'
import { isJoint } from './membership.js'
import { respondToAppend } from './outbox.js'
import { reachesQuorum } from './patience.js'
import { restartElectionTimer, type CoreState } from './state.js'

/** Quiescence, off unless `quiesceTicks` is set: a group in which nothing happens sends nothing, and no timer runs in it.
 *
 *  It is about liveness only. A quiesced replica is one whose clock stands still: it answers every message as ever, by the
 *  same rules, and the safety of Raft rests on no clock (dissertation §3.9). Leases do, so they exclude quiescence. Nothing
 *  is served by a quiesced leader without a quorum either: whatever is asked of it wakes it first. */

/** Whether this leader may fall silent: everybody holds everything, knows it to be committed, and was heard lately. A minority that
 *  cannot be reached is not waited for: one dead node would keep thousands of groups awake. */
export function mayQuiesce(state: CoreState): boolean {
  const { limits, nowTicks, activeTicks, log, commitIndex, applying, tracker, transferee } = state
  if (limits.quiesceTicks === 0 || nowTicks - activeTicks < limits.quiesceTicks) return false
  const isSettled = commitIndex === log.lastIndex && applying.appliedIndex === log.lastIndex
  if (!isSettled || transferee !== noReplica || isJoint(tracker.configuration)) return false
  if (state.reads.pendingRound > 0 || state.reads.hasAsked) return false
  // The rounds of a promotion are counted by ticks.
  if (limits.promotionLagEntriesMax > 0 && tracker.configuration.learners.length > 0) return false
  if (!reachesQuorum(state)) return false
  return tracker.ids.every((id) => {
    const progress = tracker.progressOf(id)
    if (progress?.isUnreachable === true) return !progress.recentActive
    return progress?.matchIndex === log.lastIndex && progress.recentActive
  })
}

/** The leader says that it falls silent, and does. */
export function quiesce(state: CoreState): void {
  broadcastHeartbeat(state, { quiesce: true })
  state.quiesced = true
  state.shortTerms.forget()
}

/** Something happens: timers run again from here on. A leader tells everybody, and asks who is still there. */
export function wake(state: CoreState): void {
  if (endSilence(state) && state.role === 'leader') broadcastHeartbeat(state)
}

/** A leader's append tells everybody, so writes that come just too rarely to keep a group awake cost no more heartbeats. */
export function wakeForProposal(state: CoreState): void {
  if (state.role === 'leader') endSilence(state)
  else wakeGroup(state)
}

/** @returns whether the replica was silent. */
function endSilence(state: CoreState): boolean {
  state.activeTicks = state.nowTicks
  if (!state.quiesced) return false
  state.quiesced = false
  restartElectionTimer(state)
  return true
}

/** Something is asked of this replica. A silent follower also wakes its leader, by repeating its last acknowledgement: two followers
 *  that wake alone would elect another one. */
export function wakeGroup(state: CoreState): void {
  if (state.quiesced && state.role === 'follower' && state.leader !== noReplica) {
    const noHint = { rejectHintIndex: 0 as LogIndex, rejectHintTerm: 0 as Term }
    respondToAppend(state, state.leader, { index: state.commitIndex, rejected: false, ...noHint })
  }
  wake(state)
}

/** The leader's node has not answered for some ticks. They count against a silent follower's patience, so a leader that lives still
 *  has a whole election timeout to answer. */
export function suspectLeader(state: CoreState, silentTicks: number): void {
  if (!state.quiesced || state.role !== 'follower') return
  wakeGroup(state)
  state.electionElapsedTicks = Math.min(silentTicks, state.limits.patienceTicks)
}

/** A silent replica gets no ticks, but its leadership still ages, and an announced stall or a probation still ends. */
export function passSilently(state: CoreState, count: number): void {
  if (state.quiesced) state.nowTicks += count
}

/** A message wakes, unless it is part of falling silent. */
export function wakeFor(state: CoreState, message: Message): void {
  const isExpected =
    message.kind === 'heartbeat-response' ||
    (message.kind === 'heartbeat' && message.quiesce === true)
  const progress = state.tracker.progressOf(message.from)
  const isBack = state.role === 'leader' && progress?.isUnreachable === true
  if (progress !== undefined) progress.isUnreachable = false
  if (!isExpected || isBack) wake(state)
}

/** Messages to a replica were lost. That wakes a follower if it is its leader, which has no other way of telling that it is gone, and a
 *  leader if no quorum is left. */
export function noteUnreachable(state: CoreState, id: ReplicaId): void {
  if (id === state.leader) wake(state)
  const progress = state.tracker.progressOf(id)
  if (state.role !== 'leader' || progress === undefined) return
  progress.isUnreachable = true
  if (state.quiesced) progress.recentActive = progress.previouslyActive = false
  if (!reachesQuorum(state)) wake(state)
}

/** A silent leader asks those that it could not reach whether they are back: a learner never speaks first. */
export function probeUnreachable(state: CoreState): void {
  if (!state.quiesced || state.role !== 'leader') return
  for (const id of state.tracker.ids) {
    if (state.tracker.progressOf(id)?.isUnreachable === true) sendHeartbeat(state, id)
  }
}
