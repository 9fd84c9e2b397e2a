import { randomUUID } from 'node:crypto'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { NodeOptions, Partition, PartitionStatus, ProposeResult } from 'clustor'
import type { HealthChecks, ConsolePages, Explanations } from 'clustor/admin'
import { ClustorError, Node } from 'clustor'
import type { Command, Outcome } from '../../core/command.js'
import { encodeCommand } from '../../core/command.js'
import type { ErrorCode } from '../../core/errors.js'
import { CratonError } from '../../core/errors.js'
import { EventLog } from '../../store/event-log.js'
import { trustsLoopback } from '../config/config.js'
import type { Config } from '../config/config.js'
import { credentialsOf } from '../config/credentials.js'
import { segmentFetcher } from './fetch-segment.js'
import type { Logger } from '../telemetry/log.js'
import { cratonGates } from './gates.js'
import type { Members } from './members.js'
import type { Metrics } from '../telemetry/metrics.js'
import type { Peers } from './peers.js'
import { LargeProposals, patiently } from './propose-parts.js'
import type { OpenSpan } from '../telemetry/tracer.js'
import { announceApi } from './announce.js'

const partitionName = 'craton'
/** Small, so that an erasure need not write much to fill one. */
const walSegmentBytes = 8 * 1024 * 1024
/** Less than what makes a command travel in parts. */
const paddingBytes = 1000 * 1000
const leadershipMsMax = 20

/** What a replica is made of. */
export interface ReplicaParts {
  readonly config: Config
  readonly members: Members
  readonly peers: Peers
  readonly metrics: Metrics
  readonly logger: Logger
}

export interface ProposeOptions {
  /** An overloaded leader sends it back to the client. What craton writes itself, often as a part of something larger, waits for room. */
  readonly isRefusable?: boolean
  readonly span?: OpenSpan | null
}

/** This node's replica of the event log. */
export class Replica {
  readonly log: EventLog
  readonly node: Node
  readonly #partition: Partition<EventLog>
  readonly #metrics: Metrics
  readonly #endAnnouncing: () => void
  readonly #large = new LargeProposals()
  #isClosed = false
  #leadership: Pick<PartitionStatus, 'role' | 'leader'> = { role: 'follower', leader: null }
  #leadershipMs = -Infinity

  static async open({ config, members, peers, metrics, logger }: ReplicaParts): Promise<Replica> {
    const { storage, server, consensus, projections } = config
    const node = await Node.open({
      cluster: server.cluster_name,
      nodeId: members.self.name,
      dataDir: path.join(storage.data_dir, 'wal'),
      members: members.forEngine(),
      electionTimeoutMsMin: consensus.election_timeout_min,
      electionTimeoutMsMax: consensus.election_timeout_max,
      heartbeatMs: consensus.heartbeat_interval,
      appendEntriesMax: consensus.max_entries_per_rpc,
      // What an erasure removes must not stay in a spare file or an older snapshot.
      segmentBytes: walSegmentBytes,
      sparesMax: 0,
      snapshotsKept: 1,
      logKeepBytes: 0,
      answerBeforeSync: storage.sync_mode === 'async',
      ...nodeTls(config),
      gates: cratonGates,
      logger,
      registry: metrics.registry,
      // For the console, and on this machine only.
      admin: { localRole: trustsLoopback(config) ? 'admin' : 'observer' },
    })
    const endAnnouncing = announceApi(node, members)
    try {
      const log = {
        directory: storage.data_dir,
        checkpointInterval: projections.checkpoint_interval,
        fetchSegment: segmentFetcher(members, peers),
      }
      // The server starts only when the cluster is founded, and fails if its log cannot be opened.
      await node.ready()
      const partition = await node.openPartition(partitionName, {
        stateMachine: () => EventLog.open(log),
      })
      const { value: machine } = partition.readLocal((opened) => opened)
      return new Replica(node, partition, machine, { metrics, endAnnouncing })
    } catch (error) {
      endAnnouncing()
      await node.close()
      throw error
    }
  }

  private constructor(
    node: Node,
    partition: Partition<EventLog>,
    log: EventLog,
    { metrics, endAnnouncing }: { readonly metrics: Metrics; readonly endAnnouncing: () => void },
  ) {
    this.#endAnnouncing = endAnnouncing
    this.#metrics = metrics
    this.node = node
    this.#partition = partition
    this.log = log
  }

  /** Where the console answers, `host:port`. */
  get consoleAddress(): string {
    return this.node.admin?.addresses[0] ?? ''
  }

  get why(): Explanations {
    return this.node.why
  }

  get pages(): ConsolePages {
    return this.node.pages
  }

  get health(): HealthChecks {
    return this.node.health
  }

  /** Whether every node can read the entries behind one of `cratonGates`. */
  usesGate(gate: string): boolean {
    return this.node.usesGate(gate)
  }

  status(): PartitionStatus {
    return this.#partition.status()
  }

  /** Who leads, as it was known some milliseconds ago. Every write asks, and a status costs more than the answer is worth; a
   *  proposal to a node that leads no longer is refused anyway. */
  leadership(): Pick<PartitionStatus, 'role' | 'leader'> {
    const nowMs = performance.now()
    if (nowMs - this.#leadershipMs > leadershipMsMax) {
      this.#leadershipMs = nowMs
      this.#leadership = this.status()
    }
    return this.#leadership
  }

  /** Resolves when a role, a leader or the applied index has changed, or after `limitMs`. */
  async changed(limitMs: number): Promise<void> {
    const late = setTimeout(limitMs, undefined, { ref: false })
    await Promise.race([this.#partition.nextChange().catch(() => late), late])
  }

  /** The replicated log removes whole segments only, so the newest one must be full before its entries can go. */
  async coverEntries(): Promise<void> {
    const command = {
      time: new Date().toISOString(),
      tenant: 1,
      events: [],
      padding: ' '.repeat(paddingBytes),
    }
    for (let bytes = 0; bytes < walSegmentBytes; bytes += paddingBytes) await this.propose(command)
  }

  /** Removes the applied entries of the replicated log: a snapshot takes their place. */
  async forgetEntries(): Promise<void> {
    await this.#partition.snapshots.create()
    await this.#partition.snapshots.compact()
  }

  /** Lets another node lead before this one stops, so that writes go on without an election. */
  handOver(): Promise<void> {
    return this.node.drain()
  }

  /** Replicates a command. @throws ERR_NOT_LEADER and what else the engine says. */
  async propose(command: Command, options: ProposeOptions = {}): Promise<Outcome> {
    const { isRefusable = false, span } = options
    const startMs = performance.now()
    const once = (payload: Buffer): Promise<ProposeResult> => this.#partition.propose(payload)
    const propose = isRefusable ? once : patiently(once)
    const payloads = encodeCommand(command, randomUUID())
    const [first = Buffer.alloc(0)] = payloads
    const { result } = await (payloads.length === 1
      ? propose(first)
      : this.#large.propose(payloads, propose))
    const endMs = performance.now()
    const committedMs = Math.max(startMs, this.log.appliedFromMs)
    this.#metrics.consensusSeconds.observe({ phase: 'prepare' }, (committedMs - startMs) / 1000)
    this.#metrics.consensusSeconds.observe({ phase: 'commit' }, (endMs - committedMs) / 1000)
    span?.addChild('craton.consensus.prepare', startMs, committedMs)
    span?.addChild('craton.consensus.commit', committedMs, endMs)
    if (result !== undefined) return result as Outcome
    throw new CratonError(
      'unavailable',
      'a part of the append was lost with its leader; try again',
      {
        outcome: 'not-applied',
      },
    )
  }

  /** Resolves when everything is applied here that was answered anywhere before the call. */
  async barrier(): Promise<void> {
    await this.#partition.read(() => undefined, { anywhere: true })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#endAnnouncing()
    await this.node.close()
    await this.log.close()
  }
}

/** The certificates of this node, for the other nodes too. */
function nodeTls(config: Config): Pick<NodeOptions, 'credentials'> {
  const credentials = credentialsOf(config)
  return credentials?.files.caFile === undefined ? {} : { credentials }
}

/** Refusals of the engine that are more than a cluster that cannot answer. */
const codes: Readonly<Record<string, ErrorCode>> = {
  ERR_DISK_FULL: 'disk_full',
  ERR_BUSY: 'rate_limited',
  ERR_CERTIFICATE: 'unauthenticated',
  ERR_FORBIDDEN: 'forbidden',
}

/** What the engine refused, in the words of the API. */
export function toCratonError(error: unknown): CratonError {
  if (error instanceof CratonError) return error
  if (!(error instanceof ClustorError)) {
    const { message } = error as Error
    return new CratonError('internal', message, {}, { cause: error })
  }
  const code = codes[error.code] ?? 'unavailable'
  const { outcome, code: reason } = error
  const { retryAfterMs } = error.fields
  const fields = {
    outcome,
    reason,
    ...(typeof retryAfterMs === 'number' ? { retry_after_ms: retryAfterMs } : {}),
  }
  return new CratonError(code, error.message, fields, { cause: error })
}
