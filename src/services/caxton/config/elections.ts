import type { NodeOptions } from 'clustor'

/** At least two heartbeats, and short enough that an election ends before the leases of the nodes do. */
export const isElectionTimeout = (ms: number): boolean =>
  Number.isInteger(ms) && ms >= 200 && ms <= 5_000
export const electionTimeoutRange = 'a duration from 200ms to 5s'

/** The options of the engine that follow from `coordination.cluster.election_timeout`. */
export function electionOptions(timeoutMs: number): Partial<NodeOptions> {
  return {
    heartbeatMs: 100,
    electionTimeoutMsMin: timeoutMs,
    electionTimeoutMsMax: timeoutMs + Math.max(500, Math.ceil(timeoutMs / 2)),
    // Otherwise a leader would step down after a stall that its followers tolerate.
    loopStallMsMax: Math.max(1_000, timeoutMs),
  }
}
