import type {
  ClusterFacts,
  MemberFacts,
  NodeFacts,
  PartitionFacts,
  PastFacts,
  ReasonFacts,
} from '../../console/facts.js'
import type { ControlState } from '../../control-plane/control-state.js'
import type { PartitionStatus } from '../../replica/partition-status.js'
import type { Reason } from '../../telemetry/explanations.js'
import { packageVersion } from '../../telemetry/package-version.js'
import type { Operation } from '../../telemetry/running-work.js'
import type { StageLatencies } from '../../telemetry/recent-writes.js'
import type { ControlMap } from '../../transport/control-codec.js'
import { clusterWork } from './cluster-work.js'
import { StageHistory } from './stage-history.js'
import { freeShareOf } from '../disk-space.js'
import type { DiskSpace } from '../disk-space.js'

/** What the watch of a cluster needs from the node that it runs in. */
export interface ClusterWatchPorts {
  readonly cluster: string
  readonly node: string
  readonly disk: DiskSpace
  readonly knownGates: readonly string[]
  partitions(): readonly PartitionStatus[]
  latencies(partition: string): StageLatencies | null
  reasons(): Promise<readonly Reason[]>
  /** What is under way here. */
  work(): Promise<readonly Operation[]>
  /** What `_control` wants; empty without one. */
  wanted(): Pick<ControlState, 'nodes' | 'partitions'>
  /** The other nodes of the cluster, and where they listen for their peers. */
  peers(): readonly { readonly node: string; readonly address: string }[]
  call(address: string, request: ControlMap): Promise<ControlMap>
}

/** What a node says of itself, with what it finds wrong. */
interface Report {
  readonly facts: NodeFacts
  readonly reasons: readonly Reason[]
  /** Older versions tell none. */
  readonly operations?: readonly Operation[]
}

/** An answer of a call has at most 60 KiB. */
const partitionsMax = 100
const freshMs = 900

/** Gathers what the console shows: every node says of itself what only it knows. Nothing happens while nobody looks. */
export class ClusterWatch {
  readonly #ports: ClusterWatchPorts
  readonly #rates = new Rates()
  readonly #history = new StageHistory()
  readonly #silentSince = new Map<string, number>()
  readonly #lastReports = new Map<string, Report>()
  /** When each reason was first heard of. */
  #since = new Map<string, number>()
  #newest: { readonly atMs: number; readonly facts: Promise<ClusterFacts> } | null = null

  constructor(ports: ClusterWatchPorts) {
    this.#ports = ports
  }

  /** The cluster as it is now. Whoever asks within a second gets the same answer. */
  facts(): Promise<ClusterFacts> {
    const atMs = Date.now()
    if (this.#newest === null || atMs - this.#newest.atMs > freshMs) {
      this.#newest = { atMs, facts: this.#gather(atMs) }
    }
    return this.#newest.facts
  }

  /** What the charts of a page begin with. */
  get past(): readonly PastFacts[] {
    return this.#history.past
  }

  /** What another node's watch asks for. */
  async answer(): Promise<ControlMap> {
    return { report: JSON.stringify(await this.#ownReport()) }
  }

  async #gather(atMs: number): Promise<ClusterFacts> {
    const { cluster, node } = this.#ports
    const others = this.#ports.peers().map((peer) => this.#reportOf(peer, atMs))
    const reports = await Promise.all([this.#ownReport(), ...others])
    reports.sort((a, b) => (a.facts.node < b.facts.node ? -1 : 1))
    const nodes = reports.map(({ facts }) => facts)
    const told = reports.flatMap(({ operations = [] }) => operations)
    const facts = {
      cluster,
      seenThrough: node,
      atMs,
      nodes,
      reasons: this.#reasonsOf(reports, atMs),
      operations: [...told, ...clusterWork(nodes, this.#ports.wanted())],
    }
    this.#history.note(facts)
    return facts
  }

  async #reportOf(peer: { node: string; address: string }, atMs: number): Promise<Report> {
    try {
      const { report } = await this.#ports.call(peer.address, { call: 'facts' })
      const found = JSON.parse(String(report)) as Report
      this.#silentSince.delete(peer.node)
      this.#lastReports.set(peer.node, found)
      return found
    } catch {
      // Whatever the reason: it is shown as a node without an answer, with what it said last.
      const silentSinceMs = this.#silentSince.get(peer.node) ?? atMs
      this.#silentSince.set(peer.node, silentSinceMs)
      const last = this.#lastReports.get(peer.node)?.facts ?? unknownNode(peer.node)
      return { facts: { ...last, silentSinceMs }, reasons: [] }
    }
  }

  async #ownReport(): Promise<Report> {
    const { node, disk, knownGates } = this.#ports
    const statuses = this.#ports.partitions()
    const shown = statuses.slice(0, partitionsMax)
    const facts: NodeFacts = {
      node,
      silentSinceMs: null,
      version: packageVersion,
      gates: knownGates,
      diskFree: freeShareOf(await disk.look()),
      partitions: shown.map((status) => this.#partitionFacts(status)),
      partitionsLeftOut: statuses.length - shown.length,
    }
    const [reasons, operations] = await Promise.all([this.#ports.reasons(), this.#ports.work()])
    return { facts, reasons, operations }
  }

  #partitionFacts(status: PartitionStatus): PartitionFacts {
    const { partition, role, log, snapshots, why } = status
    const { writesPerSecond, diskMs } = this.#rates.of(status)
    const isIll = role === 'stopped' || log.poisoned !== null || log.quarantined !== null
    const refusal = why.find((sentence) => sentence.startsWith('refuses') || isIll)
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
      writesPerSecond,
      diskMs,
      refuses: refusal ?? null,
      stages: role === 'leader' ? this.#ports.latencies(partition) : null,
      members: status.peers.map(memberFacts),
    }
  }

  #reasonsOf(reports: readonly Report[], atMs: number): ReasonFacts[] {
    const found = new Map<string, ReasonFacts>()
    for (const { reasons } of reports) {
      for (const { code, subject, sentence, help } of reasons) {
        const key = `${code} ${subject}`
        const sinceMs = this.#since.get(key) ?? atMs
        const command = /`(clustor [^`]+)`/.exec(help)?.[1] ?? null
        found.set(key, { code, subject, sentence, help, command, sinceMs })
      }
    }
    this.#since = new Map([...found].map(([key, { sinceMs }]) => [key, sinceMs]))
    return [...found.values()]
  }
}

interface Counters {
  readonly atMs: number
  readonly commitIndex: number
  readonly syncs: number
  readonly syncUs: number
}

/** What counters have moved by since the last look. */
class Rates {
  readonly #before = new Map<string, Counters>()

  of({ partition, commitIndex, log }: PartitionStatus): {
    writesPerSecond: number
    diskMs: number | null
  } {
    const { sync } = log.stages
    const now = { atMs: Date.now(), commitIndex, syncs: sync.count, syncUs: sync.totalUs }
    const before = this.#before.get(partition) ?? now
    this.#before.set(partition, now)
    const seconds = (now.atMs - before.atMs) / 1_000
    const syncs = now.syncs - before.syncs
    return {
      writesPerSecond: seconds === 0 ? 0 : (now.commitIndex - before.commitIndex) / seconds,
      diskMs: syncs === 0 ? null : (now.syncUs - before.syncUs) / syncs / 1_000,
    }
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

const memberFacts = (peer: PartitionStatus['peers'][number]): MemberFacts => ({
  node: peer.node ?? `replica ${String(peer.replica)}`,
  learns: peer.learner,
  isActive: peer.recentActive,
  matchIndex: peer.matchIndex,
  roundTripMs: peer.roundTripMs,
  snapshotIndex: peer.state === 'snapshot' ? peer.pendingSnapshotIndex : null,
})

const unknownNode = (node: string): NodeFacts => ({
  node,
  silentSinceMs: null,
  version: null,
  diskFree: null,
  partitions: [],
  partitionsLeftOut: 0,
})
