import { randomBytes } from 'node:crypto'
import type { Measures } from '../observe/measures.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Ended } from '../sandbox/protocol.js'
import type { Resident } from '../state/agents.js'
import type { Answer, Command, Turn } from '../state/commands.js'
import type { AgentMachine } from '../state/machine.js'
import { readyMessages } from '../state/mailbox.js'
import type { Agent, Waiting } from '../state/types.js'
import { isOver } from './calls.js'
import type { Calls, OpenTurn } from './calls.js'
import { messagesOf, sandboxPlanOf } from './effects.js'
import { weightOf } from '../base/json.js'
import { clockOf } from '../state/call-answers.js'

/** What a loop needs of its node. */
export interface LoopPorts {
  readonly node: string
  readonly pool: WorkerPool
  readonly measures: Measures
  readonly calls: Calls
  readonly machine: AgentMachine
  /** Whether this node may act for agents at all: it holds its lease, and no brake is on. */
  readonly mayAct: () => boolean
  /** Whether a majority knows the agent under this epoch still: what is applied here may be old. */
  readonly confirm: (agent: string, epoch: number) => Promise<boolean>
  readonly propose: (command: Command) => Promise<Answer>
}

const batchMax = 32
/** Turns that were run and whose entries are under way. */
const uncommittedMax = 64
const uncommittedBytesMax = 1024 * 1024
const pauseMs = 100
const fullPauseMs = 250

/** Handles the messages of one agent on this node, one after the other. A turn runs on what the turn before it left, while that
 *  one's entry is still on its way; if an entry is refused, the sandbox is thrown away and all goes on from the replicated state. */
export class AgentLoop {
  readonly #name: string
  readonly #ports: LoopPorts
  /** Messages whose turns were proposed and are not applied here yet. */
  readonly #taken = new Set<string>()
  /** An agent that is deleted and deployed again counts its epochs anew. */
  #id = ''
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
  #timer: NodeJS.Timeout | undefined

  constructor(name: string, ports: LoopPorts) {
    this.#name = name
    this.#ports = ports
  }

  /** Something may have changed: mail, a turn that was applied, a lease. */
  wake(): void {
    this.#woken = true
    // In a later microtask, so that all that one batch of entries brought is seen together.
    this.#working ??= Promise.resolve().then(() => this.#work())
  }

  /** A turn of this agent is part of the state of this node. */
  applied(message: string): void {
    this.#taken.delete(message)
    this.wake()
  }

  /** The state was replaced as a whole, so nobody tells which turns are in it. */
  distrust(): void {
    this.#refused = true
  }

  /** The next turn gets a new instance. */
  restart(): void {
    this.#mustRestart = true
  }

  /** Lets go of the agent; resolves when the turn under way has ended. */
  async stop(): Promise<void> {
    this.end()
    await this.#working
    this.#ports.pool.drop(this.#name)
  }

  end(): void {
    this.#isEnded = true
    clearTimeout(this.#timer)
  }

  async #work(): Promise<void> {
    try {
      while (this.#woken && !this.#isEnded) {
        this.#woken = false
        const resident = this.#ports.machine.residents.get(this.#name)
        if (resident === undefined || !this.#isMine(resident) || !this.#isReady(resident)) return
        const { ready, wakeAt } = readyMessages(resident.mailbox, {
          now: Date.now(),
          taken: this.#taken,
          begun: resident.begun,
          countMax: batchMax,
        })
        if (ready.length > 0) await this.#turns(resident, ready)
        else if (wakeAt !== Infinity) this.#later(wakeAt - Date.now())
      }
    } catch (error) {
      console.error(`${this.#name} starts over: ${(error as Error).message}`)
      this.#refused = true
      this.#later(10 * pauseMs)
    } finally {
      this.#working = null
    }
  }

  #isMine({ agent }: Resident): boolean {
    if (agent.node !== this.#ports.node || agent.wanted !== 'running') return false
    const restMs = agent.brokenUntil - Date.now()
    if (restMs > 0) this.#later(restMs)
    return restMs <= 0 && this.#ports.mayAct()
  }

  /** Whether a turn may begin now; if not, the entry that is waited for wakes the loop. */
  #isReady({ agent }: Resident): boolean {
    // A node that catches up after a restart meets turns of its earlier life.
    if (
      agent.id !== this.#id ||
      agent.epoch !== this.#epoch ||
      agent.sequence > this.#sequence ||
      this.#refused
    ) {
      if (this.#underWay > 0) return false
      this.#startOver(agent)
    }
    if (this.#underWay >= uncommittedMax || this.#underWayBytes >= uncommittedBytesMax) return false
    if (this.#mustRestart) this.#ports.pool.drop(this.#name)
    this.#mustRestart = false
    // A new sandbox begins with the replicated state, so everything before must be in it.
    return this.#ports.pool.has(this.#name) || agent.sequence === this.#sequence
  }

  #startOver({ id, epoch, sequence, run = '' }: Agent): void {
    this.#ports.pool.drop(this.#name)
    this.#id = id
    this.#epoch = epoch
    this.#sequence = sequence
    this.#follows = run
    this.#run = randomBytes(6).toString('base64url')
    this.#refused = false
    this.#taken.clear()
  }

  /** Sends several messages to the sandbox at a time: each way to a thread and back costs more than a turn. */
  async #turns(resident: Resident, batch: readonly Waiting[]): Promise<void> {
    this.#woken = true
    const { pool, machine, measures, calls } = this.#ports
    const plan = pool.has(this.#name) ? null : sandboxPlanOf(machine, resident)
    const messages = batch.map(({ message }) => message)
    const at = Date.now()
    const clock = clockOf(batch[0]?.answers, at)
    measures.begun(this.#name)
    const results = await pool.run(this.#name, { messages, at: clock, plan })
    for (const [position, ran] of results.entries()) {
      const waiting = batch[position] as Waiting
      const ended = isOver(ran) ? ran : await calls.serve(this.#open(resident, waiting, clock), ran)
      if (ended === null) {
        await new Promise((resolve) => setTimeout(resolve, pauseMs))
        return
      }
      this.#commit(this.#turnOf(resident, waiting, ended, at))
      measures.ended(this.#name, ended, { isFirst: position === 0 && plan !== null })
    }
  }

  #open({ agent }: Resident, { message }: Waiting, at: number): OpenTurn {
    const { machine, propose } = this.#ports
    const id = message.message_id
    return {
      agent,
      sandbox: this.#name,
      message,
      at,
      settled: () => this.#settled(),
      recall: (key) =>
        machine.residents.get(agent.name)?.mailbox.find((each) => each.message.message_id === id)
          ?.answers?.[key],
      keep: async (key, value) => {
        const answer = await propose({
          kind: 'answer',
          at: Date.now(),
          agent: agent.name,
          message: id,
          sequence: this.#sequence + 1,
          key,
          value,
        })
        return answer.kind === 'done' && answer.count === 1
      },
    }
  }

  #turnOf({ agent }: Resident, { message }: Waiting, ended: Ended, at: number): Turn {
    const sequence = this.#sequence + 1
    const isDone = ended.kind === 'done'
    const origin = { sender: agent.name, turn: `${this.#run}-${sequence}`, message, at }
    return {
      kind: 'turn',
      at,
      agent: agent.name,
      epoch: this.#epoch,
      sequence,
      run: this.#run,
      follows: this.#follows,
      message: message.message_id,
      node: this.#ports.node,
      tookMs: ended.tookMs,
      state: isDone ? ended.state : [],
      sends: isDone ? messagesOf(ended.sends, origin) : [],
      error: isDone ? undefined : ended.error,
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
  }

  /** Resolves when every earlier turn is committed: only then may this one touch the world. */
  async #settled(): Promise<boolean> {
    if (this.#underWay > 0) await new Promise<void>((resume) => this.#onDrained.push(resume))
    const { confirm, mayAct, machine } = this.#ports
    const isConfirmed = await confirm(this.#name, this.#epoch).catch(() => false)
    const isNext = machine.residents.get(this.#name)?.agent.sequence === this.#sequence
    if (isConfirmed && isNext && mayAct()) return !this.#refused
    this.#refused = true
    return false
  }

  #later(afterMs: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.wake(), Math.min(Math.max(afterMs, 0), 2 ** 31 - 1)).unref()
  }
}

const bytesOf = ({ state, sends }: Turn): number =>
  sends.reduce((sum, { content }) => sum + weightOf(content), weightOf(state))
