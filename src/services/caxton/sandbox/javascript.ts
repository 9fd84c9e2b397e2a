import { newQuickJSWASMModuleFromVariant } from 'quickjs-emscripten-core'
import type {
  QuickJSContext,
  QuickJSHandle,
  QuickJSRuntime,
  QuickJSWASMModule,
} from 'quickjs-emscripten-core'
import type { Tool } from '../state/types.js'
import { guestSource } from './guest.js'
import type { Progress, Sandbox, SandboxPlan, TurnInput } from './protocol.js'

const stackBytes = 256 * 1024

/** A JavaScript agent: QuickJS, itself compiled to WebAssembly, with a runtime of its own. It sees no host but `ctx`. */
export class JavaScriptSandbox implements Sandbox {
  readonly #runtime: QuickJSRuntime
  readonly #vm: QuickJSContext
  readonly #turnMs: number
  readonly #guest: QuickJSHandle
  readonly #begin: QuickJSHandle
  readonly #take: QuickJSHandle
  #computedMs = 0
  #deadline = 0

  constructor(engine: QuickJSWASMModule, plan: SandboxPlan) {
    this.#turnMs = plan.limits.turnMs
    this.#runtime = engine.newRuntime({
      memoryLimitBytes: plan.limits.memoryBytes,
      maxStackSizeBytes: stackBytes,
      interruptHandler: () => performance.now() > this.#deadline,
    })
    this.#vm = this.#runtime.newContext()
    this.#guest = this.#timed(() => this.#load(plan))
    this.#begin = this.#vm.getProp(this.#guest, 'begin')
    this.#take = this.#vm.getProp(this.#guest, 'take')
  }

  /** Loads the engine once for agents that trust each other; they share its memory, not their objects. */
  static engine(): Promise<QuickJSWASMModule> {
    return newQuickJSWASMModuleFromVariant(import('@jitl/quickjs-wasmfile-release-sync'))
  }

  begin({ message, at, seed }: TurnInput): Progress {
    this.#computedMs = 0
    return this.#atTime(at, () => {
      const text = this.#call(this.#begin, this.#vm.newString(JSON.stringify({ message, seed })))
      return text === '' ? this.#runJobs() : (JSON.parse(text) as Progress)
    })
  }

  answer(call: number, answer: string): Progress {
    return this.#atTime(Date.now(), () => {
      const resume = this.#vm.getProp(this.#guest, 'answer')
      try {
        this.#call(resume, this.#vm.newNumber(call), this.#vm.newString(answer))
      } finally {
        resume.dispose()
      }
      return this.#runJobs()
    })
  }

  /** The tools that the agent exports; refuses a file without a handler. */
  describe(): Tool[] {
    const vm = this.#vm
    const hasHandler = vm.getProp(this.#guest, 'hasHandler')
    const describeTools = vm.getProp(this.#guest, 'describeTools')
    try {
      const found = vm.unwrapResult(vm.callFunction(hasHandler, vm.undefined))
      const handles = vm.dump(found) as boolean
      found.dispose()
      if (!handles) throw new Error('it has no `export default (message, ctx) => …`')
      return JSON.parse(this.#call(describeTools)) as Tool[]
    } finally {
      hasHandler.dispose()
      describeTools.dispose()
    }
  }

  memoryBytes(): number {
    const usage = this.#runtime.computeMemoryUsage()
    const { memory_used_size: bytes = 0 } = this.#vm.dump(usage) as { memory_used_size?: number }
    usage.dispose()
    return bytes
  }

  dispose(): void {
    for (const handle of [this.#begin, this.#take, this.#guest]) handle.dispose()
    this.#vm.dispose()
    this.#runtime.dispose()
  }

  #load({ name, code, env, state }: SandboxPlan): QuickJSHandle {
    const vm = this.#vm
    const source = Buffer.from(code).toString()
    const agent = vm.unwrapResult(vm.evalCode(source, `${name}.js`, { type: 'module' }))
    const make = vm.unwrapResult(vm.evalCode(guestSource, 'caxton.js'))
    const given = [JSON.stringify(env), JSON.stringify(state)].map((text) => vm.newString(text))
    try {
      return vm.unwrapResult(vm.callFunction(make, vm.undefined, agent, ...given))
    } finally {
      for (const handle of [agent, make, ...given]) handle.dispose()
    }
  }

  #runJobs(): Progress {
    const ran = this.#runtime.executePendingJobs()
    if (ran.error !== undefined) this.#vm.unwrapResult(ran)
    else ran.dispose()
    return JSON.parse(this.#call(this.#take)) as Progress
  }

  #call(callee: QuickJSHandle, ...given: QuickJSHandle[]): string {
    const vm = this.#vm
    const result = vm.callFunction(callee, vm.undefined, ...given)
    for (const handle of given) handle.dispose()
    const value = vm.unwrapResult(result)
    try {
      return vm.getString(value)
    } finally {
      value.dispose()
    }
  }

  /** The clock of the agent stands still in a turn, so that the turn can run again alike. */
  #atTime<Value>(at: number, run: () => Value): Value {
    const realNow = Date.now
    Date.now = () => at
    try {
      return this.#timed(run)
    } finally {
      Date.now = realNow
    }
  }

  #timed<Value>(run: () => Value): Value {
    const start = performance.now()
    this.#deadline = start + this.#turnMs - this.#computedMs
    try {
      return run()
    } catch (error) {
      if (performance.now() <= this.#deadline) throw error
      throw new Error(`it computed for more than ${this.#turnMs} ms`, { cause: error })
    } finally {
      this.#computedMs += performance.now() - start
    }
  }
}
