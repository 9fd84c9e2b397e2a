import { ClustorError, messageOf } from '../base/errors.js'
import type { LogIndex, Term } from '../base/ids.js'
import { asIndex, asTerm } from '../base/ids.js'
import { assertNever, invariant } from '../base/invariant.js'
import { assertOwned, drop, hold, surrender } from '../os/lent-bytes.js'
import { entryKinds } from '../raft/entry-range.js'
import type { EntryRange, EntryRun } from '../raft/entry-range.js'
import type { MembershipChangeResult } from '../raft/membership-change.js'
import { BatchPlan } from './batch-plan.js'
import type { BatchResults, PlannedEntry, Settler } from './batch-plan.js'
import { decodeProposal, decodeSessionCommand, envelopeBytesOf } from './command.js'
import type { SessionStamp } from './command.js'
import { EntryWalker } from './entry-walker.js'
import type { EntryBatch } from './entry-walker.js'
import { executeProposals } from './execution.js'
import type { Executing } from './execution.js'
import { changeFence, frozen, noFence } from './fence.js'
import type { Fence } from './fence.js'
import { GroupBuffer } from './groups.js'
import type { ArrangedBatch } from './groups.js'
import { isThenable } from './machine-output.js'
import type { PackedEntries } from './packed-batch.js'
import { ApplyDeferred, ApplyPaused, borrows, packedApplyOf } from './packed-methods.js'
import { Refused } from './refusal.js'
import { AnswerRun, resultGone, SessionTable } from './sessions.js'
import type { Answer, Evaluation } from './sessions.js'
import { SkippedIndexes } from './skipped-indexes.js'
import type { StateMachine } from './state-machine.js'
import { TrackedBatch } from './tracked-batch.js'
import { timeCall } from './call-table.js'

/** Puts a committed membership change in force, on every replica alike. Called in index order, for each entry of kind
 *  membership, after the entries before it were applied and before the applied index passes it.
 *  @param payload empty: leave the joint configuration. */
export type ApplyMembership = (payload: Uint8Array, index: LogIndex) => MembershipChangeResult

/** Repeats an attempt for as long as it throws ApplyDeferred. */
type RetryApply = <Results>(
  first: ApplyDeferred,
  attempt: () => Results | Promise<Results>,
) => Promise<Results>

export interface ApplierStart {
  /** The last entry that the machine has applied. */
  readonly appliedIndex: LogIndex
  readonly sessions?: SessionTable
  readonly skipped?: SkippedIndexes
  readonly fence?: Fence
  /** Entries up to here are in the machine already: they are replayed for the sessions alone, whose answers are gone. */
  readonly durableIndex?: LogIndex
  /** Absent: membership entries have no effect here, for a machine that is fed without a core. */
  readonly applyMembership?: ApplyMembership
}

/** Feeds committed entries to the state machine, in order and exactly once per session sequence. Consecutive
 *  proposals of one session are one run: the session table looks at the first, and keeps their answers together. */
export class Applier {
  readonly #machine: StateMachine
  readonly #applyMembership: ApplyMembership | null
  #sessions: SessionTable
  #skipped: SkippedIndexes
  #fence: Fence
  #durableIndex: LogIndex
  #seenIndex: LogIndex
  /** Null for a machine whose leader makes no groups. */
  readonly #groups: GroupBuffer | null
  #appliedIndex: LogIndex
  #appliedTerm = asTerm(0)
  /** Of the last membership entry that was put in force. One within a group comes again after `rewind`. */
  #membershipIndex = 0
  #busy = false
  /** The membership entries of the batch that is being applied. */
  readonly #changes: { readonly entry: PlannedEntry; readonly payload: Uint8Array }[] = []

  constructor(machine: StateMachine, start: ApplierStart) {
    this.#machine = machine
    this.#applyMembership = start.applyMembership ?? null
    this.#seenIndex = this.#appliedIndex = start.appliedIndex
    this.#groups = (machine as Executing)[executeProposals] === undefined ? null : new GroupBuffer()
    this.#sessions = start.sessions ?? new SessionTable()
    this.#skipped = start.skipped ?? new SkippedIndexes()
    this.#fence = start.fence ?? noFence
    this.#durableIndex = start.durableIndex ?? asIndex(0)
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  /** The last entry that it was given. Those after the applied index belong to an incomplete group, and have had no effect. */
  get seenIndex(): LogIndex {
    return this.#seenIndex
  }

  /** The term of the last entry that was applied since the start; 0 before. */
  get appliedTerm(): Term {
    return this.#appliedTerm
  }

  /** Whether the machine is a database, whose log may have groups (groups.ts). */
  get takesGroups(): boolean {
    return this.#groups !== null
  }

  get sessions(): SessionTable {
    return this.#sessions
  }

  /** Whether proposals run, as far as entries were looked at. */
  get fence(): Fence {
    return this.#fence
  }

  /** The committed proposals that did not run: retries that had run before, and refused ones. */
  get skipped(): SkippedIndexes {
    return this.#skipped
  }

  /** The machine has taken a snapshot: the state of the sessions comes with it. Between two batches only (P5). */
  restart({
    appliedIndex,
    sessions,
    skipped,
    fence,
  }: Required<Omit<ApplierStart, 'applyMembership' | 'durableIndex'>>): void {
    invariant(!this.#busy && appliedIndex >= this.#appliedIndex, 'P5', { appliedIndex })
    this.#seenIndex = this.#appliedIndex = appliedIndex
    this.#groups?.clear()
    this.#durableIndex = appliedIndex
    this.#sessions = sessions
    this.#skipped = skipped
    this.#fence = fence
  }

  /** Forgets the incomplete group, whose entries must then be given again. Between two batches only (P5). */
  rewind(): void {
    invariant(!this.#busy, 'P5', { appliedIndex: this.#appliedIndex })
    this.#seenIndex = this.#appliedIndex
    this.#groups?.clear()
  }

  /** Applies the entries right after `seenIndex`. Returns undefined when the machine answered at once, a promise
   *  otherwise; until that has ended no other batch may come (P5).
   *  @throws ERR_APPLY_FAULT when the machine throws, rejects or returns another number of results;
   *  ERR_FORMAT_NEWER, ERR_LOG_CORRUPT or ERR_PROTOCOL when a committed command or membership change cannot be read. The applier is useless afterwards:
   *  the entry was neither applied nor skipped. */
  apply(batch: EntryBatch, settler: Settler | null, retry?: RetryApply): Promise<void> | undefined {
    const { range } = batch
    invariant(!this.#busy && range.firstIndex === this.#seenIndex + 1, 'P5', {
      firstIndex: range.firstIndex,
      appliedIndex: this.#seenIndex,
    })
    assertOwned(batch.bytes)
    this.#busy = true
    const arranged = this.#groups?.arrange(batch) ?? null
    const plan = arranged === null ? this.#plan(batch) : this.#planEach(arranged)
    const results = plan.entries.count === 0 ? [] : this.#runMachine(plan, range, retry)
    if (results instanceof Promise) {
      const { bytes } = plan.entries
      hold(bytes)
      return results.then((settled) => {
        drop(bytes)
        this.#finish(settled, plan, range, settler)
      })
    }
    this.#finish(results, plan, range, settler)
    return undefined
  }

  #plan(batch: EntryBatch): BatchPlan {
    const plan = BatchPlan.begin(batch.bytes, batch.range.byteLengths.length)
    const walker = new EntryWalker(batch)
    for (const run of batch.range.runs) {
      for (const end = walker.index + run.count; walker.index < end;) {
        if (run.kind !== entryKinds.normal) this.#planOwnEntry(plan, run, walker)
        else this.#planProposals(plan, run.term, walker, end - walker.index)
      }
    }
    return plan
  }

  #planEach({ bytes, entries }: ArrangedBatch): BatchPlan {
    const plan = BatchPlan.begin(bytes, entries.length)
    for (const entry of entries) {
      const { index, term } = entry
      const range = { firstIndex: index, byteLengths: [entry.frameBytes] }
      const walker = new EntryWalker({ bytes, range }, entry.offset)
      if (entry.isAbandoned) {
        this.#skipped.add(index)
        plan.steps.push({ index, term, outcome: abandoned(index, term) })
      } else if (entry.kind === entryKinds.normal) this.#planProposals(plan, term, walker, 1)
      else this.#planOwnEntry(plan, entry, walker)
    }
    return plan
  }

  #planOwnEntry(
    plan: BatchPlan,
    { kind, term }: Omit<EntryRun, 'count'>,
    walker: EntryWalker,
  ): void {
    const { index } = walker
    const entry: PlannedEntry = { index, term, outcome: null }
    if (kind === entryKinds.session)
      entry.outcome = this.#runSessionCommand(index, walker.payload())
    if (kind === entryKinds.membership) this.#changes.push({ entry, payload: walker.payload() })
    plan.steps.push(entry)
    walker.next()
  }

  /** Plans the next proposal, and with it those that continue it; `countMax` in all. */
  #planProposals(plan: BatchPlan, term: Term, walker: EntryWalker, countMax: number): void {
    const { index } = walker
    const { stamp, refusal } = decodeProposal(walker.payload())
    const evaluation = stamp === null ? null : this.#sessions.evaluate(index, stamp)
    let outcome: PlannedEntry['outcome']
    if (evaluation === null || evaluation.kind === 'apply') {
      const answers = evaluation?.answers ?? null
      const instead = this.#insteadOfResult(index, refusal)
      if (instead === null) {
        const count =
          1 + walker.countFollowing(Math.min(countMax - 1, evaluation?.room ?? Infinity))
        if (stamp !== null && answers !== null)
          this.#sessions.extend(stamp.session, answers, count - 1)
        plan.steps.push({ index, term, count, position: plan.entries.count, answers })
        walker.take(count, envelopeBytesOf(stamp), term, plan.entries)
        return
      }
      outcome = { answers: answers ?? new AnswerRun(index, 0), position: 0 }
      outcome.answers.results = [instead]
    } else {
      this.#skipped.add(index)
      outcome =
        evaluation.kind === 'duplicate' ? evaluation : refuse(evaluation, stamp as SessionStamp)
    }
    plan.steps.push({ index, term, outcome })
    walker.next()
  }

  /** What stands for the result of a proposal that is due but does not run; null if it runs. */
  #insteadOfResult(index: LogIndex, refusal: Refused | null): Refused | typeof resultGone | null {
    const error = frozen(this.#fence)
    if (error === null) return refusal ?? (index <= this.#durableIndex ? resultGone : null)
    this.#skipped.add(index)
    return refusal ?? new Refused('ERR_FROZEN', error.message, error.fields)
  }

  #runSessionCommand(index: LogIndex, bytes: Uint8Array): Answer | Refused {
    const command = decodeSessionCommand(bytes)
    switch (command.kind) {
      case 'open-session':
        if (command.id !== undefined && this.#sessions.ownerOf(command.id) !== undefined) {
          return new Refused('ERR_BUSY', `session id ${command.id} is in use; open a session again`)
        }
        this.#sessions.open(index, command.limits, command.owner, command.id)
        return { index, result: undefined }
      case 'close-session':
        this.#sessions.close(command.session)
        return { index, result: undefined }
      case 'freeze':
      case 'thaw': {
        const fence = changeFence(this.#fence, command)
        if (fence instanceof Refused) return fence
        this.#fence = fence
        return { index, result: fence }
      }
    }
  }

  #runMachine(
    plan: BatchPlan,
    range: EntryRange,
    retry: RetryApply | undefined,
  ): BatchResults | Promise<BatchResults> {
    const { entries, packedResults } = plan
    assertOwned(entries.bytes)
    const applyPacked = packedApplyOf(this.#machine)
    if (applyPacked === undefined) return this.#runListed(entries, range)
    try {
      applyPacked(this.#machine, entries, packedResults)
      return packedResults
    } catch (error) {
      if (error instanceof ApplyPaused)
        return error.until.then(() => this.#runMachine(plan, range, retry))
      if (!(error instanceof ApplyDeferred))
        throw applyFault(range, entries, entries.indexAt(packedResults.count), error)
      if (retry === undefined) throw error
      return retry(error, () => this.#runMachine(plan, range, undefined))
    }
  }

  #runListed(entries: PackedEntries, range: EntryRange): BatchResults | Promise<BatchResults> {
    if (!borrows(this.#machine, 'apply')) surrender(entries.bytes)
    const batch = new TrackedBatch()
    for (let at = 0; at < entries.count; at++) batch[at] = entries.at(at)
    const fail = (error: unknown): never => {
      throw applyFault(range, entries, batch.reached, error)
    }
    let results: ReturnType<StateMachine['apply']>
    try {
      results = timeCall(this.#machine, 'method', 'apply', () => this.#machine.apply(batch))
    } catch (error) {
      return fail(error)
    }
    return isThenable(results) ? Promise.resolve(results).catch(fail) : results
  }

  #finish(
    results: BatchResults,
    plan: BatchPlan,
    range: EntryRange,
    settler: Settler | null,
  ): void {
    if (results !== plan.packedResults) assertResults(results, plan.entries.count, range)
    plan.keep(results)
    // Only what has run decides who votes: a change of this batch counts from here on.
    if (this.#changes.length > 0) this.#changeMembership()
    this.#seenIndex = range.lastIndex
    this.#appliedIndex = asIndex((this.#groups?.openIndex ?? range.lastIndex + 1) - 1)
    this.#appliedTerm = range.runs.at(-1)?.term ?? this.#appliedTerm
    this.#busy = false
    if (settler !== null) plan.settle(results, settler)
    plan.end()
  }

  /** Each proposer hears of the configuration that is in force then, or why the change had no effect. */
  #changeMembership(): void {
    for (const { entry, payload } of this.#changes.splice(0)) {
      if (entry.index <= this.#membershipIndex) continue
      this.#membershipIndex = entry.index
      const result = this.#applyMembership?.(payload, entry.index)
      if (result === undefined) continue
      entry.outcome =
        result.kind === 'changed'
          ? { index: entry.index, result: result.configuration }
          : new Refused('ERR_MEMBERSHIP_REFUSED', result.reason)
    }
  }
}

const abandoned = (index: LogIndex, term: Term): Refused =>
  new Refused(
    'ERR_PROPOSAL_LOST',
    `leadership of term ${term} ended before the changes of the proposal at index ${index} were in the log`,
  )

function refuse(
  evaluation: Exclude<Evaluation, { kind: 'apply' | 'duplicate' }>,
  { session, sequence, acknowledgedSequence }: SessionStamp,
): Refused {
  const fields = { session, sequence }
  switch (evaluation.kind) {
    case 'expired': {
      const message = `session ${session} is unknown or has expired; open a new session`
      return new Refused('ERR_SESSION_EXPIRED', message, fields)
    }
    case 'gap': {
      const { expectedSequence } = evaluation
      // The client has discarded what it acknowledged, so it can never fill this gap.
      if (expectedSequence <= acknowledgedSequence) {
        const message = `session ${session} has lost its acknowledged proposals from ${expectedSequence} on; open a new session`
        return new Refused('ERR_SESSION_EXPIRED', message, fields)
      }
      const message = `session ${session} expects sequence ${expectedSequence}, got ${sequence}; propose in order`
      return new Refused('ERR_SESSION_GAP', message, { ...fields, expectedSequence })
    }
    case 'window-full': {
      const message = `session ${session} has too many unacknowledged results; acknowledge some and propose ${sequence} again`
      return new Refused('ERR_BUSY', message, fields)
    }
    default:
      return assertNever(evaluation)
  }
}

function assertResults(
  results: unknown,
  count: number,
  { firstIndex, lastIndex }: EntryRange,
): void {
  if (Array.isArray(results) && results.length === count) return
  const returned = Array.isArray(results) ? `${results.length} results` : 'no array'
  throw new ClustorError(
    'ERR_APPLY_FAULT',
    `the state machine returned ${returned} for ${count} entries`,
    { outcome: 'unknown', fields: { firstIndex, lastIndex } },
  )
}

/** @param reached the entry that the machine was at, if that is known. */
function applyFault(
  { firstIndex, lastIndex }: EntryRange,
  entries: PackedEntries,
  reached: LogIndex | null,
  cause: unknown,
): ClustorError {
  const reason = messageOf(cause)
  const index = entries.count === 1 ? entries.indexAt(0) : reached
  const what =
    index === null ? `entries ${firstIndex} to ${lastIndex}` : `the entry at index ${index}`
  return new ClustorError('ERR_APPLY_FAULT', `the state machine failed on ${what}: ${reason}`, {
    cause,
    outcome: 'unknown',
    fields: { firstIndex, lastIndex, ...(index === null ? {} : { index }) },
  })
}
