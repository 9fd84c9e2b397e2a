/** Keeps fencing tokens growing when a partition abandons a history (docs/explanation/replica-loss.md, "Fencing tokens"). */

/** No partition reaches this term by elections alone. */
const raisedTermMin = 1e9
/** Lease ids stay safe integers below the year 2223. */
const raisedTermMax = 8e9
const leaseIdsPerTerm = 1e6

/** The term in which an epoch begins at the least: its time in seconds. */
export const firstTermOf = (epoch: number): number =>
  Math.min(Math.floor(epoch / 1_000), raisedTermMax)

/** The id of the lease that an entry grants. Terms and indexes only rise within a history, so ids do too. */
export const leaseIdOf = (term: number, index: number): number =>
  term < raisedTermMin ? index : term * leaseIdsPerTerm + index
