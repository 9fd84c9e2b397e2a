// A worker thread: it holds the sandboxes of some agents and runs their turns one after the other.
import { Session } from 'node:inspector/promises'
import { parentPort, workerData } from 'node:worker_threads'
import type { QuickJSWASMModule } from 'quickjs-emscripten-core'
import { JavaScriptSandbox } from './javascript.js'
import { ModuleSandbox } from './module.js'
import { ProgramSandbox } from './program.js'
import { sharedClockMs, watchSlots } from './protocol.js'
import type { FromWorker, Progress, Sandbox, SandboxPlan, ToWorker } from './protocol.js'

const port = parentPort
if (port === null) throw new Error('this file runs in a worker thread')
const watch = new Int32Array((workerData as { watch: SharedArrayBuffer }).watch)
const sandboxes = new Map<string, Sandbox>()
const engines = new Map<string, Promise<QuickJSWASMModule>>()
/** Agents in the middle of a turn that waits for an answer. */
const unfinished = new Set<string>()
const modules = new WeakMap<Uint8Array, WebAssembly.Module>()
let answers: FromWorker[] = []

port.on('message', (requests: readonly ToWorker[]) => {
  queue = queue.then(() => handleAll(requests))
})
let queue = Promise.resolve()

async function handleAll(requests: readonly ToWorker[]): Promise<void> {
  for (const request of requests) await handle(request)
  if (answers.length > 0) port?.postMessage(answers)
  answers = []
}

async function handle(request: ToWorker): Promise<void> {
  switch (request.op) {
    case 'turn':
    case 'answer':
      await proceed(request)
      return
    case 'describe':
      await describeOnce(request)
      return
    case 'drop':
      drop(request.agent)
      return
    case 'collect':
      ;(globalThis as { gc?: () => void }).gc?.()
      return
    case 'profile':
      profile(request.durationMs).catch((error: unknown) => {
        port?.postMessage([{ profile: JSON.stringify({ error: String(error) }) }])
      })
  }
}

async function proceed(request: Extract<ToWorker, { op: 'turn' | 'answer' }>): Promise<void> {
  const { turn, agent } = request
  const start = performance.now()
  try {
    if (request.op === 'turn' && request.plan !== null) await load(request.plan)
    const sandbox = sandboxes.get(agent)
    if (sandbox === undefined || (request.op === 'turn' && unfinished.has(agent))) {
      answers.push({ turn, lost: true })
      return
    }
    const progress = watched(turn, () =>
      request.op === 'turn'
        ? sandbox.begin(request.input)
        : sandbox.answer(request.call, request.answer),
    )
    if (progress.done) unfinished.delete(agent)
    else unfinished.add(agent)
    const tookMs = performance.now() - start
    answers.push({ turn, progress, tookMs, memoryBytes: memoryOf(agent, sandbox, progress) })
  } catch (error) {
    drop(agent)
    answers.push({ turn, error: describe(error), tookMs: performance.now() - start })
  }
}

async function describeOnce({ turn, plan }: Extract<ToWorker, { op: 'describe' }>): Promise<void> {
  const start = performance.now()
  try {
    const engine = await JavaScriptSandbox.engine()
    const tools = watched(turn, () => {
      const sandbox = new JavaScriptSandbox(engine, plan)
      const found = sandbox.describe()
      sandbox.dispose()
      return found
    })
    answers.push({ turn, tools, tookMs: performance.now() - start })
  } catch (error) {
    answers.push({ turn, error: describe(error), tookMs: performance.now() - start })
  }
}

/** Turns of each agent, and the memory of its sandbox when that was last measured. */
const measured = new Map<string, { turns: number; bytes: number }>()

/** Measured now and then: it costs more than a small turn. */
function memoryOf(agent: string, sandbox: Sandbox, { done }: Progress): number {
  const known = measured.get(agent) ?? { turns: 0, bytes: 0 }
  measured.set(agent, known)
  if (done) {
    if (known.turns % 256 === 0) known.bytes = sandbox.memoryBytes()
    known.turns += 1
  }
  return known.bytes
}

/** Lets the node see since when a turn computes. */
function watched<Value>(turn: number, run: () => Value): Value {
  Atomics.store(watch, watchSlots.sinceMs, sharedClockMs())
  Atomics.store(watch, watchSlots.turn, turn)
  try {
    return run()
  } finally {
    Atomics.store(watch, watchSlots.turn, 0)
  }
}

async function load(plan: SandboxPlan): Promise<void> {
  drop(plan.name)
  sandboxes.set(plan.name, await makeSandbox(plan))
}

async function makeSandbox(plan: SandboxPlan): Promise<Sandbox> {
  switch (plan.kind) {
    case 'javascript': {
      const engine = await engineOf(plan.app)
      return new JavaScriptSandbox(engine, plan)
    }
    case 'module':
      return new ModuleSandbox(compiled(plan.code), plan)
    case 'program':
      return new ProgramSandbox(compiled(plan.code), plan)
  }
}

function engineOf(app: string): Promise<QuickJSWASMModule> {
  const engine = engines.get(app) ?? JavaScriptSandbox.engine()
  engines.set(app, engine)
  return engine
}

function compiled(code: Uint8Array): WebAssembly.Module {
  const module = modules.get(code) ?? new WebAssembly.Module(code as Uint8Array<ArrayBuffer>)
  modules.set(code, module)
  return module
}

function drop(agent: string): void {
  const sandbox = sandboxes.get(agent)
  sandboxes.delete(agent)
  unfinished.delete(agent)
  measured.delete(agent)
  try {
    sandbox?.dispose()
  } catch {
    // An engine that cannot let go of a runtime is in an unknown state: the next agents get new ones.
    engines.clear()
  }
}

function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const { message, name } = error
  return name === 'Error' || name === 'QuickJSUnwrapError' ? message : `${name}: ${message}`
}

/** Samples this thread; the turns go on meanwhile. */
async function profile(durationMs: number): Promise<void> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.start')
  await new Promise((resolve) => setTimeout(resolve, durationMs))
  const { profile: samples } = await session.post('Profiler.stop')
  session.disconnect()
  port?.postMessage([{ profile: JSON.stringify(samples) }])
}
