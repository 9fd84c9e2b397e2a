import { Worker } from 'node:worker_threads'
import type { Tool } from '../state/types.js'
import { sharedClockMs, watchSlots } from './protocol.js'
import type { FromWorker, Progress, SandboxPlan, ToWorker, TurnInput } from './protocol.js'

/** What became of a turn in its sandbox. `lost`: a neighbour brought the worker down; the turn may run again. */
export type Ran =
  | { readonly kind: 'progress'; readonly progress: Progress; readonly tookMs: number }
  | { readonly kind: 'failed'; readonly error: string; readonly tookMs: number }
  | { readonly kind: 'lost' }

interface Described {
  readonly kind: 'described'
  readonly tools: readonly Tool[]
}

interface Pending {
  readonly agent: string
  readonly turnMs: number
  readonly resolve: (outcome: Ran | Described) => void
}

interface Member {
  readonly worker: Worker
  readonly watch: Int32Array
  readonly agents: Set<string>
  readonly pending: Map<number, Pending>
  outbox: ToWorker[]
}

/** How long after its limit a turn is ended from outside. The engine of JavaScript ends its own loops before that. */
const graceMs = 500
const watchEveryMs = 100

/** Worker threads that run the turns of a node's agents. An agent stays on one worker, and so do those of its app. A turn that
 *  computes for too long takes its worker with it; the neighbours start again on another one. */
export class WorkerPool {
  readonly #sizeMax: number
  readonly #members: Member[] = []
  readonly #homes = new Map<string, Member>()
  readonly #memoryBytes = new Map<string, number>()
  readonly #watchdog: NodeJS.Timeout
  #turns = 0
  readonly #profiles: ((profile: string) => void)[] = []

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
    this.#watchdog = setInterval(() => this.#endLoops(), watchEveryMs).unref()
  }

  /** Whether the agent's sandbox is there, so that `begin` needs no plan. */
  has(agent: string): boolean {
    return this.#homes.has(agent)
  }

  /** Memory of an agent's sandbox, as it was last measured. */
  memoryBytes(agent: string): number {
    return this.has(agent) ? (this.#memoryBytes.get(agent) ?? 0) : 0
  }

  /** Begins a turn. @param plan present when the sandbox is to be made first. */
  begin(agent: string, input: TurnInput, plan: SandboxPlan | null, turnMs: number): Promise<Ran> {
    const home = plan === null ? this.#homes.get(agent) : this.#settle(plan)
    if (home === undefined) return Promise.resolve({ kind: 'lost' })
    return this.#ask(home, { agent, turnMs }, (turn) => ({ op: 'turn', turn, agent, input, plan }))
  }

  /** Goes on with a turn that waited for an answer. */
  answer(agent: string, call: number, answer: string, turnMs: number): Promise<Ran> {
    const home = this.#homes.get(agent)
    if (home === undefined) return Promise.resolve({ kind: 'lost' })
    return this.#ask(home, { agent, turnMs }, (turn) => ({
      op: 'answer',
      turn,
      agent,
      call,
      answer,
    }))
  }

  /** The tools of a script that no agent runs yet, or why it does not load. */
  async describe(plan: SandboxPlan): Promise<Tool[] | string> {
    const about = { agent: `new:${plan.name}`, turnMs: plan.limits.turnMs }
    const ran = await this.#ask<Ran | Described>(this.#emptiest(), about, (turn) => ({
      op: 'describe',
      turn,
      plan,
    }))
    if (ran.kind === 'described') return [...ran.tools]
    return ran.kind === 'failed' ? ran.error : 'its worker was lost; try again'
  }

  /** Lets go of an agent's sandbox. */
  drop(agent: string): void {
    const home = this.#homes.get(agent)
    if (home === undefined) return
    this.#homes.delete(agent)
    home.agents.delete(agent)
    this.#post(home, { op: 'drop', agent })
  }

  /** Ends all workers at once, whatever they do. */
  async endAll(): Promise<void> {
    await Promise.all([...this.#members].map((member) => this.#end(member)))
  }

  /** Samples the worker of an agent. @returns a profile that browsers' tools read, as JSON. */
  profile(agent: string, durationMs: number): Promise<string | null> {
    const home = this.#homes.get(agent)
    if (home === undefined) return Promise.resolve(null)
    return new Promise((resolve) => {
      this.#profiles.push(resolve)
      this.#post(home, { op: 'profile', durationMs })
    })
  }

  async close(): Promise<void> {
    clearInterval(this.#watchdog)
    await this.endAll()
  }

  #ask<Outcome extends Ran | Described = Ran>(
    home: Member,
    { agent, turnMs }: { agent: string; turnMs: number },
    request: (turn: number) => ToWorker,
  ): Promise<Outcome> {
    this.#turns = (this.#turns % 1_000_000_000) + 1
    const turn = this.#turns
    return new Promise((resolve) => {
      // A worker answers a request in the request's own way.
      home.pending.set(turn, { agent, turnMs, resolve: resolve as Pending['resolve'] })
      this.#post(home, request(turn))
    })
  }

  /** What one turn of the event loop asks travels as one message. */
  #post(member: Member, request: ToWorker): void {
    member.outbox.push(request)
    if (member.outbox.length > 1) return
    queueMicrotask(() => {
      member.worker.postMessage(member.outbox)
      member.outbox = []
    })
  }

  /** Beside its app's other agents, else on the worker with the fewest. */
  #settle({ name, app }: SandboxPlan): Member {
    const known = this.#homes.get(name) ?? this.#homes.get(`app:${app}`)
    const home = known ?? this.#emptiest()
    this.#homes.set(name, home)
    this.#homes.set(`app:${app}`, home)
    home.agents.add(name)
    return home
  }

  #emptiest(): Member {
    if (this.#members.length < this.#sizeMax) return this.#start()
    const [least] = [...this.#members].sort((left, right) => left.agents.size - right.agents.size)
    return least ?? this.#start()
  }

  #start(): Member {
    const watch = new SharedArrayBuffer(4 * watchSlots.count)
    const worker = new Worker(new URL('./worker.js', import.meta.url), { workerData: { watch } })
    const member: Member = {
      worker,
      watch: new Int32Array(watch),
      agents: new Set(),
      pending: new Map(),
      outbox: [],
    }
    worker.on('message', (answers: readonly FromWorker[]) => {
      for (const answer of answers) this.#hear(member, answer)
    })
    // A worker that ends by itself, for example out of memory, is the fault of the turn that ran.
    worker.on('error', (error) => this.#lose(member, error.message))
    worker.on('exit', () => this.#lose(member, 'its worker ended'))
    this.#members.push(member)
    return member
  }

  #hear(member: Member, answer: FromWorker): void {
    if ('profile' in answer) {
      this.#profiles.shift()?.(answer.profile)
      return
    }
    const pending = member.pending.get(answer.turn)
    member.pending.delete(answer.turn)
    if (pending === undefined) return
    if ('lost' in answer) {
      pending.resolve({ kind: 'lost' })
      return
    }
    if ('error' in answer) {
      this.drop(pending.agent)
      pending.resolve({ kind: 'failed', error: answer.error, tookMs: answer.tookMs })
      return
    }
    if ('tools' in answer) {
      pending.resolve({ kind: 'described', tools: answer.tools })
      return
    }
    this.#memoryBytes.set(pending.agent, answer.memoryBytes)
    pending.resolve({ kind: 'progress', progress: answer.progress, tookMs: answer.tookMs })
  }

  #endLoops(): void {
    const now = sharedClockMs()
    for (const member of [...this.#members]) {
      const pending = member.pending.get(Atomics.load(member.watch, watchSlots.turn))
      if (pending === undefined) continue
      const computesMs = now - Atomics.load(member.watch, watchSlots.sinceMs)
      if (computesMs <= pending.turnMs + graceMs) continue
      this.#lose(member, `it computed for more than ${pending.turnMs} ms`)
      member.worker.terminate().catch(() => undefined)
    }
  }

  async #end(member: Member): Promise<void> {
    Atomics.store(member.watch, watchSlots.turn, 0)
    this.#lose(member, 'its worker was ended')
    await member.worker.terminate()
  }

  /** The turn that ran has failed, the others of this worker are lost. */
  #lose(member: Member, error: string): void {
    const position = this.#members.indexOf(member)
    if (position < 0) return
    this.#members.splice(position, 1)
    for (const [name, home] of this.#homes) if (home === member) this.#homes.delete(name)
    const guilty = Atomics.load(member.watch, watchSlots.turn)
    for (const [turn, { resolve, turnMs }] of member.pending) {
      resolve(turn === guilty ? { kind: 'failed', error, tookMs: turnMs } : { kind: 'lost' })
    }
    member.pending.clear()
  }
}
