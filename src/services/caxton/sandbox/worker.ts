// A worker thread: it holds the sandboxes of some agents and runs their turns one after the other.
import { Session } from 'node:inspector/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { errors } from 'quickjs-emscripten-core'
import type { Message } from '../state/types.js'
import { traces } from './engine.js'
import { Engines } from './engines.js'
import { Inspection, checkOffers, isNotice } from './inspection.js'
import { JavaScriptSandbox } from './javascript.js'
import { loadProgram } from './loading.js'
import type { Program } from './loading.js'
import { errorCharactersMax, thrownNameOf, watchSlots } from './protocol.js'
import type { Notice, Outcome, Progress, Sandbox, SandboxPlan, Task, ToWorker } from './protocol.js'
import { processTimeZone } from './time-zone.js'

interface Held {
  readonly sandbox: Sandbox
  readonly inspection: Inspection
  /** The memory limit, if it runs in an engine. */
  readonly engineLimit: number | undefined
}

/** After so long a batch gives back what it has, so that neighbours get their turn. */
const sliceMs = 20
const engineSweepMs = 10_000

const port = parentPort
if (port === null) throw new Error('this file runs in a worker thread')
const watch = new Int32Array((workerData as { watch: SharedArrayBuffer }).watch)
const held = new Map<string, Held>()
const names = new WeakMap<object, string>()
const programs = new Map<string, Program>()
const engines = new Engines()
let queue = Promise.resolve()
// Loading ICU's time zones must not count against the time limit of the first turn.
processTimeZone()

port.on('message', (request: ToWorker) => {
  queue = queue.then(() => handle(request))
})
setInterval(() => {
  queue = queue.then(() => engines.sweep())
}, engineSweepMs)

async function handle(request: ToWorker): Promise<void> {
  if (request.op === 'drop') {
    drop(request.sandbox)
    return
  }
  if (request.op === 'unload') {
    programs.delete(request.program)
    return
  }
  const answer = (outcome: Outcome): void => port?.postMessage({ id: request.id, ...outcome })
  const fail = (error: unknown): void =>
    answer({ failure: { error: traceOf(error) ?? describe(error), position: 0 } })
  if (request.op === 'profile') profile(request.durationMs).then(answer, fail)
  else await (request.op === 'validate' ? check(request) : perform(request)).then(answer, fail)
}

/** Whatever runs code of an agent is watched, its loading too. */
async function perform(
  task: Exclude<Task, { op: 'profile' | 'validate' }> & { id: number },
): Promise<Outcome> {
  const since = performance.now()
  const plan = 'plan' in task ? task.plan : null
  const known = task.op === 'describe' ? undefined : held.get(task.sandbox)
  const limit = plan === null ? known?.engineLimit : engineLimitOf(plan)
  if (limit !== undefined) await engines.prepare(limit)
  Atomics.store(watch, watchSlots.position, 0)
  Atomics.store(watch, watchSlots.task, task.id)
  try {
    if (task.op === 'describe') return offersOf(loadProgram(engines, task.plan).start(task.plan))
    const programBytes =
      task.op === 'turns' && task.plan !== null ? start(task.sandbox, task.plan) : undefined
    const found = held.get(task.sandbox)
    if (found === undefined) return {}
    const outcome =
      task.op === 'preview'
        ? { notices: preview(found.sandbox, task) }
        : runSteps(found, stepsOf(task, found.sandbox), since)
    const sizes = changedSizes(found.sandbox)
    return { ...outcome, sizes, programBytes, engineBytes: engines.residentBytes }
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

const engineLimitOf = ({ kind, limits }: SandboxPlan): number | undefined =>
  kind === 'javascript' ? limits.memoryBytes : undefined

/** Makes a sandbox, and loads its program unless another one did. @returns the bytes of the program. */
function start(name: string, plan: SandboxPlan & { program: string }): number {
  const program = programs.get(plan.program) ?? loadProgram(engines, plan)
  programs.set(plan.program, program)
  const sandbox = program.start(plan)
  held.set(name, { sandbox, inspection: new Inspection(plan), engineLimit: engineLimitOf(plan) })
  names.set(sandbox, name)
  return program.bytes
}

function changedSizes(active: Sandbox): [string, number][] {
  const changed = [active, ...engines.left] as Sandbox[]
  engines.left.clear()
  return changed.flatMap((sandbox) => {
    const name = names.get(sandbox)
    return name === undefined ? [] : [[name, sandbox.memoryBytes()]]
  })
}

function preview(sandbox: Sandbox, task: Extract<Task, { op: 'preview' }>): Notice[] {
  if (!(sandbox instanceof JavaScriptSandbox)) return []
  return sandbox.preview(task).filter(isNotice)
}

function offersOf(sandbox: Sandbox): Outcome {
  try {
    const none = { tools: [], prompts: [], resources: [] }
    return { offers: checkOffers(sandbox instanceof JavaScriptSandbox ? sandbox.offers() : none) }
  } finally {
    sandbox.dispose()
  }
}

function stepsOf(
  task: Extract<Task, { op: 'turns' | 'answer' }>,
  sandbox: Sandbox,
): (() => Progress)[] {
  if (task.op === 'answer') return [() => sandbox.answer(task.call, task.answer, task.timing)]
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
  let isWorn = false
  for (const step of steps) {
    Atomics.store(watch, watchSlots.position, results.length)
    const { kind, text } = attempt(found, step)
    const end = performance.now()
    results.push(`${text.slice(0, -1)},"tookMs":${Math.round((end - start) * 1_000)}e-3}`)
    start = end
    isWorn = kind === 'done' && found.sandbox.isWorn?.() === true
    if (kind !== 'done' || isWorn || end - since > sliceMs) break
  }
  return { results: `[${results.join(',')}]`, isWorn }
}

function attempt(found: Held, step: () => Progress): { kind: string; text: string } {
  let progress: Progress | undefined
  try {
    progress = step()
    return { text: found.inspection.pass(progress), kind: progress.kind }
  } catch (error) {
    const notices = (progress?.notices ?? found.sandbox.takeNotices?.() ?? []).filter(isNotice)
    // Its engine may be broken, so no snapshot must be taken of it.
    found.sandbox.dispose()
    const thrown =
      error instanceof errors.QuickJSUnwrapError ? thrownNameOf(describe(error)) : undefined
    const failed = {
      kind: 'failed',
      error: describe(error),
      trace: traceOf(error),
      notices,
      thrown,
    }
    return { kind: 'failed', text: JSON.stringify(failed) }
  }
}

function drop(name: string): void {
  held.get(name)?.sandbox.dispose()
  held.delete(name)
}

function describe(error: unknown): string {
  const isPlain = error instanceof Error && ['Error', 'QuickJSUnwrapError'].includes(error.name)
  return (isPlain ? error.message : String(error)).slice(0, errorCharactersMax)
}

const traceOf = (error: unknown): string | undefined =>
  error instanceof Error ? traces.get(error)?.slice(0, errorCharactersMax).trimEnd() : undefined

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
