import type { QuickJSContext, QuickJSHandle, QuickJSRuntime } from 'quickjs-emscripten-core'
import { hashOf } from '../base/hash.js'
import type { Offers } from '../state/types.js'
import type { Engine } from './engine.js'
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
  readonly #release: () => void
  #at = 0
  #computedMs = 0
  #deadline = 0

  constructor({ quickJs, memory }: Engine, plan: SandboxPlan) {
    const { memoryBytes } = plan.limits
    memory.grantedBytes += memoryBytes
    this.#release = () => {
      memory.grantedBytes -= memoryBytes
    }
    this.#turnMs = plan.limits.turnMs
    this.#runtime = quickJs.newRuntime({
      memoryLimitBytes: memoryBytes,
      maxStackSizeBytes: stackBytes,
      interruptHandler: () => performance.now() > this.#deadline,
    })
    this.#vm = this.#runtime.newContext()
    this.#guest = this.#timed(() => this.#load(plan))
    this.#begin = this.#vm.getProp(this.#guest, 'begin')
    this.#take = this.#vm.getProp(this.#guest, 'take')
  }

  begin({ message, text, at, seed }: TurnInput): Progress {
    this.#computedMs = 0
    this.#at = at
    return this.#atTime(at, () => {
      const result = this.#call(
        this.#begin,
        this.#vm.newString(text),
        seed === undefined
          ? this.#vm.newNumber(hashOf(message.message_id))
          : this.#vm.newString(seed),
      )
      return result === '' ? this.#runJobs() : (JSON.parse(result) as Progress)
    })
  }

  answer(call: number, answer: string): Progress {
    return this.#atTime(this.#at, () => {
      const resume = this.#vm.getProp(this.#guest, 'answer')
      try {
        this.#call(resume, this.#vm.newNumber(call), this.#vm.newString(answer))
      } finally {
        resume.dispose()
      }
      return this.#runJobs()
    })
  }

  /** What the agent exports for MCP clients; refuses a file without a handler. */
  offers(): Offers {
    return JSON.parse(
      this.#vm.getProp(this.#guest, 'offers').consume((offers) => this.#call(offers)),
    ) as Offers
  }

  memoryBytes(): number {
    const usage = this.#runtime.computeMemoryUsage()
    const { memory_used_size: bytes = 0 } = this.#vm.dump(usage) as { memory_used_size?: number }
    usage.dispose()
    return bytes
  }

  dispose(): void {
    this.#release()
    for (const handle of [this.#begin, this.#take, this.#guest]) handle.dispose()
    this.#vm.dispose()
    this.#runtime.dispose()
  }

  #load({ name, code, env, state }: SandboxPlan): QuickJSHandle {
    const vm = this.#vm
    const source = Buffer.from(code).toString()
    const agent = this.#exportsOf(
      vm.unwrapResult(vm.evalCode(source, `${name}.js`, { type: 'module' })),
    )
    const make = vm.unwrapResult(vm.evalCode(guestSource, 'caxton.js'))
    const given = [JSON.stringify(env), JSON.stringify(state)].map((text) => vm.newString(text))
    try {
      return vm.unwrapResult(vm.callFunction(make, vm.undefined, agent, ...given))
    } finally {
      for (const handle of [agent, make, ...given]) handle.dispose()
    }
  }

  /** A module with a top-level `await` evaluates to a promise of its exports. */
  #exportsOf(evaluated: QuickJSHandle): QuickJSHandle {
    this.#vm.unwrapResult(this.#runtime.executePendingJobs())
    const state = this.#vm.getPromiseState(evaluated)
    if (state.type === 'pending') throw new Error('its top-level await stays pending for ever')
    const exports = this.#vm.unwrapResult(state)
    if (exports !== evaluated) evaluated.dispose()
    return exports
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
