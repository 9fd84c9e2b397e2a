/** Makes one attempt at a step, and turns its result into an entry of the journal. */
import { cycleError, questionOf } from '../agents/questions.js'
import { errorText, perform } from '../agents/steps.js'
import type { StepContext, StepPorts } from '../agents/steps.js'
import type { FetchAnswer } from '../sandbox/guest/bridge.js'
import type { Call } from '../sandbox/protocol.js'
import { replyText } from '../state/call-answers.js'
import type { Answer, Command } from '../state/commands.js'
import type { AnswerEntry, Parts, RetryEntry } from '../state/journal.js'
import type { AgentMachine } from '../state/machine.js'
import type { RetryPolicy } from '../state/types.js'
import {
  BusyError,
  PermanentError,
  isRetryOption,
  isTransientStatus,
  retryOptionHelp,
  nextAttemptAt,
  withRetryOption,
} from './retries.js'

export interface AttemptPorts extends StepPorts {
  readonly machine: AgentMachine
  readonly propose: (command: Command) => Promise<Answer>
}

export interface Attempt extends StepContext {
  readonly ports: AttemptPorts
  readonly step: number
  /** Counts from 1. */
  readonly attempt: number
  readonly policy: RetryPolicy
  /** Whether the journal on this node has the answer. */
  readonly isAnswered: () => boolean
  /** Resolves when this node has applied all that is committed. */
  readonly catchUp: () => Promise<unknown>
}

/** The calls that reach outside the journal. */
export type SentCall = Exclude<Call, { op: 'sleep' | 'signal' }>

interface Result {
  readonly text: string
  readonly isFailure: boolean
  readonly parts?: Parts | undefined
  /** Present if another attempt may succeed. */
  readonly transient?: {
    readonly reason: string
    readonly status?: number
    readonly retryAfter?: string | undefined
  }
}

const reasonCharactersMax = 300

/** @returns null for a question that was delivered: the state machine records the reply.
 *  @throws when the cluster has failed rather than the call. The agent must not see that. */
export async function attemptCall(
  call: SentCall,
  given: Attempt,
): Promise<AnswerEntry | RetryEntry | null> {
  const option = 'retry' in call ? call.retry : {}
  const result = !isRetryOption(option)
    ? failure(`the option retry must be ${retryOptionHelp}`)
    : await (call.op === 'ask' ? ask(call, given) : send(call, given))
  if (result === null) return null
  const { step, attempt, key } = given
  const { text, isFailure, parts, transient } = result
  const policy = withRetryOption(given.policy, isRetryOption(option) ? option : false)
  const now = Date.now()
  const due = transient && nextAttemptAt(policy, { ...transient, attempt, key, now })
  if (transient === undefined || typeof due !== 'number')
    return { kind: 'answer', step, at: now, text, outcome: isFailure ? 'failed' : undefined, parts }
  const reason = transient.reason.slice(0, reasonCharactersMax)
  return { kind: 'retry', step, attempt, reason, status: transient.status, due }
}

async function send(call: Exclude<SentCall, { op: 'ask' }>, given: Attempt): Promise<Result> {
  let value: unknown
  try {
    value = await perform(call, given)
  } catch (error) {
    const { message: reason } = error as Error
    // The client of `sample` and `elicit` has refused, or has gone.
    const mayPass = !(error instanceof PermanentError) && !('params' in call)
    const retryAfter = error instanceof BusyError ? error.retryAfter : undefined
    return mayPass ? { ...failure(reason), transient: { reason, retryAfter } } : failure(reason)
  }
  const text = JSON.stringify({ value })
  if (call.op !== 'fetch') return { text, isFailure: false }
  const { status, headers, body } = value as FetchAnswer
  const parts = body === undefined ? undefined : given.previews?.partsOf(call.id)
  if (!isTransientStatus(status)) return { text, isFailure: status >= 400, parts }
  const transient = { reason: `status ${status}`, status, retryAfter: headers['retry-after'] }
  return { text, isFailure: true, transient }
}

async function ask(call: Extract<Call, { op: 'ask' }>, given: Attempt): Promise<Result | null> {
  const { ports, isAnswered, catchUp } = given
  const question = questionOf(call, given)
  if (question.waiting?.includes(call.to) === true) return failure(cycleError(question))
  const sent = await ports.propose({ kind: 'send', at: Date.now(), messages: [question] })
  const refusal = sent.kind === 'sent' ? sent.refused[0] : null
  if (refusal === 'ask-cycle') return failure(cycleError(question))
  const reason = `${call.to}: ${refusal}`
  if (refusal === 'queue-full') return { ...failure(reason), transient: { reason } }
  if (refusal !== null && refusal !== 'duplicate') return failure(reason)
  const isDelivered = (): boolean => isAnswered() || ports.machine.post.ledger.isOpen(question)
  if (!isDelivered()) await catchUp()
  if (isDelivered()) return null
  // A replay has opened the step again after the reply came.
  const reply = ports.machine.post.answerTo(question)
  if (reply === undefined)
    return failure(`${call.to} was asked before, and its reply is no longer kept`)
  return { text: replyText(reply), isFailure: reply.performative === 'failure' }
}

const failure = (reason: string): Result => ({ text: errorText(reason), isFailure: true })
