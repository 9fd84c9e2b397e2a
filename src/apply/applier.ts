import { ClustorError, messageOf } from '../base/errors.js'
import type { LogIndex, Term } from '../base/ids.js'
import { asIndex, asTerm } from '../base/ids.js'
import { assertNever, invariant } from '../base/invariant.js'
import { copyBytes, isBytes } from '../base/values.js'
import { entryKinds } from '../raft/entry-range.js'
import type { EntryRange, EntryRun } from '../raft/entry-range.js'
import type { MembershipChangeResult } from '../raft/membership-change.js'
import { decodeProposal, decodeSessionCommand } from './command.js'
import type { SessionStamp } from './command.js'
import { changeFence, frozen, noFence } from './fence.js'
import type { Fence } from './fence.js'
import { firstResult, isObject, keepResult, repeatedResult } from './kept-result.js'
import { isThenable } from './machine-output.js'
import { Refused, refusedAt } from './refusal.js'
import type { Refusal } from './refusal.js'
import { resultGone, SessionTable } from './sessions.js'
import type { Answer } from './sessions.js'
import { SkippedIndexes } from './skipped-indexes.js'
import type { StateMachine } from './state-machine.js'
import { TrackedBatch } from './tracked-batch.js'

/** Committed entries to apply, contiguous, with a way to get at each payload. */
export interface EntryBatch {
  readonly range: EntryRange
  /** The envelope bytes of the position-th entry. */
  payload(position: number): Uint8Array
}

/** Puts a committed membership change in force, on every replica alike. Called in index order, for each entry of kind
 *  membership, after the entries before it were applied and before the applied index passes it.
 *  @param payload empty: leave the joint configuration. */
export type ApplyMembership = (payload: Uint8Array, index: LogIndex) => MembershipChangeResult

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

/** Told of every entry, in order, after it was applied: its proposer, if it is here, gets the answer. */
export type Settle = (
  index: LogIndex,
  term: Term,
  answer: Answer | null,
  refusal: Refusal | null,
) => void

/** Feeds committed entries to the state machine, in order and exactly once per session sequence. */
export class Applier {
  readonly #machine: StateMachine
  readonly #applyMembership: ApplyMembership | null
  #sessions: SessionTable
  #skipped: SkippedIndexes
  #fence: Fence
  #durableIndex: LogIndex
  #appliedIndex: LogIndex
  #appliedTerm = asTerm(0)
  #busy = false

  constructor(machine: StateMachine, start: ApplierStart) {
    this.#machine = machine
    this.#applyMembership = start.applyMembership ?? null
    this.#appliedIndex = start.appliedIndex
    this.#sessions = start.sessions ?? new SessionTable()
    this.#skipped = start.skipped ?? new SkippedIndexes()
    this.#fence = start.fence ?? noFence
    this.#durableIndex = start.durableIndex ?? asIndex(0)
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  /** The term of the last entry that was applied since the start; 0 before. */
  get appliedTerm(): Term {
    return this.#appliedTerm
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
    this.#appliedIndex = appliedIndex
    this.#durableIndex = appliedIndex
    this.#sessions = sessions
    this.#skipped = skipped
    this.#fence = fence
  }

  /** Applies the entries right after the applied index. Returns undefined when the machine answered at once, a promise
   *  otherwise; until that has ended no other batch may come (P5).
   *  @throws ERR_APPLY_FAULT when the machine throws, rejects or returns another number of results;
   *  ERR_FORMAT_NEWER, ERR_LOG_CORRUPT or ERR_PROTOCOL when a committed command or membership change cannot be read. The applier is useless afterwards:
   *  the entry was neither applied nor skipped. */
  apply(batch: EntryBatch, settle: Settle | null): Promise<void> | undefined {
    const { firstIndex, lastIndex } = batch.range
    invariant(!this.#busy && firstIndex === this.#appliedIndex + 1, 'P5', {
      firstIndex,
      appliedIndex: this.#appliedIndex,
    })
    this.#busy = true
    const plan = this.#plan(batch)
    const results = plan.entries.length === 0 ? [] : this.#runMachine(plan, batch.range)
    if (isThenable(results)) return this.#finishLater(results, plan, batch.range, settle)
    this.#finish(results, plan, { lastIndex, settle })
    return undefined
  }

  #plan(batch: EntryBatch): Plan {
    const plan: Plan = {
      runs: batch.range.runs,
      first: batch.range.firstIndex,
      answers: [],
      entries: new TrackedBatch(),
      machineAnswers: [],
      inSession: [],
      retries: [],
      membership: [],
    }
    let position = 0
    for (const run of batch.range.runs) {
      for (let end = position + run.count; position < end; position++) {
        plan.answers.push(this.#planEntry(plan, run, position, batch))
      }
    }
    return plan
  }

  #planEntry(
    plan: Plan,
    run: EntryRun,
    position: number,
    batch: EntryBatch,
  ): Answer | Refused | null {
    const index = asIndex(plan.first + position)
    switch (run.kind) {
      case entryKinds.normal:
        return this.#planProposal(plan, run.term, index, batch.payload(position))
      case entryKinds.session:
        return this.#runSessionCommand(index, batch.payload(position))
      case entryKinds.membership:
        plan.membership.push({ position, payload: batch.payload(position) })
        return null
      case entryKinds.noop:
        return null
      default:
        return assertNever(run.kind)
    }
  }

  #planProposal(plan: Plan, term: Term, index: LogIndex, bytes: Uint8Array): Answer | Refused {
    const { stamp, payload, refusal } = decodeProposal(bytes)
    let answer: Answer
    if (stamp === null) {
      answer = { index, result: undefined }
    } else {
      const evaluation = this.#sessions.evaluate(index, stamp)
      if (evaluation.kind !== 'apply') {
        this.#skipped.add(index)
        if (evaluation.kind !== 'duplicate') return refuse(evaluation, stamp)
        plan.retries.push(index - plan.first)
        return evaluation.answer
      }
      answer = evaluation.answer
    }
    const error = frozen(this.#fence)
    if (error !== null) this.#skipped.add(index)
    if (refusal !== null || error !== null) {
      answer.result = refusal ?? new Refused('ERR_FROZEN', error?.message ?? '', error?.fields)
      return answer
    }
    if (index <= this.#durableIndex) {
      answer.result = resultGone
      return answer
    }
    plan.entries[plan.entries.length] = { index, term, payload }
    plan.machineAnswers.push(answer)
    plan.inSession.push(stamp !== null)
    return answer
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

  #runMachine(plan: Plan, range: EntryRange): readonly unknown[] | Promise<readonly unknown[]> {
    try {
      return this.#machine.apply(plan.entries)
    } catch (error) {
      throw applyFault(range, plan.entries, error)
    }
  }

  async #finishLater(
    results: PromiseLike<readonly unknown[]>,
    plan: Plan,
    range: EntryRange,
    settle: Settle | null,
  ): Promise<void> {
    let settled: readonly unknown[]
    try {
      settled = await results
    } catch (error) {
      throw applyFault(range, plan.entries, error)
    }
    this.#finish(settled, plan, { lastIndex: range.lastIndex, settle })
  }

  /** Its proposer hears of the configuration that is in force then, or why the change had no effect. */
  #changeMembership(plan: Plan, { position, payload }: PlannedChange): void {
    if (this.#applyMembership === null) return
    const index = asIndex(plan.first + position)
    const result = this.#applyMembership(payload, index)
    plan.answers[position] =
      result.kind === 'changed'
        ? { index, result: result.configuration }
        : new Refused('ERR_MEMBERSHIP_REFUSED', result.reason)
  }

  #finish(
    results: readonly unknown[],
    plan: Plan,
    end: { readonly lastIndex: LogIndex; readonly settle: Settle | null },
  ): void {
    assertResults(results, plan, end.lastIndex)
    plan.machineAnswers.forEach((answer, at) => {
      answer.result = plan.inSession[at] === true ? keepResult(results[at]) : results[at]
    })
    if (end.settle !== null) detachAnswers(plan, results)
    // Only what has run decides who votes: a change of this batch counts from here on.
    for (const change of plan.membership) this.#changeMembership(plan, change)
    this.#appliedIndex = end.lastIndex
    this.#appliedTerm = plan.runs.at(-1)?.term ?? this.#appliedTerm
    this.#busy = false
    if (end.settle !== null) settleAll(plan, end.settle)
  }
}

/** A membership entry of a batch. */
interface PlannedChange {
  readonly position: number
  readonly payload: Uint8Array
}

/** What evaluating a batch found, before the machine ran. */
interface Plan {
  readonly runs: readonly EntryRun[]
  readonly first: LogIndex
  /** One per entry of the batch. */
  readonly answers: (Answer | Refused | null)[]
  /** What the machine gets, and where its results go. */
  readonly entries: TrackedBatch
  readonly machineAnswers: Answer[]
  /** For each of those entries, whether the session table stores its answer. */
  readonly inSession: boolean[]
  /** Positions in the batch of the entries that repeat a stored answer. */
  readonly retries: number[]
  readonly membership: PlannedChange[]
}

/** Gives proposers answers of their own, so that they cannot change what the session table stores. */
function detachAnswers(plan: Plan, results: readonly unknown[]): void {
  plan.machineAnswers.forEach(({ index }, at) => {
    const result = results[at]
    const position = index - plan.first
    if (plan.inSession[at] === true) {
      if (isObject(result)) plan.answers[position] = { index, result: firstResult(result) }
    } else if (isBytes(result)) {
      plan.answers[position] = { index, result: copyBytes(result) }
    }
  })
  for (const position of plan.retries) {
    const { index, result } = plan.answers[position] as Answer
    if (result instanceof Refused) continue
    plan.answers[position] = { index, result: repeatedResult(result) }
  }
}

function settleAll(plan: Plan, settle: Settle): void {
  let position = 0
  for (const { term, count } of plan.runs) {
    for (let end = position + count; position < end; position++) {
      const answer = plan.answers[position] ?? null
      const index = asIndex(plan.first + position)
      const refusal = answer instanceof Refused ? answer : refusalIn(answer)
      settle(index, term, refusal === null ? (answer as Answer | null) : null, refusal)
    }
  }
}

/** What the proposer hears instead of a result: the refusal of the leader, or that the result is not kept. */
function refusalIn(answer: Answer | null): Refusal | null {
  if (answer?.result instanceof Refused) return refusedAt(answer.result, answer.index)
  if (answer?.result !== resultGone) return null
  const { index } = answer
  const message = `the proposal was applied at index ${index}; its result is no longer stored`
  return new Refused('ERR_RESULT_GONE', message, { appliedIndex: index }, 'unknown')
}

function refuse(
  evaluation:
    { kind: 'expired' } | { kind: 'window-full' } | { kind: 'gap'; expectedSequence: number },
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

function assertResults(results: readonly unknown[], plan: Plan, lastIndex: LogIndex): void {
  if (Array.isArray(results) && results.length === plan.entries.length) return
  const returned = Array.isArray(results) ? `${results.length} results` : 'no array'
  throw new ClustorError(
    'ERR_APPLY_FAULT',
    `the state machine returned ${returned} for ${plan.entries.length} entries`,
    { outcome: 'unknown', fields: { firstIndex: plan.first, lastIndex } },
  )
}

function applyFault(range: EntryRange, entries: TrackedBatch, cause: unknown): ClustorError {
  const reason = messageOf(cause)
  const { firstIndex, lastIndex } = range
  const index = entries.length === 1 ? (entries[0]?.index ?? null) : entries.reached
  const what =
    index === null ? `entries ${firstIndex} to ${lastIndex}` : `the entry at index ${index}`
  return new ClustorError('ERR_APPLY_FAULT', `the state machine failed on ${what}: ${reason}`, {
    cause,
    outcome: 'unknown',
    fields: { firstIndex, lastIndex, ...(index === null ? {} : { index }) },
  })
}
