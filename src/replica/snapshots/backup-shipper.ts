import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { entryKinds } from '../../raft/entry-range.js'
import { lastIndexOf, planRestore } from '../../snapshot/backup/catalogue.js'
import {
  describeFork,
  earliestFork,
  findContradiction,
  findFork,
} from '../../snapshot/backup/forks.js'
import { describeGap, isBridged, unrecordedGaps } from '../../snapshot/backup/gaps.js'
import type { IndexRange } from '../../snapshot/backup/gaps.js'
import { foreignBackup } from '../../snapshot/backup/partition-backup.js'
import type { Fork, LineListing } from '../../snapshot/backup/partition-backup.js'
import { UploadClock } from '../../snapshot/backup/upload-clock.js'
import { refillTime } from '../../snapshot/backup/upload-times.js'
import { countProgress } from '../../snapshot/progress.js'
import type { Progress } from '../../snapshot/progress.js'
import type { FrameBatch } from '../../wal/replica-log.js'
import { asClustorError } from '../stop-errors.js'
import { AppliedTimes } from './applied-times.js'
import type { ReplicaPosition } from './applied-times.js'
import { assertLeader, BaseUploader } from './base-uploader.js'
import type { BaseParts } from './base-uploader.js'
import { LastUploads, leftOut } from './last-uploads.js'
import type { LastUploadPorts } from './last-uploads.js'
import { answerMsMax } from './upload-deadline.js'
import type { UploadDeadline } from './upload-deadline.js'
import type { WriteTimes } from './write-times.js'

/** What a shipper needs of its replica. */
export interface BackupParts
  extends ReplicaPosition, BaseParts, Pick<LastUploadPorts, 'isTakingOver' | 'campaign'> {
  readonly writeTimes: WriteTimes | undefined
  /** The term of the last applied entry. */
  appliedTerm(): number
  /** The first entry that the log has. */
  firstIndex(): LogIndex
  read(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): Promise<FrameBatch>
  /** Hears of a failure, once until a round succeeds or fails with another code. */
  onFailed(error: ClustorError): void
  /** Hears of the entries that a replica could not upload before it closed. */
  onLeftOut(error: ClustorError): void
}

/** How far the backup of a partition is, as this replica knows it. */
export interface BackupStatus {
  /** Entries up to here are in the backup; null while this replica has shipped nothing. */
  readonly index: LogIndex | null
  /** Of the round that is under way; null between two. */
  readonly progress: Progress | null
  /** The message of the last backup failure; null after a success or a loss of leadership. */
  readonly lastError: string | null
  /** Present if another copy of the cluster backs up to the same place: a restore to this time has none of its entries. */
  readonly sharedUntilMs?: number
  /** Present if the times in the backup are a second or more ahead of this node's clock: by how much. */
  readonly aheadMs?: number
}

type Upload = 'log' | 'base'

/** Frames of one object, before compression. */
const pieceBytesMax = 8 * 1024 * 1024
/** The listing is checked every few rounds, and less often the more objects it has. */
const audit = { roundsMin: 3, objectsPerRound: 500 }
/** Clocks that are synchronized differ by less. */
const reportedAheadMsMin = 1_000
/** How long a requested backup waits for the entries in the leader's log to be applied. */
const applyWait = { pauseMs: 10, pausesMax: 500 }
/** The same for a copy of the state. */
const copyWait = { pauseMs: 500, pausesMax: 120 }

/** Brings the snapshots and the log of a partition into a backup, while its replica leads. */
export class BackupShipper {
  readonly #parts: BackupParts
  readonly #lagMs: number
  readonly #closing = new AbortController()
  readonly #clock: UploadClock
  readonly #applied: AppliedTimes
  readonly #base: BaseUploader
  #shippedIndex: LogIndex | null = null
  #roundsUntilAudit = 0
  /** The last entry without which the backup is not whole; null when it is. */
  #wholeAt: LogIndex | null = null
  #shipping: Promise<void> | null = null
  #shippingSinceMs = 0
  #progress: Progress | null = null
  #nextMs = 0
  /** The term of the last applied entry when the last round began. */
  #roundTerm = 0
  /** Whether this replica has led, and has heard of no other leader since; and how far it had uploaded then. */
  #hasLedLast = false
  #formerIndex: LogIndex | null = null
  /** Null until the node drains. */
  #lastUploads: LastUploads | null = null
  #fork: Fork | null = null
  readonly #comparedPieces = new Set<string>()
  readonly #errors: Record<Upload, ClustorError | null> = { log: null, base: null }

  constructor(parts: BackupParts, lagMs: number) {
    this.#parts = { ...parts, backup: parts.backup.until(this.#closing.signal) }
    this.#lagMs = lagMs
    this.#base = new BaseUploader(this.#parts)
    this.#applied = new AppliedTimes(lagMs, parts.lastIndex())
    this.#clock = new UploadClock({
      wallMs: () => parts.store.nowMs(),
      monotonicMs: () => performance.now(),
    })
  }

  /** The first entry that this replica has yet to ship. */
  get neededFrom(): number {
    return this.#isActive ? (this.#shippedIndex ?? 0) + 1 : Infinity
  }

  /** Whether the backup has everything that this replica owes it, and no upload is under way. */
  get isCaughtUp(): boolean {
    if (!this.#isActive) return true
    const hasLog =
      (this.#shippedIndex ?? -1) >= this.#parts.appliedIndex() && this.#wholeAt === null
    return hasLog && this.#shipping === null && this.#lastError === null && this.#base.isCaughtUp
  }

  get #isActive(): boolean {
    return this.#parts.isLeader() && this.#parts.backup.isEnabled
  }

  get #lastError(): ClustorError | null {
    return this.#errors.log ?? this.#errors.base
  }

  status(): BackupStatus {
    const lastError = this.#lastError?.message ?? null
    const aheadMs = this.#isActive ? this.#clock.leadMs : 0
    return {
      index: this.#shippedIndex,
      progress: this.#base.progress ?? this.#progress,
      lastError,
      ...(this.#fork && { sharedUntilMs: this.#fork.sharedMs }),
      ...(aheadMs >= reportedAheadMsMin && { aheadMs }),
    }
  }

  tick(nowMs: number): void {
    this.#applied.observe(this.#parts, performance.now())
    this.#clock.read()
    this.#base.tick()
    if (this.#parts.hasLeader()) {
      this.#hasLedLast = this.#parts.isLeader()
      this.#formerIndex = this.#hasLedLast ? this.#shippedIndex : null
    }
    if (this.#shipping !== null) return
    if (!this.#parts.isLeader()) {
      // Another leader ships meanwhile: what is there is looked up again.
      this.#shippedIndex = null
      this.#wholeAt = null
      this.#fork = null
      this.#errors.log = null
      this.#errors.base = null
    }
    if (!this.#isActive) {
      this.#nextMs = nowMs + this.#lagMs
      return
    }
    // A new leader uploads as soon as it has applied what its predecessor may have left out.
    const term = this.#parts.term()
    const isNewLeader = this.#roundTerm < term && this.#parts.appliedTerm() === term
    if (!isNewLeader && nowMs < this.#nextMs) return
    this.#nextMs = nowMs + this.#lagMs
    // The status tells a failure; the next round tries again.
    this.#run(() => this.#round({ isEarly: isNewLeader }))
      .then(() => (this.#base.isRunning ? undefined : this.#updateBase()))
      .catch(() => undefined)
  }

  /** Ships everything that is applied now, and checks that the backup can be restored up to there.
   *  @throws ERR_NOT_LEADER, ERR_BACKUP_FOREIGN, ERR_BACKUP_UNAVAILABLE, ERR_BACKUP_INCOMPLETE; ERR_GATE_CLOSED for `_control`
   *  before its gate is open. */
  async ship(): Promise<BackupStatus> {
    await this.shipLog()
    for (let pauses = 0; !(await this.#updateBase()); pauses++) {
      if (pauses === copyWait.pausesMax)
        throw incomplete(
          'the backup needs a new copy of the state, which waits for a transfer to a peer; try again',
        )
      await pause(copyWait.pauseMs)
    }
    await this.#runNext(() => this.#assertRestorable())
    return this.status()
  }

  /** Ships the entries that are applied now. @throws as `ship`. */
  async shipLog(): Promise<void> {
    if (!this.#parts.backup.isEnabled) throw gateClosed()
    await this.#awaitApplied()
    await this.#runNext(async () => {
      this.#roundsUntilAudit = 0
      await this.#round()
      if (this.#wholeAt === null) return
      await this.#awaitApplied()
      await this.#round()
    })
  }

  /** On a leader, also one that has lost its majority, uploads the log now, and again in `close`. Never rejects. */
  async drain(deadline: UploadDeadline): Promise<void> {
    const { backup } = this.#parts
    if (!backup.isEnabled) return
    const ports = {
      ...this.#parts,
      partition: backup.owner.partition,
      isLastLeader: () => this.#parts.isLeader() || (this.#hasLedLast && !this.#parts.hasLeader()),
      shippedIndex: () => this.#shippedIndex ?? (this.#parts.isLeader() ? null : this.#formerIndex),
      upload: () => this.#runNext(() => this.#round()),
      probe: () => backup.probe(),
    }
    this.#lastUploads = new LastUploads(ports, deadline)
    await this.#lastUploads.begin()
  }

  async close(): Promise<void> {
    if (this.#lastUploads === null) this.#reportOverdueRound()
    else await this.#lastUploads.finish()
    this.#closing.abort(new ClustorError('ERR_CLOSED', 'the partition was closed'))
    const ended = Promise.allSettled([this.#shipping]).then(() => this.#base.close())
    // An aborted call to a directory is awaited for a moment, and the deadline of the drain has passed over it.
    if (this.#lastUploads?.hasFailed !== true) await ended
  }

  /** A close without a drain uploads nothing. But a backup that hangs has reported no failure either, and may be far behind. */
  #reportOverdueRound(): void {
    const waitedMs = Math.round(performance.now() - this.#shippingSinceMs)
    const [shipped, lastIndex] = [this.#shippedIndex, this.#parts.appliedIndex()]
    if (this.#shipping === null || waitedMs < answerMsMax || (shipped ?? 0) >= lastIndex) return
    const cause = new ClustorError('ERR_TIMEOUT', `an upload has not ended after ${waitedMs} ms`)
    const { partition } = this.#parts.backup.owner
    const range = { partition, knownIndex: shipped, lastIndex }
    this.#parts.onLeftOut(leftOut('the replica has closed', range, cause))
  }

  /** A leader that drains finishes its upload after it has handed over, because its successor may be stopping too. */
  #assertMayUpload(): void {
    if (this.#lastUploads?.hasLed !== true) assertLeader(this.#parts)
  }

  /** @returns false if a transfer to a peer has delayed or replaced the copy, which is no fault of the backup. */
  async #updateBase(): Promise<boolean> {
    try {
      this.#closing.signal.throwIfAborted()
      await this.#base.update()
      this.#errors.base = null
      return true
    } catch (error) {
      const failure = asClustorError(error)
      if (failure.code === 'ERR_BUSY' || failure.code === 'ERR_ABORTED') return false
      throw this.#report('base', failure)
    }
  }

  /** Waits for the round that is under way, which may end before what is applied now. */
  async #runNext(work: () => Promise<void>): Promise<void> {
    while (this.#shipping !== null) await this.#shipping.catch(() => undefined)
    this.#assertMayUpload()
    await this.#run(work)
  }

  /** A new leader may not have applied all acknowledged entries yet. */
  async #awaitApplied(): Promise<void> {
    assertLeader(this.#parts)
    const wanted = this.#parts.lastIndex()
    for (let pauses = 0; pauses < applyWait.pausesMax; pauses++) {
      if (this.#parts.appliedIndex() >= wanted) return
      await pause(applyWait.pauseMs)
      this.#closing.signal.throwIfAborted()
      assertLeader(this.#parts)
    }
  }

  #run(work: () => Promise<void>): Promise<void> {
    this.#shippingSinceMs = performance.now()
    this.#shipping = work()
      .then(
        () => {
          this.#errors.log = null
        },
        (error: unknown) => {
          // A failed round may have left a repair unfinished.
          this.#roundsUntilAudit = 0
          throw this.#report('log', asClustorError(error))
        },
      )
      .finally(() => {
        this.#shipping = null
        this.#progress = null
      })
    return this.#shipping
  }

  #report(upload: Upload, failure: ClustorError): ClustorError {
    const isStopping = this.#closing.signal.aborted || this.#lastUploads !== null
    const isInterrupted = isStopping || !this.#parts.isLeader()
    const isNews = failure.code !== this.#lastError?.code
    this.#errors[upload] = failure
    if (isNews && !isInterrupted) this.#parts.onFailed(failure)
    return failure
  }

  /** @param options `isEarly`: the next regular round is soon enough, if this one cannot date its objects. */
  async #round({ isEarly = false } = {}): Promise<void> {
    const { backup } = this.#parts
    this.#roundTerm = this.#parts.appliedTerm()
    let shipped = this.#shippedIndex
    const isDue = this.#roundsUntilAudit-- <= 0
    const hasNews = shipped === null || shipped < this.#parts.appliedIndex()
    const wasReplaced = (isDue || hasNews) && (await backup.hasLostClaim())
    await backup.claim()
    if (shipped === null || isDue || wasReplaced) shipped = await this.#audit()
    if (this.#isOvertaken(shipped)) {
      this.#shippedIndex = shipped
      return
    }
    // The previous leader may have uploaded a moment ago, by a clock that is slightly ahead.
    if (isEarly && this.#clock.isBehind()) return
    // Entries after a gap cannot be restored until a snapshot covers it, so only then does the log wait for one.
    if (shipped + 1 < this.#parts.firstIndex())
      await this.#base.upload(this.#parts.firstIndex() - 1)
    await this.#shipLog(shipped)
    await this.#markWhole()
  }

  /** Lists the backup and repairs what is missing before its last entry. @returns that entry. */
  async #audit(): Promise<LogIndex> {
    const listing = await this.#base.list(() => this.#parts.backup.catalogue())
    const { pieces, brokenSnapshots, wholeMs, keys } = listing
    const last = asIndex(lastIndexOf(pieces))
    if (this.#isOvertaken(last)) return last
    await this.#checkForks(listing)
    if (listing.machine === null) await this.#parts.backup.recordMachine()
    this.#wholeAt = wholeMs === null ? (this.#wholeAt ?? this.#parts.lastIndex()) : null
    this.#clock.noteStored(listing)
    const gaps = unrecordedGaps(listing).filter((gap) => this.#needsRepair(gap, listing))
    const lost = { firstIndex: last + 1, lastIndex: this.#shippedIndex ?? 0 }
    const isCut = lost.lastIndex > Math.max(last, this.#base.index)
    const [damage] = [
      ...[...gaps, ...(isCut ? [lost] : [])].map(describeGap),
      ...brokenSnapshots.flatMap((each) => (each.index > this.#base.index ? each.damage : [])),
    ]
    if (damage !== undefined) {
      this.#shippedIndex = null
      if (this.#lastError === null)
        this.#report('log', incomplete(`${damage}; the leader repairs it`))
    }
    await this.#repair(gaps, listing)
    this.#roundsUntilAudit = Math.max(audit.roundsMin, keys.length / audit.objectsPerRound)
    return last
  }

  /** Whether a successor has uploaded more than this former leader has applied. Its log then says nothing about the backup's end. */
  #isOvertaken(shipped: LogIndex): boolean {
    return !this.#parts.isLeader() && shipped > this.#parts.appliedIndex()
  }

  #needsRepair(gap: IndexRange, listing: LineListing): boolean {
    const isInLog = gap.lastIndex >= this.#parts.firstIndex()
    return isInLog || !isBridged(gap, listing) || this.#parts.backup.recordsGaps
  }

  /** The newest snapshot here and the log behind it are always a complete chain. */
  async #repair(gaps: readonly IndexRange[], listing: LineListing): Promise<void> {
    const { backup } = this.#parts
    // Credentials may lack the right to delete. Restore skips a broken snapshot anyway.
    for (const each of listing.brokenSnapshots) await backup.withdraw(each).catch(() => undefined)
    for (const gap of gaps) {
      const firstIndex = Math.max(gap.firstIndex, this.#parts.firstIndex())
      const storedMs = refillTime(listing.pieces, gap)
      const count = this.#count('repairing the log', 'entries', gap.lastIndex - firstIndex + 1)
      for (let next = asIndex(firstIndex); next <= gap.lastIndex;) {
        const { range, bytes } = await this.#parts.read(next, asIndex(gap.lastIndex), pieceBytesMax)
        await backup.putLog(range, bytes, storedMs)
        count(range.lastIndex - next + 1)
        next = asIndex(range.lastIndex + 1)
      }
      if (firstIndex === gap.firstIndex) continue
      await this.#base.upload(Math.min(gap.lastIndex, firstIndex - 1))
      await backup.recordGap({ ...gap, lastIndex: Math.min(gap.lastIndex, firstIndex - 1) })
    }
  }

  /** Objects may have gone missing while the round ran. */
  async #assertRestorable(): Promise<void> {
    const listing = await this.#parts.backup.catalogue()
    planRestore(listing, { index: this.#shippedIndex ?? 0 })
    if (listing.wholeMs !== null) return
    throw incomplete('the backup does not hold all of the current history yet; try again')
  }

  /** Records that another copy of the cluster writes here. @throws ERR_BACKUP_FOREIGN if the backup ends with that copy's entries. */
  async #checkForks(listing: LineListing): Promise<void> {
    const { backup } = this.#parts
    const last = lastIndexOf(listing.pieces)
    const own =
      last === this.#shippedIndex ? null : await findContradiction(backup, listing, this.#parts)
    const fork = earliestFork([own, await findFork(backup, listing, this.#comparedPieces)])
    this.#fork = fork
    if (fork === null) return
    if (!listing.forks.some(({ firstIndex }) => firstIndex <= fork.firstIndex))
      await backup.recordFork(fork)
    if (own === null) return
    const why = `${describeFork(fork)}. It ends with an entry ${last} that the log of this leader does not have`
    throw foreignBackup(backup.owner, why)
  }

  async #shipLog(shipped: LogIndex): Promise<void> {
    const { backup } = this.#parts
    const last = this.#parts.appliedIndex()
    // What was cut before it was shipped is in the snapshot that is there.
    const firstIndex = Math.min(this.#parts.firstIndex(), this.#base.index + 1)
    let next = asIndex(Math.max(shipped + 1, firstIndex))
    if (shipped > 0 && next > shipped + 1) {
      await backup.recordGap({ firstIndex: shipped + 1, lastIndex: next - 1 })
    }
    this.#shippedIndex = asIndex(next - 1)
    const count = this.#count('shipping the log', 'entries', last - next + 1)
    await this.#markLate(next)
    // A step also changes what the times of earlier objects mean, so an idle partition records it too.
    if (next > last) await this.#recordSteps(next, 0)
    while (next <= last) {
      const overdue = this.#applied.overdue(next, performance.now())
      const end = asIndex(Math.min(last, overdue?.index ?? last))
      const { range, bytes } = await this.#parts.read(next, end, pieceBytesMax)
      const ageMs = (): number => (overdue === null ? 0 : performance.now() - overdue.atMs)
      await this.#recordSteps(next, ageMs())
      const dated = { ...range, firstIndex: Math.max(next, this.#applied.undatedIndex + 1) }
      const times = this.#parts.writeTimes?.take(dated, this.#clock.aheadMs())
      await backup.putLog(range, bytes, this.#clock.next(ageMs()), times)
      this.#shippedIndex = range.lastIndex
      count(range.lastIndex - next + 1)
      next = asIndex(range.lastIndex + 1)
    }
  }

  async #recordSteps(firstIndex: LogIndex, ageMs: number): Promise<void> {
    const { backup } = this.#parts
    if (!backup.recordsClockSteps) return
    await this.#clock.recordSteps({ firstIndex, ageMs }, (step) => backup.recordClockStep(step))
  }

  /** Marks the entries from an index on whose time this replica does not know, if a write is among them. */
  async #markLate(firstIndex: LogIndex): Promise<void> {
    // The first upload of a history is not restored by time.
    if (firstIndex === 1 || this.#wholeAt !== null) return
    const lastIndex = asIndex(Math.min(this.#applied.undatedIndex, this.#parts.lastIndex()))
    for (let next = firstIndex; next <= lastIndex;) {
      const { range } = await this.#parts.read(next, lastIndex, pieceBytesMax)
      if (range.runs.some(({ kind }) => kind === entryKinds.normal)) {
        await this.#parts.backup.recordLate({ firstIndex, lastIndex, lagMs: this.#lagMs })
        return
      }
      next = asIndex(range.lastIndex + 1)
    }
  }

  /** Every step of progress is also where a deposed leader leaves the backup to its successor. */
  #count(step: string, unit: Progress['unit'], total: number): (more: number) => void {
    return countProgress({ step, unit, total }, (progress) => {
      this.#progress = progress
      this.#assertMayUpload()
    })
  }

  async #markWhole(): Promise<void> {
    if (this.#wholeAt === null || (this.#shippedIndex ?? 0) < this.#wholeAt) return
    await this.#parts.backup.markWhole(this.#clock.now())
    this.#wholeAt = null
  }
}

const incomplete = (message: string): ClustorError =>
  new ClustorError('ERR_BACKUP_INCOMPLETE', message)

const gateClosed = (): ClustorError =>
  new ClustorError(
    'ERR_GATE_CLOSED',
    '_control is not backed up until the gate control-backups is open: run `clustor upgrade finalize`',
  )
