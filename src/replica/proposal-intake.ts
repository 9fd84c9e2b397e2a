import { ClustorError } from '../base/errors.js'
import { Fifo } from '../base/fifo.js'
import type { LogIndex, ReplicaId } from '../base/ids.js'
import type { Core } from '../raft/core.js'
import { entryKinds } from '../raft/entry-range.js'
import { decodeMembershipChange } from '../raft/membership-codec.js'
import type { MembershipChange } from '../raft/membership.js'
import type { MembershipDecision } from '../raft/decisions.js'
import type { ReplicaLog } from '../wal/replica-log.js'
import { BatchWindow } from './batch-window.js'
import type { FrameStage } from './frame-stage.js'
import { membershipRefusal } from './membership-entry.js'
import type { ProposalTimes } from './proposal-times.js'
import type { ProposalBatch, ProposalQueue } from './proposals.js'
import { batchWindowLimits } from './settings.js'
import type { ReplicaSettings } from './settings.js'
import { copyWith } from './stop-errors.js'
import type { TickDriver } from './ticks.js'

export interface ProposalIntakeParts {
  readonly core: Core
  readonly queue: ProposalQueue
  readonly stage: FrameStage
  readonly log: ReplicaLog
  readonly settings: ReplicaSettings
  readonly times: ProposalTimes
  readonly ticks: Pick<TickDriver, 'nowMs'>
  notLeader(leader: ReplicaId): ClustorError
}

type Drop = Extract<MembershipDecision, { kind: 'dropped' }>

/** The way of a leader's proposals from the queue into the core and, framed, to the stage from which they are written. */
export class ProposalIntake {
  readonly #parts: ProposalIntakeParts
  /** The batches that are not committed. */
  readonly #batches = new Fifo<{ readonly lastIndex: LogIndex; readonly count: number }>()
  readonly #window: BatchWindow
  #uncommittedCount = 0

  constructor(parts: ProposalIntakeParts) {
    this.#parts = parts
    this.#window = new BatchWindow(batchWindowLimits(parts.settings))
  }

  /** Whether something waits and may go on. */
  get mayPropose(): boolean {
    const { waitingCount } = this.#parts.queue
    if (waitingCount === 0 || this.#window.isFull) return false
    return !this.#window.prefersLarger(waitingCount, this.#uncommittedCount)
  }

  /** Makes one batch of everything that waits. The stage must be empty: received frames and new ones may claim the same
   *  indexes, so the core's decision about the received ones comes first.
   *  @param diskError why the disk takes nothing: then everything that waits is refused; null when it does. */
  propose(diskError: ClustorError | null): void {
    const { queue, stage, log } = this.#parts
    if (diskError !== null) queue.failWaiting(() => copyWith(diskError, 'not-applied'))
    if (!this.mayPropose) return
    const batch = queue.takeBatch()
    if (batch === null) return
    const result = this.#offer(batch)
    if (result.kind === 'dropped') {
      queue.dropped(() => this.#dropError(result, batch))
      return
    }
    const { term, firstIndex, lastIndex } = result
    const frames = log.encode(term, firstIndex, batch.kind, batch.payloads)
    stage.add(frames)
    queue.accepted(term, firstIndex, this.#lostUntilMs())
    this.#parts.times.taken(lastIndex, batch.payloads.length, batch.queuedMs)
    this.#batches.push({ lastIndex, count: batch.payloads.length })
    this.#uncommittedCount += batch.payloads.length
    this.#window.started(this.#parts.ticks.nowMs(), frames.bytes.byteLength)
  }

  /** Everything up to `index` is committed. */
  committed(index: LogIndex): void {
    this.#parts.times.committed(index)
    for (let batch = this.#batches.peek(); batch !== undefined && batch.lastIndex <= index;) {
      this.#batches.shift()
      this.#uncommittedCount -= batch.count
      this.#window.committed(this.#parts.ticks.nowMs())
      batch = this.#batches.peek()
    }
  }

  leadershipLost(): void {
    this.#parts.queue.leadershipLost(this.#lostUntilMs())
    this.#parts.times.clear()
    this.#batches.clear()
    this.#uncommittedCount = 0
    this.#window.reset()
  }

  /** Until when a leader that lost its leadership waits to learn what became of its entries: a new one is usually known, and
   *  what it thinks of them, within two election timeouts. */
  #lostUntilMs(): number {
    const { ticks, settings } = this.#parts
    return ticks.nowMs() + 2 * settings.electionTimeoutMsMax
  }

  #offer({ kind, byteLengths, payloads: [payload] }: ProposalBatch): MembershipDecision {
    const { core } = this.#parts
    if (kind !== entryKinds.membership) return core.propose(kind, byteLengths)
    return core.proposeMembership(changeOf(payload), byteLengths[0] ?? 0)
  }

  #dropError(drop: Drop, { payloads: [payload] }: ProposalBatch): ClustorError {
    if (drop.reason === 'not-leader') return this.#parts.notLeader(drop.leader)
    if (drop.reason === 'refused') {
      const { configuration } = this.#parts.core.status()
      return membershipRefusal(drop.refusal, changeOf(payload), configuration)
    }
    return new ClustorError('ERR_BUSY', 'too many bytes are proposed and not committed yet')
  }
}

const changeOf = (payload: Uint8Array | undefined): MembershipChange =>
  decodeMembershipChange(payload ?? new Uint8Array(0))
