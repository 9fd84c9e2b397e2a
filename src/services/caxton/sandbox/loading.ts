import type { Engines } from './engines.js'
import { JavaScriptSandbox } from './javascript.js'
import { ModuleSandbox } from './module.js'
import { ProgramSandbox } from './program.js'
import type { Sandbox, SandboxPlan } from './protocol.js'

/** An agent's code, loaded once on a worker for all its keys. */
export interface Program {
  readonly bytes: number
  start(plan: SandboxPlan): Sandbox
}

/** Machine code is a few times as large as its WebAssembly. */
const compiledBytesPerByte = 4

export function loadProgram(engines: Engines, loaded: SandboxPlan): Program {
  if (loaded.kind === 'javascript') {
    const script = JavaScriptSandbox.load(engines, loaded)
    return { bytes: script.bytes, start: JavaScriptSandbox.start.bind(null, engines, script) }
  }
  const module = new WebAssembly.Module(loaded.code as Uint8Array<ArrayBuffer>)
  const Instance = loaded.kind === 'module' ? ModuleSandbox : ProgramSandbox
  return {
    bytes: compiledBytesPerByte * loaded.code.length,
    start: (plan) => new Instance(module, plan),
  }
}
