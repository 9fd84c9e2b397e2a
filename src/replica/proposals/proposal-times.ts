import { Fifo } from '../../base/fifo.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { asIndex, noReplica } from '../../base/ids.js'
import type { ClustorError } from '../../base/errors.js'
import type { AppendEntriesResponse, Message } from '../../raft/messages.js'
import type { ReplacementCause } from '../status/partition-status.js'
import type { TickDriver } from '../ticks.js'

/** How long each stage of proposals took that became one batch, in the order of the stages. */
export interface ProposalStages {
  /** Waiting for a place in the log: the window of batches was full. */
  readonly queueMs: number
  /** Until the leader's own disk had it, or a quorum of others. */
  readonly diskMs: number
  /** From then until a quorum had it. */
  readonly quorumMs: number
  /** Until the state machine had applied it. */
  readonly applyMs: number
}

/** A batch of proposals that was applied. */
export interface TimedBatch extends ProposalStages {
  readonly lastIndex: LogIndex
  readonly count: number
  /** Whose answer completed the quorum; none when it was this leader's own disk. */
  readonly quorumBy: ReplicaId
  /** How long the disk of that replica took; 0 when it did not say. */
  readonly quorumDiskMs: number
}

/** Hears what becomes of proposals, for metrics and for sentences about slow ones. */
export interface ReplicaObserver {
  applied(batch: TimedBatch): void
  /** A follower has answered that a batch is on its disk, `heardMs` after that became entries here. */
  copied(by: ReplicaId, times: { readonly diskMs: number; readonly heardMs: number }): void
  /** So many proposals were answered with their results. @param isCommand false for a change of sessions or members. */
  answered(count: number, isCommand: boolean): void
  refused(error: ClustorError): void
  /** This replica won an election. A failover is one that replaces a leader which did not hand over. */
  elected(election: { readonly isFailover: boolean }): void
  /** A new leader is known, after this replica has given up its leadership or its leader. */
  replaced?(cause: ReplacementCause): void
}

/** For a replica that nobody watches. */
export const noObserver: ReplicaObserver = {
  applied: () => undefined,
  copied: () => undefined,
  answered: () => undefined,
  refused: () => undefined,
  elected: () => undefined,
}

interface Batch {
  readonly lastIndex: LogIndex
  readonly count: number
  readonly queuedMs: number
  readonly takenMs: number
  durableMs: number
  committedMs: number
  quorumBy: ReplicaId
  quorumDiskMs: number
}

/** Follows the batches of a leadership from the queue to the state machine. The price is that of a few numbers for each batch,
 *  however many proposals it holds. */
export class ProposalTimes {
  readonly #observer: ReplicaObserver
  readonly #ticks: Pick<TickDriver, 'nowMs'>
  readonly #toStore = new Fifo<Batch>()
  readonly #toCommit = new Fifo<Batch>()
  readonly #toApply = new Fifo<Batch>()
  /** One batch at a time is timed for each follower, so that one that lags costs no memory. */
  readonly #probes = new Map<ReplicaId, Batch | null>()
  #answer = { by: noReplica, diskMs: 0 }
  #latest: ProposalStages | null = null

  constructor(observer: ReplicaObserver, ticks: Pick<TickDriver, 'nowMs'>) {
    this.#observer = observer
    this.#ticks = ticks
  }

  /** The times of the last batch that was applied; null before there was one. */
  get latest(): ProposalStages | null {
    return this.#latest
  }

  /** Proposals, of which the oldest waits since `queuedMs`, became entries. */
  taken(lastIndex: LogIndex, count: number, queuedMs: number): void {
    const batch: Batch = {
      lastIndex,
      count,
      queuedMs,
      takenMs: this.#ticks.nowMs(),
      durableMs: Infinity,
      committedMs: 0,
      quorumBy: noReplica,
      quorumDiskMs: 0,
    }
    for (const [by, probe] of this.#probes) if (probe === null) this.#probes.set(by, batch)
    this.#toStore.push(batch)
    this.#toCommit.push(batch)
    this.#toApply.push(batch)
  }

  /** The disk here has everything up to an index. */
  durable(index: LogIndex): void {
    this.#answer = { by: noReplica, diskMs: 0 }
    for (let batch; (batch = takeUpTo(this.#toStore, index)) !== undefined;) {
      batch.durableMs = this.#ticks.nowMs()
    }
  }

  /** A follower has answered: what is committed next is committed by that. */
  heard(response: AppendEntriesResponse): void {
    if (response.rejected) return
    const by = response.from
    const diskMs = diskMsOf(response)
    this.#answer = { by, diskMs }
    const probe = this.#probes.get(by)
    if (probe && response.index < probe.lastIndex) return
    this.#probes.set(by, null)
    if (probe) this.#observer.copied(by, { diskMs, heardMs: this.#ticks.nowMs() - probe.takenMs })
  }

  committed(index: LogIndex): void {
    const { by, diskMs } = this.#answer
    for (let batch; (batch = takeUpTo(this.#toCommit, index)) !== undefined;) {
      batch.committedMs = this.#ticks.nowMs()
      batch.quorumBy = by
      batch.quorumDiskMs = diskMs
    }
  }

  applied(index: LogIndex): void {
    for (let batch; (batch = takeUpTo(this.#toApply, index)) !== undefined;) {
      const times = timed(batch, this.#ticks.nowMs())
      this.#latest = times
      this.#observer.applied(times)
    }
  }

  /** Another leader decides about what is under way. */
  clear(): void {
    for (const batches of [this.#toStore, this.#toCommit, this.#toApply]) batches.clear()
    this.#probes.clear()
  }
}

/** Removes the oldest batch, if it ends at or before an index. */
function takeUpTo(batches: Fifo<Batch>, index: LogIndex): Batch | undefined {
  const oldest = batches.peek()
  return oldest !== undefined && oldest.lastIndex <= index ? batches.shift() : undefined
}

function timed(batch: Batch, appliedMs: number): TimedBatch {
  const { lastIndex, count, queuedMs, takenMs, committedMs, quorumBy, quorumDiskMs } = batch
  const storedMs = Math.min(batch.durableMs, committedMs)
  return {
    lastIndex,
    count,
    queueMs: takenMs - queuedMs,
    diskMs: storedMs - takenMs,
    quorumMs: committedMs - storedMs,
    applyMs: appliedMs - committedMs,
    quorumBy,
    quorumDiskMs,
  }
}

/** An accepted answer to an append needs no hint of where two logs part: its field carries how long the disk took, in microseconds
 *  (docs/reference/peer-protocol.md). */
export function withDiskTime(message: Message, diskMs: number): Message {
  if (message.kind !== 'append-entries-response' || message.rejected) return message
  const { kind, from, to, term, index, rejected, rejectHintTerm } = message
  const rejectHintIndex = asIndex(Math.round(diskMs * 1000))
  return { kind, from, to, term, index, rejected, rejectHintIndex, rejectHintTerm }
}

const diskMsOf = ({ rejectHintIndex }: AppendEntriesResponse): number => rejectHintIndex / 1000
