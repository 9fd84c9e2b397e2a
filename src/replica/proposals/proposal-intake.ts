import type { Applier } from '../../apply/applier.js'
import { executeProposals } from '../../apply/execution.js'
import type { Executing, Execution } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import { Fifo } from '../../base/fifo.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import type { Core } from '../../raft/core.js'
import type { MembershipDecision } from '../../raft/decisions.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { MembershipChange } from '../../raft/membership.js'
import { decodeMembershipChange } from '../../raft/membership-codec.js'
import { framePrefixBytes, frameTrailerBytes } from '../../wal/frames.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import { BatchLinger } from './batch-linger.js'
import { BatchWindow } from './batch-window.js'
import { executeBatch } from './executed-batch.js'
import type { FrameStage } from '../loop/frame-stage.js'
import { membershipRefusal } from './membership-entry.js'
import type { ProposalTimes } from './proposal-times.js'
import type { ProposalBatch, ProposalCall, ProposalQueue } from './proposals.js'
import { batchWindowLimits } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
import { copyWith } from '../stop-errors.js'
import type { TickDriver } from '../ticks.js'

export interface ProposalIntakeParts {
  readonly core: Core
  readonly applier: Applier
  readonly machine: object
  readonly queue: ProposalQueue
  readonly stage: FrameStage
  readonly log: ReplicaLog
  readonly settings: ReplicaSettings
  readonly times: ProposalTimes
  readonly ticks: Pick<TickDriver, 'nowMs' | 'after'>
  /** Runs the loop again. */
  readonly wake: () => void
  notLeader(leader: ReplicaId): ClustorError
}

type Drop = Extract<MembershipDecision, { kind: 'dropped' }>

/** The way of a leader's proposals from the queue into the core and, framed, to the stage from which they are written. */
export class ProposalIntake {
  readonly #parts: ProposalIntakeParts
  /** The batches that are not committed. */
  readonly #batches = new Fifo<{ readonly lastIndex: LogIndex; readonly count: number }>()
  readonly #window: BatchWindow
  readonly #linger: BatchLinger
  readonly #execute: (() => Execution) | undefined
  #uncommittedCount = 0
  /** The proposal at the head of the queue that waits for its `Hold` to end. */
  #held: ProposalCall | undefined

  constructor(parts: ProposalIntakeParts) {
    this.#parts = parts
    this.#execute = (parts.machine as Executing)[executeProposals]
    this.#window = new BatchWindow(batchWindowLimits(parts.settings))
    this.#linger = new BatchLinger(parts.ticks, parts.wake)
  }

  /** Whether something waits and may go on. */
  get mayPropose(): boolean {
    const { waitingCount } = this.#parts.queue
    if (waitingCount === 0 || this.#window.isFull) return false
    if (this.#isExecutionNext && !this.#mayExecute) return false
    if (this.#window.prefersLarger(waitingCount, this.#uncommittedCount)) return false
    return !this.#linger.holds(waitingCount, this.#uncommittedCount)
  }

  /** Makes one batch of everything that waits. The stage must be empty: received frames and new ones may claim the same
   *  indexes, so the core's decision about the received ones comes first.
   *  @param diskError why the disk takes nothing: then everything that waits is refused; null when it does. */
  propose(diskError: ClustorError | null): void {
    const { queue, stage, log } = this.#parts
    if (diskError !== null) queue.failWaiting(() => copyWith(diskError, 'not-applied'))
    if (!this.mayPropose) return
    const batch = this.#takeBatch()
    if (batch === null) return
    const result = this.#offer(batch)
    if (result.kind === 'dropped') {
      queue.dropped(() => this.#dropError(result, batch))
      return
    }
    const { term, firstIndex, lastIndex } = result
    const frames = log.encode(term, firstIndex, batch.kind, batch)
    const count = batch.byteLengths.length
    stage.add(frames)
    queue.accepted(term, firstIndex, this.#lostUntilMs())
    this.#parts.times.taken(lastIndex, count, batch.queuedMs)
    this.#batches.push({ lastIndex, count })
    const nowMs = this.#parts.ticks.nowMs()
    this.#linger.started(count, this.#uncommittedCount === 0, nowMs)
    this.#uncommittedCount += count
    this.#window.started(nowMs, frames.bytes.length)
  }

  /** Everything up to `index` is committed. */
  committed(index: LogIndex): void {
    this.#parts.times.committed(index)
    for (let batch = this.#batches.peek(); batch !== undefined && batch.lastIndex <= index;) {
      this.#batches.shift()
      this.#uncommittedCount -= batch.count
      const nowMs = this.#parts.ticks.nowMs()
      this.#window.committed(nowMs)
      const laterCount = this.#uncommittedCount + this.#parts.queue.waitingCount
      this.#linger.committed(batch.count, laterCount, this.#isNear, nowMs)
      batch = this.#batches.peek()
    }
  }

  leadershipLost(): void {
    this.#parts.queue.leadershipLost(this.#lostUntilMs())
    this.#parts.times.clear()
    this.#batches.clear()
    this.#uncommittedCount = 0
    this.#window.reset()
    this.#linger.reset()
  }

  /** Until when a leader that lost its leadership waits to learn what became of its entries: a new one is usually known, and
   *  what it thinks of them, within two election timeouts. */
  #lostUntilMs(): number {
    const { ticks, settings } = this.#parts
    return ticks.nowMs() + 2 * settings.electionTimeoutMsMax
  }

  /** Batches that wait for a slow disk would otherwise queue there, so only the rest of a commit's time counts as distance. */
  get #isNear(): boolean {
    const { latest } = this.#parts.times
    return this.#window.isNear || (latest !== null && latest.quorumMs <= latest.diskMs)
  }

  get #isExecutionNext(): boolean {
    if (this.#execute === undefined) return false
    return (
      this.#parts.core.leadingTerm !== null &&
      this.#parts.queue.nextCall?.kind === entryKinds.normal
    )
  }

  get #mayExecute(): boolean {
    const { applier, core, queue } = this.#parts
    return applier.appliedIndex >= core.lastIndex && queue.nextCall !== this.#held
  }

  #takeBatch(): ProposalBatch | null {
    const term = this.#isExecutionNext ? this.#parts.core.leadingTerm : null
    if (term === null || this.#execute === undefined) return this.#parts.queue.takeBatch()
    const result = executeBatch(this.#parts, this.#execute(), term)
    if (typeof result !== 'function') return result
    const call = (this.#held = this.#parts.queue.nextCall)
    const release = (): void => {
      if (this.#held === call) this.#held = undefined
      this.#parts.wake()
    }
    result().then(release, release)
    return null
  }

  #offer(batch: ProposalBatch): MembershipDecision {
    const { kind, byteLengths } = batch
    const { core } = this.#parts
    if (kind !== entryKinds.membership) return core.propose(kind, byteLengths)
    return core.proposeMembership(changeOf(batch), byteLengths[0] ?? 0)
  }

  #dropError(drop: Drop, batch: ProposalBatch): ClustorError {
    if (drop.reason === 'not-leader') return this.#parts.notLeader(drop.leader)
    if (drop.reason === 'refused') {
      const { configuration } = this.#parts.core.status()
      return membershipRefusal(drop.refusal, changeOf(batch), configuration)
    }
    return new ClustorError('ERR_BUSY', 'too many bytes are proposed and not committed yet')
  }
}

/** A membership change is a batch by itself. */
const changeOf = ({ bytes }: ProposalBatch): MembershipChange =>
  decodeMembershipChange(bytes.subarray(framePrefixBytes, -frameTrailerBytes))
