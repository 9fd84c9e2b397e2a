import { createHash } from 'node:crypto'
import { Worker } from 'node:worker_threads'
import type { Message } from '../state/types.js'
import { loadMsOf, watchSlots } from './protocol.js'
import type {
  DeclaredOffers,
  FromWorker,
  Notice,
  Outcome,
  Ran,
  SandboxPlan,
  Task,
  Piece,
  Timing,
} from './protocol.js'
import { Residency } from './residency.js'
import type { Cached } from './residency.js'

interface Member {
  readonly worker: Worker
  readonly watch: Int32Array
  readonly pending: Map<
    number,
    {
      readonly turnMs: number
      /** The limit of its first turn, which may include loading. */
      readonly firstMs: number
      readonly resolve: (outcome: Outcome) => void
    }
  >
  /** The number of its programs, by app. */
  readonly apps: Map<string, number>
  readonly programs: Map<string, Program>
  /** The sandboxes that are in a turn. */
  readonly busy: Set<Home>
  /** The turn that the watchdog saw last, and since when. */
  seen: { readonly task: number; readonly position: number; readonly since: number }
}

/** An agent's code on a worker. */
interface Program extends Cached {
  sandboxes: number
  /** Until the worker has said so, each plan brings the code. */
  isLoaded: boolean
}

/** Where a sandbox is. */
interface Home extends Cached {
  readonly member: Member
  readonly program: Program
  readonly turnMs: number
  turns: number
}

interface Batch {
  readonly messages: readonly Message[]
  readonly at: number
  readonly seeds?: readonly (string | undefined)[] | undefined
  /** Present when the sandbox is to be made first. */
  readonly plan: SandboxPlan | null
}

/** How long after its limit a turn is ended from outside. The engine of JavaScript ends its own loops before that. */
const graceMs = 500
const validationMs = 2_000
const batchCharacters = 1024 * 1024
const watchEveryMs = 100
/** A worker with so many turns under way shares its keys with the others. */
const spreadBusyMin = 4
const turnsPerSandboxMax = 1_000
const idleMsMax = { sandbox: 60_000, program: 30 * 60_000 }
const defaultBudgetBytes = 512 * 1024 * 1024

/** Worker threads that run the turns of a node's agents. The agents of an app share a worker, and keys spread over all when it is busy. A turn that
 *  computes for too long takes its worker with it; the neighbours start again on another one. */
export class WorkerPool {
  readonly #sizeMax: number
  readonly #residency: Residency
  readonly #members = new Set<Member>()
  readonly #homes = new Map<string, Home>()
  /** How many turns of a sandbox had run well when the next one took their results down with the worker. */
  readonly #harmless = new Map<string, number>()
  readonly #timers = [
    setInterval(() => this.#endLoops(), watchEveryMs).unref(),
    setInterval(() => this.#residency.evictExpired(), idleMsMax.sandbox / 10).unref(),
  ]
  #tasks = 0

  /** @param budgetBytes the memory above which idle sandboxes are evicted. */
  constructor(sizeMax: number, budgetBytes = defaultBudgetBytes) {
    this.#residency = new Residency(budgetBytes)
    this.#sizeMax = sizeMax
  }

  /** Whether the sandbox is there, so that `run` needs no plan. */
  has(sandbox: string): boolean {
    return this.#homes.has(sandbox)
  }

  /** Memory of all sandboxes, programs and engines, as it was last measured. */
  memoryBytes(): number {
    return this.#residency.totalBytes
  }

  /** Runs turns one after the other.
   *  @returns what came of the first few; only the last may have failed or wait. The others had no effect and may be given again. */
  async run(sandbox: string, { messages, at, seeds, plan }: Batch): Promise<Ran[]> {
    const placed = plan === null ? null : this.#settle(sandbox, plan)
    const texts = firstTexts(messages.slice(0, this.#harmless.get(sandbox)))
    this.#harmless.delete(sandbox)
    return this.#proceed({ op: 'turns', sandbox, messages: texts, at, seeds, plan: placed })
  }

  /** Goes on with a turn that waited for an answer. @returns null when its sandbox is gone. */
  async answer(
    sandbox: string,
    call: number,
    answer: string,
    timing?: Timing,
  ): Promise<Ran | null> {
    const [ran] = await this.#proceed({ op: 'answer', sandbox, call, answer, timing })
    return ran ?? null
  }

  /** Shows a part of a response to a copy of the waiting sandbox. @returns what that copy wrote. */
  async preview(
    sandbox: string,
    given: Piece & { readonly call: number; readonly isFirst: boolean },
  ): Promise<readonly Notice[]> {
    const home = this.#homes.get(sandbox)
    if (home === undefined) return []
    const task = { op: 'preview', sandbox, ...given } as const
    return (await this.#ask(home.member, task, home.turnMs)).notices ?? []
  }

  /** What an agent offers that does not run yet, or why it does not load. */
  async describe(plan: SandboxPlan): Promise<DeclaredOffers | string> {
    const { offers, failure } = await this.#ask(
      this.#memberFor(plan.app),
      { op: 'describe', plan },
      loadMsOf(plan) + plan.limits.turnMs,
    )
    return offers ?? failure?.error ?? 'its worker was lost; try again'
  }

  /** Checks a value against a JSON Schema of an app. @returns what is wrong with it, or ''. */
  async validate(app: string, schema: object, value: unknown): Promise<string> {
    const { issues, failure } = await this.check(app, schema, value)
    return issues ?? `the check failed: ${failure?.error ?? 'its worker was lost; try again'}`
  }

  /** Whether a validator can be made from a JSON Schema of an app. */
  async compiles(app: string, schema: object): Promise<boolean> {
    return (await this.check(app, schema, null)).issues !== undefined
  }

  /** Like `validate`, but a check that could not be made has no `issues`. */
  check(app: string, schema: object, value: unknown): Promise<Outcome> {
    const task = {
      op: 'validate',
      schema: JSON.stringify(schema),
      value: JSON.stringify(value),
    } as const
    return this.#ask(this.#memberFor(app), task, validationMs)
  }

  drop(sandbox: string): void {
    const home = this.#homes.get(sandbox)
    if (home === undefined) return
    this.#homes.delete(sandbox)
    home.member.busy.delete(home)
    this.#residency.forget(home)
    home.program.sandboxes -= 1
    if (home.program.sandboxes === 0) this.#residency.release(home.program)
    home.member.worker.postMessage({ op: 'drop', sandbox })
  }

  /** Ends all workers at once, whatever they do. No turn is to blame. */
  async endAll(): Promise<void> {
    const members = [...this.#members]
    for (const member of members) this.#lose(member, null)
    await Promise.all(members.map(({ worker }) => worker.terminate()))
  }

  /** Samples the worker that has an app, or would get it. @returns a profile that browsers' tools read, as JSON. */
  async profile(app: string, durationMs: number): Promise<string | null> {
    const member = this.#memberFor(app)
    return (await this.#ask(member, { op: 'profile', durationMs }, Infinity)).profile ?? null
  }

  async close(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer)
    await this.endAll()
  }

  async #proceed(task: Extract<Task, { op: 'turns' | 'answer' }>): Promise<Ran[]> {
    const home = this.#homes.get(task.sandbox)
    if (home === undefined) return []
    this.#residency.use(home)
    home.member.busy.add(home)
    const since = performance.now()
    const loadMs = task.op === 'turns' && task.plan !== null ? loadMsOf(task.plan) : 0
    const turnMs = home.program.isLoaded ? home.turnMs : home.turnMs + loadMs
    const outcome = await this.#ask(home.member, task, home.turnMs, turnMs)
    const { results = '[]', programBytes, isWorn = false, failure } = outcome
    const ran = JSON.parse(results) as Ran[]
    if (failure?.position === 0)
      ran.push({ kind: 'failed', error: failure.error, tookMs: performance.now() - since })
    else if (failure !== undefined) this.#harmless.set(task.sandbox, failure.position)
    if (this.#homes.get(task.sandbox) !== home) return ran
    if (programBytes !== undefined) {
      home.program.isLoaded = true
      this.#residency.resize(home.program, programBytes)
    }
    home.turns += ran.length
    const last = ran.at(-1)?.kind
    if (last !== 'waiting') home.member.busy.delete(home)
    if (last === 'done' && !isWorn && home.turns < turnsPerSandboxMax) this.#residency.release(home)
    else if (last !== 'waiting') this.drop(task.sandbox)
    this.#residency.trim()
    return ran
  }

  #ask(
    { worker, pending }: Member,
    task: Task,
    turnMs: number,
    firstMs = turnMs,
  ): Promise<Outcome> {
    this.#tasks = (this.#tasks % 1_000_000_000) + 1
    const id = this.#tasks
    return new Promise((resolve) => {
      pending.set(id, { turnMs, firstMs, resolve })
      worker.postMessage({ id, ...task })
    })
  }

  /** @returns the plan as the worker needs it. */
  #settle(sandbox: string, plan: SandboxPlan): SandboxPlan & { program: string } {
    this.drop(sandbox)
    const member = plan.key === undefined ? this.#memberFor(plan.app) : this.#memberForKey(plan.app)
    const id = `${plan.app} ${plan.name} ${plan.limits.memoryBytes} ${digestOf(plan.code)} ${plan.loading?.seed} ${plan.timeZone}`
    const program = member.programs.get(id) ?? this.#addProgram(member, id, plan.app)
    program.sandboxes += 1
    this.#residency.use(program)
    this.#homes.set(sandbox, {
      member,
      program,
      turnMs: plan.limits.turnMs,
      turns: 0,
      idleMsMax: idleMsMax.sandbox,
      evict: this.drop.bind(this, sandbox),
    })
    return { ...plan, program: id, code: program.isLoaded ? new Uint8Array() : plan.code }
  }

  #addProgram({ apps, programs, worker }: Member, id: string, app: string): Program {
    const evict = (): void => {
      programs.delete(id)
      this.#residency.forget(program)
      const left = (apps.get(app) ?? 1) - 1
      if (left === 0) apps.delete(app)
      else apps.set(app, left)
      worker.postMessage({ op: 'unload', program: id })
    }
    const program = { sandboxes: 0, isLoaded: false, idleMsMax: idleMsMax.program, evict }
    programs.set(id, program)
    apps.set(app, (apps.get(app) ?? 0) + 1)
    return program
  }

  /** Beside the app's other agents, else the worker with the fewest apps. */
  #memberFor(app: string): Member {
    const members = [...this.#members].sort((left, right) => left.apps.size - right.apps.size)
    const fitting =
      members.find(({ apps }) => apps.has(app)) ??
      members.find(({ apps }) => apps.size === 0 || members.length >= this.#sizeMax)
    return fitting ?? this.#start()
  }

  /** Another worker has to load the program first, so a key leaves its app's worker only when that is clearly the busier. */
  #memberForKey(app: string): Member {
    const home = this.#memberFor(app)
    if (home.busy.size < spreadBusyMin) return home
    if (this.#members.size < this.#sizeMax) return this.#start()
    const loadOf = ({ busy, apps }: Member): number =>
      busy.size + (apps.has(app) ? 0 : spreadBusyMin - 1)
    return [...this.#members].reduce((best, each) => (loadOf(each) < loadOf(best) ? each : best))
  }

  #start(): Member {
    const watch = new SharedArrayBuffer(4 * watchSlots.count)
    const worker = new Worker(new URL('./worker.js', import.meta.url), { workerData: { watch } })
    const member: Member = {
      worker,
      watch: new Int32Array(watch),
      pending: new Map(),
      apps: new Map(),
      programs: new Map(),
      busy: new Set(),
      seen: { task: 0, position: 0, since: 0 },
    }
    worker.on('message', (outcome: FromWorker) => {
      if (this.#members.has(member)) this.#measure(member, outcome)
      member.pending.get(outcome.id)?.resolve(outcome)
      member.pending.delete(outcome.id)
    })
    // A worker that ends by itself, for example out of memory, is the fault of the turn that ran.
    worker.on('error', (error: Error) => this.#lose(member, error.message))
    worker.on('exit', () => this.#lose(member, 'its worker ended'))
    this.#members.add(member)
    return member
  }

  #endLoops(): void {
    const now = performance.now()
    for (const member of this.#members) {
      const { task, position } = runningOn(member)
      if (task !== member.seen.task || position !== member.seen.position)
        member.seen = { task, position, since: now }
      const { turnMs = Infinity, firstMs = Infinity } = member.pending.get(task) ?? {}
      if (now - member.seen.since <= (position === 0 ? firstMs : turnMs) + graceMs) continue
      this.#lose(member, `it computed for more than ${turnMs} ms`)
      member.worker.terminate().catch(() => undefined)
    }
  }

  #measure(member: Member, { sizes = [], engineBytes }: Outcome): void {
    if (engineBytes !== undefined) this.#residency.resize(member, engineBytes)
    for (const [sandbox, bytes] of sizes) {
      const home = this.#homes.get(sandbox)
      if (home !== undefined) this.#residency.resize(home, bytes)
    }
  }

  /** The turn that ran has failed with the error; nothing comes of the other tasks of this worker. */
  #lose(member: Member, error: string | null): void {
    if (!this.#members.delete(member)) return
    for (const [name, home] of this.#homes) if (home.member === member) this.drop(name)
    for (const gone of [member, ...member.programs.values()]) this.#residency.forget(gone)
    const { task, position } = runningOn(member)
    for (const [id, { resolve }] of member.pending)
      resolve(id === task && error !== null ? { failure: { error, position } } : {})
    member.pending.clear()
  }
}

const runningOn = ({ watch }: Member): { task: number; position: number } => ({
  task: Atomics.load(watch, watchSlots.task),
  position: Atomics.load(watch, watchSlots.position),
})

/** As many messages as make a batch; at least one. */
function firstTexts(messages: readonly Message[]): string[] {
  const texts: string[] = []
  let characters = 0
  for (const message of messages) {
    const text = JSON.stringify(message)
    texts.push(text)
    characters += text.length
    if (characters >= batchCharacters) break
  }
  return texts
}

const digests = new WeakMap<Uint8Array, string>()

function digestOf(code: Uint8Array): string {
  const digest = digests.get(code) ?? createHash('sha256').update(code).digest('base64')
  digests.set(code, digest)
  return digest
}
