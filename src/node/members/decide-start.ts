/** How a node starts, decided from its disk and its configuration before it asks anybody. Pure. */

export interface StartEvidence {
  /** What `node.json` says. A contested member has been dialled by its former cluster. */
  readonly membership: 'none' | 'member' | 'contested'
  /** Whether the directory has logs of partitions. */
  readonly hasLogs: boolean
  /** Whether a restore has left a cluster to be founded. */
  readonly isRestored: boolean
  /** `joiner`: its row in the members table has `joins`. `join`: it has that option. `alone`: there is no other founder. */
  readonly discovery: 'joiner' | 'join' | 'table' | 'alone'
}

export type StartKind =
  /** Continue as the member that `node.json` names. */
  | 'restart'
  /** The same, unless the former cluster still dials. */
  | 'contested'
  /** Take the identity from the members table. */
  | 'configured'
  /** Found a new cluster with the restored logs. */
  | 'restored'
  /** The restored logs name this node as their only voter, but it is configured with others. */
  | 'refuse'
  /** Found a cluster alone, unless a former one dials. */
  | 'found-alone'
  /** Join the cluster that another founder belongs to, or found one when all founders are empty. */
  | 'found-or-join'
  /** Wait until a cluster admits this node. */
  | 'join'

export function decideStart(evidence: StartEvidence): StartKind {
  const { membership, hasLogs, isRestored, discovery } = evidence
  if (membership !== 'none') return membership === 'member' ? 'restart' : 'contested'
  if (hasLogs && isRestored) return discovery === 'alone' ? 'restored' : 'refuse'
  // Logs without a membership are from a version that had no `node.json`.
  if (hasLogs || discovery === 'joiner') return 'configured'
  return ({ alone: 'found-alone', table: 'found-or-join', join: 'join' } as const)[discovery]
}
