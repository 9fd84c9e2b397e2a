/** The journal of an invocation in format 3. Entries are only appended, and an entry's position is its index. */
import { weightOf } from '../base/json.js'

/** A call of the agent, recorded before it is sent. Steps are numbered from 0 in the order in which the agent makes them. */
export interface CallEntry {
  readonly kind: 'call'
  readonly step: number
  /** The position of the last answer that the agent had seen; 0 before the first. */
  readonly after: number
  /** What is called, such as `POST https://bank.example/charge`. */
  readonly target: string
  /** A hash of the whole request. */
  readonly digest: string
  /** The beginning and the end of the request's content, for operators. */
  readonly excerpt?: string | undefined
  /** A hash of the content alone, where the excerpt does not show all of it. */
  readonly contentDigest?: string | undefined
  /** When a sleep ends or a wait times out. */
  readonly due?: number | undefined
  /** The idempotency key, since format 4. */
  readonly key?: string | undefined
}

/** The pieces in which the agent reads the beginning of a streamed response, each with the time at which it does. */
export type Parts = readonly (readonly [characters: number, at: number])[]

/** The result of a step. `text` is JSON with `value` or `error`. */
export interface AnswerEntry {
  readonly kind: 'answer'
  readonly step: number
  readonly at: number
  readonly text: string
  /** `failed` is an error or an HTTP status of 400 or above. `limited` is the error for a turn that has reached a limit. */
  readonly outcome?: 'failed' | 'cancelled' | 'limited' | undefined
  readonly parts?: Parts | undefined
}

/** The agent that a step has asked is being cancelled, so its failure is not the step's answer. Since format 4. */
export interface AbortEntry {
  readonly kind: 'abort'
  readonly step: number
}

export interface StartEntry {
  readonly kind: 'start'
  readonly at: number
  /** Of the agent's random numbers. */
  readonly seed: string
  /** The invocation's seed, from which the keys of its calls derive. Since format 4. */
  readonly keySeed?: string | undefined
  /** See `TimeMask`. Since format 5. */
  readonly masksDerivedTimes?: true | undefined
  /** See `TimeMask`. Since format 8. */
  readonly masksEncodedAndEarlierTimes?: true | undefined
  /** The time zone of the node on which the turn began. Since format 7. */
  readonly timeZone?: string | undefined
  /** The versions of that node's locale and time zone data, which can explain a divergence. Since format 7. */
  readonly intlVersion?: string | undefined
}

/** Which times the idempotency keys of a turn ignore. */
export type TimeRules = Pick<StartEntry, 'masksDerivedTimes' | 'masksEncodedAndEarlierTimes'>

const timeRulesOf = ({ masksDerivedTimes, masksEncodedAndEarlierTimes }: TimeRules): TimeRules => ({
  masksDerivedTimes,
  ...(masksEncodedAndEarlierTimes && { masksEncodedAndEarlierTimes }),
})

/** An attempt that failed and that the agent does not see. */
export interface RetryEntry {
  readonly kind: 'retry'
  readonly step: number
  /** Counts from 1. */
  readonly attempt: number
  readonly reason: string
  /** Of the response, if there was one. */
  readonly status?: number | undefined
  /** The time of the next attempt. */
  readonly due: number
}

/** A rerun made another call than the recorded one. */
export interface DivergenceEntry {
  readonly kind: 'divergence'
  readonly step: number
  readonly recorded: string
  readonly now: string
}

export type JournalEntry =
  | StartEntry
  | AbortEntry
  | CallEntry
  | RetryEntry
  /** The id of the remote task that a step has started. */
  | { readonly kind: 'task'; readonly step: number; readonly id: string }
  | AnswerEntry
  | DivergenceEntry
  /** An operator has replayed the dead letter. */
  | { readonly kind: 'replay'; readonly at: number }

export type Journal = readonly JournalEntry[]

/** What the entries say about one step. */
export interface Step {
  call: CallEntry
  /** The latest one. */
  retry?: RetryEntry | undefined
  task?: string
  abort?: AbortEntry | undefined
  answer?: (AnswerEntry & { readonly position: number }) | undefined
  /** A replay has opened the step again, and its call has not been recorded since. */
  isReopened: boolean
  /** An attempt failed before that replay. */
  hasFailedBefore?: boolean
}

/** What the calls of one turn may be answered in all. */
export const answerBytesMax = 16 * 1024 * 1024
/** Above this size a journal takes nothing but a divergence or a replay. Its turn has exceeded its limit long before. */
export const journalBytesMax = 2 * answerBytesMax

/** A journal by steps. It follows from the entries, and is not part of the state. */
export class JournalIndex {
  readonly steps: Step[] = []
  /** The agent's clock at the start, and after each answer, by position. */
  readonly times = new Map<number, number>()
  seed: string | undefined
  keySeed: string | undefined
  timeRules: TimeRules = {}
  timeZone: string | undefined
  intlVersion: string | undefined
  bytes = 0
  /** The position of the last answer on which a recorded call may depend. */
  actedOn = -1
  /** Whether a cancellation was thrown into the agent. */
  isCancelled = false
  /** The same for a limit. */
  isLimited = false
  /** When an operator last replayed the turn. */
  replayedAt = 0
  #length = 0

  /** Whether a run with this seed and this first reading of the clock has written the journal. */
  isOfRun(seed: string | undefined, startedAt: number | undefined): boolean {
    return this.seed === seed && (this.keySeed === undefined || this.times.get(0) === startedAt)
  }

  /** Commands are applied more than once, and an earlier owner may still write, so the first entry of each kind for a step counts. */
  check(entry: JournalEntry): 'new' | 'known' | 'conflict' {
    if (entry.kind === 'start')
      return this.seed === undefined
        ? 'new'
        : this.isOfRun(entry.seed, entry.at)
          ? 'known'
          : 'conflict'
    if (this.seed === undefined) return 'conflict'
    if (entry.kind === 'replay' || entry.kind === 'divergence') return 'new'
    if (this.bytes > journalBytesMax) return 'conflict'
    const step = this.steps[entry.step]
    if (step === undefined)
      return entry.kind === 'call' && entry.step === this.steps.length ? 'new' : 'conflict'
    if (entry.kind === 'call')
      return step.isReopened ? 'new' : step.call.digest === entry.digest ? 'known' : 'conflict'
    if (step.answer !== undefined) return 'known'
    if (entry.kind === 'retry') return entry.attempt > (step.retry?.attempt ?? 0) ? 'new' : 'known'
    if (entry.kind === 'abort') return step.abort === undefined ? 'new' : 'known'
    return entry.kind === 'task' && step.task !== undefined ? 'known' : 'new'
  }

  add(entry: JournalEntry): void {
    const position = this.#length++
    this.bytes += weightOf(entry)
    if (entry.kind === 'start') {
      this.seed = entry.seed
      this.keySeed = entry.keySeed
      this.timeRules = timeRulesOf(entry)
      this.timeZone = entry.timeZone
      this.intlVersion = entry.intlVersion
      this.times.set(position, entry.at)
    } else if (entry.kind === 'replay') {
      this.#reopen(entry.at)
    } else if (entry.kind === 'call') {
      this.steps[entry.step] = { ...this.steps[entry.step], call: entry, isReopened: false }
      this.actedOn = Math.max(this.actedOn, entry.after)
    } else if (entry.kind !== 'divergence') {
      this.#update(this.steps[entry.step] as Step, entry, position)
    }
  }

  #update(
    step: Step,
    entry: Extract<JournalEntry, { kind: 'retry' | 'task' | 'abort' | 'answer' }>,
    position: number,
  ): void {
    if (entry.kind === 'retry') step.retry = entry
    if (entry.kind === 'task') step.task = entry.id
    if (entry.kind === 'abort') step.abort = entry
    if (entry.kind !== 'answer') return
    step.answer = { ...entry, position }
    this.times.set(position, entry.at)
    this.isCancelled ||= entry.outcome === 'cancelled'
    this.isLimited ||= entry.outcome === 'limited'
  }

  /** No effect depends on a failure that no call has followed, so a replay may try that step again. The clock catches up at the last
   *  answer that stays, so that the repeated requests carry a current time. */
  #reopen(at: number): void {
    const failures = this.#failures()
    let last = 0
    for (const step of this.steps) {
      const { answer } = step
      if (answer === undefined || (failures.has(step) && answer.position > this.actedOn))
        Object.assign(step, {
          hasFailedBefore: step.hasFailedBefore === true || (answer ?? step.retry) !== undefined,
          answer: undefined,
          retry: undefined,
          abort: undefined,
          isReopened: true,
        })
      else last = Math.max(last, answer.position)
    }
    this.times.set(last, at)
    this.replayedAt = at
    this.isCancelled = false
  }

  /** The steps whose answers a replay may discard. */
  #failures(): Set<Step> {
    const { steps, actedOn } = this
    const failed = steps.filter(({ answer }) => answer?.outcome === 'failed')
    const cancelled = steps.filter(({ answer }) => answer?.outcome === 'cancelled')
    if (this.keySeed === undefined) return new Set([...failed, ...cancelled])
    // A cancellation that the agent has acted on stays for all of its calls.
    const staysCancelled = cancelled.some(({ answer }) => (answer?.position ?? 0) <= actedOn)
    // If a timer has aborted one of the last requests, as that of `AbortSignal.timeout` does, it would do so again.
    const hasTimedOut = steps.some(
      ({ call, answer }) => call.key !== undefined && answer === undefined && call.after >= actedOn,
    )
    const timers = steps.filter(
      ({ call, answer }) => hasTimedOut && call.target === 'sleep' && answer?.outcome === undefined,
    )
    return new Set([...failed, ...(staysCancelled ? [] : cancelled), ...timers])
  }
}

const indexes = new WeakMap<Journal, JournalIndex>()

/** Valid until the next `append` to this journal. */
export function indexOf(journal: Journal = []): JournalIndex {
  let index = indexes.get(journal)
  if (index !== undefined) return index
  index = new JournalIndex()
  for (const entry of journal) index.add(entry)
  indexes.set(journal, index)
  return index
}

/** @returns the journal with the entries that it did not have; null if one of them contradicts it. */
export function append(journal: Journal | undefined, entries: Journal): Journal | null {
  const index = indexOf(journal)
  if (journal !== undefined) indexes.delete(journal)
  const grown = [...(journal ?? [])]
  for (const entry of entries) {
    const verdict = index.check(entry)
    if (verdict === 'conflict') return null
    if (verdict === 'known') continue
    index.add(entry)
    grown.push(entry)
  }
  indexes.set(grown, index)
  return grown
}

/** The id of a question ends with the number of its step. */
export const stepOfQuestion = (id: string): number => Number(id.slice(id.lastIndexOf('-') + 1))
