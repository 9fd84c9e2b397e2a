import type { Applier } from '../../apply/applier.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { FrameBatch, ReplicaLog } from '../../wal/replica-log.js'
import { ApplyPace } from './apply-pace.js'
import { ApplyRetry } from './apply-retry.js'
import type { FrameSource } from './frame-source.js'
import type { MessageSender } from './message-sender.js'
import type { ProposalQueue } from '../proposals/proposals.js'
import type { ReadQueue } from '../reads/reads.js'

/** Somebody who needs the machine to stand still. */
export interface Pause {
  /** Runs once, between two batches; the next batch waits until the promise has settled. */
  run(appliedIndex: LogIndex): Promise<void> | undefined
  /** The replica stopped first. */
  reject(error: ClustorError): void
}

/** A pause right after the session entry with this payload. */
export interface MarkedPause extends Pause {
  readonly payload: Uint8Array
  /** The entry is not of a later term. If one of those comes first, the pause is rejected. */
  readonly termMax: number
}

export const leaderChanged = (): ClustorError =>
  new ClustorError('ERR_ABORTED', 'the leader has changed during the comparison; compare again')

export interface PumpParts {
  readonly applier: Applier
  readonly log: ReplicaLog
  readonly source: FrameSource
  readonly sender: MessageSender
  /** Who is told of answers. */
  readonly proposals: ProposalQueue
  /** Who reads between two batches. */
  readonly reads: ReadQueue
  readonly batchBytesMax: number
}

export interface PumpPorts {
  nowMs(): number
  /** A batch or a pause has ended. */
  applied(): void
  /** The state machine failed, or committed entries cannot be read: the replica must stop. */
  failed(error: unknown): void
  /** Runs the pump again in a later turn of the event loop. */
  again(): void
  track(promise: Promise<void>): void
}

/** Applying that takes this long is worth a message that lets the followers do theirs meanwhile. */
const longApplyMs = 1
/** A pause waits this long for the next entry of a group. Its commit may depend on the pause, as when a voter needs a copy. */
const groupWaitMs = 1_000

/** Feeds the applier with committed entries, from memory when they are there, from disk otherwise. One batch at a time;
 *  one turn of the event loop applies one batch budget, so that a long replay does not silence the replica. Those who read
 *  the machine come first whenever a batch has ended, however many more are waiting. */
export class ApplyPump {
  readonly retry = new ApplyRetry()
  readonly #parts: PumpParts
  readonly #ports: PumpPorts
  /** Null for any machine but a database: its `apply` may have a fixed cost, which smaller batches would multiply. */
  readonly #pace: ApplyPace | null
  #committedIndex: LogIndex
  #pauses: Pause[] = []
  /** Its index is Infinity until the entry is found. */
  #mark: { readonly pause: MarkedPause; index: number } | null = null
  /** A read of the log, an asynchronous apply or a pause is under way. */
  #busy = false
  /** A snapshot comes: committed entries before it are not applied any more, and may be gone. */
  #superseded = false
  #stopped = false
  #idle = Promise.resolve()
  /** How long an entry of the last batch blocked the event loop. */
  #entryMs = 0
  /** When the last batch was given to the applier. */
  #fedMs = 0

  constructor(parts: PumpParts, ports: PumpPorts) {
    this.#parts = parts
    this.#ports = ports
    this.#pace = parts.applier.takesGroups ? new ApplyPace(parts.batchBytesMax) : null
    this.#committedIndex = parts.applier.appliedIndex
  }

  /** Resolves when the work that is under way has ended. */
  get idle(): Promise<void> {
    return this.#idle
  }

  /** Entries up to here may be applied. */
  commit(index: LogIndex): void {
    if (index > this.#committedIndex) this.#committedIndex = index
  }

  /** The machine is to take a snapshot in the next pause instead of the entries that are committed. */
  supersede(pause: Pause): void {
    this.#superseded = true
    this.#pauses.push({
      ...pause,
      run: async (appliedIndex) => {
        await pause.run(appliedIndex)
        this.#superseded = false
      },
    })
  }

  /** Asks for a pause at the end of the batch that is under way. Call `run` afterwards. */
  pause(pause: Pause): void {
    this.#pauses.push(pause)
  }

  /** Asks for a pause after an entry that is yet to be proposed. There is one such request at a time; null withdraws it. */
  pauseAtMark(pause: MarkedPause | null): void {
    this.#mark = pause && { pause, index: Infinity }
  }

  /** Applies what is committed, as far as it is at hand. */
  run(): void {
    const { applier } = this.#parts
    let budget = this.#roundBytes
    while (!this.#busy && !this.#stopped) {
      this.#parts.reads.serve(applier.appliedIndex, applier.seenIndex)
      if (this.#startPauses() || applier.seenIndex >= this.#committedIndex) return
      if (budget <= 0 || this.#announcesCommit()) {
        this.#ports.again()
        return
      }
      const next = asIndex(applier.seenIndex + 1)
      const batch = this.#parts.source.recent(next, this.#lastIndex, budget, 'borrow')
      if (batch === null) this.#start(this.#readAndApply(next))
      else if (!this.#passesMark(batch)) this.#apply(batch)
      budget -= batch?.bytes.length ?? 0
    }
  }

  /** Applies nothing more. */
  stop(error: ClustorError): void {
    this.#stopped = true
    this.retry.stop(error)
    for (const pause of this.#pauses) pause.reject(error)
    this.#mark?.pause.reject(error)
    this.#mark = null
    this.#pauses = []
  }

  get #roundBytes(): number {
    return this.#pace?.roundBytes ?? this.#parts.batchBytesMax
  }

  /** Where the next batch ends at the latest. */
  get #lastIndex(): LogIndex {
    // Larger batches might each end within another group, and the pauses would never begin.
    if (this.#pauses.length > 0 && this.#isWithinGroup)
      return asIndex(this.#parts.applier.seenIndex + 1)
    return asIndex(Math.min(this.#committedIndex, this.#mark?.index ?? Infinity))
  }

  /** A pause now could discard the parts that the machine has staged. */
  get #isWithinGroup(): boolean {
    const { applier } = this.#parts
    return applier.seenIndex > applier.appliedIndex
  }

  get #isStalled(): boolean {
    const isWaiting = this.#parts.applier.seenIndex >= this.#committedIndex
    return isWaiting && this.#ports.nowMs() - this.#fedMs >= groupWaitMs
  }

  /** Followers usually learn of a commit from the next append, so they would begin to apply only when the leader has finished.
   *  @returns whether they were told now. The message leaves when this turn ends. */
  #announcesCommit(): boolean {
    const { applier, sender } = this.#parts
    const expectedMs = this.#entryMs * (this.#committedIndex - applier.seenIndex)
    if (expectedMs < longApplyMs || !sender.hasDeferred) return false
    // Without an estimate, the next call applies even if more has been committed.
    this.#entryMs = 0
    sender.sendDeferred()
    return true
  }

  /** Looks for the awaited entry. @returns whether the batch goes past it, and so has to be fetched again. */
  #passesMark(batch: FrameBatch): boolean {
    const mark = this.#mark
    if (mark === null) return false
    const { runs, firstIndex, lastIndex } = batch.range
    let start = 0
    for (const { kind, count, term } of runs) {
      if (term > mark.pause.termMax && mark.index === Infinity) {
        this.#mark = null
        mark.pause.reject(leaderChanged())
        return false
      }
      for (let at = start; kind === entryKinds.session && at < start + count; at++) {
        const payload = this.#parts.log.payload(batch, at)
        if (Buffer.compare(payload, mark.pause.payload) === 0) mark.index = firstIndex + at
      }
      start += count
    }
    return lastIndex > mark.index
  }

  /** @returns whether the machine must stand still. */
  #startPauses(): boolean {
    const mark = this.#mark
    if (mark !== null && mark.index <= this.#parts.applier.appliedIndex) {
      // An installed snapshot may have skipped the entry.
      if (mark.index === this.#parts.applier.appliedIndex) this.#pauses.push(mark.pause)
      this.#mark = null
    }
    if (this.#pauses.length === 0) return false
    if (this.#isWithinGroup && !this.#superseded) {
      if (!this.#isStalled) return false
      this.#parts.applier.rewind()
    }
    const { appliedIndex } = this.#parts.applier
    const running = this.#pauses.flatMap((pause) => pause.run(appliedIndex) ?? [])
    this.#pauses = []
    if (running.length === 0) return false
    this.#start(Promise.allSettled(running).then(() => undefined))
    return true
  }

  #apply(batch: FrameBatch): void {
    const startMs = this.#ports.nowMs()
    const pending = this.#feed(batch)
    this.#entryMs = (this.#ports.nowMs() - startMs) / batch.range.byteLengths.length
    if (pending === undefined) this.#ports.applied()
    else this.#start(pending)
  }

  #feed(batch: FrameBatch): Promise<void> | undefined {
    const { applier, proposals } = this.#parts
    this.#fedMs = this.#ports.nowMs()
    const pending = applier.apply(
      batch,
      proposals.expectsAnswers ? proposals : null,
      this.retry.run,
    )
    this.#pace?.noteBatch(batch.bytes.length, this.#ports.nowMs() - this.#fedMs)
    return pending
  }

  #start(work: Promise<void>): void {
    this.#busy = true
    this.#idle = this.#finish(work)
    this.#ports.track(this.#idle)
  }

  async #finish(work: Promise<void>): Promise<void> {
    try {
      await work
      this.#busy = false
      if (!this.#stopped) this.#ports.applied()
    } catch (error) {
      if (!this.#stopped) this.#ports.failed(error)
    }
  }

  async #readAndApply(next: LogIndex): Promise<void> {
    try {
      const batch = await this.#parts.source.read(next, this.#lastIndex, this.#roundBytes, 'borrow')
      if (!this.#stopped && !this.#superseded && !this.#passesMark(batch)) await this.#feed(batch)
    } catch (error) {
      if (!this.#superseded) throw error
    }
  }
}
