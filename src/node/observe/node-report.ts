/** What a node tells the console about itself, within the size of one answer between nodes. */
import type { MemberFacts, NodeFacts, PartitionFacts } from '../../console/facts.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Reason } from '../../telemetry/explanations.js'
import type { RecentWrites } from '../../telemetry/recent-writes.js'
import type { Operation } from '../../telemetry/running-work.js'
import type { MachineDetails } from './machine-facts.js'

/** What a node says of itself, with what it finds wrong. */
export interface Report {
  readonly facts: NodeFacts
  readonly reasons: readonly Reason[]
  /** Older versions tell none. */
  readonly operations?: readonly Operation[]
  /** Of a node that has sent no report: whether its process exists. */
  readonly isListening?: boolean
}

/** As many as the matrix of the console has rows. */
const partitionsMax = 50
/** An answer of a call has at most 60 KiB. */
export const reportBytesMax = 58 * 1024
const detailBytesMax = 20 * 1024
/** What was seen before a longer pause between two looks says nothing about now. */
export const pauseMsMax = 5_000
/** Consoles on two nodes may look within a moment of each other, which is too short for a rate. */
const rateMsMin = 500

/** Describes the partitions of a node. Rates are those since the previous look. */
export class PartitionReporter {
  readonly #recentOf: (partition: string) => RecentWrites | undefined
  #before = new Map<string, Counters & Rates>()

  constructor(recentOf: (partition: string) => RecentWrites | undefined) {
    this.#recentOf = recentOf
  }

  /** Of very many partitions those in trouble are told, then those that are led here, the busiest first. */
  look(statuses: readonly PartitionStatus[]): PartitionFacts[] {
    const before = this.#before
    this.#before = new Map()
    const rated = statuses.map((status) => {
      const now = withRates(countersOf(status), before.get(status.partition))
      this.#before.set(status.partition, now)
      return { status, rank: rankOf(status), ...now }
    })
    return rated
      .sort((a, b) => a.rank - b.rank || b.writesPerSecond - a.writesPerSecond)
      .slice(0, partitionsMax)
      .map((each) => partitionFacts(each.status, each, this.#recentOf(each.status.partition)))
  }
}

/** Adds calls and tables to the first partitions, for as long as they take less than their share of a report. */
export function withDetails(
  partitions: readonly PartitionFacts[],
  detailsOf: (partition: string) => MachineDetails,
): PartitionFacts[] {
  let bytesLeft = detailBytesMax
  return partitions.map((facts) => {
    if (bytesLeft <= 0) return facts
    const details = detailsOf(facts.partition)
    bytesLeft -= Buffer.byteLength(JSON.stringify(details))
    return bytesLeft > 0 ? { ...facts, ...details } : facts
  })
}

/** Lists are cut until the report fits: one that is too long would make its node look dead. */
export function encodeReport(report: Report): string {
  const text = JSON.stringify(report)
  const { facts, reasons, operations = [] } = report
  const longest = Math.max(facts.partitions.length, reasons.length, operations.length)
  if (Buffer.byteLength(text) <= reportBytesMax || longest === 0) return text
  const kept = Math.floor(longest / 2)
  const partitions = facts.partitions.slice(0, kept)
  const partitionsLeftOut = facts.partitionsLeftOut + facts.partitions.length - partitions.length
  return encodeReport({
    facts: { ...facts, partitions, partitionsLeftOut },
    reasons: reasons.slice(0, kept),
    operations: operations.slice(0, kept),
  })
}

interface Counters {
  readonly atMs: number
  readonly commitIndex: number
  readonly syncs: number
  readonly syncUs: number
}

type Rates = Pick<PartitionFacts, 'writesPerSecond' | 'diskMs'>

function countersOf({ commitIndex, log }: PartitionStatus): Counters {
  const { count, totalUs } = log.stages.sync
  return { atMs: performance.now(), commitIndex, syncs: count, syncUs: totalUs }
}

function withRates(now: Counters, before?: Counters & Rates): Counters & Rates {
  if (before === undefined || now.atMs - before.atMs > pauseMsMax) {
    return { ...now, writesPerSecond: 0, diskMs: null }
  }
  if (now.atMs - before.atMs < rateMsMin) return before
  const seconds = (now.atMs - before.atMs) / 1_000
  const writes = now.commitIndex - before.commitIndex
  const syncs = now.syncs - before.syncs
  return {
    ...now,
    writesPerSecond: writes > 0 ? Math.round(writes / seconds) : 0,
    diskMs: syncs > 0 ? Math.round((now.syncUs - before.syncUs) / syncs) / 1_000 : null,
  }
}

function rankOf(status: PartitionStatus): number {
  if (status.leader === null || refusalOf(status) !== null) return 0
  return status.role === 'leader' ? 1 : 2
}

function refusalOf({ role, log, troubles: [trouble], fence }: PartitionStatus): string | null {
  if (trouble !== undefined) return trouble
  if (log.poisoned !== null || log.quarantined !== null) return 'has a damaged log'
  return role === 'leader' && fence.isFrozen ? 'is frozen' : null
}

function partitionFacts(
  status: PartitionStatus,
  { writesPerSecond, diskMs }: Rates,
  recent: RecentWrites | undefined,
): PartitionFacts {
  const { partition, role, log, snapshots } = status
  return {
    partition,
    role: plainRole(status),
    leader: status.leader,
    term: status.term,
    firstIndex: status.firstIndex,
    commitIndex: status.commitIndex,
    durableIndex: status.durableIndex,
    logBytes: log.diskBytes,
    snapshot: snapshotFacts(snapshots),
    backup: snapshots?.backup ?? null,
    writesPerSecond,
    diskMs,
    refuses: refusalOf(status),
    stages: role === 'leader' ? (recent?.latencies(performance.now()) ?? null) : null,
    members: status.peers.map((peer) => memberFacts(peer, recent)),
  }
}

function plainRole({ role, replica, configuration }: PartitionStatus): PartitionFacts['role'] {
  if (role === 'leader' || role === 'stopped') return role
  if (configuration.learners.includes(replica)) return 'learner'
  return role === 'follower' ? 'follower' : 'candidate'
}

function snapshotFacts(snapshots: PartitionStatus['snapshots']): PartitionFacts['snapshot'] {
  if (snapshots === null || snapshots.takenMs === null) return null
  return { index: snapshots.index, atMs: snapshots.takenMs }
}

const memberFacts = (
  peer: PartitionStatus['peers'][number],
  recent: RecentWrites | undefined,
): MemberFacts => ({
  node: peer.node ?? `replica ${String(peer.replica)}`,
  learns: peer.learner,
  isActive: peer.recentActive,
  matchIndex: peer.matchIndex,
  roundTripMs: peer.roundTripMs,
  write: recent?.medianAnswer(peer.replica, performance.now()) ?? null,
  snapshotIndex: peer.state === 'snapshot' ? peer.pendingSnapshotIndex : null,
})
