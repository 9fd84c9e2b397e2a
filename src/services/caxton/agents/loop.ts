import { randomBytes } from 'node:crypto'
import type { InvocationRun } from '../invocations/run.js'
import { TurnLog } from '../invocations/turn-log.js'
import type { Ran } from '../sandbox/protocol.js'
import { isForeignTimeZone } from '../sandbox/time-zone.js'
import { addressOf } from '../state/address.js'
import { brokenMs } from '../state/agents.js'
import { isAtLeast } from '../state/commands.js'
import { originEntries, originOf } from '../state/call-answers.js'
import type { Origin } from '../state/call-answers.js'
import type { Turn } from '../state/commands.js'
import { deploymentOf } from '../state/deployments.js'
import { firedCount, firedMax, instanceOf } from '../state/instances.js'
import type { Instance } from '../state/instances.js'
import { nodeOf } from '../state/key-placement.js'
import { readyMessages } from '../state/mailbox.js'
import type { Message, RetryPolicy, Waiting } from '../state/types.js'
import { isOver } from './calls.js'
import type { Served } from './calls.js'
import { sandboxPlanOf, timerProblem } from './effects.js'
import type { LoopPorts, Scheduler } from './loop-ports.js'
import type { OpenTurn } from './open-steps.js'
import { bytesOf, policyOf, startsOf, turnOf } from './turns.js'
import type { Stamp, Start } from './turns.js'

const batchMax = 32
/** Turns that were run and whose entries are under way. */
const uncommittedMax = 64
const uncommittedBytesMax = 1024 * 1024
const pauseMs = 100
const fullPauseMs = 250
const fireAgainMs = 1_000

/** Handles the messages of one instance on this node, one after the other. A turn runs on what the turn before it left, while that
 *  one's entry is still on its way; if an entry is refused, the sandbox is thrown away and all goes on from the replicated state. */
export class AgentLoop {
  readonly #name: string
  readonly #key: string | undefined
  /** Also the name of its sandbox. */
  readonly #address: string
  readonly #ports: LoopPorts
  readonly #scheduler: Scheduler
  /** Messages whose turns were proposed and are not applied here yet. */
  readonly #taken = new Set<string>()
  /** What the sandbox was made from. An agent or a key that is removed and comes back counts anew. */
  #instance: Instance | undefined
  #epoch = 0
  /** Of the latest turn that was proposed. */
  #sequence = 0
  /** See `Turn.run`. */
  #run = ''
  #follows: string | undefined
  #underWay = 0
  #underWayBytes = 0
  /** Calls that wait until nothing is under way. */
  readonly #onDrained: (() => void)[] = []
  #mustRestart = false
  #refused = false
  #working: Promise<void> | null = null
  #woken = false
  #isEnded = false
  /** Since it last rested. */
  #hasRun = false
  #hasMore = false
  /** Of the turn that waits for its calls. */
  #interruption: { readonly message: string; readonly controller: AbortController } | undefined
  /** The same in format 3. */
  #invocation: InvocationRun | undefined
  /** The timers as they were when their firing was last proposed. */
  #fired = { timers: '', at: 0 }

  constructor(
    { name, key }: { name: string; key: string | undefined },
    ports: LoopPorts,
    scheduler: Scheduler,
  ) {
    this.#name = name
    this.#key = key
    this.#address = addressOf(name, key)
    this.#scheduler = scheduler
    this.#ports = ports
  }

  /** Something may have changed: mail, a turn that was applied, a lease. */
  wake(): void {
    this.#woken = true
    if (this.#interruption !== undefined && !this.#mayCommit(this.#interruption.message))
      this.#interruption.controller.abort()
    this.#invocation?.wake()
    // In a later microtask, so that all that one batch of entries brought is seen together.
    this.#working ??= Promise.resolve().then(() => this.#work())
  }

  /** A turn of this agent is part of the state of this node. */
  applied(message: string): void {
    this.#taken.delete(message)
  }

  /** The state was replaced as a whole, so nobody tells which turns are in it. */
  distrust(): void {
    this.#refused = true
  }

  /** The next turn gets a new instance. */
  restart(): void {
    this.#mustRestart = true
  }

  /** Lets go of the instance; resolves when the turn under way has ended. */
  async stop(): Promise<void> {
    this.end()
    await this.#working
    this.discard()
  }

  /** Resolves when the turn under way has ended or given up. */
  async idle(): Promise<void> {
    await this.#working
  }

  /** As `stop`, for a loop that rests. */
  discard(): void {
    this.end()
    this.#ports.pool.drop(this.#address)
  }

  end(): void {
    this.#isEnded = true
    this.#interruption?.controller.abort()
    this.#invocation?.wake()
  }

  #find(): Instance | undefined {
    return instanceOf(this.#ports.machine.residents.get(this.#name), this.#key)
  }

  async #work(): Promise<void> {
    try {
      while (this.#woken && !this.#isEnded) {
        this.#woken = false
        const instance = this.#find()
        if (instance === undefined || !this.#isMine(instance) || !this.#isReady(instance)) return
        if (instance.begun === undefined && this.#ports.machine.post.isPaused(instance)) return
        const now = Date.now()
        const until = this.#key === undefined ? instance.agent.brokenUntil : 0
        const { ready, wakeAt } = readyMessages(instance.mailbox, {
          now,
          taken: this.#taken,
          begun: instance.begun,
          countMax: batchMax,
          breaker: { since: until - brokenMs, until },
        })
        const fireAt = this.#fire(instance, now)
        this.#hasMore = ready.length > 0 && this.#hasRun && this.#scheduler.isCrowded()
        if (this.#hasMore) return
        if (ready.length > 0) await this.#turns(instance, ready)
        else this.#scheduler.wakeAt(Math.min(wakeAt, fireAt))
      }
    } catch (error) {
      console.error(`${this.#address} starts over: ${(error as Error).message}`)
      this.#refused = true
      this.#later(10 * pauseMs)
    } finally {
      this.#working = null
      if (this.#underWay === 0) this.#rest()
    }
  }

  #rest(): void {
    const hasMore = this.#hasMore
    this.#hasRun = false
    this.#hasMore = false
    this.#scheduler.rested(hasMore)
  }

  #isMine({ agent, key }: Instance): boolean {
    return (
      nodeOf(agent, key) === this.#ports.node && agent.wanted === 'running' && this.#ports.mayAct()
    )
  }

  #isCurrent(instance: Instance | undefined): boolean {
    if (instance !== this.#instance || instance?.agent.epoch !== this.#epoch) return false
    return nodeOf(instance.agent, this.#key) === this.#ports.node
  }

  /** A cancelled message has left its mailbox. */
  #mayCommit(id: string): boolean {
    return this.#waitingOf(id) !== undefined && this.#isCurrent(this.#find())
  }

  /** Whether a turn may begin now; if not, the entry that is waited for wakes the loop. */
  #isReady(instance: Instance): boolean {
    const { sequence } = instance.counters
    // A node that catches up after a restart meets turns of its earlier life.
    if (!this.#isCurrent(instance) || sequence > this.#sequence || this.#refused) {
      if (this.#underWay > 0) return false
      this.#startOver(instance)
    }
    if (this.#underWay >= uncommittedMax || this.#underWayBytes >= uncommittedBytesMax) return false
    if (this.#mustRestart) this.#ports.pool.drop(this.#address)
    this.#mustRestart = false
    // A new sandbox begins with the replicated state, so everything before must be in it.
    return this.#ports.pool.has(this.#address) || sequence === this.#sequence
  }

  #startOver(instance: Instance): void {
    this.#ports.pool.drop(this.#address)
    this.#instance = instance
    this.#epoch = instance.agent.epoch
    this.#sequence = instance.counters.sequence
    this.#follows = instance.counters.run ?? ''
    this.#run = randomBytes(6).toString('base64url')
    this.#refused = false
    this.#taken.clear()
  }

  /** Has the timers that are due moved into the mailbox. @returns when to look at them again. */
  #fire(instance: Instance, now: number): number {
    const { timers } = instance
    if (timers === undefined || timers.earliest > now) return timers?.earliest ?? Infinity
    const seen = `${timers.earliest} ${timers.size}`
    const isProposed = seen === this.#fired.timers && now < this.#fired.at + fireAgainMs
    if (!isProposed && firedCount(instance) <= firedMax / 2) {
      this.#fired = { timers: seen, at: now }
      // If it is lost, the timers are still due at the next look.
      this.#ports.propose({ kind: 'fire', at: now, address: this.#address }).catch(() => undefined)
    }
    return now + fireAgainMs
  }

  async #turns(instance: Instance, batch: readonly Waiting[]): Promise<void> {
    this.#woken = true
    this.#hasRun = true
    const { pool } = this.#ports
    const first = batch[0] as Waiting
    // A turn that has made calls comes alone, and must not meet the code, the variables or the time zone of another.
    const isResumed =
      first.journal !== undefined ||
      first.deployment !== undefined ||
      isForeignTimeZone(originOf(first.answers)?.timeZone)
    const mayRun = !isResumed || !pool.has(this.#address)
    const keepsSandbox = mayRun && (await this.#runBatch(instance, batch)) && !isResumed
    if (!keepsSandbox) pool.drop(this.#address)
  }

  /** Sends several messages to the sandbox at a time: each way to a thread and back costs more than a turn.
   *  @returns whether the sandbox may handle further messages. */
  async #runBatch(instance: Instance, batch: readonly Waiting[]): Promise<boolean> {
    const { pool, machine, measures } = this.#ports
    const first = batch[0] as Waiting
    const deployment = deploymentOf(instance.agent, first)
    const messages = batch.map(({ message }) => message)
    const [at, format] = [Date.now(), this.#ports.format()]
    const starts = startsOf(batch, machine.post.records, { at, format })
    const [clock, seeds] = [starts[0]?.at ?? at, starts.map(({ seed }) => seed)]
    const plan = pool.has(this.#address)
      ? null
      : { ...sandboxPlanOf(machine, instance, deployment), timeZone: starts[0]?.timeZone }
    const policy = policyOf(deployment, first)
    measures.begun(this.#name)
    const results = await pool.run(this.#address, { messages, at: clock, seeds, plan })
    for (const [position, ran] of results.entries()) {
      const message = messages[position] as Message
      const start = starts[position] as Start
      const isFirst = position === 0 && plan !== null
      // Every later run has a new sandbox, so the first must have one too: module-level variables would make them differ.
      if (policy !== undefined && ran.kind === 'waiting' && !isFirst) return false
      let ended: Served | null = isOver(ran) && first.journal === undefined ? ran : null
      ended ??= await (policy === undefined
        ? this.#serve(instance, message, start, ran)
        : this.#invoke(instance, { message, policy, origin: start }, ran))
      if (ended === null) return false
      if (policy !== undefined && ended.kind === 'failed' && ended.thrown === 'FinalError')
        ended = { ...ended, isFinal: true }
      // A run that made no call must not claim the journal of another run.
      const journal =
        ran.kind === 'waiting' ? this.#waitingOf(message.message_id)?.journal : first.journal
      const startup = isFirst ? ran : undefined
      const stamp = {
        at,
        clock: policy === undefined ? at : clock,
        start,
        // A gate that has opened during the turn decides what is kept of it.
        format: isAtLeast(format, 3) ? this.#ports.format() : format,
        journal,
        startup,
      }
      if (!this.#end(instance, message, ended, stamp)) return false
    }
    return true
  }

  /** Proposes the turn. @returns whether its sandbox may handle the next message. */
  #end(
    instance: Instance,
    message: Message,
    ended: Served,
    stamp: Stamp & { startup: Ran | undefined },
  ): boolean {
    const { measures, logs } = this.#ports
    const error =
      ended.kind === 'done' ? timerProblem(instance, message, ended, stamp.format) : null
    const outcome: Served = error === null ? ended : { kind: 'failed', error, tookMs: ended.tookMs }
    this.#commit(turnOf(this.#placeOfNext(), message, outcome, stamp))
    measures.ended(this.#name, outcome, stamp.startup)
    if (outcome.kind === 'failed')
      logs.add(
        this.#name,
        [`message ${message.message_id} failed: ${outcome.trace ?? outcome.error}`],
        this.#key,
      )
    return error === null
  }

  /** Serves a turn of format 3. @returns null when it has not ended. */
  async #invoke(
    { agent }: Instance,
    { message, policy, origin }: { message: Message; policy: RetryPolicy; origin: Start },
    ran: Ran,
  ): Promise<Served | null> {
    const [address, epoch] = [this.#address, this.#epoch]
    const start = { kind: 'start', ...origin, seed: origin.seed ?? '' } as const
    const place = {
      address,
      epoch,
      start,
      message: message.message_id,
      sequence: this.#sequence + 1,
    }
    const catchUp = (): Promise<boolean> => this.#ports.confirm(this.#name, epoch)
    this.#invocation = this.#ports.startRun({
      agent,
      address,
      message,
      policy,
      log: new TurnLog(place, { ...this.#ports, catchUp }),
      isOwned: () => !this.#isEnded && this.#ownsNextTurn(),
      mayCall: () => this.#settled(),
    })
    try {
      const result = await this.#invocation.serve(ran)
      if (result === 'lost') await pause()
      return typeof result === 'string' ? null : result
    } finally {
      this.#invocation = undefined
    }
  }

  /** The same under the earlier rules. */
  async #serve(
    { agent }: Instance,
    message: Message,
    origin: Origin,
    ran: Ran,
  ): Promise<Served | null> {
    const id = message.message_id
    let hasBegun: Promise<boolean> | undefined
    this.#interruption = { message: id, controller: new AbortController() }
    const turn: OpenTurn = {
      agent,
      address: this.#address,
      sandbox: this.#address,
      message,
      scope: { message: id, seed: origin.seed },
      signal: this.#interruption.controller.signal,
      read: () => this.#waitingOf(id)?.answers,
      mayCall: async () => {
        if (hasBegun === undefined) return (hasBegun = this.#begin(id, origin))
        return (await hasBegun) && this.#settled()
      },
      keep: async (key, answer) => {
        await this.#keep(id, key, answer)
        // The leader may have answered before this node applied the entry.
        if (this.#waitingOf(id)?.answers?.[key] === undefined)
          await this.#ports.confirm(this.#name, this.#epoch)
      },
    }
    try {
      const served = await this.#ports.calls.serve(turn, ran)
      if (served === null) await pause()
      return served
    } finally {
      this.#interruption = undefined
    }
  }

  #waitingOf(id: string): Waiting | undefined {
    return this.#find()?.mailbox.find(({ message }) => message.message_id === id)
  }

  /** Makes sure that this message comes next, with this clock and seed, whoever runs it. */
  async #begin(id: string, origin: Origin): Promise<boolean> {
    if (!(await this.#settled())) return false
    const kept = await Promise.all(
      originEntries(origin).map(([key, value]) => this.#keep(id, key, value)),
    )
    if (!(await this.#settled()) || kept.includes(false)) return false
    const first = originOf(this.#waitingOf(id)?.answers)
    return first?.at === origin.at && first.seed === origin.seed
  }

  /** @returns false when another value was committed first, or the turn is not the next one. */
  async #keep(message: string, key: string, value: string): Promise<boolean> {
    const answer = await this.#ports.propose({
      kind: 'answer',
      at: Date.now(),
      agent: this.#address,
      message,
      sequence: this.#sequence + 1,
      key,
      value,
    })
    return answer.kind === 'done' && answer.count === 1
  }

  #placeOfNext(): Parameters<typeof turnOf>[0] {
    return {
      agent: this.#name,
      key: this.#key,
      epoch: this.#epoch,
      sequence: this.#sequence + 1,
      run: this.#run,
      follows: this.#follows,
      node: this.#ports.node,
    }
  }

  #commit(turn: Turn): void {
    // It was computed upon a turn that was refused.
    if (this.#refused) return
    this.#sequence = turn.sequence
    this.#follows = undefined
    this.#taken.add(turn.message)
    this.#underWay += 1
    this.#underWayBytes += bytesOf(turn)
    this.#propose(turn)
  }

  #propose(turn: Turn): void {
    this.#ports.propose(turn).then(
      (answer) => this.#judged(turn, answer.kind === 'turned' ? answer.verdict : 'unknown'),
      () => this.#judged(turn, 'unknown'),
    )
  }

  #judged(turn: Turn, verdict: string): void {
    if (verdict === 'queue-full' && !this.#isEnded) {
      // The receiver is slower than this agent: wait for it, and let nothing overtake.
      setTimeout(() => {
        if (this.#ports.machine.holdsBack(turn)) this.#judged(turn, verdict)
        else this.#propose(turn)
      }, fullPauseMs)
      return
    }
    this.#underWay -= 1
    this.#underWayBytes -= bytesOf(turn)
    if (this.#underWay === 0) for (const resume of this.#onDrained.splice(0)) resume()
    if (verdict !== 'committed') this.#refused = true
    if (this.#refused) this.#later(pauseMs)
    else this.wake()
    if (this.#underWay === 0 && this.#working === null) this.#rest()
  }

  /** Resolves when every earlier turn is committed: only then may this one touch the world. */
  async #settled(): Promise<boolean> {
    if (this.#underWay > 0) await new Promise<void>((resume) => this.#onDrained.push(resume))
    const isConfirmed = await this.#ports.confirm(this.#name, this.#epoch).catch(() => false)
    if (isConfirmed && this.#ownsNextTurn()) return true
    this.#refused = true
    return false
  }

  #ownsNextTurn(): boolean {
    const instance = this.#find()
    if (instance === undefined || this.#refused || !this.#isCurrent(instance)) return false
    return instance.counters.sequence === this.#sequence && this.#isMine(instance)
  }

  #later(afterMs: number): void {
    if (!this.#isEnded) this.#scheduler.wakeAt(Date.now() + afterMs)
  }
}

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, pauseMs))
