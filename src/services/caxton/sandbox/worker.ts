// A worker thread: it holds the sandboxes of some agents and runs their turns one after the other.
import { Session } from 'node:inspector/promises'
import { parentPort, workerData } from 'node:worker_threads'
import type { Message } from '../state/types.js'
import { loadEngine } from './engine.js'
import type { Engine } from './engine.js'
import { Inspection, checkOffers } from './inspection.js'
import { JavaScriptSandbox } from './javascript.js'
import { ModuleSandbox } from './module.js'
import { ProgramSandbox } from './program.js'
import { watchSlots } from './protocol.js'
import type { Outcome, Progress, Sandbox, SandboxPlan, Task, ToWorker } from './protocol.js'

interface Held {
  readonly sandbox: Sandbox
  readonly inspection: Inspection
  readonly app: string
  steps: number
  memoryBytes: number
}

/** After so long a batch gives back what it has, so that neighbours get their turn. */
const sliceMs = 20
const errorCharactersMax = 4_000
const engineSweepMs = 10_000

const port = parentPort
if (port === null) throw new Error('this file runs in a worker thread')
const watch = new Int32Array((workerData as { watch: SharedArrayBuffer }).watch)
const held = new Map<string, Held>()
const engines = new Map<string, Engine>()
let queue = Promise.resolve()

port.on('message', (request: ToWorker) => {
  queue = queue.then(() => handle(request))
})
setInterval(() => {
  for (const [app, { memory }] of engines) if (memory.grantedBytes === 0) engines.delete(app)
}, engineSweepMs)

async function handle(request: ToWorker): Promise<void> {
  if (request.op === 'drop') {
    drop(request.sandbox)
    return
  }
  const answer = (outcome: Outcome): void => port?.postMessage({ id: request.id, ...outcome })
  const fail = (error: unknown): void =>
    answer({ failure: { error: describe(error), position: 0 } })
  if (request.op === 'profile') profile(request.durationMs).then(answer, fail)
  else await (request.op === 'validate' ? check(request) : perform(request)).then(answer, fail)
}

/** Whatever runs code of an agent is watched, its loading too. */
async function perform(
  task: Exclude<Task, { op: 'profile' | 'validate' }> & { id: number },
): Promise<Outcome> {
  const since = performance.now()
  const make = task.op === 'answer' || task.plan === null ? null : await prepare(task.plan)
  Atomics.store(watch, watchSlots.position, 0)
  Atomics.store(watch, watchSlots.task, task.id)
  try {
    const made = make?.()
    if (task.op === 'describe') return offersOf(made as Held)
    if (made !== undefined) held.set(task.sandbox, made)
    const found = held.get(task.sandbox)
    return found === undefined ? {} : runSteps(found, stepsOf(task, found.sandbox), since)
  } catch (error) {
    // What failed while it loaded may have left anything behind in its engine.
    if (task.op !== 'answer' && task.plan !== null) engines.delete(task.plan.app)
    throw error
  } finally {
    Atomics.store(watch, watchSlots.task, 0)
  }
}

/** A schema is code of an agent too: patterns and references can make it take for ever. */
async function check({
  id,
  schema,
  value,
}: Extract<ToWorker, { op: 'validate' }>): Promise<Outcome> {
  const { validate } = await import('./schema.js')
  Atomics.store(watch, watchSlots.task, id)
  try {
    return { issues: (await validate(schema, value)).slice(0, errorCharactersMax) }
  } finally {
    Atomics.store(watch, watchSlots.task, 0)
  }
}

async function prepare(plan: SandboxPlan): Promise<() => Held> {
  const hold = (sandbox: Sandbox): Held => ({
    sandbox,
    inspection: new Inspection(plan),
    app: plan.app,
    steps: 0,
    memoryBytes: 0,
  })
  if (plan.kind === 'javascript') {
    const engine = engines.get(plan.app) ?? (await loadEngine())
    engines.set(plan.app, engine)
    return () => hold(new JavaScriptSandbox(engine, plan))
  }
  const module = new WebAssembly.Module(plan.code as Uint8Array<ArrayBuffer>)
  return () =>
    hold(
      plan.kind === 'module' ? new ModuleSandbox(module, plan) : new ProgramSandbox(module, plan),
    )
}

function offersOf({ sandbox }: Held): Outcome {
  const offers = checkOffers(
    sandbox instanceof JavaScriptSandbox
      ? sandbox.offers()
      : { tools: [], prompts: [], resources: [] },
  )
  sandbox.dispose()
  return { offers }
}

function stepsOf(task: Extract<Task, { sandbox: string }>, sandbox: Sandbox): (() => Progress)[] {
  if (task.op === 'answer') return [() => sandbox.answer(task.call, task.answer)]
  return task.messages.map(
    (text, position) => () =>
      sandbox.begin({
        message: JSON.parse(text) as Message,
        text,
        at: task.at,
        seed: task.seeds?.[position],
      }),
  )
}

/** Ends behind the first turn that fails or waits for something. */
function runSteps(found: Held, steps: readonly (() => Progress)[], since: number): Outcome {
  const results: string[] = []
  let start = since
  for (const step of steps) {
    Atomics.store(watch, watchSlots.position, results.length)
    const { kind, text } = attempt(found, step)
    const end = performance.now()
    results.push(`${text.slice(0, -1)},"tookMs":${Math.round((end - start) * 1_000)}e-3}`)
    start = end
    if (kind !== 'done' || end - since > sliceMs) break
  }
  return { results: `[${results.join(',')}]`, memoryBytes: found.memoryBytes }
}

function attempt(found: Held, step: () => Progress): { kind: string; text: string } {
  try {
    const progress = step()
    // Measured now and then: it costs more than a small turn.
    if (found.steps % 256 === 0) found.memoryBytes = found.sandbox.memoryBytes()
    found.steps += 1
    return { text: found.inspection.pass(progress), kind: progress.kind }
  } catch (error) {
    return { kind: 'failed', text: JSON.stringify({ kind: 'failed', error: describe(error) }) }
  }
}

function drop(name: string): void {
  const found = held.get(name)
  if (found === undefined) return
  held.delete(name)
  try {
    found.sandbox.dispose()
  } catch {
    // An engine that cannot let go of a runtime is in an unknown state: the next agents get a new one.
    engines.delete(found.app)
  }
}

function describe(error: unknown): string {
  const isPlain = error instanceof Error && ['Error', 'QuickJSUnwrapError'].includes(error.name)
  return (isPlain ? error.message : String(error)).slice(0, errorCharactersMax)
}

/** Samples this thread; the turns go on meanwhile. */
async function profile(durationMs: number): Promise<Outcome> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.start')
  await new Promise((resolve) => setTimeout(resolve, durationMs))
  const { profile: samples } = await session.post('Profiler.stop')
  session.disconnect()
  return { profile: JSON.stringify(samples) }
}
