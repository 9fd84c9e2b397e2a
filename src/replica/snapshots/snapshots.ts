import { setTimeout as pause } from 'node:timers/promises'

import type { Applier } from '../../apply/applier.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError, isNoSpaceCode } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import { invariant } from '../../base/invariant.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import { countProgress } from '../../snapshot/progress.js'
import type { Progress } from '../../snapshot/progress.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import type { ReplicaDisk } from '../replica-options.js'
import { applierState } from '../replica-start.js'
import type { RestoredSnapshot } from '../replica-start.js'
import type { ReplicaSettings } from '../settings.js'
import { asClustorError } from '../stop-errors.js'
import type { BackupShipper, BackupStatus } from './backup-shipper.js'
import { StateCapture } from './state-capture.js'
import type { CapturePorts } from './state-capture.js'
import { summaryOf, verifySnapshots } from './inspect-snapshots.js'
import type { SnapshotSummary, SnapshotVerdict } from './inspect-snapshots.js'
import { LogShare } from './log-budget.js'
import { LogCutter } from './log-cutter.js'
import type { CutPorts, DiskState } from './log-cutter.js'
import { mebibytes } from './log-retention.js'
import { replaceState } from './replacement-state.js'
import type { ReplacementRequest } from './replacement-state.js'
import { restoreReceived } from './restore-received.js'
import { SnapshotScrub } from './snapshot-scrub.js'
import type { Compaction, SnapshotStatus } from './snapshot-status.js'
import { SnapshotTransfers } from './snapshot-transfers.js'
import type { TransferPorts } from './snapshot-transfers.js'
import { StateCopies } from './state-copies.js'
import type { UploadDeadline } from './upload-deadline.js'

/** What taking and cutting need of the replica. */
export interface SnapshotPorts extends TransferPorts, CutPorts, CapturePorts {
  readonly disk: ReplicaDisk | undefined
  isAppending(): boolean
  /** Whether this replica leads, and streams entries to a member that does not have this one yet. */
  isStreamingBelow(index: number): boolean
  /** A snapshot failed because of the state machine's code. */
  machineFailed?(error: ClustorError): void
}

/** The limits of a log whose disk is short of space. */
interface LowSpaceLimits {
  /** What new segments must leave free. */
  readonly keptFreeBytes: number
  /** A snapshot is due after so much log. */
  readonly logBytesMax: number
}

const lookMs = 200
/** So much later in a silent partition, whose log does not grow. */
const restMs = 10_000
/** After a failure: a disk that is full or rotten is not asked again at once. */
const retryMs = 10_000
/** Between two cuts without a new snapshot, while something holds the log back or the disk is short. */
const recutMs = 2_000
/** After a copy, so that whoever has asked for it still finds it to be the newest snapshot. */
const copyKeptMs = 5_000
/** With what it keeps before its snapshot, a log may take so many times `LowSpaceLimits.logBytesMax`. */
const lowSpaceExcess = 1.5
/** Such a log waits up to a second for its followers before it is cut. */
const followerWaitMs = 20
const followerWaitCountMax = 50

/** Takes snapshots of one replica when it is time, and cuts its log behind them. */
export class Snapshots {
  /** To this replica, and from it to others. */
  readonly transfers: SnapshotTransfers
  /** @internal */
  readonly copies: StateCopies
  /** @internal Why the disk budget has lately refused a write that this replica had no room for. */
  shortage: ClustorError | null = null
  readonly #shipper: BackupShipper | null
  readonly #store: SnapshotStore
  readonly #machine: StateMachine
  readonly #applier: Applier
  readonly #log: ReplicaLog
  readonly #settings: ReplicaSettings
  readonly #ports: SnapshotPorts
  readonly #share: LogShare
  readonly #cutter: LogCutter
  readonly #scrub: SnapshotScrub
  readonly #capture: StateCapture
  #pausedFor: string | null = null
  #lowSpaceLimits: LowSpaceLimits | null = null
  #reclaimCount = 0
  #abort = new AbortController()
  readonly #startMs: number
  #taking: Promise<void> | null = null
  /** While something else streams the machine's state. */
  #reading: Promise<unknown> | null = null
  #replacementCount = 0
  #recutting: Promise<void> | null = null
  #copying: Promise<StoredSnapshot> | null = null
  #isCopyWanted = false
  #nextLookMs = 0
  #nextTakeMs = 0
  #nextCutMs = 0
  #progress: Progress | null = null
  #lastError: ClustorError | null = null

  constructor(
    parts: {
      readonly store: SnapshotStore
      readonly machine: StateMachine
      readonly applier: Applier
      readonly log: ReplicaLog
      readonly settings: ReplicaSettings
      /** Null: there is no backup. */
      readonly shipper: BackupShipper | null
      /** See ReplicaOptions. */
      readonly createdMs?: number | undefined
    },
    ports: SnapshotPorts,
  ) {
    this.#store = parts.store
    this.#machine = parts.machine
    this.#applier = parts.applier
    this.#log = parts.log
    this.#settings = parts.settings
    this.#ports = ports
    this.#startMs = Math.min(parts.createdMs ?? Infinity, parts.store.nowMs())
    this.#shipper = parts.shipper
    this.copies = new StateCopies(parts.store, {
      stream: (ended) =>
        this.exclusively((signal) => this.#capture.stream(AbortSignal.any([signal, ended]))),
      store: () => this.copy(),
      renew: () => this.create(),
    })
    this.transfers = new SnapshotTransfers(parts.store, parts.settings, ports, this.copies)
    const diskState = (): DiskState => this.#diskState
    const share = (this.#share = new LogShare(ports.disk?.logBudget))
    this.#cutter = new LogCutter({ ...parts, transfers: this.transfers, diskState, share }, ports)
    this.#scrub = new SnapshotScrub(parts.store)
    this.#capture = new StateCapture(
      {
        ...parts,
        isCopyWanted: () => this.#isCopyWanted,
        progressOf: (step) => this.#count(step, null),
      },
      ports,
    )
  }

  /** Looks several times a second whether it is time for a snapshot. */
  tick(nowMs: number, { isResting }: { readonly isResting: boolean }): void {
    this.copies.tick(nowMs)
    this.transfers.tick(nowMs)
    this.#shipper?.tick(nowMs)
    this.#scrub.tick(nowMs)
    if (nowMs < this.#nextLookMs + (isResting ? restMs : 0)) return
    this.#nextLookMs = nowMs + lookMs
    if (this.#applier.appliedIndex > this.#cutter.measuredIndex) this.#cutter.measure()
    this.#share.update(this.#cutter.logBytes, nowMs)
    this.#lookAfterDisk(nowMs)
    if (this.#taking !== null || nowMs < this.#nextTakeMs || !this.#isDue()) return
    // Whoever looks at the status hears of the failure; the next attempt may succeed.
    this.create().catch(() => {
      this.#nextTakeMs = this.#nextLookMs + retryMs
    })
  }

  /** Takes none by itself, so that the disk is free for other things, until it is told to go on: the log grows meanwhile. One that a
   *  person asks for is taken.
   *  @param why null: go on. */
  pause(why: string | null): void {
    this.#pausedFor = why
    this.#nextTakeMs = 0
    this.#nextLookMs = 0
  }

  /** Takes a snapshot now and cuts the log; joins one that is being taken.
   *  @throws ERR_SNAPSHOT_UNSUPPORTED; ERR_SNAPSHOT_UNAVAILABLE when nothing is applied yet; ERR_DISK_FULL and its kin. */
  async create(): Promise<SnapshotStatus> {
    this.#taking ??= this.#takeAndCut().finally(() => {
      this.#taking = null
      this.#progress = null
      this.#ports.changed()
    })
    await this.#taking
    return this.status()
  }

  /** @internal The newest snapshot, which is taken now unless it holds the machine's state. @throws as `create`. */
  copy(): Promise<StoredSnapshot> {
    return (this.#copying ??= this.#copy().finally(() => {
      this.#copying = null
      this.#isCopyWanted = false
    }))
  }

  /** @internal Runs work that reads the machine's state while no snapshot is taken: a machine may support only one stream at a time.
   *  Its signal aborts when the state is replaced or the replica closes. */
  async exclusively<Value>(work: (signal: AbortSignal) => Promise<Value>): Promise<Value> {
    while (this.#reading ?? this.#taking) await (this.#reading ?? this.#taking)?.catch(() => null)
    const done = work(this.#abort.signal).finally(() => (this.#reading = null))
    this.#reading = done.catch(() => null)
    return done
  }

  /** @internal See `replaceState`. */
  replaceState(request: ReplacementRequest): Promise<void> {
    const isInstalling = (): boolean => this.transfers.incoming !== null
    const ports = { ...this.#ports, store: this.#store, isInstalling }
    this.#replacementCount += 1
    return this.exclusively((signal) => replaceState({ ...ports, signal }, request)).finally(() => {
      this.#replacementCount -= 1
    })
  }

  /** @internal Whether `replaceState` is running or waiting for its turn. */
  get isReplacingState(): boolean {
    return this.#replacementCount > 0
  }

  /** Deletes the log entries that the newest snapshot covers and that are no longer needed. */
  async compact(): Promise<Compaction> {
    const before = this.#log.status()
    await this.#free()
    const { firstIndex, diskBytes } = this.#log.status()
    return {
      firstIndex,
      freedBytes: Math.max(0, before.diskBytes - diskBytes),
      keepsLog: this.#whatKeepsLog(),
    }
  }

  /** @internal Whether a snapshot or a copy of the state is being made, read or received. */
  get isWorking(): boolean {
    const work = this.#taking ?? this.#reading ?? this.#copying ?? this.#recutting ?? this.#progress
    return (work ?? this.transfers.incoming ?? this.copies.streamed) !== null
  }

  /** @internal Whether this replica has nothing to upload. */
  get isBackedUp(): boolean {
    return this.#shipper?.isCaughtUp ?? true
  }

  /** @internal Whether the log waits for space. */
  get isLogFull(): boolean {
    return this.#ports.isLogFull()
  }

  /** @internal Whether the leader has appended only a part of a write, which it gives up if the log stays full. */
  get isAppending(): boolean {
    return this.#ports.isAppending()
  }

  /** @internal See ReplicaLog. */
  get tailFreeBytes(): number {
    return this.#log.tailFreeBytes?.() ?? 0
  }

  /** @internal Of the log's segments and its ledger. */
  get logDiskBytes(): number {
    return this.#log.status().diskBytes
  }

  /** @internal Keeps the log as small as possible, until it is called with null. */
  economize(limits: LowSpaceLimits | null): void {
    this.#lowSpaceLimits = limits
    this.#log.economize?.(limits?.keptFreeBytes ?? null)
  }

  /** @internal See ReplicaLog. */
  endSegment(): void {
    this.#log.endSegment?.()
  }

  /** @internal See ReplicaLog. */
  async releaseUnused(keptBytes: number): Promise<void> {
    await this.#log.releaseUnused?.(keptBytes)
  }

  /** @internal Frees the log that has been applied. The status reports a failure. */
  async reclaim(): Promise<void> {
    await this.#taking?.catch(() => undefined)
    const isBehind = this.#applier.appliedIndex > (this.#store.newest?.index ?? 0)
    this.#reclaimCount += 1
    await (isBehind && this.#pausedFor === null ? this.create() : this.#free()).catch(() => null)
    this.#reclaimCount -= 1
  }

  /** @internal Frees a part of the node's reserve, for a machine that lacks the space to make its state durable. */
  spendReserve(): void {
    this.#ports.disk?.spendReserve?.().catch(() => undefined)
  }

  /** Brings the backup up to now; the leader does it by itself, too.
   *  @throws ERR_INVALID_ARGUMENT without `backupTo`, or on a replica that does not lead; what the archive says. */
  async backUp(): Promise<BackupStatus> {
    if (this.#shipper !== null) return await this.#shipper.ship()
    throw new ClustorError(
      'ERR_INVALID_ARGUMENT',
      'no backup is configured on this node: set backupTo',
    )
  }

  /** @internal As `backUp`, without waiting for a snapshot. */
  async backUpLog(): Promise<void> {
    await this.#shipper?.shipLog()
  }

  /** @internal On a leader, uploads the log now, and again when the replica closes. */
  async drainBackup(deadline: UploadDeadline): Promise<void> {
    await this.#shipper?.drain(deadline)
  }

  /** Summarizes the snapshots on disk, newest first, omitting those with an invalid manifest. */
  async list(): Promise<readonly SnapshotSummary[]> {
    const found = await this.#store.list()
    return found.map(summaryOf)
  }

  /** Reads every snapshot in full, newest first, and reports any damage in its verdict. */
  async verify(): Promise<readonly SnapshotVerdict[]> {
    const total = (await this.list()).reduce((sum, { bytes }) => sum + bytes, 0)
    const verdicts = await verifySnapshots(this.#store, this.#count('verifying snapshots', total))
    this.#progress = null
    return verdicts
  }

  /** Reports the newest snapshot, any work in progress, and the state of the backup. */
  status(): SnapshotStatus {
    const { newest } = this.#store
    const takenMs = newest?.takenMs ?? null
    const index = newest?.index ?? asIndex(0)
    return {
      index,
      takenMs,
      ageMs: takenMs === null ? null : Math.max(0, this.#store.nowMs() - takenMs),
      bytes: newest?.bytes ?? 0,
      isDue: this.#isDue(),
      taking: this.#taking !== null,
      progress: this.#progress,
      logBytes: this.#cutter.logBytes,
      lastError: this.#lastError?.message ?? null,
      pausedFor: this.#pausedFor,
      keepsLog: this.#whatKeepsLog(),
      incoming: this.transfers.incoming,
      backup: this.#shipper?.status() ?? null,
    }
  }

  /** The log begins behind a snapshot that was received: the state machine takes it. Between two batches.
   *  @throws as `restoreMachine`. */
  async install(): Promise<RestoredSnapshot> {
    // One that is being taken is of no use any more, and would read a state that is being replaced.
    this.#abort.abort(new ClustorError('ERR_ABORTED', 'a newer snapshot was installed'))
    await this.#capture.capturing?.catch(() => undefined)
    await this.#reading
    await this.#taking?.catch(() => undefined)
    this.#abort = new AbortController()
    const { newest } = this.#store
    invariant(newest !== null, 'P6')
    this.#cutter.restart(newest.index)
    // Another one may come while the machine reads this one.
    const release = this.#store.pin(newest)
    try {
      const restored = await restoreReceived(this.#machine, newest, {
        store: this.#store,
        signal: this.#abort.signal,
      })
      this.#applier.restart(applierState(restored))
      return restored
    } finally {
      release()
    }
  }

  /** Ends what is under way; resolves when nothing writes any more. */
  async close(): Promise<void> {
    this.transfers.close()
    this.#abort.abort(new ClustorError('ERR_CLOSED', 'the partition was closed'))
    await Promise.all([
      this.#taking?.catch(() => undefined),
      this.#reading,
      this.#recutting,
      this.#shipper?.close(),
    ])
  }

  async #copy(): Promise<StoredSnapshot> {
    this.#isCopyWanted = true
    for (;;) {
      const { newest } = this.#store
      if (newest?.hasMachineState === true) return newest
      // The first round may join a snapshot that has begun without a copy.
      await this.create()
      this.#nextTakeMs = this.#nextLookMs + copyKeptMs
    }
  }

  #isDue(): boolean {
    const { newest } = this.#store
    const index = newest?.index ?? 0
    if (this.#machine.snapshot === undefined || this.#pausedFor !== null) return false
    if (this.#store.isDamaged) return true
    if (this.#applier.appliedIndex <= index) return false
    if (this.#cutter.logBytes >= this.#logBytesMax) return true
    const ageMs = this.#store.nowMs() - (newest?.takenMs ?? this.#startMs)
    return ageMs >= this.#settings.snapshotIntervalMs
  }

  /** The less room there is, the sooner a snapshot is worth taking, as long as it frees more than it takes. */
  get #logBytesMax(): number {
    const { snapshotLogBytes } = this.#settings
    const share = { ample: 1, short: 1 / 8, full: 1 / 512 }[this.#diskState]
    const wantedBytes = Math.min(
      share * snapshotLogBytes,
      this.#lowSpaceLimits?.logBytesMax ?? Infinity,
    )
    const worth = Math.max(wantedBytes, this.#store.newest?.bytes ?? 0)
    const stateBytes = Math.max(this.#machine.stateBytes ?? 0, this.#store.newest?.bytes ?? 0)
    return Math.min(this.#share.dueBytes(snapshotLogBytes, stateBytes), worth)
  }

  get #diskState(): DiskState {
    const wasRefused = isNoSpaceCode(this.#lastError?.code) || this.transfers.lacksSpace
    if (wasRefused || this.shortage !== null || this.#ports.isLogFull()) return 'full'
    return this.#exceedsLowSpaceLimits || this.#ports.disk?.isShort === true ? 'short' : 'ample'
  }

  /** Until then, the log keeps what lagging members and the backup need. */
  get #exceedsLowSpaceLimits(): boolean {
    if (this.#lowSpaceLimits === null) return false
    const usedBytes = this.#log.status().diskBytes - this.tailFreeBytes
    return this.#reclaimCount > 0 || usedBytes > lowSpaceExcess * this.#lowSpaceLimits.logBytesMax
  }

  #lookAfterDisk(nowMs: number): void {
    const state = this.#diskState
    const canSnapshot = this.#machine.snapshot !== undefined
    if (state !== 'full' && canSnapshot) this.#ports.disk?.reserveFor(this.#cutter.logBytes)
    const mayFree = state !== 'ample' || this.#cutter.isHeldBack
    if (!mayFree || nowMs < this.#nextCutMs || this.#recutting !== null) return
    this.#nextCutMs = nowMs + recutMs
    const ended = (): void => {
      this.#recutting = null
    }
    // A log that cannot be cut tells why by itself.
    this.#recutting = this.#free().then(ended, ended)
  }

  /** Frees what can be freed without another snapshot. */
  async #free(): Promise<void> {
    if (this.#diskState === 'full') this.copies.unpin()
    // A snapshot that is about to be taken frees more with that space than the log would gain from it.
    const isComing = this.#taking !== null || (this.#lastError === null && this.#isDue())
    if (this.#diskState === 'full' && !isComing) await this.#store.removeOlder()
    await this.#cut()
  }

  /** A log in low-space mode keeps nothing for lagging members, whose disks may have no room for a copy either. */
  async #cut(): Promise<void> {
    const index = this.#store.newest?.index ?? 0
    for (let count = 0; count < followerWaitCountMax; count++) {
      if (this.#lowSpaceLimits === null || !this.#ports.isStreamingBelow(index)) break
      await pause(followerWaitMs)
    }
    await this.#cutter.cut()
  }

  #count(step: string, total: number | null): (bytes: number) => void {
    return countProgress({ step, unit: 'bytes', total }, (progress) => {
      this.#progress = progress
    })
  }

  async #takeAndCut(): Promise<void> {
    try {
      await this.#take()
      await this.#cut()
      this.#ports.disk?.noteCompacted()
      this.#lastError = null
    } catch (error) {
      const failure = asClustorError(withDiskCode(error))
      // One that was asked for too early, or gave way to an installed one, is no trouble of the partition.
      const isHarmless = ['ERR_ABORTED', 'ERR_SNAPSHOT_UNAVAILABLE'].includes(failure.code)
      const isNews = failure.message !== this.#lastError?.message
      if (isNews && this.#isMachineFailure(failure)) this.#ports.machineFailed?.(failure)
      this.#lastError = isHarmless ? null : failure
      throw failure
    }
  }

  /** The disk reports its own failures, and a machine may have no `snapshot` on purpose. */
  #isMachineFailure({ code }: ClustorError): boolean {
    if (code === 'ERR_SNAPSHOT_UNSUPPORTED') return this.#machine.snapshot !== undefined
    return code === 'ERR_INVALID_RETURN_VALUE' || code === 'ERR_INTERNAL'
  }

  async #take(): Promise<void> {
    const { signal } = this.#abort
    if (this.#reading !== null) await this.#reading
    signal.throwIfAborted()
    await this.#capture.take(signal)
  }

  #whatKeepsLog(): string {
    const { newest } = this.#store
    if (this.#machine.snapshot === undefined) {
      return 'the state machine has no method snapshot: the whole log stays'
    }
    if (this.#pausedFor !== null) return `snapshots are paused: ${this.#pausedFor}`
    if (this.#lastError !== null) return `no snapshot could be taken: ${this.#lastError.message}`
    if (newest === null) {
      return `there is no snapshot yet; the first comes after ${mebibytes(this.#logBytesMax)} of log`
    }
    return `entries after the snapshot of ${newest.index}, and ${this.#cutter.toString()}`
  }
}
