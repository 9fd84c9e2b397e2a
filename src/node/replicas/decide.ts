/** Every decision about a replica's data, as one table. Pure. The reasoning is in docs/explanation/replica-loss.md. */

/** What is known about a log. */
export const logConditions = [
  'intact',
  /** There is none. */
  'absent',
  'corrupt',
  /** Its files were deleted while it was open. */
  'unlinked',
  /** It lacks entries that it once held. */
  'rolled-back',
  /** The partition has gone on in a later epoch. */
  'abandoned',
  /** The peers know an earlier log of this replica, whose votes and entries are lost. */
  'recreated',
  /** The peers know a log of this replica with a later creation time. */
  'predated',
  /** It disagrees with its leader or a follower about a committed entry. */
  'contradicted',
  /** Nothing is known against it, but an operator wants a new copy, or another log in its directory was rolled back. */
  'distrusted',
] as const

export type LogCondition = (typeof logConditions)[number]

export interface ReplicaEvidence {
  readonly log: LogCondition
  /** Of the machine's own files. Damage that is found when they are opened counts as a corrupt log. */
  readonly state: 'intact' | 'damaged' | 'outvoted'
  /** Whether the replica was running when that was found. */
  readonly isRunning: boolean
  /** Whether this replica has had a log that its leader has not released. */
  readonly hadLog: boolean
  /** Whether the current log took the place of a released one. */
  readonly isReplacement: boolean
  /** Whether the program opens the partition itself. It deletes such a one by removing the directory on every node. */
  readonly isProgramOwned: boolean
  /** Whether other nodes have entries of the partition. */
  readonly otherCopies: 'unknown' | 'some' | 'none'
  readonly hasPeers: boolean
  /** Whether the other connected voters are a majority. */
  readonly isDispensable: boolean
  /** Whether it is the only voter, and its own snapshots and log hold every write. */
  readonly isRebuildable: boolean
  readonly hasNodeFile: boolean
  /** What the node gives up when a log is out of date. */
  readonly staleScope: 'replica' | 'node'
}

export type ReplicaAction =
  | 'open'
  /** Begin an empty log. */
  | 'create'
  /** Find out `otherCopies`, and decide again. */
  | 'ask-peers'
  /** Record that the earlier log no longer counts, and decide again. */
  | 'forget'
  /** Close the replica, and examine all its files. */
  | 'reopen'
  /** Have the leader release the replica, set its files aside, and refill an empty log. */
  | 'replace'
  /** Keep the log and the vote, and restart the replica with a copy of the leader's state. */
  | 'replace-state'
  /** Keep the log and the vote, set the machine's files aside, and replay the log. */
  | 'rebuild-state'
  /** The whole node must join its cluster again. */
  | 'leave-cluster'
  /** Change nothing; the replica stays as it is. */
  | 'keep'
  /** Stop all partitions of the node. */
  | 'halt'

export interface ReplicaCase {
  readonly label: string
  /** A property that is not named may have any value. */
  readonly when: {
    readonly [Name in keyof ReplicaEvidence]?:
      ReplicaEvidence[Name] | readonly ReplicaEvidence[Name][]
  }
  readonly action: ReplicaAction
}

const damagedState = { log: 'intact', state: 'damaged' } as const
const neededState = { ...damagedState, isDispensable: false } as const
const lost = { log: 'absent', hadLog: true } as const
const lostOwn = { ...lost, isProgramOwned: true } as const
const outdated = { log: ['rolled-back', 'abandoned'] } as const
const recreated = { log: 'recreated', isReplacement: false } as const

/** Exactly one case matches any evidence. */
export const replicaCases: readonly ReplicaCase[] = (
  [
    ['an intact log', { log: 'intact', state: 'intact' }, 'open'],
    ['a damaged state that can be spared', { ...damagedState, isDispensable: true }, 'replace'],
    // Its log and its vote are still good.
    ['a damaged state whose vote is needed', { ...neededState, isRebuildable: false }, 'keep'],
    [
      'a damaged state with a complete log',
      { ...neededState, isRebuildable: true },
      'rebuild-state',
    ],
    ['an outvoted state', { log: 'intact', state: 'outvoted' }, 'replace-state'],
    ['a new replica', { log: 'absent', hadLog: false }, 'create'],
    ['a lost log', { ...lost, isProgramOwned: false }, 'replace'],
    ['a log that is lost or deleted', { ...lostOwn, otherCopies: 'unknown' }, 'ask-peers'],
    ['a log that only this node has lost', { ...lostOwn, otherCopies: 'some' }, 'replace'],
    ['a partition that was deleted everywhere', { ...lostOwn, otherCopies: 'none' }, 'forget'],
    ['corruption at run time', { log: 'corrupt', hasPeers: true, isRunning: true }, 'reopen'],
    ['a corrupt log', { log: 'corrupt', hasPeers: true, isRunning: false }, 'replace'],
    ['a corrupt only copy', { log: 'corrupt', hasPeers: false }, 'keep'],
    ['deleted log files', { log: 'unlinked', hasNodeFile: true }, 'reopen'],
    ['a deleted data directory', { log: 'unlinked', hasNodeFile: false }, 'halt'],
    ['an outdated log', { ...outdated, staleScope: 'replica' }, 'replace'],
    ['an outdated node', { ...outdated, staleScope: 'node' }, 'leave-cluster'],
    ['an unreleased new log', { ...recreated, staleScope: 'replica' }, 'replace'],
    ['a node with an unreleased new log', { ...recreated, staleScope: 'node' }, 'leave-cluster'],
    ['a repair that a peer has not heard of', { log: 'recreated', isReplacement: true }, 'keep'],
    // The newer directory may still be found.
    ['an older directory', { log: 'predated', isReplacement: false }, 'keep'],
    ['a repair after the clock went back', { log: 'predated', isReplacement: true }, 'replace'],
    // It may be the last copy of acknowledged writes.
    ['a log that proves a loss', { log: 'contradicted' }, 'keep'],
    ['a copy that can be spared', { log: 'distrusted', isDispensable: true }, 'replace'],
    ['a copy that is needed', { log: 'distrusted', isDispensable: false }, 'keep'],
  ] satisfies [string, ReplicaCase['when'], ReplicaAction][]
).map(([label, when, action]) => ({ label, when, action }))

export const matches = ({ when }: ReplicaCase, evidence: ReplicaEvidence): boolean =>
  Object.entries(when).every(([name, values]) =>
    [values].flat().includes(evidence[name as keyof ReplicaEvidence]),
  )

export const decide = (evidence: ReplicaEvidence): ReplicaAction =>
  replicaCases.find((each) => matches(each, evidence))?.action ?? 'keep'
