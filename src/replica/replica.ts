import { Applier } from '../apply/applier.js'
import type { SessionOwner } from '../apply/command.js'
import type { Fence, FenceChange } from '../apply/fence.js'
import { durableIndexOf } from '../apply/machine-output.js'
import type { StateMachine } from '../apply/state-machine.js'
import type { ByteRanges } from '../base/byte-ranges.js'
import { ClustorError } from '../base/errors.js'
import type { PartitionHistory } from '../base/history.js'
import type { LogIndex, ReplicaId } from '../base/ids.js'
import { invalidArgument } from '../base/values.js'
import { asIndex } from '../base/ids.js'
import { InvariantError } from '../base/invariant.js'
import type { Payload } from '../base/values.js'
import type { MembershipChange, MembershipConfiguration } from '../raft/membership.js'
import { warnUnknown } from '../options/check.js'
import { callKeys } from '../transport/wire/call-options.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import type { KeyRing } from '../wal/key-ring.js'
import { ReplicaLoop } from './loop/loop.js'
import { MembershipChanges } from './proposals/membership-changes.js'
import { noObserver } from './proposals/proposal-times.js'
import type { ProposalWaiter, ProposeResult } from './proposals/proposals.js'
import type { ProposalSpace } from './proposals/disk-admission.js'
import { Proposer } from './proposals/proposer.js'
import type { LocalRead, ReadOptions } from './reads/read-gate.js'
import { fallback, Reader } from './reads/reader.js'
import type { ReadBatch } from './reads/reader.js'
import { statusOf } from './status/replica-status.js'
import type { PartitionStatus } from './status/partition-status.js'
import { Session } from './sessions/session.js'
import type { SessionAccess } from './sessions/session-access.js'
import { SessionCommands } from './sessions/session-commands.js'
import { asClustorError, asError, asStopError } from './stop-errors.js'
import { notLeader } from './not-leader.js'
import type {
  ForwardedResult,
  ForwardOptions,
  HistoryOptions,
  PartitionMember,
  ProposeOptions,
  SessionOptions,
  SubscribeOptions,
} from './replica-api.js'
import { optionKeys } from './replica-api.js'
import type { ReplicaLink, ReplicaOptions } from './replica-options.js'
import { applierState } from './replica-start.js'
import { graceMsDefault } from './settings.js'
import { createSnapshots } from './snapshots/create-snapshots.js'
import type { Compaction, SnapshotStatus } from './snapshots/snapshot-status.js'
import type { Snapshots } from './snapshots/snapshots.js'
import type { UploadDeadline } from './snapshots/upload-deadline.js'
import { StateDigests } from './state-digests.js'
import { changes } from './subscriptions/subscription.js'
import type { Change } from './subscriptions/subscription.js'
import { Subscriptions } from './subscriptions/subscriptions.js'
import type { QueueWaits } from './proposals/queue-waits.js'
import { retune } from './tuning.js'
import type { Tuning } from './tuning.js'

export type { ProposeOptions, SessionOptions, SubscribeOptions }

/** This node's part in one partition, as programs see it; the node ends it. */
export type Partition<Machine extends StateMachine = StateMachine> = Pick<
  Replica<Machine>,
  PartitionMember
>

/** One replica of one partition: log, core, network and state machine, running. */
export class Replica<Machine extends StateMachine = StateMachine> {
  /** The partition's name, which is the same on every node. */
  readonly name: string
  readonly subscriptions: Subscriptions
  readonly digests: StateDigests
  readonly #proposer: Proposer
  readonly #sessions: SessionCommands<Machine>
  readonly #membership: MembershipChanges<Machine>
  readonly #reader: Reader<Machine>
  readonly #options: ReplicaOptions<Machine>
  readonly #applier: Applier
  readonly #loop: ReplicaLoop
  readonly #link: ReplicaLink
  readonly #snapshots: Snapshots | null
  /** Those that wait for something to change. */
  #waiters: (() => void)[] = []
  #closing: Promise<void> | null = null
  #installCount = 0

  /** @throws ERR_INDEX_COMPACTED when entries are missing before the log, or between the snapshot and the log. */
  constructor(options: ReplicaOptions<Machine>) {
    this.name = options.name
    this.#options = options
    const { machine, ticks, restored = null } = options
    this.#applier = new Applier(machine, {
      ...(restored === null ? { appliedIndex: asIndex(0) } : applierState(restored)),
      durableIndex: durableIndexOf(machine),
      applyMembership: (payload, index) => this.#membership.apply(payload, index),
    })
    this.#loop = new ReplicaLoop({
      observer: noObserver,
      ...options,
      restored,
      applier: this.#applier,
      send: (message) => this.#link.send(message),
      pulse: () => this.#link.pulse,
      changed: () => this.wake(),
      stopped: (error) => this.#onStopped(error),
      transfers: () => this.#snapshots?.transfers,
      install: () => this.#install(),
      notLeader: (leader, term) => notLeader(options.addressOf(leader), term),
    })
    this.#proposer = new Proposer(options, this.#loop, this.#applier)
    this.#sessions = new SessionCommands({
      options,
      loop: this.#loop,
      applier: this.#applier,
      proposer: this.#proposer,
    })
    this.#membership = new MembershipChanges({
      options,
      loop: this.#loop,
      proposer: this.#proposer,
    })
    this.#reader = new Reader(options, this.#loop)
    const snapshots = (): Snapshots => this.snapshots
    this.digests = new StateDigests({
      term: () => this.status().term,
      machine,
      loop: this.#loop,
      proposer: this.#proposer,
      snapshots,
    })
    const waiting = { nextChange: () => this.nextChange(), wake: () => this.wake() }
    this.subscriptions = new Subscriptions({
      options,
      loop: this.#loop,
      applier: this.#applier,
      ...waiting,
    })
    this.#link = options.connect(
      (incoming) => {
        this.subscriptions.contact.received(incoming.message)
        this.#loop.input({ kind: 'message', incoming })
      },
      (replica) => this.#loop.input({ kind: 'unreachable', replica }),
    )
    this.#snapshots = createSnapshots(
      options,
      { applier: this.#applier, loop: this.#loop },
      { betweenBatches: (take) => this.betweenBatches(take), changed: () => this.wake() },
    )
    this.#loop.clock.start(() => {
      this.#loop.tick()
      this.subscriptions.tick(ticks.nowMs())
      this.#snapshots?.tick(ticks.nowMs(), this.#loop.clock)
    })
  }

  /** Proposes on any node: waits for a leader, forwards, and retries until the deadline. Applied exactly once, in the order of this
   *  node's forwarded calls. @throws as `Client.propose`. */
  propose(payload: Payload, options: ForwardOptions): Promise<ForwardedResult>
  /** Replicates a payload and applies it; resolves when it is durable on a quorum and applied here. Bytes are copied
   *  before the call returns. Calls get their place in the log in call order. Leader only.
   *  @param payload at most proposalBytesMax bytes.
   *  @throws with `outcome` 'not-applied': ERR_NOT_LEADER (fields leader, leaderHint), ERR_BUSY, ERR_DISK_FULL, ERR_TOO_LARGE,
   *  ERR_INVALID_ARGUMENT, ERR_HISTORY_CHANGED, ERR_SESSION_GAP, ERR_SESSION_EXPIRED; with either outcome: ERR_PROPOSAL_LOST, ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED,
   *  ERR_APPLY_FAULT, ERR_LOG_POISONED. */
  propose(payload: Payload, options?: ProposeOptions): Promise<ProposeResult>
  propose(
    payload: Payload,
    options: ProposeOptions | ForwardOptions = {},
  ): Promise<ProposeResult | ForwardedResult> {
    if (options.forward === true) return this.#proposer.forward(payload, options)
    return this.#proposer.propose(payload, options)
  }

  /** `propose` for each payload, without promises. `options.session` stamps the first; each later one takes the next sequence number.
   *  The waiter may be called before this returns, and from within the replica's loop.
   *  @throws ERR_INVALID_ARGUMENT or ERR_HISTORY_CHANGED for the options; nothing is proposed then. */
  proposeBatch(payloads: ByteRanges, options: ProposeOptions, waiter: ProposalWaiter): void {
    this.#proposer.proposeBatch(payloads, options, waiter)
  }

  /** Opens an exactly-once session in the replicated state; it survives leader changes and restarts.
   *  @throws as `propose`. */
  async openSession(options: SessionOptions = {}): Promise<Session> {
    warnUnknown('openSession', options, optionKeys.openSession)
    return new Session(await this.#sessions.open(options), this.history())
  }

  /** Whether somebody may propose in a session. This process itself may in all. */
  sessionAccess(session: LogIndex, owner: SessionOwner): SessionAccess {
    return this.#sessions.access(session, owner)
  }

  /** Forgets a session and its answers. @throws as `propose`. */
  async closeSession(session: LogIndex, options: CallOptions = {}): Promise<void> {
    warnUnknown('closeSession', options, callKeys)
    await this.#sessions.close(session, options)
  }

  /** Lets the partition refuse all writes with ERR_FROZEN, or take them again. @throws ERR_FENCE_EPOCH; as `propose`. */
  async changeFence(change: FenceChange, options: CallOptions = {}): Promise<Fence> {
    warnUnknown('changeFence', options, callKeys)
    return this.#sessions.changeFence(change, options)
  }

  /** Changes which of the cluster's members belong to this partition, and as what, as one entry of the log (docs/explanation/membership.md).
   *  Resolves with the configuration that is in force once the change is applied here. One at a time, leader only.
   *  @param change with the numeric ids of members (`status().configuration`); an empty one leaves a joint configuration.
   *  @throws ERR_MEMBERSHIP_REFUSED when the configuration does not admit it; ERR_MEMBERSHIP_BUSY while another is under way, or
   *  a removed member has not caught up as a learner; ERR_INVALID_ARGUMENT for what is no change; and as `propose`. */
  async changeMembership(
    change: MembershipChange,
    options: CallOptions = {},
  ): Promise<MembershipConfiguration> {
    warnUnknown('changeMembership', options, callKeys)
    return this.#membership.change(change, options)
  }

  /** Hands leadership to another voter (Raft dissertation §3.10), for example before this node is stopped, and resolves when
   *  that one is known to lead. Meanwhile nothing is proposed here; after an election timeout without success this leader goes on.
   *  @param options the open transactions of a database first get `graceMs` to finish: by default 2.5 s, or half of `timeoutMs` if that is less.
   *  @throws ERR_NOT_LEADER with fields leader and leaderHint; ERR_TRANSFER_REFUSED with field reason, `not-voter` or
   *  `leads-already`; ERR_TRANSFER_TOO_SOON with field remainingMs, in the first 750 ms of a leadership; ERR_TRANSFER_FAILED when
   *  this replica leads on or a third one leads; ERR_TIMEOUT, outcome unknown, when no leader is known at the deadline;
   *  the reason for which the replica stopped. */
  transferLeadership(
    to: ReplicaId,
    options: Pick<CallOptions, 'timeoutMs'> & { readonly graceMs?: number | undefined } = {},
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const { stopError } = this.#loop
      if (stopError !== null) reject(stopError)
      else {
        const deadlineMs = this.#deadline(options)
        const timeoutMs = deadlineMs - this.#options.ticks.nowMs()
        const { graceMs = Math.min(graceMsDefault, timeoutMs / 2) } = options
        if (!Number.isFinite(graceMs) || (options.graceMs ?? 0) < 0)
          throw invalidArgument('graceMs', graceMs, 'a number of milliseconds, from 0')
        this.#loop.input({
          kind: 'transfer',
          request: { to, deadlineMs, graceMs, resolve, reject },
        })
      }
    })
  }

  /** Takes the leader for lost, for example because its process has ended: this replica may vote for another one at once. */
  forgetLeader(): void {
    this.#loop.input({ kind: 'forget-leader' })
  }

  /** Reads linearizably: sees every write that was answered before the call. ReadIndex, no log entry. The leader reads, or
   *  with `anywhere` a follower or learner too: it asks its leader how far it must have applied, and waits for that.
   *  With `forward` it also waits for a leader, so that the same call works on every node at any time.
   *  `query` runs between two batches of the state machine and may return a promise if the machine's data allow it.
   *  @throws ERR_NOT_LEADER with fields leader and leaderHint, with `anywhere` only when no leader is known or it has just lost
   *  its leadership; ERR_TIMEOUT, ERR_ABORTED, ERR_BUSY, and the reason for which the replica stopped. */
  read<Value>(
    query: (machine: Machine, appliedIndex: LogIndex) => Value,
    options: ReadOptions = {},
  ): Promise<Awaited<Value>> {
    warnUnknown('read', options, optionKeys.read)
    return this.#reader.read(query, options)
  }

  /** @internal `read` with `forward`, for a caller that can ask the leader instead. @throws as `read`, and `stalledRead`. */
  readUnlessStalled<Value>(
    query: (machine: Machine) => Value,
    options: ReadOptions = {},
  ): Promise<Awaited<Value>> {
    return this.#reader.read(query, { ...options, forward: true, [fallback]: true })
  }

  /** `read` on the leader for each query of a batch, without promises. */
  readBatch<Value>(batch: ReadBatch<Machine, Value>): void {
    this.#reader.readBatch(batch)
  }

  /** Reads here, on a leader, follower or learner, as soon as the entry at `index` is applied. With the index that a proposal was
   *  answered with, the read shows that write; with the applied index of an earlier read, it shows nothing older than that one.
   *  It may be older than what others have seen, and contacts no other replica.
   *  @throws ERR_TIMEOUT when the entry is not applied here in time, also when there is none; ERR_ABORTED, ERR_BUSY, and the
   *  reason for which the replica stopped. */
  readAt<Value>(
    index: LogIndex,
    query: (machine: Machine, appliedIndex: LogIndex) => Value,
    options: HistoryOptions = {},
  ): Promise<Awaited<Value>> {
    warnUnknown('readAt', options, optionKeys.readAt)
    return this.#reader.readAt(index, query, options)
  }

  /** Reads what is applied here, at once and possibly stale. During an asynchronous apply the machine may be between
   *  two states. */
  readLocal<Value>(query: (machine: Machine) => Value): LocalRead<Value> {
    return { value: query(this.#options.machine), appliedIndex: this.#applier.appliedIndex }
  }

  /** Runs `take` while the state machine stands still between two batches, and holds the next batch back until its promise
   *  has settled: how a snapshot gets the state at one index. Reads that wait are served before.
   *  @throws what `take` throws, and the reason for which the replica stopped. */
  betweenBatches<Value>(
    take: (machine: Machine, appliedIndex: LogIndex) => Value,
  ): Promise<Awaited<Value>> {
    return new Promise((resolve, reject) => {
      const { stopError } = this.#loop
      if (stopError !== null) {
        reject(stopError)
        return
      }
      const run = async (appliedIndex: LogIndex): Promise<void> => {
        try {
          resolve(await take(this.#options.machine, appliedIndex))
        } catch (error) {
          reject(asError(error))
        }
      }
      this.#loop.pause({ run, reject })
    })
  }

  /** Takes a snapshot of this replica's state now and cuts its log behind it; joins one that is being taken. Snapshots are taken
   *  without this, too (options snapshotLogBytes, snapshotIntervalMs).
   *  @throws ERR_SNAPSHOT_UNSUPPORTED when the state machine has no method `snapshot`; ERR_SNAPSHOT_UNAVAILABLE before anything is
   *  applied; ERR_DISK_FULL and its kin; the reason for which the replica stopped. */
  async snapshot(): Promise<SnapshotStatus> {
    return this.snapshots.create()
  }

  /** Deletes the entries of this replica's log that its newest snapshot covers and that are no longer needed. @throws as `snapshots`. */
  async compact(): Promise<Compaction> {
    return this.snapshots.compact()
  }

  /** @internal See `Snapshots.drainBackup`. */
  async drainBackup(deadline: UploadDeadline): Promise<void> {
    await this.#snapshots?.drainBackup(deadline)
  }

  /** What is known of the snapshots of this replica, and what takes them.
   *  @throws ERR_SNAPSHOT_UNSUPPORTED when no place for them was given; the reason for which the replica stopped. */
  get snapshots(): Snapshots {
    const { stopError } = this.#loop
    if (stopError !== null) throw stopError
    if (this.#snapshots !== null) return this.#snapshots
    throw new ClustorError('ERR_SNAPSHOT_UNSUPPORTED', 'this replica has no place for snapshots')
  }

  /** The applied proposals from an index on (default: the first one of the log), then those to come. @throws as `changes`. */
  subscribe(options: SubscribeOptions = {}): AsyncGenerator<Change, void, undefined> {
    warnUnknown('subscribe', options, optionKeys.subscribe)
    return changes(this.subscriptions.local(options))
  }

  /** The same in pages, none empty. */
  subscribePages(
    options: SubscribeOptions,
    pace?: () => Promise<void>,
  ): AsyncGenerator<readonly Change[], void, undefined> {
    return this.subscriptions.local(options, pace)
  }

  /** Null where there is only ever one. */
  history(): PartitionHistory | null {
    return this.#options.history?.() ?? null
  }

  /** What those ask who look at thousands of replicas: a status costs a hundred times as much. */
  get activity(): { readonly leads: boolean; readonly rests: boolean } {
    return { leads: this.#loop.role === 'leader', rests: this.#loop.clock.isResting }
  }

  /** @internal See `LeaderReplacement.hasYielded`. */
  get hasYielded(): boolean {
    return this.#loop.replacement.hasYielded
  }

  /** @internal Calls back whenever `activity.rests` becomes false. */
  onRestEnd(listener: () => void): void {
    this.#loop.clock.onRestEnd(listener)
  }

  /** How often a change of the members was applied or installed: cheaper to ask than a status. */
  get membershipChangeCount(): number {
    return this.#membership.appliedCount + this.#installCount
  }

  /** The term in which this replica leads; 0 if it does not. */
  get leadingTerm(): number {
    return this.#loop.role === 'leader' && !this.isStopped ? this.#loop.term : 0
  }

  get term(): number {
    return this.#loop.term
  }

  /** From now on, a proposal that the voters have no room for is refused before it enters the log. */
  admitBy(space: ProposalSpace): void {
    this.#loop.admitBy(space)
  }

  get segmentBytes(): number {
    return this.#options.settings.segmentBytes
  }

  /** Null unless the partition is a database. */
  get queueWaits(): QueueWaits | null {
    return this.#loop.queueWaits
  }

  /** Whether a proposal waits behind the oldest one. */
  get hasProposalBehindHead(): boolean {
    return this.#loop.proposals.hasCallBehindNext
  }

  /** The refusal of a call that only the leader serves. It names the leader, so that the caller can go there. */
  notLeader(): ClustorError {
    const { leader, term } = this.#loop.coreStatus()
    return notLeader(this.#options.addressOf(leader), term)
  }

  get isStopped(): boolean {
    return this.#loop.stopError !== null
  }

  /** After `close`: resolves when the state machine is no longer in use. */
  get idle(): Promise<void> {
    return this.#loop.idle
  }

  /** Reports the current state of this replica, without contacting other nodes. */
  status(): PartitionStatus {
    return statusOf({
      options: this.#options,
      loop: this.#loop,
      applier: this.#applier,
      snapshots: this.#snapshots,
    })
  }

  /** See FrameSource.digest. */
  digestOf(index: LogIndex): Promise<string | null> {
    return this.#loop.source.digest(index)
  }

  /** New segments of the log take the active epochs of these keys. */
  rotateKeys(ring: KeyRing): Promise<void> {
    return this.#options.log.rotateKeys(ring)
  }

  /** Takes a snapshot. While this replica leads, one that starts empty gets that state instead of replaying the log. */
  async offerOnlySnapshot(): Promise<void> {
    this.#loop.compactBefore((await this.snapshot()).index)
    this.snapshots.copies.unpin()
  }

  /** The same for the newest snapshot, if there is one. Replicas that only lag still get entries. */
  fillEmptyReplicasFromSnapshot(): void {
    if ((this.status().snapshots?.index ?? 0) > 0) this.#loop.compactBefore(2 as LogIndex)
  }

  /** Why the log or the machine takes nothing; null while both do. */
  get diskError(): ClustorError | null {
    return this.#loop.diskError
  }

  /** Why the state machine waits with committed entries; null while it does not. */
  get applyError(): ClustorError | null {
    return this.#loop.applyError
  }

  /** For the next minute, waits twice this long for a silent leader. */
  expectStall(durationMs: number): void {
    this.#loop.input({ kind: 'expect-stall', durationMs })
  }

  /** See ReplicaLoop.isTransferring. */
  get isTransferring(): boolean {
    return this.#loop.isTransferring
  }

  /** See TransferGrace.addReader. */
  addReader(): () => void {
    return this.#loop.grace.addReader()
  }

  /** See ReplicaLoop.excuseStall. */
  excuseStall(): void {
    this.#loop.excuseStall()
  }

  /** See ReplicaLoop.announceCommit. */
  announceCommit(): void {
    this.#loop.announceCommit()
  }

  /** Stops the replica if the error is a violated invariant, which code outside its loop has met. */
  stopIfInvariant(error: unknown): void {
    if (error instanceof InvariantError) this.#loop.stop(asClustorError(error))
  }

  /** Stops the replica for a failure of its machine's files outside `apply`, such as a failed sync in the background. The error
   *  of a system call becomes ERR_IO. Nothing happens if the replica has stopped already. */
  fail(error: unknown): void {
    this.#loop.stop(asStopError(error))
  }

  /** For this long, it campaigns only after the other voters have had their chance. */
  deferCampaigns(durationMs: number): void {
    this.#loop.deferCampaigns(durationMs)
  }

  /** Changes run-time settings. */
  retune(from: Tuning, to: Tuning): void {
    retune({ log: this.#options.log, loop: this.#loop, snapshots: this.#snapshots }, from, to)
  }

  /** Campaigns at once instead of waiting for an election timeout. */
  campaign(): void {
    this.#loop.input({ kind: 'campaign' })
  }

  /** Resolves when the applied index, the role or the leader has moved, or the replica stops.
   *  @throws the reason, when it has stopped already. */
  nextChange(): Promise<void> {
    const { stopError } = this.#loop
    if (stopError !== null) return Promise.reject(stopError)
    return new Promise((resolve) => {
      this.#waiters.push(resolve)
    })
  }

  /** Lets everybody who waits for a change look again. */
  wake(): void {
    const waiters = this.#waiters
    if (waiters.length === 0) return
    this.#waiters = []
    for (const wake of waiters) wake()
  }

  /** Ends the replica: what waits fails with ERR_CLOSED, the log is closed. Calling it again waits for the same end. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#loop.stop(new ClustorError('ERR_CLOSED', 'the partition was closed'))
    await this.#snapshots?.close()
    await this.#options.log.close()
  }

  async #install(): Promise<readonly ReplicaId[]> {
    const { description, state } = await this.snapshots.install()
    this.#installCount += 1
    this.#options.membershipRestored?.(description.configuration, description.index)
    return state.former
  }

  #deadline({ timeoutMs }: CallOptions): number {
    return this.#options.ticks.nowMs() + (timeoutMs ?? this.#options.settings.requestTimeoutMs)
  }

  #onStopped(error: ClustorError): void {
    this.#link.detach()
    if (error.code !== 'ERR_CLOSED') this.#options.onStopped?.(error)
  }
}
