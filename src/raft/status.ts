import { asIndex, asTerm } from '../base/ids.js'
import { hasLease } from './lease.js'
import type { CoreStatus } from './core-status.js'
import type { LogPosition } from './log-view.js'
import { abstains, type CoreState } from './state.js'

/** The state for people and metrics. */
export function describeStatus(state: CoreState): CoreStatus {
  const { log, persistence, applying, tracker } = state
  const { configuration } = tracker
  return {
    id: state.id,
    role: state.role,
    leader: state.leader,
    term: state.term,
    vote: state.vote,
    commitIndex: state.commitIndex,
    appliedIndex: applying.appliedIndex,
    durableIndex: persistence.durableIndex,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    lastTerm: log.last.term,
    anchor: anchorOf(state),
    uncommittedBytes: state.uncommittedBytes,
    electionElapsedTicks: state.electionElapsedTicks,
    electionTimeoutTicks: state.electionTimeoutTicks,
    voters: { incoming: configuration.incoming, outgoing: configuration.outgoing },
    configuration,
    abstains: abstains(state),
    quiesced: state.quiesced,
    leaseHeld: hasLease(state),
    highRoundTrip: state.highRoundTrip,
    highRoundTripCount: state.highRoundTripCount,
    widenedTimeoutCount: state.widenedTimeoutCount,
    transferee: state.transferee,
    progress: state.role === 'leader' ? tracker.status() : [],
  }
}

/** There is none while a snapshot replaces the log, because the terms of the durable entries are no longer known. */
function anchorOf({ log, commitIndex, persistence }: CoreState): LogPosition {
  const index = asIndex(Math.min(commitIndex, persistence.durableIndex))
  const term = log.termAt(index)
  return term === undefined ? { index: asIndex(0), term: asTerm(0) } : { index, term }
}
