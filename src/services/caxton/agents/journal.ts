import { createHash } from 'node:crypto'
import { isRecord } from '../base/json.js'
import type { Call, Progress } from '../sandbox/protocol.js'
import { askPrefix, isStep } from '../state/call-answers.js'
import type { CallAnswers } from '../state/types.js'
import { failureIn } from './steps.js'

/** What the steps of a turn are named by. */
export interface Scope {
  readonly message: string
  readonly seed: string | undefined
}

/** For fast agents, and for those that were deployed before format 3; `invocations/` has the rules since then.
 *  Feeds one run of a turn from the journal of its message. The agent gets nothing but recorded answers, in commit order, so the
 *  first run, a takeover, a retry and `replay` all make the same calls. */
export class Journal {
  readonly #scope: Scope
  readonly #read: () => CallAnswers | undefined
  /** All calls of this run, by their keys. */
  readonly #calls = new Map<string, Call>()
  readonly #open = new Map<string, Call>()
  readonly #counts = new Map<string, number>()
  /** Answers that the agent got, in that order. */
  readonly #given: string[] = []
  /** How many of them it had when it last made a call that others can see. */
  #actedOn = 0

  constructor(scope: Scope, read: () => CallAnswers | undefined) {
    this.#scope = scope
    this.#read = read
  }

  /** The calls that the agent waits for. */
  get open(): ReadonlyMap<string, Call> {
    return this.#open
  }

  /** Whether the latest answer was the end of a sleep. */
  get hasJustSlept(): boolean {
    return this.#calls.get(this.#given.at(-1) ?? '')?.op === 'sleep'
  }

  /** Takes the calls that the agent has just made or aborted. */
  note({ calls, aborted = [] }: Extract<Progress, { kind: 'waiting' }>): void {
    for (const call of calls) {
      const key = this.#keyOf(call)
      this.#calls.set(key, call)
      this.#open.set(key, call)
      if (call.op !== 'sleep') this.#actedOn = this.#given.length
    }
    for (const [key, { id }] of aborted.length === 0 ? [] : this.#open)
      if (aborted.includes(id)) this.#open.delete(key)
  }

  /** The answer that the agent gets next, if it is recorded. */
  next(): { readonly id: number; readonly answer: string } | undefined {
    const answers = this.#read()
    for (const key in answers) {
      const call = this.#open.get(key)
      if (call === undefined) continue
      this.#open.delete(key)
      this.#given.push(key)
      return { id: call.id, answer: answers[key] as string }
    }
    return undefined
  }

  /** The steps that the next try repeats, after the turn has thrown this error. A failure that the agent has acted on stays, unless
   *  the error names it: with another answer the agent would take another path, beside the effects of the first. */
  stepsToRepeat(error: string): string[] {
    const answers = this.#read() ?? {}
    const recorded = Object.keys(answers).filter(isStep)
    // A run that went further has acted on everything before the steps that this one did not reach.
    const steps = recorded.slice(recorded.findLastIndex((key) => !this.#calls.has(key)) + 1)
    const callOf = (key: string): Call => this.#calls.get(key) as Call
    const failureOf = (key: string): string | undefined =>
      failureIn(callOf(key), answers[key] as string)
    const actedOn = new Set(this.#given.slice(0, this.#actedOn))
    const late = steps.filter((key) => !actedOn.has(key))
    const sleeps = late.filter((key) => callOf(key).op === 'sleep')
    const failed = late.filter((key) => failureOf(key) !== undefined)
    if (failed.some((key) => this.#given.includes(key))) return [...failed, ...sleeps]
    const named = steps.filter((key) => actedOn.has(key) && names(error, failureOf(key)))
    // An answer may be unusable and yet look like a success. Another agent, though, is asked only once.
    const last = this.#given.findLast((key) => callOf(key).op !== 'sleep') ?? ''
    const suspect = late.includes(last) && callOf(last).op !== 'ask' ? [last] : []
    return [...failed, ...sleeps, ...(named.length > 0 ? named : suspect)]
  }

  /** By what the call asks and how often that was asked before. */
  #keyOf(call: Call): string {
    const { message, seed } = this.#scope
    const request = (seed === undefined ? undefined : authorsKeyOf(call)) ?? {
      ...call,
      id: undefined,
      // Scripts of earlier releases do not set it, and their journals must outlast a redeployment.
      binary: undefined,
      retry: undefined,
      timeoutMs: undefined,
    }
    const text = JSON.stringify([seed ?? message, request])
    const hash = createHash('sha256').update(text).digest('base64url').slice(0, 24)
    const count = (this.#counts.get(hash) ?? 0) + 1
    this.#counts.set(hash, count)
    return `${call.op === 'ask' ? askPrefix : 'call-'}${hash}-${count}`
  }
}

/** A request with the author's own `Idempotency-Key` is the same step whatever its body. */
function authorsKeyOf(call: Call): unknown[] | undefined {
  if (call.op !== 'fetch' || !isRecord(call.headers)) return undefined
  const header = Object.entries(call.headers).find(
    ([name]) => name.toLowerCase() === 'idempotency-key',
  )
  return header && [call.method, call.url, header[1]]
}

/** Whether an error, without its stack, contains a failure as whole words. */
function names(error: string, failure: string | undefined): boolean {
  const words = (text: string): string => ` ${text.replace(/\W+/g, ' ').trim()} `
  return failure !== undefined && words(error.replace(/\n\s+at .*/g, '')).includes(words(failure))
}
