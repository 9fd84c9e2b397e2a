import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import type { Node, Partition, PartitionStatus, ProposeResult, SnapshotStatus } from 'clustor'
import type { HealthChecks, ConsolePages, Explanations } from 'clustor/admin'
import type { DiskRecovery } from 'clustor/service'
import { ClustorError } from 'clustor'
import type { Command, Outcome } from '../../core/command.js'
import { encodeCommand } from '../../core/command.js'
import type { ErrorCode } from '../../core/errors.js'
import { CratonError } from '../../core/errors.js'
import { originOf } from '../../core/state.js'
import { partitionName } from '../../store/aside.js'
import type { EventLog } from '../../store/event-log.js'
import { walSegmentBytes } from './engine.js'
import type { Metrics } from '../telemetry/metrics.js'
import { LargeProposals, patiently } from './propose-parts.js'
import type { OpenSpan } from '../telemetry/tracer.js'

/** Less than what makes a command travel in parts. */
const paddingBytes = 1000 * 1000
const leadershipMsMax = 20
const ownElectionMsMax = 5000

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
  readonly #openGates = new Set<string>()
  readonly #large = new LargeProposals()
  #isClosed = false
  #leadership: Pick<PartitionStatus, 'role' | 'leader'> = { role: 'follower', leader: null }
  #leadershipMs = -Infinity

  /** Resolves when the node has found its cluster and opened the log. @param recovery restarts the node after a disk error.
   *  @throws why the log cannot be opened. */
  static async of(node: Node, metrics: Metrics, recovery: DiskRecovery): Promise<Replica> {
    await node.ready().catch((error: unknown) => {
      // The engine wraps what `EventLog.open` throws, and the exit code depends on that.
      const { cause } = error as Error
      throw cause instanceof CratonError ? cause : error
    })
    const partition = await node.whenOpen<EventLog>(partitionName)
    recovery.watch(node, partition)
    return new Replica(node, partition, metrics)
  }

  private constructor(node: Node, partition: Partition<EventLog>, metrics: Metrics) {
    this.#metrics = metrics
    this.node = node
    this.#partition = partition
    this.log = partition.readLocal((machine) => machine).value
    const stop = (error: unknown): void => partition.fail(error)
    this.log.disk.failed.then(stop, stop)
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
    if (this.node.hasControl && !this.#openGates.has(gate)) {
      // Unlike `node.usesGate`, this holds right after a restart, while `_control` is still replayed.
      const open = this.node.control.features().filter(({ isEnabled }) => isEnabled)
      for (const feature of open) this.#openGates.add(feature.gate)
    }
    return this.#openGates.has(gate)
  }

  status(): PartitionStatus {
    return this.#partition.status()
  }

  /** The name of the log's history. @throws unavailable while the state is being replaced. */
  get origin(): string {
    return originOf(this.log.state)
  }

  /** The engine's epoch, which every forced recovery raises; 0 while an empty node has not heard from its cluster. */
  get epoch(): number {
    return this.status().history?.epoch ?? 0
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

  /** A lone voter elects itself, which takes a sync: requests should not arrive before that. A full disk may prevent it. */
  async awaitOwnElection(): Promise<void> {
    const endMs = performance.now() + ownElectionMsMax
    const isElecting = ({ voters, replica, leader }: PartitionStatus): boolean =>
      leader === null && voters.length === 1 && voters[0] === replica
    while (!this.#isClosed && isElecting(this.status()) && performance.now() < endMs) {
      await this.changed(50)
    }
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

  snapshotStatus(): SnapshotStatus {
    return this.#partition.snapshots.status()
  }

  /** Removes the applied entries of the replicated log: a snapshot takes their place.
   *  @throws unavailable while the engine keeps older entries or an older snapshot for another node. */
  async forgetEntries(): Promise<void> {
    const { snapshots } = this.#partition
    const { index } = this.log.durable
    const isHeld = (): boolean => snapshots.transfers.neededFrom < index
    if (isHeld()) throw snapshotHeld()
    // A snapshot that was already being taken may be too old.
    if ((await snapshots.create()).index < index) await snapshots.create()
    await snapshots.compact()
    if (isHeld()) throw snapshotHeld()
    if ((await snapshots.list()).every((snapshot) => snapshot.index >= index)) return
    // The engine deletes a snapshot that it has sent only when it takes another, and that needs a new entry.
    const command = { time: new Date().toISOString(), tenant: 1, events: [], padding: '' }
    for (const payload of encodeCommand(command, randomUUID()))
      await this.#partition.propose(payload, { forward: true }).catch(() => undefined)
    throw snapshotHeld()
  }

  /** Replicates a command. @throws ERR_NOT_LEADER and what else the engine says. */
  async propose(command: Command, options: ProposeOptions = {}): Promise<Outcome> {
    const { isRefusable = false, span } = options
    const startMs = performance.now()
    const once = (payload: Buffer): Promise<ProposeResult> =>
      this.#partition.propose(this.log.asOwn(payload))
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
    await this.node.close().finally(() => this.log.close())
  }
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

const snapshotHeld = (): CratonError =>
  new CratonError(
    'unavailable',
    'it keeps an older snapshot for a node that is catching up, and deletes it afterwards',
  )
