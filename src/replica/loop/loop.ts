/** The loop of one partition: the one place where its inputs meet its core.
 *
 *  Inputs (messages, ticks, proposals, reads, completions of the disk and of the state machine) are noted when they
 *  come and handled together at the end of the same callback of the event loop, in a microtask: all messages are stepped,
 *  the proposals that wait become one batch, the reads one round, and then the core's Ready is executed: one write, one
 *  append to each follower. Nothing calls backwards: whatever an effect causes is an input of the next round. */
import type { ClustorError } from '../../base/errors.js'
import type { LogIndex, ReplicaId, Term } from '../../base/ids.js'
import { noReplica } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import { tickCounts } from '../../config/tick-counts.js'
import type { Core } from '../../raft/core.js'
import type { MembershipChangeResult } from '../../raft/membership-change.js'
import type { MembershipChange } from '../../raft/membership.js'
import type { AppliedState } from '../../raft/core-options.js'
import type { CoreStatus } from '../../raft/core-status.js'
import type { Ready, Role, SoftState } from '../../raft/ready.js'
import type { SnapshotDescription } from '../../raft/snapshot-description.js'
import { inMicrotask } from '../../transport/wire/microtask.js'
import type { PeerMessage } from '../../transport/wire/message-codec.js'
import { ApplyPump } from './apply-pump.js'
import type { MarkedPause, Pause } from './apply-pump.js'
import { FrameSource } from './frame-source.js'
import { FrameStage } from './frame-stage.js'
import { createCore } from './loop-parts.js'
import type { Input, LoopParts, LoopPorts } from './loop-parts.js'
import { LeaderReplacement } from './leader-replacement.js'
import { LeaderWatch } from './leader-watch.js'
import { LearnerPromotion } from '../proposals/learner-promotion.js'
import { MessageSender } from './message-sender.js'
import { ProposalAdmission } from '../proposals/proposal-admission.js'
import type { ProposalSpace } from '../proposals/disk-admission.js'
import { ProposalIntake } from '../proposals/proposal-intake.js'
import { ProposalTimes } from '../proposals/proposal-times.js'
import { ProposalQueue } from '../proposals/proposals.js'
import type { QueueWaits } from '../proposals/queue-waits.js'
import { ReadRounds } from './read-rounds.js'
import { ReadQueue } from '../reads/reads.js'
import { ReadyExecutor } from './ready-executor.js'
import { diskRetryTicks, graceMsDefault, proposalLimits, stallTicks } from '../settings.js'
import { stepSnapshot } from '../snapshots/step-snapshot.js'
import { asClustorError, asStopError, copyWith } from '../stop-errors.js'
import { LoopClock } from './loop-clock.js'
import type { Tick } from './loop-clock.js'
import { Leaderless } from '../ticks.js'
import { TransferGrace } from './transfer-grace.js'
import { Transfers } from './transfers.js'
import type { TransferRequest } from './transfers.js'
import { FailoverDetector } from './failover-detector.js'

export class ReplicaLoop {
  readonly proposals: ProposalQueue
  readonly admission: ProposalAdmission
  readonly leaderless: Leaderless
  readonly clock: LoopClock
  readonly reads: ReadQueue
  readonly source: FrameSource
  readonly grace = new TransferGrace()
  readonly replacement: LeaderReplacement
  readonly #parts: LoopParts
  readonly #core: Core
  readonly #stage: FrameStage
  readonly #executor: ReadyExecutor
  readonly #sender: MessageSender
  readonly #pump: ApplyPump
  readonly #transfers: Transfers
  readonly #promotion: LearnerPromotion
  readonly #intake: ProposalIntake
  #staysUntilMs = 0
  #excusedUntilMs = 0
  readonly #times: ProposalTimes
  #refusedTicks = 0
  readonly #readRounds: ReadRounds
  readonly #leaderWatch: LeaderWatch
  #inputs: Input[] = []
  #scheduled = false
  #isTurning = false
  #role: Role = 'follower'
  #leader: ReplicaId = noReplica
  readonly #failovers = new FailoverDetector()
  readonly #recoveredTerm: Term
  #term: Term
  #stopError: ClustorError | null = null

  constructor(parts: LoopParts) {
    const { log, settings, applier, ticks } = parts
    const ports = this.#ports()
    this.#parts = parts
    this.#core = createCore(parts)
    this.#term = this.#recoveredTerm = log.recovered.hardState.term
    this.#stage = new FrameStage(log)
    this.#executor = new ReadyExecutor(parts.id, log, ports)
    this.source = new FrameSource(log, this.#executor)
    this.#sender = new MessageSender(this.source, ports)
    this.proposals = new ProposalQueue(proposalLimits(settings), parts.observer)
    this.#times = new ProposalTimes(parts.observer, ticks)
    this.admission = new ProposalAdmission({ ...parts, queue: this.proposals, times: this.#times })
    this.leaderless = new Leaderless(ticks)
    this.reads = new ReadQueue(settings.proposalQueueMax, ports)
    this.#intake = new ProposalIntake({
      ...parts,
      core: this.#core,
      queue: this.proposals,
      stage: this.#stage,
      times: this.#times,
      excuseStall: () => this.excuseStall(),
      isPaused: () => this.grace.pausesWrites || !this.#transfers.isEmpty,
      wake: () => this.#schedule(),
      notLeader: (leader) => parts.notLeader(leader, this.#term),
    })
    this.#pump = new ApplyPump(
      {
        applier,
        log,
        source: this.source,
        sender: this.#sender,
        proposals: this.proposals,
        reads: this.reads,
        batchBytesMax: settings.applyBytesMax,
      },
      ports,
    )
    this.#transfers = new Transfers(settings.tickMs)
    this.#promotion = new LearnerPromotion(this.#core, this.proposals, settings.requestTimeoutMs)
    log.listen({
      // What was acknowledged may be gone: this replica must not vote or lead on the strength of it.
      quarantined: (error) => this.stop(error),
      stalled: () => parts.changed(),
    })
    this.clock = new LoopClock(ticks, settings)
    this.#leaderWatch = new LeaderWatch(() => parts.pulse(), {
      pollTicks: this.clock.alertTicks,
      electionTicksMin: tickCounts(settings).electionTicksMin,
    })
    this.replacement = this.#createReplacement()
    this.#readRounds = new ReadRounds({
      core: this.#core,
      reads: this.reads,
      clock: this.clock,
      notLeader: (leader) => parts.notLeader(leader, this.#term),
    })
    this.#schedule()
  }

  /** Why the loop ended; null while it runs. */
  get stopError(): ClustorError | null {
    return this.#stopError
  }

  /** Why the disk takes nothing although the loop runs: it is full. */
  get diskError(): ClustorError | null {
    return (
      this.#executor.refusal ?? (this.applyError?.code === 'ERR_DISK_FULL' ? this.applyError : null)
    )
  }

  /** Why the state machine waits with committed entries. */
  get applyError(): ClustorError | null {
    return this.#pump.retry.error
  }

  /** Why this replica cannot keep up with another that leads. It may then not even learn who that is. */
  get stallCause(): ClustorError | null {
    if (this.#role === 'leader' || this.#core.isOnlyVoter) return null
    return this.diskError ?? this.applyError ?? this.#parts.transfers()?.diskError ?? null
  }

  /** Why proposals are refused at once; a follower refuses them because it does not lead. */
  get refusal(): ClustorError | null {
    return this.#stopError ?? (this.#role === 'leader' ? this.diskError : null)
  }

  get role(): Role {
    return this.#role
  }

  /** Resolves when the state machine has ended what it is doing. */
  get idle(): Promise<void> {
    return this.#pump.idle
  }

  /** Whether a transfer of leadership is delayed, or under way. */
  get isTransferring(): boolean {
    return !this.grace.isEmpty || !this.#transfers.isEmpty
  }

  /** Whether entries of an executed batch are still to be appended. */
  get isAppending(): boolean {
    return this.#intake.isAppending
  }

  /** See ProposalIntake. */
  get takesSingly(): boolean {
    return this.#intake.takesSingly
  }

  admitBy(space: ProposalSpace): void {
    this.#intake.admitBy(space)
  }

  get queueWaits(): QueueWaits | null {
    return this.#intake.waits
  }

  get hasLeader(): boolean {
    return this.#leader !== noReplica
  }

  get term(): Term {
    return this.#term
  }

  get pendingWriteCount(): number {
    return this.#executor.pendingWriteCount
  }

  coreStatus(): CoreStatus {
    return this.#core.status()
  }

  /** Notes something for the next turn. */
  input(input: Input): void {
    if (this.#stopError !== null) return
    this.#inputs.push(input)
    this.#schedule()
  }

  tick(): void {
    if (this.clock.isSilent) this.#tickSilently()
    else this.input({ kind: 'tick' })
  }

  /** The applier's way to put a committed membership change in force.
   *  @throws ERR_FORMAT_NEWER, ERR_PROTOCOL when the bytes are no change: the replica stops. */
  applyMembership(change: MembershipChange, index: LogIndex): MembershipChangeResult {
    return this.#core.applyMembership(change, index)
  }

  /** What a snapshot of the state machine as it is stands for. */
  describeApplied(): AppliedState {
    return this.#core.describeApplied(this.#parts.applier.appliedIndex)
  }

  /** A snapshot is complete and durable here. */
  noteSnapshot(snapshot: SnapshotDescription): void {
    this.#core.noteSnapshot(snapshot)
  }

  /** The log lets go of the entries before an index. */
  compactBefore(index: LogIndex): void {
    this.#core.compactBefore(index)
  }

  /** See Core.deferCampaigns. */
  deferCampaigns(durationMs: number): void {
    this.#core.deferCampaigns(Math.ceil(durationMs / this.#parts.settings.tickMs))
  }

  suspendLease(isSuspended: boolean): void {
    this.#core.suspendLease(isSuspended)
  }

  /** Lets the state machine stand still between two batches. */
  pause(pause: Pause): void {
    this.#pump.pause(pause)
    this.#schedule()
  }

  pauseAtMark(pause: MarkedPause | null): void {
    this.#pump.pauseAtMark(pause)
  }

  /** Tells the followers of the commit index now, instead of with the next append or tick. */
  announceCommit(): void {
    if (this.#stopError === null) this.#sender.sendDeferred()
  }

  /** A leader does not step down for the stall that has just ended. */
  excuseStall(): void {
    this.#excusedUntilMs = this.#parts.ticks.nowMs() + this.#parts.settings.loopStallMsMax
  }

  /** Something waits in `proposals` or `reads`. */
  wake(): void {
    this.#schedule()
  }

  /** Ends the loop: it sends, votes and acknowledges nothing from here on, and everything that waits fails. */
  stop(error: ClustorError): void {
    if (this.#stopError !== null) return
    this.#stopError = error
    this.clock.stop()
    this.leaderless.note(noReplica)
    for (const input of this.#inputs) {
      if (input.kind === 'transfer') input.request.reject(copyWith(error, 'not-applied'))
    }
    this.#inputs = []
    for (const request of this.grace.takeAll()) request.reject(copyWith(error, 'not-applied'))
    this.#transfers.failAll(() => copyWith(error, 'unknown'))
    this.#pump.stop(copyWith(error, 'not-applied'))
    this.source.stop()
    this.proposals.failAll((outcome) => copyWith(error, outcome))
    this.reads.failAll(() => copyWith(error, 'not-applied'))
    this.#parts.stopped(error)
    this.#parts.changed()
  }

  #createReplacement(): LeaderReplacement {
    const { settings, machine, ticks, hasUnsavedPeers, clientAccess } = this.#parts
    // Only a machine with files of its own waits for the local log: see `createCore`.
    const diskLagMsMax = machine.durableIndex === undefined ? 0 : settings.diskLagMsMax
    const { syncStallMs, electionTimeoutMsMax, electionPatienceMs, tickMs } = settings
    const ignore = (): void => undefined
    return new LeaderReplacement({
      core: this.#core,
      executor: this.#executor,
      sender: this.#sender,
      settings: { syncStallMs, electionTimeoutMsMax, electionPatienceMs, tickMs, diskLagMsMax },
      hasUnsavedPeers,
      clientAccess,
      planTransfer: (to) => {
        const limits = { graceMs: graceMsDefault, deadlineMs: ticks.nowMs() + 2 * graceMsDefault }
        this.#requestTransfer({ to, ...limits, resolve: ignore, reject: ignore })
      },
    })
  }

  #schedule(): void {
    if (this.#scheduled || this.#stopError !== null) return
    this.#scheduled = true
    inMicrotask(this.#turn)
  }

  readonly #turn = (): void => {
    this.#scheduled = false
    this.#isTurning = true
    try {
      if (this.clock.isSilent) this.#core.passSilently(this.clock.takeSkipped())
      do {
        this.#handleInputs()
        if (this.#intake.mayPropose && !this.#stage.isEmpty) this.#drainReady()
        this.#intake.propose(this.refusal)
        this.#readRounds.start(this.#role, this.#leader)
        this.#drainReady()
        this.#pump.run()
        if (!this.grace.isEmpty) this.#startDueTransfers()
      } while (this.#hasWork())
      if (!this.#transfers.isEmpty) this.#transfers.look(this.#core.status())
      this.#followSilence()
    } catch (error) {
      this.stop(asClustorError(error))
    } finally {
      this.#isTurning = false
    }
  }

  #followSilence(): void {
    const isSilent = this.#core.isQuiesced && !this.#hasWaiters()
    if (isSilent && !this.clock.isSilent) {
      const leader = this.#role === 'leader' ? noReplica : this.#leader
      this.#leaderWatch.begin(leader, this.#core.lastIndex)
    }
    this.clock.follow({ isSilent })
  }

  #tickSilently(): void {
    const ticks = this.clock.isResting ? 0 : this.#leaderWatch.poll(this.#core.lastIndex)
    if (ticks > 0) this.input({ kind: 'leader-silent', ticks })
    this.clock.tickSilently()
    // A probe carries the time, by which its round trip is measured.
    this.#core.passSilently(this.clock.takeSkipped())
    this.#core.probeUnreachable()
    if (this.#role === 'leader' && this.replacement.isUncallable)
      this.#checkLeader(this.#parts.ticks.nowMs())
    if (this.#core.hasReady()) this.#schedule()
  }

  /** Whether something has a deadline, or is to be tried again. */
  #hasWaiters(): boolean {
    const { proposals, reads } = this
    const count = proposals.waitingCount + proposals.inFlightCount + reads.pendingCount
    return count > 0 || this.#intake.isAppending || this.isTransferring || this.#executor.isDiskFull
  }

  #hasWork(): boolean {
    if (this.#stopError !== null) return false
    return this.#inputs.length > 0 || this.#core.hasReady() || this.#intake.mayPropose
  }

  #handleInputs(): void {
    const inputs = this.#inputs
    if (inputs.length === 0) return
    this.#inputs = []
    for (const input of inputs) {
      if (this.#stopError !== null) return
      this.#handle(input)
    }
  }

  #handle(input: Input): void {
    switch (input.kind) {
      case 'message':
        this.#step(input.incoming)
        return
      case 'self':
        if (input.message.kind !== 'install-snapshot') this.#core.step(input.message)
        else if (!stepSnapshot(this.#core, input.message)) this.#parts.transfers()?.passedOver()
        return
      case 'snapshot-failed':
        this.#core.reportSnapshot(input.replica, 'failed')
        return
      case 'durable':
        this.#core.acknowledge(input.acknowledgement)
        return
      case 'unreachable':
        this.#core.reportUnreachable(input.replica)
        this.replacement.noteLost(input.replica)
        return
      case 'expect-stall':
        this.#core.expectStall(...stallTicks(input.durationMs, this.#parts.settings))
        return
      case 'campaign':
        this.#core.campaign()
        return
      case 'transfer':
        this.#requestTransfer(input.request)
        return
      case 'forget-leader':
        this.#core.forgetLeader()
        return
      case 'leader-silent':
        this.#core.suspectLeader(input.ticks)
        return
      case 'tick':
        this.#tick()
    }
  }

  #step({ message, frames }: PeerMessage): void {
    if (!this.replacement.admits(message)) return
    if (message.kind === 'install-snapshot' && this.#core.needsSnapshot(message.snapshot)) {
      this.#parts.transfers()?.offered(message)
      return
    }
    const entries = message.kind === 'append-entries' ? message.entries : null
    if (entries !== null) {
      invariant(frames !== null, 'P4', { firstIndex: entries.firstIndex })
      // A full disk takes no entries: the leader hears nothing, as if the network had lost them, and sends them again.
      if (this.#executor.isDiskFull) return
      if (!this.#stage.accepts(entries.firstIndex)) this.#drainReady()
      this.#stage.add({ range: entries, bytes: frames })
    }
    if (message.kind === 'read-index') this.#readRounds.lookAtClock()
    if (message.kind === 'append-entries-response') this.#times.heard(message)
    this.#core.step(message)
  }

  #tick(): void {
    const tick = this.clock.begin()
    const { nowMs, skippedCount, isForDeadlines } = tick
    this.#core.skipTicks(skippedCount)
    // Nobody answers a silent leader, which is no reason to step down.
    if (this.replacement.isSilent) this.#core.rearmElectionTimer()
    this.#tickCore(tick)
    this.#campaignIfAlone()
    this.#sender.sendDeferred()
    this.source.release(this.#core)
    if (this.#executor.isDiskFull && ++this.#refusedTicks % diskRetryTicks === 0)
      this.#retryWrites()
    if (!isForDeadlines) return
    this.proposals.expire(nowMs)
    this.reads.expire(nowMs)
    const { stallCause } = this
    if (stallCause !== null) this.reads.refuseStalled(stallCause)
    this.#transfers.expire(nowMs)
    this.#promotion.look(nowMs)
    this.#checkLeader(nowMs)
  }

  #retryWrites(): void {
    const { refusal } = this.#executor
    // Those that a quorum of others made durable have been answered by then.
    if (refusal !== null) this.proposals.failInFlight(() => copyWith(refusal, 'unknown'))
    this.#executor.retry()
  }

  #checkLeader(nowMs: number): void {
    this.replacement.check(nowMs, {
      followedTerm: this.#role === 'follower' && this.hasLeader ? this.#term : null,
      isAppending: this.#intake.isAppending,
      isTransferring: this.isTransferring,
    })
  }

  /** A large write is lost with its leader, and its repetition would stall the next one just as long. So a leader that is appending one
   *  stays, and gives its peers time to connect again. */
  #tickCore({ nowMs, stalledMs, count }: Tick): void {
    const { loopStallMsMax } = this.#parts.settings
    const mustStay = this.#intake.isAppending || nowMs < this.#excusedUntilMs
    if (stalledMs >= loopStallMsMax && !mustStay) {
      this.#core.surrenderLeadership()
      return
    }
    if (stalledMs >= loopStallMsMax) this.#staysUntilMs = nowMs + loopStallMsMax
    if (stalledMs > 0) this.#core.expireLease()
    if (mustStay && nowMs < this.#staysUntilMs) this.#core.rearmElectionTimer()
    if (count > 0) this.#core.tick(count - 1)
  }

  /** A sole voter that has just started has no leader to wait for. Every tick asks, since its replay may yet show that it is alone. */
  #campaignIfAlone(): void {
    const hasJustStarted = this.#role === 'follower' && this.#term === this.#recoveredTerm
    if (hasJustStarted && !this.hasLeader && this.#core.isOnlyVoter) this.#core.campaign()
  }

  #requestTransfer(request: TransferRequest): void {
    const { to } = request
    const { id, ticks } = this.#parts
    const { incoming, outgoing } = this.#core.status().configuration
    const isOtherVoter = to !== id && [...incoming, ...outgoing].includes(to)
    if (isOtherVoter) this.grace.delay(request, ticks.nowMs())
    else this.#transfer(request)
    this.#startDueTransfers()
  }

  #startDueTransfers(): void {
    const { isWriting } = this.#intake
    const due =
      this.#core.leadingTerm === null
        ? this.grace.takeAll()
        : this.grace.takeDue(this.#parts.ticks.nowMs(), { isWriting })
    for (const request of due) this.#transfer(request)
  }

  #transfer(request: TransferRequest): void {
    const result = this.#core.transferLeadership(request.to)
    const leader = result.kind === 'refused' ? result.leader : noReplica
    this.#transfers.asked(request, result, {
      term: this.#term,
      notLeader: () => this.#parts.notLeader(leader, this.#term),
    })
  }

  #drainReady(): void {
    while (this.#stopError === null && this.#core.hasReady()) this.#execute(this.#core.takeReady())
    // A message that the core drops without a word, an append of an old term, leaves its frames behind.
    this.#stage.clear()
  }

  #execute(ready: Ready): void {
    if (ready.hardState !== undefined) this.#term = ready.hardState.term
    if (ready.softState !== undefined) this.#changeRole(ready.softState)
    this.#parts.writeTimes?.note(ready, this.#role)
    const frames = this.#stage.take(ready.entries)
    if (frames !== undefined || ready.truncateFrom !== undefined) {
      this.#sender.offerLatest(frames ?? null)
    }
    this.#executor.execute(ready, frames)
    if (ready.snapshot !== undefined) this.#install(ready.snapshot)
    if (ready.committed !== undefined) this.#commit(ready.committed.lastIndex)
    this.#readRounds.finish(ready)
  }

  /** The machine takes the snapshot when the log begins behind it; until then it is given nothing. */
  #install(snapshot: SnapshotDescription): void {
    const run = async (): Promise<void> => {
      try {
        await this.source.whenDurable(snapshot.index)
        this.#core.restoreFormer(await this.#parts.install(snapshot))
      } catch (error) {
        this.stop(asClustorError(error))
      }
    }
    this.#pump.supersede({ run, reject: () => undefined })
  }

  #changeRole({ role, leader }: SoftState): void {
    this.#leader = leader
    this.leaderless.note(leader)
    const wasLeader = this.#role === 'leader'
    // A leader that was removed leaves no word of it to a later append: the others could not know that it is committed.
    if (wasLeader && role !== 'leader') this.#sender.sendDeferred()
    this.#role = role
    if (wasLeader && role !== 'leader') {
      this.#intake.leadershipLost()
      this.admission.leadershipLost()
    }
    const isFailover = this.#failovers.note({ role, leader }, this.#parts.settings)
    if (!wasLeader && role === 'leader') this.#parts.observer.elected({ isFailover })
    const cause = leader === noReplica ? null : this.replacement.noteLeader(this.#term)
    if (cause !== null) this.#parts.observer.replaced?.(cause)
    this.#parts.changed()
  }

  #commit(index: LogIndex): void {
    this.#intake.committed(index)
    this.#pump.commit(index)
  }

  /** What the parts tell the loop. It is an input of the next round, or noted: nothing here runs a part from inside another. */
  #ports(): LoopPorts {
    const failed = (error: unknown): void => this.stop(asStopError(error))
    return {
      nowMs: () => this.#parts.ticks.nowMs(),
      send: (message) => {
        if (this.#stopError === null) this.#sender.send(message)
      },
      transmit: (message) => {
        if (this.replacement.isSilent) return
        if (message.message.kind === 'install-snapshot') {
          this.#parts.transfers()?.offering(message.message.to)
        }
        this.#parts.send(message)
      },
      stepSelf: (message) => {
        this.input({ kind: 'self', message })
      },
      acknowledge: (acknowledgement) => {
        this.#times.durable(this.#executor.durableIndex)
        this.input({ kind: 'durable', acknowledgement })
        this.source.notifyDurable()
      },
      unreachable: (replica) => {
        this.input({ kind: 'unreachable', replica })
      },
      leadingTerm: () => (this.#role === 'leader' && this.#stopError === null ? this.#term : null),
      diskFull: () => {
        this.#refusedTicks = 0
        this.#schedule()
      },
      diskResumed: () => this.#schedule(),
      applied: () => {
        const { appliedIndex, seenIndex } = this.#parts.applier
        this.#times.applied(appliedIndex)
        this.admission.applied()
        this.#core.acknowledgeApplied(seenIndex)
        this.#parts.changed()
        // A turn goes on while the core or the proposals have work. Reads may be waiting for their next round.
        if (!this.#isTurning || this.reads.pendingCount > 0) this.#schedule()
      },
      again: () => {
        setImmediate(() => {
          this.#schedule()
        })
      },
      failed,
      track: (promise) => {
        promise.catch(failed)
      },
    }
  }
}
