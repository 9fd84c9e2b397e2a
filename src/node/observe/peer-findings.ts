/** What follows from comparing a node with the others. Pure. */
import type { ClockSkewFacts, IntactCopyFacts } from '../../telemetry/facts.js'
import type { LogEnd } from '../replicas/findings.js'

export interface CopyEnd extends LogEnd {
  readonly partition: string
}

/** What another node has answered. */
export interface PeerState {
  readonly node: string
  /** How far its clock is ahead of this node's, give or take `errorMs`. */
  readonly aheadMs: number
  readonly errorMs: number
  /** Of the partitions that were asked for: those whose replica is corrupt there, and the others that it holds. */
  readonly damaged: readonly string[]
  readonly intact: readonly CopyEnd[]
  /** Logs that await their replacement but can be read. Absent from an older version. */
  readonly closed?: readonly CopyEnd[] | undefined
}

/** Synchronized clocks differ by milliseconds, and backups are uploaded seconds apart. */
const skewMsMax = 2_000

/** Null unless this node's clock differs from those of at least half of the nodes. Of two nodes, both report it. */
export function clockSkewOf(peers: readonly PeerState[]): ClockSkewFacts | null {
  const differing = peers
    .filter(({ aheadMs, errorMs }) => Math.abs(aheadMs) - errorMs > skewMsMax)
    .sort((a, b) => a.aheadMs - b.aheadMs)
  const median = differing[Math.floor(differing.length / 2)]
  if (median === undefined || 2 * differing.length < peers.length + 1) return null
  const others = differing.filter(({ aheadMs }) => Math.abs(aheadMs - median.aheadMs) <= skewMsMax)
  return { aheadMs: -Math.round(median.aheadMs), others: others.map(({ node }) => node).sort() }
}

/** An intact replica on this node whose partition has no leader. */
export interface LeaderlessReplica extends CopyEnd {
  readonly node: string
  /** The names of the nodes that vote. */
  readonly voters: readonly string[]
}

/** Null unless corrupt replicas leave the partition without a majority, and no known copy is more advanced than this node's. */
export function majorityDamageOf(
  own: LeaderlessReplica,
  peers: readonly PeerState[],
): Pick<IntactCopyFacts, 'damaged' | 'alsoIntact' | 'unheard'> | null {
  const { partition, voters } = own
  const damaged = voters.filter((voter) =>
    peers.some(({ node, damaged: names }) => node === voter && names.includes(partition)),
  )
  if (damaged.length === 0 || 2 * damaged.length < voters.length) return null
  const copies = peers.flatMap(({ node, intact }) =>
    intact.filter((end) => end.partition === partition).map((end) => ({ ...end, node })),
  )
  const closed = peers
    .flatMap((peer) => peer.closed ?? [])
    .filter((end) => end.partition === partition)
  // The name breaks a tie, so that only one node is recommended.
  const isBest =
    closed.every((end) => lead(end, own) <= 0) &&
    copies.every((end) => (lead(end, own) || (end.node < own.node ? 1 : -1)) < 0)
  if (!isBest) return null
  const heard = [own.node, ...peers.map(({ node }) => node)]
  return {
    damaged: damaged.sort(),
    alsoIntact: copies.map(({ node }) => node).sort(),
    unheard: voters.filter((node) => !heard.includes(node)),
  }
}

/** Positive if the first log is the more advanced one, in the order of `clustor recover compare`. */
const lead = (a: LogEnd, b: LogEnd): number =>
  (a.lastTerm === undefined || b.lastTerm === undefined ? 0 : a.lastTerm - b.lastTerm) ||
  a.lastIndex - b.lastIndex
