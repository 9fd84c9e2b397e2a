import type { Previews } from '../agents/previews.js'
import { questionOf } from '../agents/questions.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { Call } from '../sandbox/protocol.js'
import { splitAddress } from '../state/address.js'
import { indexOf } from '../state/journal.js'
import type { AnswerEntry, RetryEntry, Step } from '../state/journal.js'
import type { Agent, Message, RetryPolicy, Waiting } from '../state/types.js'
import { attemptCall } from './attempt.js'
import type { AttemptPorts, SentCall } from './attempt.js'
import type { Cursor } from './cursor.js'
import { keyOf } from './describe-call.js'
import { nextAction, shortWaitMsMax } from './schedule.js'
import type { TurnLog } from './turn-log.js'

export interface RunnerPorts extends AttemptPorts {
  readonly logs: AgentLogs
}

/** A turn of format 3 that has begun. */
export interface DurableTurn {
  readonly agent: Agent
  /** Of its instance, and the name of its sandbox. */
  readonly address: string
  readonly message: Message
  readonly policy: RetryPolicy
  readonly log: TurnLog
  /** Whether this node acts for the agent, as far as it knows. */
  readonly isOwned: () => boolean
  /** The same, confirmed by a majority. */
  readonly mayCall: () => Promise<boolean>
}

/** Why a run ends before its agent has. After `lost` it runs again, here or elsewhere. */
export type Stop = 'lost' | 'parked' | 'cancelled'

interface Running {
  readonly abort: AbortController
  readonly done: Promise<void>
}

const timerMsMax = 2 ** 31 - 1

/** Carries out the open steps of one run: it records calls, makes attempts, keeps time, and parks the turn when nothing is due. */
export class StepRunner {
  readonly #turn: DurableTurn
  readonly #ports: RunnerPorts
  readonly #previews: Previews | undefined
  readonly #running = new Map<number, Running>()
  readonly #fresh = new Set<number>()
  readonly #startedAt = Date.now()
  /** When the run last recorded something. */
  #activeAt = this.#startedAt
  #isLost = false
  #resume = (): void => undefined

  constructor(turn: DurableTurn, ports: RunnerPorts, previews: Previews | undefined) {
    this.#turn = turn
    this.#ports = ports
    this.#previews = previews
  }

  /** Something may have changed: the invocation, its agent, or the lease. */
  wake(): void {
    const { log, isOwned } = this.#turn
    const waiting = log.read()
    // A remote task goes on by itself, and the next run finds its id.
    for (const [step, { abort }] of this.#running) {
      const isPolling = this.#stepOf(step)?.task !== undefined
      const isUnwanted = !isOwned() || this.#isCancelling(waiting)
      if (waiting === undefined || (isPolling && isUnwanted)) abort.abort()
    }
    this.#resume()
  }

  /** Does one thing towards the next answer. @returns null if the run goes on. */
  async advance(cursor: Cursor): Promise<Stop | null> {
    const [{ open, returnedAt }, unrecorded] = [cursor, cursor.takeUnrecorded()]
    const { log, isOwned } = this.#turn
    const waiting = log.read()
    if (this.#isLost || waiting === undefined || !isOwned()) return 'lost'
    for (const [step, { abort }] of this.#running) if (!open.has(step)) abort.abort()
    if (unrecorded.length > 0) {
      for (const { step } of unrecorded) this.#fresh.add(step)
      return this.#record(unrecorded)
    }
    const action = nextAction({
      now: Date.now(),
      waiting,
      open,
      returnedAt,
      running: new Set(this.#running.keys()),
      asked: this.#askedOf(open),
      fresh: this.#fresh,
      runStartedAt: this.#startedAt,
    })
    switch (action.kind) {
      case 'end':
        return 'cancelled'
      case 'record':
        return this.#record(action.answers)
      case 'attempt':
        for (const step of action.steps) this.#start(step, open.get(step) as SentCall)
        return null
      case 'wait':
        return this.#wait(waiting, open, action.until)
    }
  }

  /** Resolves when no attempt is under way. Their answers are still recorded, unless they are aborted. */
  async finish({ abortsAll }: { readonly abortsAll: boolean }): Promise<void> {
    if (abortsAll) for (const { abort } of this.#running.values()) abort.abort()
    await Promise.all([...this.#running.values()].map(({ done }) => done))
  }

  #isCancelling(waiting: Waiting | undefined): boolean {
    return waiting?.cancelledAt !== undefined && !indexOf(waiting.journal).isCancelled
  }

  #stepOf(step: number): Step | undefined {
    return indexOf(this.#turn.log.journal()).steps[step]
  }

  #askedOf(open: ReadonlyMap<number, Call>): Set<number> {
    const { log, address, message } = this.#turn
    const isAsked = ([step, call]: [number, Call]): boolean =>
      call.op === 'ask' &&
      this.#ports.machine.post.isOpen(
        questionOf(call, { address, message, key: keyOf(log.start.seed, step, call) }),
      )
    return new Set([...open].filter(isAsked).map(([step]) => step))
  }

  async #record(entries: Parameters<TurnLog['record']>[0]): Promise<Stop | null> {
    const isRecorded = await this.#turn.log.record(entries).catch(() => false)
    this.#activeAt = Date.now()
    return isRecorded ? null : 'lost'
  }

  /** An agent that was asked often replies at once, so such a turn keeps its sandbox for a while. */
  async #wait(
    waiting: Waiting,
    open: ReadonlyMap<number, Call>,
    until: number,
  ): Promise<Stop | null> {
    const now = Date.now()
    const isAsking = [...open.values()].some(({ op }) => op === 'ask')
    const isIdle = this.#running.size === 0 && until - now > shortWaitMsMax
    const parkAt = !isIdle ? Infinity : isAsking ? this.#activeAt + shortWaitMsMax : now
    if (parkAt <= now) {
      const wait = { until: until === Infinity ? null : until, steps: [...open.keys()] }
      const isParked = await this.#turn.log.park(waiting, wait).catch(() => false)
      return isParked ? 'parked' : this.#turn.log.read() === waiting ? 'lost' : null
    }
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resume) => {
      this.#resume = resume
      timer = setTimeout(resume, Math.min(until - now, parkAt - now, timerMsMax))
    })
    clearTimeout(timer)
    return null
  }

  #start(step: number, call: SentCall): void {
    const abort = new AbortController()
    const done = this.#attempt(step, call, abort.signal)
      .catch(() => false)
      .then((isSound) => {
        this.#running.delete(step)
        this.#isLost ||= !isSound
        this.#resume()
      })
    this.#running.set(step, { abort, done })
  }

  /** @returns false when the cluster has failed rather than the call. */
  async #attempt(step: number, call: SentCall, signal: AbortSignal): Promise<boolean> {
    const { agent, address, message, policy, log, mayCall } = this.#turn
    // The commit of a fresh call has just confirmed the epoch.
    if (!this.#fresh.delete(step) && !(await mayCall())) return false
    const isAnswered = (): boolean => this.#stepOf(step)?.answer !== undefined
    const isNeeded = (): boolean => !signal.aborted && !isAnswered()
    if (!isNeeded()) return true
    const { retry, task } = this.#stepOf(step) ?? {}
    const attempt = (retry?.attempt ?? 0) + 1
    const entry = await attemptCall(call, {
      ports: this.#ports,
      agent,
      address,
      message,
      policy,
      step,
      signal,
      isAnswered,
      key: keyOf(log.start.seed, step, call),
      attempt,
      previews: this.#previews,
      catchUp: () => log.catchUp(),
      task: { id: task, record: (id) => this.#recordTask(step, id) },
    })
    if (entry === null || !isNeeded()) return true
    if (this.#isCancelling(log.read()))
      return (await this.#record([hideFailure(entry, attempt)])) === null
    if (entry.kind === 'retry') this.#logRetry(entry)
    return (await this.#record([entry])) === null
  }

  async #recordTask(step: number, id: string): Promise<void> {
    // The task exists either way, so this run follows it.
    if ((await this.#record([{ kind: 'task', step, id }])) !== null) this.#isLost = true
  }

  #logRetry({ step, attempt, reason, due }: RetryEntry): void {
    const { agent, address, message } = this.#turn
    const seconds = Math.ceil((due - Date.now()) / 1_000)
    const what = `${this.#stepOf(step)?.call.target} failed (${reason})`
    const line = `message ${message.message_id}: ${what}; attempt ${attempt + 1} follows in ${seconds} s`
    this.#ports.logs.add(agent.name, [line], splitAddress(address).key)
  }
}

/** Leaves a failed step open, so that a pending cancellation is thrown there. An agent that saw the failure would begin to
 *  compensate, and the cancellation would refuse that call. */
function hideFailure(entry: AnswerEntry | RetryEntry, attempt: number): AnswerEntry | RetryEntry {
  if (entry.kind === 'retry' || entry.outcome !== 'failed') return entry
  const reason = 'it failed while the turn was being cancelled'
  return { kind: 'retry', step: entry.step, attempt, reason, due: entry.at }
}
