import type { ErrorCode } from '../base/errors.js'
import type { ReasonRank } from './explanations.js'
import type { Facts, PartitionFacts } from './facts.js'

/** What one reason is about, and its figures. */
type Found<Evidence> = readonly { readonly subject: string; readonly evidence: Evidence }[]

/** The readiness checks of a node itself. */
export const checkNames = ['lifecycle', 'partitions', 'disks', 'certificate'] as const
export type CheckName = (typeof checkNames)[number]

export interface ReasonRow<Evidence> {
  /** The readiness check that it counts for; null for none. */
  readonly check: CheckName | null
  /** Refusals that this reason explains: they get its help. */
  readonly errors: readonly ErrorCode[]
  readonly find: (facts: Facts) => Found<Evidence>
  readonly sentence: (evidence: Evidence, node: string) => string
  /** Its place in the list; see ReasonRank for the default. What it causes is in ranking.ts. */
  readonly rank?: ReasonRank | ((evidence: Evidence) => ReasonRank)
  /** The remedy, with a command. NODE, PARTITION and DATA_DIR are replaced by this node, the subject and the data directory. */
  readonly help: string
  /** Replaces `help` for some evidence. Nothing in it is substituted: quote values with `shellWord`. */
  readonly helpOf?: (evidence: Evidence, facts: Facts) => string | null
  /** True for a warning: it does not affect writes or replicas yet. */
  readonly canWait?: true
  /** When it is reported, for the documentation. */
  readonly meaning: string
}

export const row = <Evidence>(reason: ReasonRow<Evidence>): ReasonRow<Evidence> => reason

export const when = <Evidence>(
  holds: boolean,
  subject: string,
  evidence: Evidence,
): Found<Evidence> => (holds ? [{ subject, evidence }] : [])

export interface OfPartition {
  readonly partition: string
  readonly value: string | number
}

/** Finds what a partition has against itself; null for nothing. */
export function inPartitions(
  look: (partition: PartitionFacts) => string | number | null,
): (facts: Facts) => Found<OfPartition> {
  return ({ partitions }) =>
    partitions.flatMap((facts) => {
      const value = look(facts)
      const { partition } = facts
      return value === null ? [] : [{ subject: partition, evidence: { partition, value } }]
    })
}
