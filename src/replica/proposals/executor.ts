/** Turns the waiting proposals of an `Executing` machine into entries (docs/explanation/databases.md). */
import type { Applier } from '../../apply/applier.js'
import { decodeProposal } from '../../apply/command.js'
import type { SessionStamp } from '../../apply/command.js'
import { entryOf } from '../../apply/execution.js'
import type { Execution, ExecutionResult, Hold, PendingEntry } from '../../apply/execution.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex, Term } from '../../base/ids.js'
import { entryKinds } from '../../raft/entry-range.js'
import { executedLimitBytes, proposalLimits } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
import { copyOfEntry, ExecutedEntries, frameBytesOf, plainEnvelope } from './executed-entries.js'
import type { ExecutedEntry } from './executed-entries.js'
import type { ProposalCall, ProposalQueue } from './proposals.js'
import { RefusedSessions } from './refused-sessions.js'

export interface ExecutorParts {
  readonly core: { readonly lastIndex: LogIndex; readonly leadingTerm: Term | null }
  readonly queue: ProposalQueue
  readonly applier: Applier
  readonly settings: ReplicaSettings
  readonly ticks: { nowMs(): number }
  readonly wake: () => void
  /** Keeps the leader from stepping down for the time that the last batch has taken. */
  readonly excuseStall: () => void
}

/** Batches of one leadership, each of which has run on the result of those before it. */
interface Chain {
  readonly execution: Execution
  readonly term: Term
  readonly willApply: (index: LogIndex, stamp: SessionStamp) => boolean
  /** Its forecast covers the entries up to here. */
  readonly endIndex: number
  /** Of its last entry. Any other entry may change the sessions or the fence, and so ends the chain. */
  lastIndex: number
  /** Set when the next proposal needs the whole log applied, or the forecast has counted one that was not appended. */
  isBroken: boolean
}

/** The last proposal of a batch, while its entry is not known. */
interface PendingProposal {
  readonly entry: PendingEntry
  readonly envelope: Uint8Array
  readonly stamp: SessionStamp | null
}

/** What a batch waits for: the `Hold` of its first proposal, or the entry of its last one. */
type BatchWait = Hold | { readonly kind: 'pending'; readonly proposal: PendingProposal }

interface SuspendedBatch extends PendingProposal {
  readonly chain: Chain
  readonly queuedMs: number
  readonly entries: ExecutedEntry[]
  /** Null until the entry is decided. */
  finish: Awaited<PendingEntry['decided']> | null
}

/** A batch takes no further proposal after this long, so that heartbeats go on. */
const batchMsMax = 20
/** After this many entries, the leader waits until its log is applied. */
const chainCountMax = 50_000
/** With fewer proposals, too few reads overlap to pay for a rehearsal. */
const rehearsalCountMin = 4

export class Executor {
  readonly #parts: ExecutorParts
  readonly #execute: () => Execution
  /** The gaps behind a write that the disks have no room for would use up their reserves. */
  readonly #refused = new RefusedSessions()
  #chain: Chain | null = null
  #hold: 'none' | 'pending' | 'released' = 'none'
  #heldBy: ProposalCall | null = null
  /** The holder under which the last batch was made. */
  #loggedBy: ProposalCall | null = null
  #suspended: SuspendedBatch | null = null

  constructor(parts: ExecutorParts, execute: () => Execution) {
    this.#parts = parts
    this.#execute = execute
  }

  /** Whether a batch has taken its proposals, and waits for its last entry. Nothing else may be appended meanwhile. */
  get isSuspended(): boolean {
    return this.#suspended !== null
  }

  /** Whether the next proposal can run now, or the suspended batch can end. */
  get isReady(): boolean {
    if (this.#suspended !== null) return this.#suspended.finish !== null
    if (this.#hold === 'pending') return false
    const { applier, core } = this.#parts
    if (applier.appliedIndex >= core.lastIndex) return true
    const chain = this.#chain
    if (chain?.lastIndex !== core.lastIndex || chain.term !== core.leadingTerm) return false
    return !chain.isBroken && chain.lastIndex < chain.endIndex && chain.execution.mayRunAhead
  }

  /** Whether the next proposal has waited for its `Hold`. No other could join its batch. */
  get isReleased(): boolean {
    return this.#hold === 'released'
  }

  /** The proposal at the head of the queue, if it has begun a `Hold`. */
  get holder(): ProposalCall | null {
    if (this.#heldBy !== null && this.#heldBy !== this.#parts.queue.nextCall) this.#heldBy = null
    return this.#heldBy
  }

  /** Runs one batch, and takes its proposals from the queue. @returns null if nothing is to be appended. */
  run(term: Term): ExecutedEntries | null {
    if (this.#suspended !== null) return this.#resume(this.#suspended, term)
    const { queue, settings, ticks, wake } = this.#parts
    const chain = this.#chainFor(term)
    const { holder } = this
    // A holder's wait in the queue belongs to its first batch only.
    const hasLogged = holder !== null && holder === this.#loggedBy
    const queuedMs = hasLogged ? ticks.nowMs() : (queue.nextCall?.queuedMs ?? 0)
    const entries: ExecutedEntry[] = []
    this.#hold = 'none'
    const last = this.#fill(chain, entries)
    const pending = last?.kind === 'pending' ? last.proposal : commitOf(chain.execution)
    if (chain.execution.mustRepeat === true) return this.#repeat()
    if (pending !== null) {
      this.#suspend({
        ...pending,
        chain,
        queuedMs,
        entries: entries.map(copyOfEntry),
        finish: null,
      })
      return null
    }
    const parts = chain.execution.end()
    if (last?.kind === 'hold') {
      const release = (): void => {
        this.#hold = 'released'
        wake()
      }
      this.#hold = 'pending'
      this.#heldBy = queue.nextCall ?? null
      last.start().then(release, release)
    }
    if (entries.length === 0 && parts === null) return null
    this.#loggedBy = holder
    return new ExecutedEntries({ term, queuedMs, entries, parts }, settings)
  }

  /** The core has appended entries of the last batch. */
  appended(firstIndex: LogIndex, lastIndex: LogIndex): void {
    if (this.#chain?.lastIndex === firstIndex - 1) this.#chain.lastIndex = lastIndex
  }

  /** The next batch waits until the whole log is applied. A suspended one is abandoned. */
  endChain(): void {
    this.#chain = null
    this.#suspended?.entry.abandon()
    this.#suspended = null
  }

  /** Sessions may advance under another leader. */
  leadershipLost(): void {
    this.#refused.clear()
  }

  #rehearse(chain: Chain): boolean {
    const { queue, applier } = this.#parts
    if (queue.waitingCount < rehearsalCountMin || applier.fence.isFrozen) return false
    return chain.execution.rehearse?.(() => this.#unrehearsed(chain)) ?? false
  }

  /** Their indexes are only a guess. */
  *#unrehearsed({ term, lastIndex }: Chain): Generator<CommittedEntry, void> {
    for (const { bytes, position } of this.#parts.queue.takeUnrehearsed()) {
      const { refusal, payload } = decodeProposal(bytes)
      if (refusal === null) yield { index: asIndex(lastIndex + 1 + position), term, payload }
    }
  }

  #repeat(): null {
    this.endChain()
    this.#parts.queue.putBack()
    // The next leader would run an interrupted call again.
    this.#parts.excuseStall()
    this.#parts.wake()
    return null
  }

  #suspend(batch: SuspendedBatch): void {
    const decide = (finish: SuspendedBatch['finish']): void => {
      batch.finish = finish
      this.#parts.wake()
    }
    this.#suspended = batch
    batch.entry.decided.then(decide, (error: unknown) =>
      decide(() => {
        throw executionFault(error)
      }),
    )
  }

  #resume(batch: SuspendedBatch, term: Term): ExecutedEntries | null {
    const { core, queue, settings } = this.#parts
    const { chain, queuedMs, entries, envelope, stamp, finish } = batch
    // The core may have ended a joint configuration, so that the entries would get other indexes than they ran with.
    const isNext = term === chain.term && core.lastIndex === chain.lastIndex
    const payload = isNext ? (finish?.() ?? null) : null
    if (chain.execution.mustRepeat === true) return this.#repeat()
    if (payload === null) {
      this.endChain()
      queue.dropped(
        () => new ClustorError('ERR_BUSY', 'the leader has had to discard a batch; try again'),
      )
      return null
    }
    this.#suspended = null
    if (payload instanceof Uint8Array) entries.push({ envelope, payload, isProposal: true })
    else if (payload !== 'kept') {
      chain.isBroken = true
      if (payload.code === 'ERR_DISK_FULL') this.#refused.refuse(stamp, payload)
      queue.droppedLast(payload)
    }
    const parts = chain.execution.end()
    if (entries.length === 0 && parts === null) return null
    return new ExecutedEntries({ term, queuedMs, entries, parts }, settings)
  }

  #chainFor(term: Term): Chain {
    const { applier, core, settings } = this.#parts
    const { lastIndex } = core
    if (this.#chain !== null && applier.appliedIndex < lastIndex) return this.#chain
    const willApply = applier.sessions.forecast(
      chainCountMax + proposalLimits(settings).batchCountMax,
    )
    const endIndex = lastIndex + chainCountMax
    const execution = this.#execute()
    this.#chain = { execution, term, willApply, endIndex, lastIndex, isBroken: false }
    return this.#chain
  }

  #fill(chain: Chain, entries: ExecutedEntry[]): BatchWait | null {
    const { queue, settings, ticks } = this.#parts
    const hasRehearsed = this.#rehearse(chain)
    const { batchBytesMax, batchCountMax } = proposalLimits(settings)
    const endMs = ticks.nowMs() + batchMsMax
    for (let byteCount = 0; queue.nextCall?.kind === entryKinds.normal;) {
      const bytes = queue.nextPayload()
      const command = decodeProposal(bytes)
      const result = this.#runNext(chain, command, entries.length)
      const envelope = bytes.subarray(0, bytes.length - command.payload.length)
      if (result?.kind === 'pending') {
        queue.takeNext()
        const proposal = { entry: result, envelope: Buffer.from(envelope), stamp: command.stamp }
        return { kind: 'pending', proposal }
      }
      if (result?.kind !== 'entry') {
        chain.isBroken ||= command.stamp !== null || result?.kind === 'after-apply'
        if (result === null || result.kind === 'after-apply') return null
        if (result.kind === 'hold') return entries.length === 0 ? result : null
        for (const payload of result.payloads)
          entries.push({ envelope: plainEnvelope, payload, isProposal: false })
        if (!result.staysQueued) queue.finishNext()
        return null
      }
      const entry = { envelope, payload: result.payload, isProposal: true }
      queue.takeNext()
      byteCount += frameBytesOf(entry)
      const isFull = entries.push(entry) === batchCountMax || byteCount > batchBytesMax / 2
      if (isFull || chain.execution.isOver || ticks.nowMs() >= endMs) break
      if (hasRehearsed && !queue.isNextRehearsed) break
    }
    return null
  }

  /** @param position within the batch. @returns null if the machine cannot run it. The first of a batch is then rejected. */
  #runNext(
    { execution, willApply, term, lastIndex }: Chain,
    { stamp, refusal, payload }: ReturnType<typeof decodeProposal>,
    position: number,
  ): ExecutionResult | null {
    const { queue, applier, settings } = this.#parts
    const index = asIndex(lastIndex + 1 + position)
    const isDue = stamp === null || willApply(index, stamp)
    if (isDue) this.#refused.accept(stamp)
    const earlier = this.#refused.errorBefore(stamp)
    if (earlier !== null) return this.#reject(earlier, position)
    // The applier answers such an entry without the machine.
    if (!isDue || refusal !== null || applier.fence.isFrozen) return entryOf(payload)
    try {
      return execution.run(
        { index, term, payload },
        executedLimitBytes(settings),
        queue.waitingCount,
      )
    } catch (error) {
      if (!(error instanceof ClustorError)) throw executionFault(error)
      return this.#reject(error, position)
    }
  }

  /** A proposal that is not the first of its batch stays in the queue instead. */
  #reject(error: ClustorError, position: number): null {
    if (position > 0) return null
    this.#parts.queue.takeNext()
    this.#parts.queue.dropped(() => error)
    return null
  }
}

function commitOf(execution: Execution): PendingProposal | null {
  const entry = execution.commit?.() ?? null
  return entry && { entry, envelope: plainEnvelope, stamp: null }
}

/** It stops the replica, as it would have done if the machine had met it in a committed entry. */
function executionFault(cause: unknown): ClustorError {
  const message = `the state machine failed on a proposal: ${messageOf(cause)}`
  return new ClustorError('ERR_APPLY_FAULT', message, { cause, outcome: 'unknown' })
}
