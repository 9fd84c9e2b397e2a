import type { AppliedRun, Settler } from '../../apply/batch-plan.js'
import { PackedResults } from '../../apply/packed-batch.js'
import type { Refusal } from '../../apply/refusal.js'
import type { Answer, Results } from '../../apply/sessions.js'
import { viewOf } from '../../base/bytes.js'
import { ClustorError } from '../../base/errors.js'
import type { Outcome } from '../../base/errors.js'
import { Fifo } from '../../base/fifo.js'
import { asIndex, asTerm } from '../../base/ids.js'
import type { LogIndex, Term } from '../../base/ids.js'
import { assertOwned } from '../../os/lent-bytes.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { EntryKind } from '../../raft/entry-range.js'
import { frameOverheadBytes, framePrefixBytes, frameTrailerBytes } from '../../wal/frames.js'
import type { BlankFrames } from '../../wal/replica-log.js'
import { FrameSlab, gatherFrames } from './frame-slab.js'
import { aborted, busy, lost, timedOut } from './proposal-errors.js'
import type { ReplicaObserver } from './proposal-times.js'

/** What a committed and applied proposal gives. */
export interface ProposeResult {
  /** Where it was applied: for a retry within a session, the index of the first time. */
  readonly index: LogIndex
  /** The term of the entry that brought this answer. */
  readonly term: Term
  /** What the state machine returned for the entry; of a membership change the configuration in force after it;
   *  undefined for session commands. */
  readonly result: unknown
}

/** Told exactly once what became of each of its proposals. The functions of a promise will do for one. */
export interface ProposalWaiter {
  resolve(result: ProposeResult, position: number): void
  /** Is called instead of `resolve` where the result is `bytes[start, end)`, which are valid only during the call. */
  resolveBytes?(position: number, index: LogIndex, bytes: Buffer, start: number, end: number): void
  reject(error: ClustorError, position: number): void
}

/** What the proposals of one caller share. */
export interface ProposalCall {
  readonly kind: EntryKind
  /** On the clock of the replica, as the deadline is. */
  readonly queuedMs: number
  /** Infinity for none. */
  readonly deadlineMs: number
  readonly signal: AbortSignal | undefined
  readonly waiter: ProposalWaiter
}

/** How much may wait. */
export interface ProposalLimits {
  readonly countMax: number
  readonly bytesMax: number
  /** Of one batch: it becomes one block and one append message. */
  readonly batchBytesMax: number
  readonly batchCountMax: number
}

/** Proposals that got done since somebody asked last. */
export interface DoneProposals {
  readonly entries: number
  readonly bytes: number
  /** When the last of them was called. */
  readonly queuedMs: number
}

type Mutable<Type> = { -readonly [Key in keyof Type]: Type[Key] }

const noneDone: DoneProposals = { entries: 0, bytes: 0, queuedMs: 0 }

/** Consecutive proposals of one call. `index` and `position` are those of the first that has no answer. */
class ProposalRun {
  readonly call: ProposalCall
  /** Where they wait; null once they are entries. */
  frames: Buffer | null
  readonly start: number
  frameBytes = 0
  count = 0
  position: number
  deadlineMs: number
  index = asIndex(0)
  term = 0 as Term
  /** Null when all have their answer. */
  waiter: ProposalWaiter | null
  onAbort: (() => void) | undefined
  isRehearsed = false

  constructor(call: ProposalCall, position: number, frames: Buffer, start: number) {
    this.call = call
    this.frames = frames
    this.start = start
    this.position = position
    this.deadlineMs = call.deadlineMs
    this.waiter = call.waiter
  }
}

function payloadOf({ frames, start, frameBytes }: ProposalRun): Uint8Array {
  assertOwned(frames as Buffer)
  return viewOf(frames as Buffer, start + framePrefixBytes, start + frameBytes - frameTrailerBytes)
}

/** Proposals of one turn that become entries of one kind. */
export interface ProposalBatch extends BlankFrames {
  readonly kind: EntryKind
  /** Since when the oldest of them waits. */
  readonly queuedMs: number
}

/** The proposals of one partition, from the call to the answer.
 *
 *  `waiting` ones have no index yet: when they fail, nothing was applied. `inFlight` ones are entries of this leadership's
 *  log, in index order. When leadership is lost they become `lost`: what is applied at their index decides (the same
 *  term: they were committed after all; another term: they never will be), or a deadline does, with outcome unknown. */
export class ProposalQueue implements Settler {
  /** Where a proposal is written between `reserve` and `addReserved`. */
  readonly slab = new FrameSlab()
  /** `QueueWaits` reads and resets it. */
  readonly arrivals = { count: 0, timeSumMs: 0 }
  #limits: ProposalLimits
  readonly #observer: ReplicaObserver
  readonly #waiting = new Fifo<ProposalRun>()
  readonly #inFlight = new Fifo<ProposalRun>()
  readonly #lost = new Map<LogIndex, ProposalRun[]>()
  #taken: ProposalRun[] = []
  #waitingCount = 0
  #inFlightCount = 0
  #bytes = 0
  #done: Mutable<DoneProposals> = { ...noneDone }

  constructor(limits: ProposalLimits, observer: ReplicaObserver) {
    this.#limits = limits
    this.#observer = observer
  }

  /** Changes how many proposals may wait. Those that wait already stay. */
  limitCount(countMax: number): void {
    this.#limits = { ...this.#limits, countMax }
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  get inFlightCount(): number {
    return this.#inFlightCount
  }

  /** Proposals without an answer. */
  get backlog(): { readonly entries: number; readonly bytes: number } {
    return { entries: this.#waitingCount + this.#inFlightCount, bytes: this.#bytes }
  }

  /** Whether not one more fits. */
  get isFull(): boolean {
    const { countMax, bytesMax } = this.#limits
    return this.#waitingCount + this.#inFlightCount >= countMax || this.#bytes >= bytesMax
  }

  /** Whether `settle` has anybody to tell. */
  get expectsAnswers(): boolean {
    return this.#inFlight.length > 0 || this.#lost.size > 0
  }

  /** Queues a copy of an entry's payload, as `addReserved` does. */
  add(call: ProposalCall, payload: Uint8Array): void {
    const offset = this.reserve(payload.length)
    this.slab.bytes.set(payload, offset)
    this.addReserved(call, 0, payload.length)
  }

  /** @returns where in `slab` the payload of the next entry is to be written. */
  reserve(payloadBytesMax: number): number {
    if (this.#waiting.length === 0 && this.#taken.length === 0) this.slab.rewind()
    return this.slab.reserve(payloadBytesMax)
  }

  /** Queues what was written there, or rejects it with ERR_BUSY or ERR_ABORTED at once.
   *  @param position among the proposals of the call's waiter. */
  addReserved(call: ProposalCall, position: number, payloadBytes: number): void {
    const { signal, waiter } = call
    const frameBytes = payloadBytes + frameOverheadBytes
    if (signal?.aborted === true) {
      waiter.reject(this.refused(aborted('not-applied', signal)), position)
    } else if (this.isFull || !this.#admits(frameBytes)) {
      waiter.reject(this.refused(busy(this.backlog)), position)
    } else {
      const run = this.#runFor(call, position, this.slab.commit(frameBytes), frameBytes)
      run.count += 1
      run.frameBytes += frameBytes
      this.#bytes += frameBytes
      this.#waitingCount += 1
      this.arrivals.count += 1
      this.arrivals.timeSumMs += call.queuedMs
    }
  }

  /** Counts a refusal, also of what never was in the queue. */
  refused(error: ClustorError): ClustorError {
    this.#observer.refused(error)
    return error
  }

  /** The next proposals of one kind, oldest first, of membership changes only one; null when none wait. Follow it with `accepted` or `dropped`.
   *  @param joins is asked for the frames of each call in turn. The batch ends before the first that it refuses. */
  takeBatch(joins?: (frames: Uint8Array) => boolean): ProposalBatch | null {
    const { batchBytesMax, batchCountMax } = this.#limits
    const taken: ProposalRun[] = []
    let bytes = 0
    let count = 0
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (next.waiter !== null) {
        const { kind } = (taken[0] ?? next).call
        const countMax = kind === entryKinds.membership ? 1 : batchCountMax
        const full = count + next.count > countMax || bytes + next.frameBytes > batchBytesMax
        if (next.call.kind !== kind || (count > 0 && full)) break
        const { frames, start, frameBytes } = next
        if (joins?.(viewOf(frames as Buffer, start, start + frameBytes)) === false) break
        taken.push(next)
        bytes += next.frameBytes
        count += next.count
      }
      this.#waitingCount -= next.count
      this.#waiting.shift()
    }
    this.#taken = taken
    if (taken[0] === undefined) return null
    const { kind, queuedMs } = taken[0].call
    const frames = gatherFrames(taken, count, bytes)
    return { kind, queuedMs, bytes: frames.bytes, byteLengths: frames.byteLengths }
  }

  /** Of the oldest proposal that still waits. */
  get nextCall(): ProposalCall | undefined {
    while (this.#waiting.peek()?.waiter === null)
      this.#waitingCount -= this.#waiting.shift()?.count ?? 0
    return this.#waiting.peek()?.call
  }

  /** Whether more than one call still waits. */
  get hasCallBehindNext(): boolean {
    let count = 0
    for (const { waiter } of this.#waiting) if (waiter !== null && ++count > 1) return true
    return false
  }

  /** With `takeNext`, it takes the place of `takeBatch` in a queue where each proposal has a call of its own. */
  nextPayload(): Uint8Array {
    return payloadOf(this.#waiting.peek() as ProposalRun)
  }

  get isNextRehearsed(): boolean {
    return this.nextCall !== undefined && this.#waiting.peek()?.isRehearsed === true
  }

  /** In such a queue, yields each waiting proposal at most once. They stay in the queue. */
  *takeUnrehearsed(): Generator<{ readonly bytes: Uint8Array; readonly position: number }, void> {
    let position = -1
    for (const run of this.#waiting) {
      if (run.waiter === null) continue
      position += 1
      if (run.isRehearsed || run.call.kind !== entryKinds.normal) continue
      run.isRehearsed = true
      yield { bytes: payloadOf(run), position }
    }
  }

  takeNext(): void {
    this.#taken.push(this.#waiting.shift() as ProposalRun)
    this.#waitingCount -= 1
  }

  /** Returns the taken proposals to the head of the queue. */
  putBack(): void {
    const all = [...this.#taken, ...this.#waiting]
    for (const { count } of this.#taken) this.#waitingCount += count
    this.#taken = []
    this.#waiting.clear()
    for (const proposal of all) this.#waiting.push(proposal)
  }

  /** The oldest proposal has succeeded without an entry. */
  finishNext(): void {
    const proposal = this.#waiting.shift() as ProposalRun
    this.#waitingCount -= 1
    const result = { index: asIndex(0), term: asTerm(0), result: undefined }
    this.#advance(proposal, 1)?.resolve(result, 0)
  }

  /** The taken batch became entries of `term` from `firstIndex` on.
   *  @param lostUntilMs until when entries of an earlier leadership, if there are any left, wait for their fate.
   *  @param runCount how many of those from `takeNext`; the others stay taken. */
  accepted(term: Term, firstIndex: LogIndex, lostUntilMs: number, runCount = Infinity): void {
    const oldest = this.#inFlight.peek()
    if (oldest !== undefined && oldest.term !== term) this.leadershipLost(lostUntilMs)
    let index: number = firstIndex
    const later = runCount < this.#taken.length ? this.#taken.splice(runCount) : []
    for (const proposal of this.#taken) {
      proposal.term = term
      proposal.index = asIndex(index)
      proposal.frames = null
      index += proposal.count
      this.#inFlightCount += proposal.count
      this.#inFlight.push(proposal)
    }
    this.#taken = later
    this.#releaseSlabs()
  }

  /** What got done since the last call. */
  takeDone(): DoneProposals {
    const done = this.#done
    if (done.entries > 0) this.#done = { ...noneDone }
    return done
  }

  /** The taken batch was refused by the core. */
  dropped(error: () => ClustorError): void {
    for (const proposal of this.#taken) this.#reject(proposal, error())
    this.#taken = []
  }

  /** The proposal that was taken last gets no entry. */
  droppedLast(error: ClustorError): void {
    this.#reject(this.#taken.pop() as ProposalRun, error)
  }

  settle(index: LogIndex, term: Term, answer: Answer | null, refusal: Refusal | null): void {
    if (this.#lost.size > 0) this.#settleLost(index, { term, answer, refusal })
    const head = this.#inFlight.peek()
    if (head?.index !== index) return
    this.#countDone(head, 1)
    this.#conclude(head, { term, answer, refusal })
  }

  settleRun({ index: firstIndex, term, count, position }: AppliedRun, results: Results): void {
    for (let at = 0; at < count;) {
      const index = asIndex(firstIndex + at)
      const head = this.#inFlight.peek()
      const isNext = head?.index === index
      if (isNext && head.term === term && this.#lost.size === 0) {
        const answeredCount = Math.min(head.count, count - at)
        this.#answer(head, answeredCount, results, position + at)
        at += answeredCount
        continue
      }
      if (isNext || this.#lost.has(index)) {
        this.settle(index, term, { index, result: results.at(position + at) }, null)
      }
      at += 1
    }
  }

  /** This replica leads no more: entries in flight may still commit. They wait for that until `untilMs` at most. */
  leadershipLost(untilMs: number): void {
    for (let next = this.#inFlight.shift(); next !== undefined; next = this.#inFlight.shift()) {
      next.deadlineMs = Math.min(next.deadlineMs, untilMs)
      this.#addLost(next)
    }
    this.#inFlightCount = 0
  }

  /** Fails what is past its deadline. */
  expire(nowMs: number): void {
    this.slab.releaseIfIdle()
    this.#releaseSlabs()
    for (const proposal of this.#waiting) {
      if (proposal.deadlineMs <= nowMs) this.#reject(proposal, timedOut('not-applied'))
    }
    for (const proposal of this.#inFlight) {
      if (proposal.deadlineMs <= nowMs) this.#reject(proposal, timedOut('unknown'))
    }
    for (const [index, proposals] of this.#lost) {
      for (const proposal of proposals) {
        while (proposal.deadlineMs <= nowMs && proposal.waiter !== null) {
          this.#rejectFirst(proposal, lost('unknown', proposal))
        }
      }
      if (proposals.every(({ waiter }) => waiter === null)) this.#lost.delete(index)
    }
  }

  /** Fails everything: what waits with outcome not-applied, what is in the log with outcome unknown. */
  failAll(error: (outcome: Outcome) => ClustorError): void {
    this.failWaiting(() => error('not-applied'))
    this.dropped(() => error('not-applied'))
    this.failInFlight(() => error('unknown'))
    for (const proposals of this.#lost.values()) {
      for (const proposal of proposals) this.#reject(proposal, error('unknown'))
    }
    this.#lost.clear()
  }

  /** Fails what has no index yet. */
  failWaiting(error: () => ClustorError): void {
    for (const proposal of this.#waiting) this.#reject(proposal, error())
    this.#waiting.clear()
    this.#waitingCount = 0
  }

  /** Answers those in flight with an error; their entries stay in the log and may still be applied. */
  failInFlight(error: () => ClustorError): void {
    for (const proposal of this.#inFlight) this.#reject(proposal, error())
  }

  #releaseSlabs(): void {
    this.slab.releaseBefore(this.#taken[0] ?? this.#waiting.peek())
  }

  #admits(frameBytes: number): boolean {
    return this.#bytes === 0 || this.#bytes + frameBytes <= this.#limits.bytesMax
  }

  /** The newest run if the frame at `start` continues it and both fit into a batch; otherwise a new one. */
  #runFor(call: ProposalCall, position: number, start: number, frameBytes: number): ProposalRun {
    const { batchBytesMax, batchCountMax } = this.#limits
    const last = this.#waiting.length === 0 ? undefined : this.#waiting.at(this.#waiting.length - 1)
    if (last?.call === call && last.waiter !== null && last.frames === this.slab.bytes) {
      const fits = last.count < batchCountMax && last.frameBytes + frameBytes <= batchBytesMax
      if (fits && last.position + last.count === position) return last
    }
    const run = new ProposalRun(call, position, this.slab.bytes, start)
    this.#waiting.push(run)
    if (call.signal !== undefined) this.#listen(run, call.signal)
    return run
  }

  #listen(proposal: ProposalRun, signal: AbortSignal): void {
    proposal.onAbort = () => {
      // A taken proposal may be waiting for the disks, and then still becomes an entry.
      const mayBeApplied = proposal.frames === null || this.#taken.includes(proposal)
      this.#reject(proposal, aborted(mayBeApplied ? 'unknown' : 'not-applied', signal))
    }
    signal.addEventListener('abort', proposal.onAbort, { once: true })
  }

  #addLost(proposal: ProposalRun): void {
    const others = this.#lost.get(proposal.index)
    if (others === undefined) this.#lost.set(proposal.index, [proposal])
    else others.push(proposal)
  }

  #settleLost(index: LogIndex, applied: Applied): void {
    const proposals = this.#lost.get(index)
    if (proposals === undefined) return
    this.#lost.delete(index)
    for (const proposal of proposals) {
      if (proposal.count > 0) this.#conclude(proposal, applied)
      if (proposal.waiter !== null) this.#addLost(proposal)
    }
  }

  /** The first `count` of the oldest run in flight were applied. */
  #countDone(head: ProposalRun, count: number): void {
    if (count === head.count) this.#inFlight.shift()
    this.#inFlightCount -= count
    this.#done.entries += count
    this.#done.bytes += bytesOfFirst(head, count)
    this.#done.queuedMs = head.call.queuedMs
  }

  /** Gives the first `count` of the oldest run in flight the results from `first` on. */
  #answer(head: ProposalRun, count: number, results: Results, first: number): void {
    const { index: firstIndex, term, position } = head
    this.#countDone(head, count)
    this.#observer.answered(count, true)
    const waiter = this.#advance(head, count)
    if (waiter === null) return
    const packed = results instanceof PackedResults ? results : null
    for (let at = 0; at < count; at++) {
      const index = asIndex(firstIndex + at)
      if (packed === null || waiter.resolveBytes === undefined || packed.isLong(first + at)) {
        waiter.resolve({ index, term, result: results.at(first + at) }, position + at)
      } else {
        const end = packed.startOf(first + at + 1)
        waiter.resolveBytes(position + at, index, packed.bytes, packed.startOf(first + at), end)
      }
    }
  }

  /** Answers the first of a run by what stands at its index. */
  #conclude(proposal: ProposalRun, { term, answer, refusal }: Applied): void {
    if (proposal.term !== term) {
      this.#rejectFirst(proposal, lost('not-applied', proposal))
    } else if (refusal !== null) {
      const { code, message, outcome } = refusal
      const fields = { ...refusal.fields, index: proposal.index, term }
      this.#rejectFirst(proposal, new ClustorError(code, message, { fields, outcome }))
    } else {
      const { position } = proposal
      const index = answer?.index ?? proposal.index
      this.#observer.answered(1, proposal.call.kind === entryKinds.normal)
      this.#advance(proposal, 1)?.resolve({ index, term, result: answer?.result }, position)
    }
  }

  #rejectFirst(proposal: ProposalRun, error: ClustorError): void {
    const { position } = proposal
    this.#advance(proposal, 1)?.reject(this.refused(error), position)
  }

  /** Rejects all of a run. It keeps its place and its count, since its entries may still be applied. */
  #reject(proposal: ProposalRun, error: ClustorError): void {
    const { waiter, position, count } = proposal
    if (waiter === null) return
    this.#bytes -= proposal.frameBytes
    release(proposal)
    for (let at = 0; at < count; at++) waiter.reject(this.refused(error), position + at)
  }

  /** Takes the first `count` off a run. @returns who waits for them, if anybody still does. */
  #advance(proposal: ProposalRun, count: number): ProposalWaiter | null {
    const { waiter } = proposal
    const bytes = bytesOfFirst(proposal, count)
    if (waiter !== null) this.#bytes -= bytes
    proposal.frameBytes -= bytes
    proposal.count -= count
    proposal.position += count
    proposal.index = asIndex(proposal.index + count)
    if (proposal.count === 0) release(proposal)
    return waiter
  }
}

/** A part of a run counts by its share; all parts add up to the whole. */
const bytesOfFirst = ({ frameBytes, count }: ProposalRun, firstCount: number): number =>
  Math.floor((frameBytes * firstCount) / count)

function release(proposal: ProposalRun): void {
  proposal.waiter = null
  if (proposal.onAbort !== undefined) {
    proposal.call.signal?.removeEventListener('abort', proposal.onAbort)
  }
}

/** What stands at an index. */
interface Applied {
  readonly term: Term
  readonly answer: Answer | null
  readonly refusal: Refusal | null
}
