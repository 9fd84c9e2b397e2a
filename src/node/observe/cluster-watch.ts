import { ClustorError } from '../../base/errors.js'
import type { ClusterFacts, NodeFacts, PastFacts, ReasonFacts } from '../../console/facts.js'
import type { ControlState } from '../../control-plane/control-state.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Reason } from '../../telemetry/explanations.js'
import {
  endsBefore,
  identityOf,
  mergeIncidents,
  newestIncidents,
} from '../../telemetry/incidents.js'
import type { Incident, IncidentReport } from '../../telemetry/incidents.js'
import { packageVersion } from '../../telemetry/package-version.js'
import { flatten } from '../../telemetry/ranking.js'
import type { Problem } from '../../telemetry/ranking.js'
import type { Operation } from '../../telemetry/running-work.js'
import type { RecentWrites } from '../../telemetry/recent-writes.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { clusterProblems, reasonFactsOf } from './cluster-reasons.js'
import { clusterWork } from './cluster-work.js'
import type { MachineDetails } from './machine-facts.js'
import {
  PartitionReporter,
  encodeReport,
  pauseMsMax,
  reportBytesMax,
  withDetails,
} from './node-report.js'
import type { Report } from './node-report.js'
import { ReportExchange } from './report-exchange.js'
import type { ReportPorts, ReportingPeer } from './report-exchange.js'
import { StageHistory } from './stage-history.js'
import { freeShareOf } from '../common/disk-space.js'
import type { DiskSpace } from '../common/disk-space.js'

/** What the watch of a cluster needs from the node that it runs in. */
export interface ClusterWatchPorts extends ReportPorts {
  readonly cluster: string
  readonly node: string
  readonly disk: DiskSpace
  readonly knownGates: readonly string[]
  partitions(): readonly PartitionStatus[]
  recentOf(partition: string): RecentWrites | undefined
  detailsOf(partition: string): MachineDetails
  reasons(): Promise<readonly Reason[]>
  /** What is under way here. */
  work(): Promise<readonly Operation[]>
  /** What `_control` wants; empty without one. */
  wanted(): Pick<ControlState, 'nodes' | 'partitions'>
  peers(): readonly ReportingPeer[]
  /** Those of this node, and its copies of the others'. */
  incidents(): readonly Incident[]
}

const freshMs = 900

/** Gathers what the console shows: every node says of itself what only it knows. Nothing happens while nobody looks. */
export class ClusterWatch {
  readonly #ports: ClusterWatchPorts
  readonly #reporter = new PartitionReporter((partition) => this.#ports.recentOf(partition))
  readonly #exchange: ReportExchange
  readonly #history = new StageHistory()
  readonly #silentSince = new Map<string, number>()
  readonly #lastReports = new Map<string, Report>()
  /** When each reason was first heard of. */
  #since = new Map<string, number>()
  #problems: readonly Problem[] = []
  #newest: { readonly atMs: number; readonly facts: Promise<ClusterFacts> } | null = null

  constructor(ports: ClusterWatchPorts) {
    this.#ports = ports
    this.#exchange = new ReportExchange(ports, async () => encodeReport(await this.#ownReport()))
  }

  /** The cluster as it is now. Callers within `maxAgeMs` of each other share one result. */
  facts(maxAgeMs: number = freshMs): Promise<ClusterFacts> {
    const atMs = performance.now()
    const ageMs = atMs - (this.#newest?.atMs ?? 0)
    // A node may have come back and gone again while nobody looked.
    if (ageMs > pauseMsMax) this.#silentSince.clear()
    if (this.#newest === null || ageMs >= maxAgeMs) {
      this.#newest = { atMs, facts: this.#gather(Date.now()) }
    }
    return this.#newest.facts
  }

  /** The reasons of all nodes, consequences included. */
  async reasons(): Promise<readonly Reason[]> {
    await this.facts()
    return flatten(this.#problems)
  }

  /** What the charts of a page begin with. */
  get past(): readonly PastFacts[] {
    return this.#history.pastAt(Date.now())
  }

  /** The incidents of all nodes that lasted into the last milliseconds. */
  async incidents(withinMs: number): Promise<IncidentReport> {
    const unheard: string[] = []
    const asked = this.#ports.peers().map(async ({ node, address }) => {
      const request = { call: 'facts', incidentsWithinMs: withinMs }
      const text = (await this.#ports.call(address, request).catch(() => null))?.['incidents']
      if (typeof text !== 'string') unheard.push(node)
      return { node, incidents: typeof text === 'string' ? (JSON.parse(text) as Incident[]) : [] }
    })
    const lists = [
      { node: this.#ports.node, incidents: this.#ownIncidents(withinMs) },
      ...(await Promise.all(asked)),
    ]
    // A copy may be outdated or lack details, so it counts only if its original is missing.
    const originals = lists.flatMap(({ node, incidents }) =>
      incidents.filter(({ nodes }) => nodes.includes(node)),
    )
    const known = new Set(originals.map(identityOf))
    const copies = lists
      .flatMap(({ incidents }) => incidents)
      .filter((each) => !known.has(identityOf(each)))
    const all = [...originals, ...copies]
    return { incidents: mergeIncidents(all), unheard: unheard.sort() }
  }

  /** What another node's watch asks for. */
  async answer({ incidentsWithinMs: withinMs }: ControlMap = {}): Promise<ControlMap> {
    if (typeof withinMs === 'number')
      return {
        incidents: JSON.stringify(newestIncidents(this.#ownIncidents(withinMs), reportBytesMax)),
      }
    return { report: encodeReport(await this.#ownReport()) }
  }

  #ownIncidents(withinMs: number): Incident[] {
    return this.#ports.incidents().filter((each) => !endsBefore(each, Date.now() - withinMs))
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
      partitionCount: this.#ports.wanted().partitions.length,
      reasons: this.#reasonsOf(reports, atMs),
      operations: [...told, ...clusterWork(nodes, this.#ports.wanted())],
    }
    this.#history.note(facts)
    return facts
  }

  async #reportOf(peer: ReportingPeer, atMs: number): Promise<Report> {
    try {
      const found = JSON.parse(await this.#exchange.fetch(peer)) as Report
      this.#silentSince.delete(peer.node)
      this.#lastReports.set(peer.node, found)
      return found
    } catch (error) {
      // Whatever the reason: it is shown as a node without an answer, with what it said last.
      const silentSinceMs = this.#silentSince.get(peer.node) ?? atMs
      this.#silentSince.set(peer.node, silentSinceMs)
      const last = this.#lastReports.get(peer.node)?.facts ?? unknownNode(peer.node)
      const isListening = error instanceof ClustorError && error.fields['isConnected'] === true
      return { facts: { ...last, silentSinceMs }, reasons: [], isListening }
    }
  }

  async #ownReport(): Promise<Report> {
    const { node, disk, knownGates } = this.#ports
    const space = await disk.recent()
    const statuses = this.#ports.partitions()
    const shown = this.#reporter.look(statuses)
    const listed = this.#ports.wanted().nodes.find((each) => each.node === node)
    const facts: NodeFacts = {
      node,
      silentSinceMs: null,
      version: packageVersion,
      gates: knownGates,
      diskFree: space && freeShareOf(space),
      partitions: withDetails(shown, (partition) => this.#ports.detailsOf(partition)),
      partitionsLeftOut: statuses.length - shown.length,
      leads: statuses.filter(({ role }) => role === 'leader').length,
      ...(listed && { zone: listed.zone, state: listed.state }),
    }
    const [reasons, operations] = await Promise.all([this.#ports.reasons(), this.#ports.work()])
    return { facts, reasons, operations }
  }

  #reasonsOf(reports: readonly Report[], atMs: number): ReasonFacts[] {
    this.#problems = clusterProblems(reports, this.#ports.node)
    const reasons = reasonFactsOf(this.#problems).map((reason) => ({
      ...reason,
      sinceMs: this.#since.get(reason.id) ?? atMs,
    }))
    this.#since = new Map(reasons.map(({ id, sinceMs }) => [id, sinceMs]))
    return reasons
  }
}

const unknownNode = (node: string): NodeFacts => ({
  node,
  silentSinceMs: null,
  version: null,
  diskFree: null,
  partitions: [],
  partitionsLeftOut: 0,
})
