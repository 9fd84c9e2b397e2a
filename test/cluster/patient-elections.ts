/** Long enough that a busy machine deposes no leader. One round suffices to promote a learner, since a round lasts as long. */
export const patientElections = {
  electionTimeoutMsMin: 1_000,
  electionTimeoutMsMax: 1_500,
  heartbeatMs: 100,
  tickMs: 25,
  promotionRounds: 1,
  // When the whole machine stalls, the followers stall too, and the leader need not step down.
  loopStallMsMax: 60_000,
}

/** The same for `clustor start`, whose flags take precedence over these variables. */
export const patientVariables = Object.fromEntries(
  Object.entries(patientElections).map(([name, value]) => [
    `CLUSTOR_${name.replaceAll(/[A-Z]/g, '_$&').toUpperCase()}`,
    String(value),
  ]),
)
