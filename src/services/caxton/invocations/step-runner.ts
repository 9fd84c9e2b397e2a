import type { Previews } from '../agents/previews.js'
import { cancelRemoteTask } from '../agents/steps.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { Call } from '../sandbox/protocol.js'
import { splitAddress } from '../state/address.js'
import type { InvocationRecord } from '../state/invocation-record.js'
import { isCancelPending } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
import type { AnswerEntry, RetryEntry, Step } from '../state/journal.js'
import type { Question } from '../state/ledger.js'
import type { Agent, Message, RetryPolicy, Waiting } from '../state/types.js'
import { attemptCall } from './attempt.js'
import type { AttemptPorts, SentCall } from './attempt.js'
import { cancelsWithCaller } from './cancel-with-caller.js'
import type { Cursor } from './cursor.js'
import { keyOf } from './describe-call.js'
import { interruptionOf, nextAction, shortWaitMsMax } from './schedule.js'
import type { Situation } from './schedule.js'
import type { TurnLog } from './turn-log.js'
import { pauseReasonOf } from './withdrawn-hosts.js'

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
  readonly call: SentCall
  readonly abort: AbortController
  readonly done: Promise<void>
  /** Its response is arriving piece by piece. */
  isStreaming?: true
}

interface Ending {
  /** The open steps that the agent no longer wants. */
  readonly unwanted: readonly number[]
  /** Fires a timer in the sandbox without recording that. @returns the ids of the calls that it has aborted. */
  readonly tryTimer: (timer: Call) => Promise<readonly number[]>
}

const timerMsMax = 2 ** 31 - 1

/** Carries out the open steps of one run: it records calls, makes attempts, keeps time, and parks the turn when nothing is due. */
export class StepRunner {
  readonly #turn: DurableTurn
  readonly #ports: RunnerPorts
  readonly #previews: Previews | undefined
  readonly #running = new Map<number, Running>()
  readonly #fresh = new Set<number>()
  readonly #stopped = new Set<number>()
  /** The remote tasks that this run has followed. A forced cancellation takes the journal away. */
  readonly #tasks = new Map<number, { readonly id: string; readonly key: string }>()
  readonly #startedAt = Date.now()
  /** When the run last recorded something. */
  #activeAt = this.#startedAt
  #isLost = false
  #limit: string | undefined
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
      if (waiting === undefined || (isPolling && !isOwned())) abort.abort()
    }
    this.#resume()
  }

  /** Interrupts the turn with a `LimitError`, unless its journal already has one. */
  exceed(limit: string): void {
    this.#limit ??= limit
  }

  /** Does one thing towards the next answer. @returns null if the run goes on. */
  async advance(cursor: Cursor): Promise<Stop | null> {
    const { open } = cursor
    const { log, isOwned } = this.#turn
    const waiting = log.read()
    if (this.#isLost || waiting === undefined || !isOwned()) return 'lost'
    const aborted = cursor.takeAborted()
    if (aborted.length > 0) return this.#stopAll(aborted)
    const unrecorded = cursor.takeUnrecorded()
    if (unrecorded.length > 0) {
      for (const { step } of unrecorded) this.#fresh.add(step)
      return this.#record(unrecorded)
    }
    const action = nextAction(this.#situationOf(cursor, waiting))
    if (action.kind !== 'attempt') this.#fresh.clear()
    switch (action.kind) {
      case 'end':
        return 'cancelled'
      case 'restart':
        return 'lost'
      case 'stop':
        return this.#stopAll([...open].filter(([step]) => action.steps.includes(step)))
      case 'record':
        return this.#record(action.answers)
      case 'attempt':
        for (const step of action.steps) this.#start(step, open.get(step) as SentCall)
        return null
      case 'wait':
        return this.#wait(waiting, open, action.until)
    }
  }

  /** Resolves when no attempt is under way. Their answers are still recorded, unless they are aborted. The next run cannot begin
   *  before that, so deadlines and cancellations still apply. */
  async finish(cursor: Cursor, { unwanted, tryTimer }: Ending): Promise<void> {
    const isGone = this.#turn.log.read() === undefined
    const open = [...cursor.open]
    await this.#stopAll([
      ...cursor.takeAborted(),
      ...open.filter(([step]) => isGone || unwanted.includes(step)),
    ])
    const timers = new Map(open.filter(([, { op }]) => op === 'sleep'))
    while (this.#running.size > 0) {
      const attempts = [...this.#running].map(([step, { call }]) => [step, call] as const)
      const { step, call, at } = [...attempts, ...timers]
        .map(([step, call]) => ({ step, call, at: this.#dueOf(step, call) }))
        .reduce((earliest, each) => (each.at < earliest.at ? each : earliest))
      if (at > Date.now()) {
        await this.#sleepUntil(at)
        continue
      }
      const aborted = timers.delete(step) ? await tryTimer(call) : [call.id]
      await this.#stopAll(attempts.filter(([, { id }]) => aborted.includes(id)))
    }
  }

  #dueOf(step: number, call: Call): number {
    if (this.#isInterrupted() && this.#isStoppable(step, call)) return 0
    return this.#stepOf(step)?.call.due ?? Infinity
  }

  #isInterrupted(): boolean {
    const waiting = this.#turn.log.read()
    return waiting !== undefined && interruptionOf({ waiting, limit: this.#limit }) !== undefined
  }

  #situationOf({ open, returnedAt, outraced, siblings }: Cursor, waiting: Waiting): Situation {
    const { ledger } = this.#ports.machine.post
    const stepsThat = (test: (step: number, call: Call) => boolean): Set<number> =>
      new Set([...open].filter(([step, call]) => test(step, call)).map(([step]) => step))
    // An agent that waits for nothing else wants the losers of its race after all.
    const losers = outraced.length < open.size || returnedAt !== undefined ? outraced : []
    // A turn that returns still makes the first attempt of every call.
    const isHeld = (step: number): boolean =>
      returnedAt === undefined || this.#stepOf(step)?.hasFailedBefore === true
    const leftBehind = new Set([...losers, ...siblings.filter(isHeld)])
    return {
      now: Date.now(),
      waiting,
      open,
      returnedAt,
      running: new Set(this.#running.keys()),
      asked: stepsThat(
        (step, call) => call.op === 'ask' && ledger.isOpen(this.#questionOf(step, call)),
      ),
      children: stepsThat((step, call) => this.#childOf(step, call) !== undefined),
      stoppable: stepsThat((step, call) => this.#isStoppable(step, call)),
      held: stepsThat(
        (step, call) => leftBehind.has(step) || this.#pauseReasonOf(waiting, call) !== undefined,
      ),
      stopped: this.#stopped,
      fresh: this.#fresh,
      limit: this.#limit,
      runStartedAt: this.#startedAt,
    }
  }

  #isStoppable(step: number, call: Call): boolean {
    if (call.op === 'ask') return this.#cancellableChildOf(step, call) !== undefined
    if (call.op === 'fetch') return this.#running.get(step)?.isStreaming === true
    const startsTask = call.op === 'remote' && call.protocol === 'a2a'
    return startsTask ? this.#stepOf(step)?.task !== undefined : this.#running.has(step)
  }

  #pauseReasonOf(waiting: Waiting, call: Call): string | undefined {
    return this.#ports.machine.post.records && pauseReasonOf(this.#turn.agent, waiting, call)
  }

  async #stopAll(steps: readonly (readonly [number, Call])[]): Promise<Stop | null> {
    const stops = steps.map(([step, call]) => this.#stop(step, call).catch(() => false))
    return (await Promise.all(stops)).includes(false) ? 'lost' : null
  }

  /** Aborts a step's attempt, and cancels the agent or the remote task that works for it. @returns false if the cluster failed. */
  async #stop(step: number, call: Call): Promise<boolean> {
    const running = this.#running.get(step)
    this.#stopped.add(step)
    running?.abort.abort()
    await running?.done
    if (this.#stepOf(step)?.answer !== undefined) return true
    if (call.op === 'remote') await this.#cancelTask(step, call)
    const child = this.#cancellableChildOf(step, call)
    if (child === undefined) return true
    if ((await this.#record([{ kind: 'abort', step }])) !== null) return false
    const target = { address: child.address, message: child.message_id }
    await this.#ports.propose({
      kind: 'cancel',
      format: 3,
      ...target,
      at: Date.now(),
      force: false,
    })
    return true
  }

  /** A server that is down or refuses must not keep the turn from compensating. */
  async #cancelTask(step: number, call: Extract<Call, { op: 'remote' }>): Promise<void> {
    const { id = this.#stepOf(step)?.task, key = this.#keyOf(step, call) } =
      this.#tasks.get(step) ?? {}
    if (id === undefined || call.protocol !== 'a2a') return
    try {
      await cancelRemoteTask(call, id, { ports: this.#ports, agent: this.#turn.agent, key })
    } catch (error) {
      this.#log(`the remote task ${id} was not cancelled: ${(error as Error).message}`)
    }
  }

  #stepOf(step: number): Step | undefined {
    return indexOf(this.#turn.log.journal()).steps[step]
  }

  #keyOf(step: number, call: Call): string {
    return this.#stepOf(step)?.call.key ?? keyOf(this.#turn.log.start.seed, step, call)
  }

  #questionOf(step: number, call: Extract<Call, { op: 'ask' }>): Question {
    return { message_id: this.#keyOf(step, call), receiver: call.to }
  }

  /** The invocation that a step has asked, until it ends. */
  #childOf(step: number, call: Call): InvocationRecord | undefined {
    if (call.op !== 'ask') return undefined
    const record = this.#ports.machine.post.records?.get(this.#questionOf(step, call))
    return record?.status === 'open' ? record : undefined
  }

  /** A cancellation of this turn reaches every asked turn. An asker that merely stops waiting cancels only by an opt-in. */
  #cancellableChildOf(step: number, call: Call): InvocationRecord | undefined {
    const child = this.#childOf(step, call)
    if (child === undefined || call.op !== 'ask') return undefined
    const isCancellable =
      isCancelPending(this.#turn.log.read()) ||
      this.#stepOf(step)?.abort !== undefined ||
      (call.cancelWithCaller ?? cancelsWithCaller(this.#ports.machine, child.address))
    return isCancellable ? child : undefined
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
      const [reason] = [...open.values()].flatMap(
        (call) => this.#pauseReasonOf(waiting, call) ?? [],
      )
      const pause = reason === undefined ? undefined : { reason, epoch: this.#turn.agent.epoch }
      if (reason !== undefined) this.#log(`paused: ${reason}`)
      const wait = { until: until === Infinity ? null : until, steps: [...open.keys()], pause }
      const isParked = await this.#turn.log.park(waiting, wait).catch(() => false)
      return isParked ? 'parked' : this.#turn.log.read() === waiting ? 'lost' : null
    }
    await this.#sleepUntil(Math.min(until, parkAt))
    return null
  }

  /** Ends early when something changes. */
  async #sleepUntil(at: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resume) => {
      this.#resume = resume
      timer = setTimeout(resume, Math.max(0, Math.min(at - Date.now(), timerMsMax)))
    })
    clearTimeout(timer)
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
    this.#running.set(step, { call, abort, done })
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
    const key = this.#keyOf(step, call)
    if (task !== undefined) this.#tasks.set(step, { id: task, key })
    const entry = await attemptCall(call, {
      ports: this.#ports,
      agent,
      address,
      message,
      policy,
      step,
      signal,
      isAnswered,
      key,
      onStreaming: () => this.#noteStreaming(step),
      attempt,
      previews: this.#previews,
      catchUp: () => log.catchUp(),
      task: { id: task, record: (id) => this.#recordTask(step, { id, key }) },
    })
    if (entry === null || !isNeeded()) return true
    if (this.#isInterrupted()) return (await this.#record([hideFailure(entry, attempt)])) === null
    if (entry.kind === 'retry') this.#logRetry(entry)
    return (await this.#record([entry])) === null
  }

  #noteStreaming(step: number): void {
    const running = this.#running.get(step)
    if (running !== undefined) running.isStreaming = true
    this.#resume()
  }

  async #recordTask(step: number, { id, key }: { id: string; key: string }): Promise<void> {
    this.#tasks.set(step, { id, key })
    // The task exists either way, so this run follows it.
    if ((await this.#record([{ kind: 'task', step, id }])) !== null) this.#isLost = true
  }

  #logRetry({ step, attempt, reason, due }: RetryEntry): void {
    const seconds = Math.ceil((due - Date.now()) / 1_000)
    const what = `${this.#stepOf(step)?.call.target} failed (${reason})`
    this.#log(`${what}; attempt ${attempt + 1} follows in ${seconds} s`)
  }

  #log(text: string): void {
    const { agent, address, message } = this.#turn
    const line = `message ${message.message_id}: ${text}`
    this.#ports.logs.add(agent.name, [line], splitAddress(address).key)
  }
}

/** Leaves a failed step open, so that a pending interruption is thrown there. An agent that saw the failure would begin to
 *  compensate, and the interruption would refuse that call. */
function hideFailure(entry: AnswerEntry | RetryEntry, attempt: number): AnswerEntry | RetryEntry {
  if (entry.kind === 'retry' || entry.outcome !== 'failed') return entry
  const reason = 'it failed while the turn was being interrupted'
  return { kind: 'retry', step: entry.step, attempt, reason, due: entry.at }
}
