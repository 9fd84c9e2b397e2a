import type { Call, IdRange, Progress, Timing } from '../sandbox/protocol.js'
import { indexOf } from '../state/journal.js'
import type { CallEntry, DivergenceEntry, Journal, StartEntry } from '../state/journal.js'
import { callText, describeCall } from './describe-call.js'
import { EffectNames } from './seeds.js'

/** An answer as the sandbox takes it. */
export interface Given {
  readonly id: number
  readonly answer: string
  readonly timing: Timing
}

/** The place of one run in its journal. The agent gets nothing but recorded answers, in their order, and must make the recorded
 *  calls at the same places. So the first run, a takeover and a replay all take the same path. */
export class Cursor {
  readonly #read: () => Journal | undefined
  readonly #open = new Map<number, Call>()
  readonly #names: EffectNames | undefined
  readonly #aborted: [step: number, call: Call][] = []
  #outraced: readonly number[] = []
  #siblings: readonly IdRange[] = []
  readonly #runStartedAt = Date.now()
  #unrecorded: CallEntry[] = []
  #stepCount = 0
  /** Of the last answer that the agent got. */
  #position = 0
  #clock: number
  #returnedAt: number | undefined

  constructor(
    startedAt: number,
    read: () => Journal | undefined,
    { keySeed, ...timeRules }: Partial<StartEntry> = {},
  ) {
    this.#names =
      keySeed === undefined ? undefined : new EffectNames(keySeed, [startedAt], timeRules)
    this.#clock = startedAt
    this.#read = read
  }

  /** The calls that the agent waits for, by step. */
  get open(): ReadonlyMap<number, Call> {
    return this.#open
  }

  /** The position of the last answer that the handler saw, once it has returned. */
  get returnedAt(): number | undefined {
    return this.#returnedAt
  }

  /** The open steps that have lost a race against a timer, after which the agent has made another request. */
  get outraced(): number[] {
    return this.#stepsOf((id) => this.#outraced.includes(id))
  }

  /** The same for the open steps of a `Promise.all` that has rejected. */
  get siblings(): number[] {
    return this.#stepsOf((id) => this.#siblings.some(([first, end]) => id >= first && id < end))
  }

  /** Whether an earlier run has come at least this far. */
  get isRepeating(): boolean {
    return indexOf(this.#read()).actedOn >= this.#position
  }

  /** Takes the calls that the agent has just made or aborted. @returns the first that differs from the journal. */
  note(progress: Extract<Progress, { kind: 'waiting' }>): DivergenceEntry | null {
    const { calls, aborted = [], outraced = [], siblings = [], hasReturned } = progress
    this.#outraced = outraced
    this.#siblings = siblings
    if (hasReturned === true) this.#returnedAt ??= this.#position
    const { steps, replayedAt } = indexOf(this.#read())
    // The agent's clock lags after a replay, a suspension or a takeover. That must not use up the time of a new request.
    const now = Math.max(this.#clock, replayedAt, this.#runStartedAt)
    const hasRequest = calls.some(
      ({ op }, at) =>
        op !== 'sleep' && op !== 'signal' && steps[this.#stepCount + at]?.isReopened !== false,
    )
    for (const call of calls) {
      // The timer of an `AbortSignal` may be older than the request that it limits.
      const isTimer = call.op === 'sleep' && call.isAwaited !== true
      const since = Math.max(this.#clock, isTimer ? replayedAt : 0)
      const entry = this.#entryOf(call, hasRequest ? now : since)
      const recorded = steps[entry.step]
      // A question that was delivered cannot be changed, whereas a request that failed is sent again.
      const mayDiffer = recorded?.isReopened === true && call.op !== 'ask'
      if (recorded !== undefined && !matches(recorded.call, entry, { mayDiffer }))
        return divergenceOf(recorded.call, entry)
      const key = this.#names?.keyOf(call, entry.step, recorded?.call.key)
      if (recorded?.isReopened !== false) this.#unrecorded.push({ ...entry, key })
      this.#open.set(entry.step, call)
    }
    for (const [step, call] of aborted.length === 0 ? [] : this.#open) {
      if (!aborted.includes(call.id)) continue
      this.#open.delete(step)
      this.#aborted.push([step, call])
    }
    return null
  }

  /** The answer that the agent gets next, if it is recorded. */
  next(): Given | undefined {
    const { steps, times } = indexOf(this.#read())
    const [first] = [...this.#open.keys()]
      .flatMap((step) => steps[step]?.answer ?? [])
      .sort((left, right) => left.position - right.position)
    if (first === undefined) return undefined
    const { id } = this.#open.get(first.step) as Call
    this.#open.delete(first.step)
    this.#position = first.position
    this.#clock = Math.max(this.#clock, times.get(first.position) ?? 0)
    this.#names?.noteClock(this.#clock)
    return { id, answer: first.text, timing: { at: this.#clock, parts: first.parts } }
  }

  /** To be asked when the agent has returned, or has had every answer. @returns a recorded call that it has not made. */
  missing(): DivergenceEntry | null {
    const recorded = indexOf(this.#read()).steps[this.#stepCount]
    return recorded === undefined ? null : divergenceOf(recorded.call, undefined)
  }

  /** The calls that must be recorded before any is sent. */
  takeUnrecorded(): CallEntry[] {
    const entries = this.#unrecorded
    this.#unrecorded = []
    return entries
  }

  /** The calls that the agent has aborted since this was last asked. */
  takeAborted(): [step: number, call: Call][] {
    return this.#aborted.splice(0)
  }

  #stepsOf(matches: (id: number) => boolean): number[] {
    return [...this.#open].filter(([, { id }]) => matches(id)).map(([step]) => step)
  }

  #entryOf(call: Call, now: number): CallEntry {
    const waitMs = call.op === 'sleep' ? call.ms : 'timeoutMs' in call ? call.timeoutMs : undefined
    return {
      kind: 'call',
      step: this.#stepCount++,
      after: this.#position,
      ...describeCall(call),
      due: waitMs === undefined ? undefined : now + Math.max(0, Math.ceil(waitMs)),
    }
  }
}

const matches = (
  recorded: CallEntry,
  made: CallEntry,
  { mayDiffer }: { readonly mayDiffer: boolean },
): boolean =>
  recorded.after === made.after &&
  recorded.target === made.target &&
  (mayDiffer || recorded.digest === made.digest)

function divergenceOf(recorded: CallEntry, made: CallEntry | undefined): DivergenceEntry {
  const now = made === undefined ? 'no call' : callText(made)
  const hint =
    made?.after === recorded.after
      ? ' (with other headers, or another middle part)'
      : ' (after another answer)'
  const text = callText(recorded)
  return {
    kind: 'divergence',
    step: recorded.step,
    recorded: text,
    now: now === text ? now + hint : now,
  }
}
