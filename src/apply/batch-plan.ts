/** What became of each entry of a batch, and how sessions and proposers learn of it. */
import type { LogIndex, Term } from '../base/ids.js'
import { copyBytes, isBytes } from '../base/values.js'
import { firstResult, keepResult, repeatedResult } from './kept-result.js'
import { PackedEntries, PackedResults } from './packed-batch.js'
import { Refused, refusedAt } from './refusal.js'
import type { Refusal } from './refusal.js'
import { resultGone } from './sessions.js'
import type { Answer, AnswerRun, Results, StoredAnswer } from './sessions.js'

/** Consecutive entries that the machine has run. */
export interface AppliedRun {
  readonly index: LogIndex
  readonly term: Term
  readonly count: number
  /** Of the first one's result among those of the batch. */
  readonly position: number
}

/** Is told of every entry, in order, after it was applied, so that its proposer gets the answer. */
export interface Settler {
  /** The results are valid during this call. Their `at` gives a value that the session table does not share. */
  settleRun(run: AppliedRun, results: Results): void
  /** An entry that the machine did not run. */
  settle(index: LogIndex, term: Term, answer: Answer | null, refusal: Refusal | null): void
}

interface PlannedRun extends AppliedRun {
  /** Where the session keeps the results; null outside a session. */
  readonly answers: AnswerRun | null
}

/** An entry that the machine does not run. */
export interface PlannedEntry {
  readonly index: LogIndex
  readonly term: Term
  outcome: Answer | StoredAnswer | Refused | null
}

/** What the machine returned for a batch. */
export type BatchResults = PackedResults | readonly unknown[]

/** A plan that has ended, whose buffers the next batch of any partition uses. */
let spare: BatchPlan | null = null

export class BatchPlan {
  /** What the machine gets. */
  readonly entries = new PackedEntries()
  readonly packedResults = new PackedResults()
  /** In the order of the log. */
  steps: (PlannedRun | PlannedEntry)[] = []

  static begin(bytes: Uint8Array, countMax: number): BatchPlan {
    const plan = spare ?? new BatchPlan()
    spare = null
    plan.entries.reset(bytes, countMax)
    plan.packedResults.reset(countMax)
    return plan
  }

  end(): void {
    this.steps = []
    this.entries.reset()
    this.packedResults.reset()
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- The pool has one place.
    spare = this
  }

  /** Stores copies of the results in their sessions. */
  keep(results: BatchResults): void {
    for (const step of this.steps) {
      if ('outcome' in step || step.answers === null) continue
      const { position, count } = step
      step.answers.results =
        results instanceof PackedResults
          ? results.keep(position, count)
          : Array.from({ length: count }, (_, at) => keepResult(results[position + at]))
    }
  }

  /** After `keep`. */
  settle(results: BatchResults, settler: Settler): void {
    for (const step of this.steps) {
      if ('outcome' in step) settleEntry(step, settler)
      else if (results instanceof PackedResults) settler.settleRun(step, results)
      else {
        const own = step.answers === null ? resultWithoutSession : firstResult
        settler.settleRun(step, { at: (position) => own(results[position]) })
      }
    }
  }
}

/** The machine may reuse a buffer that it has returned. */
const resultWithoutSession = (result: unknown): unknown =>
  isBytes(result) ? copyBytes(result) : result

function settleEntry({ index, term, outcome }: PlannedEntry, settler: Settler): void {
  const answer = outcome !== null && 'answers' in outcome ? repeatedAnswer(outcome) : outcome
  if (answer instanceof Refused) settler.settle(index, term, null, answer)
  else settler.settle(index, term, answer, null)
}

/** The stored result, or what the proposer hears instead: the refusal of the leader, or that the result is not kept. */
function repeatedAnswer({ answers, position }: StoredAnswer): Answer | Refused {
  const { index, result } = answers.answerAt(position)
  if (result instanceof Refused) return refusedAt(result, index)
  if (result !== resultGone) return { index, result: repeatedResult(result) }
  const message = `the proposal was applied at index ${index}; its result is no longer stored`
  return new Refused('ERR_RESULT_GONE', message, { appliedIndex: index }, 'unknown')
}
