import type { Call } from '../sandbox/protocol.js'
import { replyText } from '../state/call-answers.js'
import type { Answer, Command } from '../state/commands.js'
import type { Question } from '../state/ledger.js'
import type { Agent, CallAnswers, Message } from '../state/types.js'
import type { Scope } from './journal.js'
import type { Previews } from './previews.js'
import { cycleError, questionOf } from './questions.js'
import { errorText, performStep, timeoutText } from './steps.js'
import type { StepPorts } from './steps.js'

export interface OpenStepPorts extends StepPorts {
  readonly propose: (command: Command) => Promise<Answer>
  /** The committed answer to a message that asked, waiting for it so long. */
  readonly answerTo: (question: Question, timeoutMs: number) => Promise<Message | null>
}

/** A turn that has begun. */
export interface OpenTurn {
  readonly agent: Agent
  /** Of its instance. */
  readonly address: string
  readonly sandbox: string
  readonly message: Message
  readonly scope: Scope
  /** Whether an answer moves the agent's clock to the present. Only a turn that never runs again can have that. */
  readonly hasRealClock?: boolean
  /** Aborted when the turn cannot commit any more. */
  readonly signal?: AbortSignal
  /** Whether it may touch the world now: the node acts for the agent, and earlier turns and its own origin are committed. */
  readonly mayCall: () => Promise<boolean>
  /** Its journal, as far as this node has it. */
  readonly read: () => CallAnswers | undefined
  /** Commits an answer, unless another one was first, and resolves when `read` shows the outcome. */
  readonly keep: (key: string, answer: string) => Promise<void>
}

interface Running {
  readonly call: Call
  readonly abort: AbortController
  /** False when the cluster failed rather than the call. The agent must not see that: it would act on an error while its call may
   *  have succeeded. */
  readonly done: Promise<boolean>
}

const askTimeoutMs = 60_000
const openCallsMax = 16

/** Makes the calls of a turn that have no recorded answer, and commits their answers to its journal. */
export class OpenSteps {
  readonly #turn: OpenTurn
  readonly #ports: OpenStepPorts
  readonly #previews: Previews | undefined
  readonly #running = new Map<string, Running>()
  #isLost = false
  readonly #giveUp = (): void => {
    this.#isLost = true
    this.#abortWaits()
  }

  constructor(turn: OpenTurn, ports: OpenStepPorts, previews?: Previews) {
    this.#previews = previews
    this.#turn = turn
    this.#ports = ports
    turn.signal?.addEventListener('abort', this.#giveUp)
  }

  /** Starts the wanted calls, aborts all others, and waits until one ends. @returns false when the turn has to run again. */
  async advance(wanted: ReadonlyMap<string, Call>): Promise<boolean> {
    if (this.#isLost) return false
    for (const [key, { abort }] of this.#running) if (!wanted.has(key)) abort.abort()
    let free =
      openCallsMax - [...this.#running.values()].filter(({ call }) => call.op !== 'sleep').length
    let mayCall: Promise<boolean> | undefined
    for (const [key, call] of wanted) {
      if (this.#running.has(key) || (call.op !== 'sleep' && free === 0)) continue
      if (call.op !== 'sleep') free -= 1
      mayCall ??= this.#turn.mayCall()
      this.#start(key, call, mayCall)
    }
    return (
      (await Promise.race([...this.#running.values()].map(({ done }) => done))) && !this.#isLost
    )
  }

  /** Resolves when no call is under way. */
  async finish({ abortsAll }: { readonly abortsAll: boolean }): Promise<void> {
    if (abortsAll) for (const { abort } of this.#running.values()) abort.abort()
    this.#turn.signal?.removeEventListener('abort', this.#giveUp)
    this.#abortWaits()
    await Promise.all([...this.#running.values()].map(({ done }) => done))
  }

  /** A sleep has no effect, and the log keeps the answer of an agent by itself. */
  #abortWaits(): void {
    for (const { call, abort } of this.#running.values())
      if (call.op === 'sleep' || call.op === 'ask') abort.abort()
  }

  #start(key: string, call: Call, mayCall: Promise<boolean>): void {
    const abort = new AbortController()
    const done = mayCall
      .then((may) => may && this.#run(key, call, abort.signal))
      .catch(() => false)
      .then((isSound) => {
        this.#running.delete(key)
        this.#isLost ||= !isSound
        return isSound
      })
    this.#running.set(key, { call, abort, done })
  }

  async #run(key: string, call: Call, signal: AbortSignal): Promise<boolean> {
    const { agent, address, message, read, keep } = this.#turn
    const isNeeded = (): boolean => !signal.aborted && read()?.[key] === undefined
    if (!isNeeded()) return true
    const answer = await (call.op === 'ask'
      ? this.#ask(call, key, signal)
      : performStep(call, {
          ports: this.#ports,
          agent,
          address,
          message,
          key,
          signal,
          previews: this.#previews,
        }))
    if (isNeeded()) await keep(key, answer)
    return !isNeeded()
  }

  async #ask(
    call: Extract<Call, { op: 'ask' }>,
    key: string,
    signal: AbortSignal,
  ): Promise<string> {
    const { to } = call
    const question = questionOf(call, { ...this.#turn, key })
    const cycle = errorText(cycleError(question))
    if (question.waiting?.includes(to) === true) return cycle
    const aborted = new Promise<null>((resolve) =>
      signal.addEventListener('abort', () => resolve(null)),
    )
    const sent = await this.#ports.propose({ kind: 'send', at: Date.now(), messages: [question] })
    const refusal = sent.kind === 'sent' ? sent.refused[0] : null
    if (refusal === 'ask-cycle') return cycle
    if (refusal !== null && refusal !== 'duplicate') return errorText(`${to}: ${refusal}`)
    // Only a fast agent has a clock that moves. The others here keep the rules of their release.
    const ownTimeoutMs = this.#turn.hasRealClock === true ? call.timeoutMs : undefined
    const reply = this.#ports.answerTo(question, ownTimeoutMs ?? askTimeoutMs)
    const answer = await Promise.race([reply, aborted])
    if (answer !== null) return replyText(answer)
    return ownTimeoutMs === undefined
      ? errorText(`${to} has not answered within ${askTimeoutMs} ms`)
      : timeoutText(`${to} has not answered`, ownTimeoutMs)
  }
}
