import type { Answer, StateChange, Turn } from '../state/commands.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { Measures } from '../observe/measures.js'
import type { Resident } from '../state/agents.js'
import { nextReady } from '../state/mailbox.js'
import type { Waiting } from '../state/types.js'
import type { Calls } from './calls.js'
import { messagesOf, seedOf } from './effects.js'
import type { Ran, WorkerPool } from '../sandbox/pool.js'
import type { Progress, SandboxPlan } from '../sandbox/protocol.js'

/** What a loop needs of its node. */
export interface LoopPorts {
  readonly node: string
  readonly pool: WorkerPool
  readonly measures: Measures
  readonly logs: AgentLogs
  readonly calls: Calls
  readonly residentOf: (agent: string) => Resident | undefined
  readonly codeOf: (sha256: string) => Uint8Array | undefined
  /** Whether this node may act for agents at all: it holds its lease, and no brake is on. */
  readonly mayAct: () => boolean
  /** Whether a majority knows the agent under this epoch still: what is applied here may be old. */
  readonly confirm: (agent: string, epoch: number) => Promise<boolean>
  readonly propose: (turn: Turn) => Promise<Answer>
  readonly now: () => number
}

type Done = Extract<Progress, { done: true }>

/** A turn that was given to the sandbox. */
interface BegunTurn {
  readonly waiting: Waiting
  readonly at: number
  /** Whether the sandbox was made for it. */
  readonly isFirst: boolean
  readonly ran: Promise<Ran>
}

const batchMax = 32
/** Turns that were run and whose entries are under way. */
const uncommittedMax = 64
const turnsPerSandboxMax = 1_000
const idleMs = 60_000
const pauseMs = 100
const fullPauseMs = 250

/** Handles the messages of one agent on this node, one after the other. A turn runs on what the turn before it left, while that
 *  one's entry is still on its way; if an entry is refused, the sandbox is thrown away and all goes on from the replicated state. */
export class AgentLoop {
  readonly #name: string
  readonly #ports: LoopPorts
  /** Messages whose turns were begun and are not applied here yet. */
  readonly #taken = new Set<string>()
  #epoch = 0
  /** Of the latest turn that was proposed. */
  #sequence = 0
  #underWay = 0
  #refused = false
  #busy = false
  #woken = false
  #sandboxTurns = 0
  #timer: NodeJS.Timeout | null = null

  constructor(name: string, ports: LoopPorts) {
    this.#name = name
    this.#ports = ports
  }

  /** Something may have changed: mail, a turn that was applied, a lease. */
  wake(): void {
    this.#woken = true
    if (this.#busy) return
    this.#busy = true
    this.#run()
      .catch(() => this.#later(pauseMs))
      .finally(() => {
        this.#busy = false
        if (this.#woken) this.#later(0)
      })
  }

  /** A turn of this agent is part of the state of this node. */
  applied(message: string): void {
    this.#taken.delete(message)
    this.wake()
  }

  /** Lets go of the agent; resolves when the turn under way has ended. */
  async stop(): Promise<void> {
    while (this.#busy) await new Promise((resolve) => setTimeout(resolve, 10))
    this.end()
  }

  end(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#ports.pool.drop(this.#name)
  }

  async #run(): Promise<void> {
    while (this.#woken) {
      this.#woken = false
      const resident = this.#ports.residentOf(this.#name)
      if (resident === undefined || !this.#isMine(resident)) return
      if (!this.#isReady(resident)) return
      const batch = this.#takeReady(resident)
      if (batch.length > 0) await this.#turns(resident, batch)
    }
  }

  #isMine({ agent }: Resident): boolean {
    if (agent.node !== this.#ports.node || agent.wanted !== 'running') return false
    const restMs = agent.brokenUntil - this.#ports.now()
    if (restMs > 0) this.#later(restMs)
    return restMs <= 0 && this.#ports.mayAct()
  }

  /** Whether a turn may begin now; if not, the entry that is waited for wakes the loop. */
  #isReady({ agent }: Resident): boolean {
    if (agent.epoch !== this.#epoch || this.#refused) {
      if (this.#underWay > 0) return false
      this.#startOver(agent.epoch, agent.sequence)
    }
    if (this.#underWay >= uncommittedMax) return false
    // A new sandbox begins with the replicated state, so everything before must be in it.
    return this.#ports.pool.has(this.#name) || agent.sequence === this.#sequence
  }

  #startOver(epoch: number, sequence: number): void {
    this.#ports.pool.drop(this.#name)
    this.#epoch = epoch
    this.#sequence = sequence
    this.#refused = false
    this.#taken.clear()
  }

  /** The next messages, in their order; when there are none, the time at which to look again is set. */
  #takeReady({ mailbox }: Resident): Waiting[] {
    const batch: Waiting[] = []
    while (batch.length < batchMax) {
      const next = nextReady(mailbox, this.#ports.now(), this.#taken)
      if (next === null || typeof next === 'number') {
        if (batch.length > 0) break
        if (next === null) this.#later(idleMs, () => this.#ports.pool.drop(this.#name))
        else this.#later(next - this.#ports.now())
        break
      }
      this.#taken.add(next.message.message_id)
      batch.push(next)
    }
    return batch
  }

  /** Sends several messages to the sandbox at a time: each way to a thread and back costs more than a turn. They run one after the
   *  other; behind one that waits for something or fails, the others come back untouched. */
  async #turns(resident: Resident, batch: readonly Waiting[]): Promise<void> {
    this.#woken = true
    const { pool, now, measures } = this.#ports
    const { turnMs } = resident.agent.limits
    const plan = pool.has(this.#name) ? null : this.#plan(resident)
    const begun = batch.map((waiting, position): BegunTurn => {
      const { message } = waiting
      const at = now()
      measures.begun(message.message_id)
      const input = { message, at, seed: seedOf(message.message_id) }
      const isFirst = position === 0 && plan !== null
      const ran = pool.begin(this.#name, input, isFirst ? plan : null, turnMs)
      return { waiting, at, isFirst, ran }
    })
    let goesOn = true
    for (const turn of begun) {
      const ran = await turn.ran
      if (goesOn && ran.kind !== 'lost') goesOn = await this.#finish(resident, turn, ran)
      else this.#taken.delete(turn.waiting.message.message_id)
    }
    this.#sandboxTurns += batch.length
    if (this.#sandboxTurns < turnsPerSandboxMax) return
    this.#sandboxTurns = 0
    pool.drop(this.#name)
  }

  /** Serves a turn to its end and commits it. @returns whether later turns may build on it. */
  async #finish(
    resident: Resident,
    { waiting, at, isFirst }: BegunTurn,
    first: Ran,
  ): Promise<boolean> {
    const begun = performance.now()
    const { message } = waiting
    let ran = first
    if (ran.kind === 'progress' && !ran.progress.done) {
      ran = await this.#ports.calls.serve(resident, waiting, ran.progress, () => this.#settled())
    }
    if (ran.kind === 'lost') {
      this.#taken.delete(message.message_id)
      return false
    }
    const tookMs = ran === first ? ran.tookMs : performance.now() - begun
    const effects = this.#effects(resident, { message, at, ran })
    const hasFailed = effects.error !== undefined
    this.#commit(resident, message.message_id, at, effects, { tookMs })
    this.#ports.measures.ended(this.#name, { tookMs, isFirst, hasFailed })
    return !hasFailed
  }

  #plan({ agent, state }: Resident): SandboxPlan {
    const { name, app, kind, code, limits, env } = agent
    const bytes = this.#ports.codeOf(code)
    if (bytes === undefined) throw new Error(`the code of ${name} is not here`)
    return { name, app, kind, code: bytes, limits, env, state: [...state] }
  }

  #effects(
    { agent, stateCharacters }: Resident,
    {
      message,
      at,
      ran,
    }: { message: Waiting['message']; at: number; ran: Exclude<Ran, { kind: 'lost' }> },
  ): Pick<Turn, 'state' | 'sends' | 'error'> {
    if (ran.kind === 'failed') return { state: [], sends: [], error: ran.error }
    const { state, sends, logs } = ran.progress as Done
    this.#ports.logs.add(agent.name, logs)
    const grown = state.reduce(grow, stateCharacters)
    if (grown > agent.limits.stateBytes) {
      const error = `its state would have ${grown} bytes; it may keep ${agent.limits.stateBytes}`
      return { state: [], sends: [], error }
    }
    const origin = { agent, message, at, sequence: this.#sequence + 1 }
    return { state, sends: messagesOf(sends, origin) }
  }

  #commit(
    { agent }: Resident,
    message: string,
    at: number,
    effects: Pick<Turn, 'state' | 'sends' | 'error'>,
    { tookMs }: { tookMs: number },
  ): void {
    this.#sequence += 1
    this.#underWay += 1
    if (effects.error !== undefined) this.#ports.pool.drop(this.#name)
    const turn: Turn = {
      kind: 'turn',
      at,
      agent: agent.name,
      epoch: this.#epoch,
      sequence: this.#sequence,
      message,
      node: this.#ports.node,
      tookMs: Math.round(tookMs * 1_000) / 1_000,
      ...effects,
    }
    this.#propose(turn)
      .catch(() => {
        this.#refused = true
      })
      .finally(() => {
        this.#underWay -= 1
        if (this.#refused) this.#later(pauseMs)
        else this.wake()
      })
  }

  async #propose(turn: Turn): Promise<void> {
    for (;;) {
      const answer = await this.#ports.propose(turn)
      if (answer.kind !== 'turned') return
      if (answer.verdict === 'queue-full') {
        // The receiver is slower than this agent: wait for it, and let nothing overtake.
        await new Promise((resolve) => setTimeout(resolve, fullPauseMs))
        continue
      }
      if (answer.verdict !== 'committed') this.#refused = true
      return
    }
  }

  /** Resolves when every earlier turn is committed: only then may this one touch the world. */
  async #settled(): Promise<boolean> {
    while (this.#underWay > 0) await new Promise((resolve) => setTimeout(resolve, 1))
    return (
      !this.#refused && (await this.#ports.confirm(this.#name, this.#epoch)) && this.#ports.mayAct()
    )
  }

  #later(afterMs: number, act: () => void = () => this.wake()): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = setTimeout(act, Math.min(Math.max(afterMs, 0), 2 ** 31 - 1))
  }
}

const grow = (sum: number, [key, value]: StateChange): number =>
  sum + (value === null ? 0 : key.length + value.length)
