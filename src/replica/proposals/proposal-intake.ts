import type { Applier } from '../../apply/applier.js'
import { callTableOf } from '../../apply/call-table.js'
import { decodeProposal } from '../../apply/command.js'
import { executeProposals } from '../../apply/execution.js'
import type { Executing } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import { Fifo } from '../../base/fifo.js'
import { noReplica } from '../../base/ids.js'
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
import { DiskAdmission } from './disk-admission.js'
import type { ProposalSpace } from './disk-admission.js'
import type { ExecutedBatch, ExecutedEntries } from './executed-entries.js'
import { Executor } from './executor.js'
import type { FrameStage } from '../loop/frame-stage.js'
import { membershipRefusal } from './membership-entry.js'
import type { ProposalTimes } from './proposal-times.js'
import type { ProposalBatch, ProposalQueue } from './proposals.js'
import { QueueWaits, replication } from './queue-waits.js'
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
  /** See ExecutorParts. */
  readonly excuseStall: () => void
  /** Whether no further proposal may be executed, because the leadership is about to move. */
  isPaused(): boolean
  notLeader(leader: ReplicaId): ClustorError
}

type Drop = Extract<MembershipDecision, { kind: 'dropped' }>

/** Long enough for a snapshot to compact the log. */
const spaceWaitMs = 5_000

/** The way of a leader's proposals from the queue into the core and, framed, to the stage from which they are written. */
export class ProposalIntake {
  /** Null unless the machine runs its proposals on the leader. */
  readonly waits: QueueWaits | null
  readonly #parts: ProposalIntakeParts
  /** The batches that are not committed. */
  readonly #batches = new Fifo<{ readonly lastIndex: LogIndex; readonly count: number }>()
  readonly #window: BatchWindow
  readonly #linger: BatchLinger
  /** Null unless the machine runs its proposals on the leader. */
  readonly #executor: Executor | null
  /** Null unless the node's disk budget admits the proposals as they are. */
  #disks: DiskAdmission | null = null
  #uncommittedCount = 0
  /** Entries that have been executed, and of which some are still to be appended. */
  #executed: ExecutedEntries | null = null
  /** Their next append waits until then, because the core or the disk takes none. */
  #retryAtMs = 0
  /** Since when the disk has been full without any of them being appended. */
  #fullSinceMs: number | null = null

  constructor(parts: ProposalIntakeParts) {
    const execute = (parts.machine as Executing)[executeProposals]
    this.#parts = parts
    this.#executor = execute === undefined ? null : new Executor(parts, execute)
    this.waits = execute === undefined ? null : new QueueWaits(parts.queue.arrivals, parts.ticks)
    this.#window = new BatchWindow(batchWindowLimits(parts.settings))
    this.#linger = new BatchLinger(parts.ticks, parts.wake)
  }

  admitBy(space: ProposalSpace): void {
    this.#disks = new DiskAdmission(this.#parts, space)
  }

  /** Whether each proposal needs a call of its own in the queue. */
  get takesSingly(): boolean {
    return this.#executor !== null || this.#disks?.isShort === true
  }

  /** Whether something waits and may go on. */
  get mayPropose(): boolean {
    const { waitingCount } = this.#parts.queue
    const held = this.#disks?.state ?? 'none'
    if (held !== 'none') return held === 'decided'
    if (this.#executed !== null)
      return !this.#window.isFull && this.#parts.ticks.nowMs() >= this.#retryAtMs
    if (this.#executor?.isSuspended === true)
      return this.#executor.isReady && this.#parts.core.leadingTerm !== null
    if (waitingCount === 0 || this.#window.isFull) return false
    const executor = this.#executorOfNext
    if (executor?.isReady === false) return false
    if (executor?.holder === null && this.#parts.isPaused()) return false
    if (executor?.isReleased === true) return true
    if (this.#window.prefersLarger(waitingCount, this.#uncommittedCount)) return false
    return !this.#linger.holds(waitingCount, this.#uncommittedCount)
  }

  /** Whether entries of a batch are still to be appended. */
  get isAppending(): boolean {
    return this.#executed !== null || this.#executor?.isSuspended === true
  }

  /** Whether an executed proposal holds the queue, or has not been applied yet. */
  get isWriting(): boolean {
    const { applier, core } = this.#parts
    if (this.#executor === null) return false
    return (
      this.#executor.holder !== null || this.isAppending || applier.appliedIndex < core.lastIndex
    )
  }

  /** Makes one batch of everything that waits. The stage must be empty: received frames and new ones may claim the same
   *  indexes, so the core's decision about the received ones comes first.
   *  @param diskError why the disk takes nothing: then everything that waits is refused; null when it does. */
  propose(diskError: ClustorError | null): void {
    const { queue } = this.#parts
    if (diskError !== null) {
      queue.failWaiting(() => copyWith(diskError, 'not-applied'))
      if ((this.#disks?.state ?? 'none') === 'none') this.#awaitSpace(diskError)
      else this.#abandon(() => copyWith(diskError, 'not-applied'))
    }
    const { waits } = this
    if (!this.mayPropose) {
      // The proposals may have left the queue with an error.
      if (waits?.hasWaits === true && this.#queuedCount === 0) this.#settleWaits(waits)
    } else if (waits === null) this.#proposeNext()
    else this.#proposeAndCharge(waits)
  }

  /** A batch that is still being appended counts as one. */
  get #queuedCount(): number {
    return this.#parts.queue.waitingCount + Number(this.isAppending)
  }

  /** A batch is charged to its slowest call, from its execution until its last part is appended. */
  #proposeAndCharge(waits: QueueWaits): void {
    const { queue, machine } = this.#parts
    const calls = callTableOf(machine)
    const heldBy = this.#executor?.holder ?? null
    waits.settle(this.#queuedCount)
    calls.forgetSlowest()
    this.#proposeNext()
    const holder = this.#executor?.holder ?? null
    if (holder !== null && holder !== heldBy) {
      waits.holder = waits.describeHold(decodeProposal(queue.nextPayload()).payload)
    } else if (heldBy === null) {
      const { slowest } = calls
      if (slowest !== null)
        waits.holder = { kind: slowest.kind === 'function' ? 'task' : 'call', name: slowest.label }
    }
    this.#settleWaits(waits)
  }

  #settleWaits(waits: QueueWaits): void {
    waits.settle(this.#queuedCount)
    if (this.#executor?.holder === null && !this.isAppending) waits.holder = replication
  }

  #proposeNext(): void {
    const term = this.#parts.core.leadingTerm
    const executor = this.#executed === null ? this.#executorOfNext : null
    if (executor !== null && term !== null) this.#executed = executor.run(term)
    else if (this.#executed === null) this.#appendWaiting()
    if (this.#executed !== null) this.#appendExecuted(this.#executed)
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
    this.#abandon(() => this.#parts.notLeader(noReplica))
    this.#executor?.leadershipLost()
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

  /** Null unless the next proposal is to be executed. */
  get #executorOfNext(): Executor | null {
    if (this.#executor?.isSuspended !== false) return this.#executor
    const { core, queue } = this.#parts
    const isNext = core.leadingTerm !== null && queue.nextCall?.kind === entryKinds.normal
    return isNext ? this.#executor : null
  }

  #appendWaiting(): void {
    const { queue, core } = this.#parts
    const disks = this.#disks
    // A follower refuses every proposal, but a batch that is held must leave first.
    const isAdmitted = disks !== null && (core.leadingTerm !== null || disks.state !== 'none')
    const batch = isAdmitted ? disks.takeBatch() : queue.takeBatch()
    if (batch === null) return
    const result = this.#offer(batch)
    if (result.kind === 'dropped') queue.dropped(() => this.#dropError(result, batch))
    else this.#stage(batch, result, batch.byteLengths.length)
  }

  #appendExecuted(executed: ExecutedEntries): void {
    const { core } = this.#parts
    const batch = this.#nextBatchOf(executed)
    if (batch === null) return
    const result = core.propose(batch.kind, batch.byteLengths)
    if (result.kind !== 'dropped') {
      executed.appended()
      if (executed.isDone) this.#executed = null
      this.#retryAtMs = 0
      this.#fullSinceMs = null
      this.#executor?.appended(result.firstIndex, result.lastIndex)
      this.#stage(batch, result, batch.proposalCount)
    } else if (executed.hasBegun) {
      this.#executor?.endChain()
      this.#retryLater()
    } else this.#abandon(() => this.#dropError(result, batch))
  }

  /** Null if the entries had to be abandoned. */
  #nextBatchOf(executed: ExecutedEntries): ExecutedBatch | null {
    const { core } = this.#parts
    try {
      if (core.leadingTerm !== executed.term) throw this.#parts.notLeader(noReplica)
      return executed.nextBatch(core.lastIndex + 1)
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      this.#giveUp(executed, error)
      return null
    }
  }

  #abandon(error: () => ClustorError): void {
    this.#executor?.endChain()
    this.#disks?.abandon()
    this.#executed?.abandon()
    this.#executed = null
    this.#retryAtMs = 0
    this.#fullSinceMs = null
    this.#parts.queue.dropped(error)
  }

  /** The changes of a group take disk space themselves, so the log may never get room while they are kept. */
  #awaitSpace(diskError: ClustorError): void {
    const { ticks } = this.#parts
    const executed = this.#executed
    if (executed === null) return
    this.#retryLater()
    this.#fullSinceMs ??= ticks.nowMs()
    if (ticks.nowMs() - this.#fullSinceMs < spaceWaitMs) return
    this.#giveUp(executed, diskError)
  }

  #giveUp(executed: ExecutedEntries, error: ClustorError): void {
    const { core } = this.#parts
    this.#abandon(() => copyWith(error, 'not-applied'))
    // Only an entry of a later term ends an incomplete group.
    if (executed.hasBegun && core.leadingTerm === executed.term) core.endTerm()
  }

  #retryLater(): void {
    const { ticks, settings } = this.#parts
    if (this.#executed !== null) this.#retryAtMs = ticks.nowMs() + settings.tickMs
  }

  /** @param count how many of the batch's entries are proposals. */
  #stage(
    batch: ProposalBatch,
    { term, firstIndex, lastIndex }: Exclude<MembershipDecision, Drop>,
    count: number,
  ): void {
    const { queue, stage, log, times, ticks } = this.#parts
    const frames = log.encode(term, firstIndex, batch.kind, batch)
    stage.add(frames)
    queue.accepted(term, firstIndex, this.#lostUntilMs(), count)
    times.taken(lastIndex, Math.max(1, count), batch.queuedMs)
    this.#batches.push({ lastIndex, count })
    const nowMs = ticks.nowMs()
    this.#linger.started(count, this.#uncommittedCount === 0, nowMs)
    this.#uncommittedCount += count
    this.#window.started(nowMs, frames.bytes.length)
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
