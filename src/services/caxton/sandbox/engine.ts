import { readFileSync } from 'node:fs'
import build from '@jitl/quickjs-wasmfile-release-sync'
import {
  StaticLifetime,
  errors,
  newQuickJSWASMModuleFromVariant,
  newVariant,
} from 'quickjs-emscripten-core'
import type {
  JSValueConstPointerPointer,
  JSValuePointer,
  OwnedHeapCharPointer,
  QuickJSContext,
  QuickJSHandle,
  QuickJSSyncVariant,
  QuickJSWASMModule,
  SuccessOrFail,
} from 'quickjs-emscripten-core'
import { EngineMemory, stackBytes } from './engine-memory.js'
import type { GuestEntry } from './guest/bridge.js'
import { addTracker } from './quickjs-binary.js'
import type { QuickJsBinary } from './quickjs-binary.js'

/** Whoever runs in an engine. */
export interface Occupant {
  /** The engine is needed for another one: take a snapshot now. */
  leave(engine: Engine): void
  /** A synchronous call of the guest. Both texts are JSON. */
  serve(request: string): string
  isOverdue(): boolean
  /** Whether it runs several times a second, and so should keep its engine. */
  readonly isStreaming: boolean
}

/** For an error that a module or a synchronous handler has thrown: its description with stack and causes. */
export const traces = new WeakMap<Error, string>()

const entries = [
  'prepare',
  'adopt',
  'start',
  'offers',
  'begin',
  'answer',
  'feed',
  'runDeferred',
  'take',
  'track',
  'describeError',
]
/** `JSRuntime` is smaller than this. */
const runtimeWordsMax = 256

/** QuickJS with one runtime and the guest loaded. Sandboxes take turns in it by restoring their snapshots of its memory. Every engine
 *  is set up by the same steps, so the few pointers that are kept here are valid in any snapshot of any engine. */
export class Engine {
  readonly memory: EngineMemory
  occupant: Occupant | null = null
  /** After a trap or a native stack overflow its stack pointer is wrong. */
  isBroken = false
  readonly #vm: QuickJSContext
  /** Room for the arguments of a call. */
  readonly #scratch: number
  readonly #guest = new Map<string, QuickJSHandle>()

  static async load({ module, heapStart }: QuickJsBinary, limitBytes: number): Promise<Engine> {
    const memory = new EngineMemory(limitBytes, heapStart)
    let instance: WebAssembly.Instance | undefined
    // The package declares the types of its CommonJS form.
    const variant = newVariant(build as unknown as QuickJSSyncVariant, {
      wasmMemory: memory,
      emscriptenModule: {
        instantiateWasm: (imports, onSuccess) => {
          instance = new WebAssembly.Instance(module, imports)
          onSuccess(instance)
          return instance.exports
        },
      },
    })
    const quickJs = await newQuickJSWASMModuleFromVariant(variant)
    return new Engine(quickJs, memory, instance as WebAssembly.Instance)
  }

  private constructor(
    quickJs: QuickJSWASMModule,
    memory: EngineMemory,
    instance: WebAssembly.Instance,
  ) {
    this.memory = memory
    memory.locateHeap((bytes) => quickJs['module']._malloc(bytes))
    this.#vm = quickJs.newRuntime({ maxStackSizeBytes: stackBytes }).newContext()
    this.#scratch = quickJs['module']._malloc(16)
    this.#loadGuest()
    this.#installCallbacks(instance)
  }

  /** Equal in all engines that can exchange snapshots. */
  get layout(): string {
    return [...this.#guest.values()].map(({ value }) => value).join()
  }

  /** Runs code of a sandbox. Only errors that QuickJS itself raised leave the engine usable. */
  guard<Value>(run: () => Value): Value {
    this.memory.isExhausted = false
    try {
      return run()
    } catch (error) {
      this.isBroken ||= !(error instanceof errors.QuickJSUnwrapError)
      throw error
    }
  }

  /** Every turn passes here, so it uses the C interface: handles and the bindings' encoder would cost a third of a small turn. */
  call(entry: GuestEntry, ...texts: string[]): string {
    const [ffi, context, { words, bytes }] = [this.#vm['ffi'], this.#vm['ctx'].value, this.memory]
    const given = texts.map((text) => this.#newValue(text))
    words.set(given, this.#scratch / 4)
    const callee = (this.#guest.get(entry) as QuickJSHandle).value
    const list = this.#scratch as JSValueConstPointerPointer
    const result = ffi.QTS_Call(context, callee, this.#vm.undefined.value, given.length, list)
    for (const value of given) ffi.QTS_FreeValuePointer(context, value)
    const thrown = ffi.QTS_ResolveException(context, result)
    if (thrown !== 0) {
      const error = this.#vm['memory'].heapValueHandle(thrown)
      // The guest itself describes what an asynchronous handler throws.
      if (entry === 'begin') this.#unwrapWithTrace({ error })
      else this.#vm.unwrapResult({ error })
    }
    const start = ffi.QTS_GetString(context, result)
    if (start === 0) throw new Error('out of memory')
    const text = bytes.toString('utf8', start, bytes.indexOf(0, start))
    ffi.QTS_FreeCString(context, start)
    ffi.QTS_FreeValuePointer(context, result)
    return text
  }

  runScript(source: string, file: string): void {
    this.#evaluate(source, file, 'global').dispose()
  }

  /** Evaluates the agent's module, and hands its exports to the guest. */
  adopt(source: string, file: string): void {
    const evaluated = this.#evaluate(source, file, 'module')
    this.runJobs()
    // A module with a top-level `await` evaluates to a promise of its exports.
    const state = this.#vm.getPromiseState(evaluated)
    if (state.type === 'pending') throw new Error('its top-level await stays pending for ever')
    const adopt = this.#guest.get('adopt') as QuickJSHandle
    this.#vm.unwrapResult(
      this.#vm.callFunction(adopt, this.#vm.undefined, this.#unwrapWithTrace(state)),
    )
  }

  hasJobs(): boolean {
    return this.#vm.runtime.hasPendingJob()
  }

  runJobs(): void {
    this.#vm.unwrapResult(this.#vm.runtime.executePendingJobs())
  }

  #evaluate(source: string, file: string, type: 'global' | 'module'): QuickJSHandle {
    this.#assertRoom(source)
    return this.#unwrapWithTrace(this.#vm.evalCode(source, file, { type }))
  }

  #unwrapWithTrace(result: SuccessOrFail<QuickJSHandle, QuickJSHandle>): QuickJSHandle {
    const trace = result.error && this.#describe(result.error)
    try {
      return this.#vm.unwrapResult(result)
    } catch (error) {
      if (trace === undefined || !(error instanceof errors.QuickJSUnwrapError)) throw error
      if (error.message === '[object Object]') error.message = trace
      traces.set(error, trace)
      throw error
    }
  }

  /** @returns undefined if the guest cannot run any more, or the value cannot be described. */
  #describe(thrown: QuickJSHandle): string | undefined {
    const describe = this.#guest.get('describeError')
    if (describe === undefined || this.memory.isExhausted) return undefined
    const result = this.#vm.callFunction(describe, this.#vm.undefined, thrown)
    return result.error === undefined ? this.#vm.getString(result.value) : undefined
  }

  #newValue(text: string): JSValuePointer {
    const module = this.#vm['module']
    const start = module._malloc(Buffer.byteLength(text) + 1) as OwnedHeapCharPointer
    if (start === 0) throw new Error('out of memory')
    const { bytes } = this.memory
    bytes[start + bytes.write(text, start)] = 0
    const value = this.#vm['ffi'].QTS_NewString(this.#vm['ctx'].value, start)
    module._free(start)
    if (value === 0) throw new Error('out of memory')
    return value
  }

  /** The bindings copy a text without checking their allocation, so one that failed would overwrite the static data. */
  #assertRoom(text: string): void {
    if (3 * text.length < this.memory.freeBytes) return
    const module = this.#vm['module']
    const pointer = module._malloc(Buffer.byteLength(text) + 1)
    if (pointer === 0) throw new Error('out of memory')
    module._free(pointer)
  }

  #loadGuest(): void {
    const vm = this.#vm
    const read = (file: string): string =>
      readFileSync(new URL(`guest/${file.replace('caxton/', '')}`, import.meta.url), 'utf8')
    vm.runtime.setModuleLoader(read)
    const exports = this.#evaluate(read('main.js'), 'caxton/main.js', 'module')
    vm.runtime.removeModuleLoader()
    const host = vm.newFunction('host', (request) =>
      vm['memory'].heapValueHandle(
        this.#newValue(this.occupant?.serve(vm.getString(request)) ?? 'null'),
      ),
    )
    vm.unwrapResult(vm.callFunction(vm.getProp(exports, 'connect'), vm.undefined, host))
    for (const entry of entries) this.#guest.set(entry, vm.getProp(exports, entry))
  }

  /** In `JSRuntime`, the rejection tracker follows the interrupt handler and its argument. */
  #installCallbacks(instance: WebAssembly.Instance): void {
    const vm = this.#vm
    const start = vm['rt'].value / 4
    const runtime = this.memory.words.subarray(start, start + runtimeWordsMax)
    const before = runtime.slice()
    vm.runtime.setInterruptHandler(() => this.occupant?.isOverdue() ?? false)
    const handlerWord = runtime.findIndex((word, position) => word !== before[position])
    const cell = vm['module']._malloc(16)
    const values = new BigInt64Array(this.memory.buffer, cell, 2)
    const handles = [cell, cell + 8].map((at) => new StaticLifetime(at) as QuickJSHandle)
    runtime[handlerWord + 2] = addTracker(instance, (_, promise, reason, isHandled) => {
      values.set([promise, reason])
      const given = [...handles, isHandled === 0 ? vm.false : vm.true]
      vm.callFunction(this.#guest.get('track') as QuickJSHandle, vm.undefined, given).dispose()
    })
  }
}
