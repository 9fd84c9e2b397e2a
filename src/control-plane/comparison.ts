/** What follows from the digests of a partition's replicas. Pure. */

/** What one replica answered. */
export interface ReplicaDigest {
  /** The name of the node that holds the replica. */
  readonly node: string
  /** False for a learner, whose state does not count toward the majority. */
  readonly isVoter: boolean
  /** SHA-256 in hex; null if the replica was not compared. */
  readonly digest: string | null
  /** Why it was not; null if it was, or if its state machine has opted out. */
  readonly problem: string | null
}

/** The replicas of a partition, compared at one index. */
export interface Comparison {
  /** The name of the partition that was compared. */
  readonly partition: string
  /** The log index at which every replica computed its digest. */
  readonly index: number
  /** One row for each replica, including those that could not be compared. */
  readonly replicas: readonly ReplicaDigest[]
  /** The nodes with the state that a majority of the voters has; empty without such a state. */
  readonly majority: readonly string[]
  /** The nodes with another state. If states differ and none has a majority, all that were compared. */
  readonly differing: readonly string[]
}

export function compareDigests(
  partition: string,
  index: number,
  replicas: readonly ReplicaDigest[],
): Comparison {
  const compared = replicas.filter(({ digest }) => digest !== null)
  const voters = replicas.filter(({ isVoter }) => isVoter)
  const common = compared.find(
    ({ digest }) => voters.filter((each) => each.digest === digest).length > voters.length / 2,
  )?.digest
  const agree = new Set(compared.map(({ digest }) => digest)).size <= 1
  const names = (has: (digest: string | null) => boolean): string[] =>
    compared.filter(({ digest }) => has(digest)).map(({ node }) => node)
  const differing = agree ? [] : names((digest) => digest !== common)
  return { partition, index, replicas, majority: names((digest) => digest === common), differing }
}

/** What stays known to differ after a new comparison. A replica is cleared only by being compared again, or by leaving. */
export function standingDivergence(known: Comparison | null, newer: Comparison): Comparison | null {
  if (newer.differing.length > 0) return newer
  const isUnchecked = ({ node, problem }: ReplicaDigest): boolean =>
    problem !== null && known?.differing.includes(node) === true
  return newer.replicas.some(isUnchecked) ? known : null
}
