import { File, OpenFile, PreopenDirectory } from '@bjorn3/browser_wasi_shim'
import { quoteLongIntegers } from '../base/long-integers.js'
import type { Progress, Sandbox, SandboxPlan, TurnInput } from './protocol.js'
import { System } from './wasi.js'

/** Any WASI program: it starts anew for each message, reads it on standard input or in `/message.json`, and what it prints is the
 *  answer. */
export class ProgramSandbox implements Sandbox {
  readonly #module: WebAssembly.Module
  readonly #plan: SandboxPlan
  #memoryBytes = 0

  constructor(module: WebAssembly.Module, plan: SandboxPlan) {
    this.#module = module
    this.#plan = plan
  }

  begin(input: TurnInput): Progress {
    const { message, text } = input
    const printed: Uint8Array[] = []
    const file = new File(new TextEncoder().encode(text), { readonly: true })
    const system = new System(this.#plan, ['/message.json'], (own) => [
      new OpenFile(file),
      own.output((bytes) => printed.push(bytes)),
      own.logOutput,
      new PreopenDirectory('/', new Map([['message.json', file]])),
    ])
    system.begin(input)
    const instance = new WebAssembly.Instance(this.#module, {
      wasi_snapshot_preview1: system.imports,
    })
    const code = system.wasi.start(instance as never)
    const logs = system.takeLog()
    this.#memoryBytes = (instance.exports.memory as WebAssembly.Memory).buffer.byteLength
    if (code !== 0) throw new Error(`it ended with ${code}: ${logs.join('\n')}`)
    const sends = this.#reply(message, Buffer.concat(printed).toString())
    return { kind: 'done', state: [], sends, notices: logs }
  }

  answer(): Progress {
    throw new Error('a program waits for nothing')
  }

  memoryBytes(): number {
    return this.#memoryBytes
  }

  dispose(): void {
    this.#memoryBytes = 0
  }

  #reply(
    message: TurnInput['message'],
    text: string,
  ): Extract<Progress, { kind: 'done' }>['sends'] {
    if (message.ask !== true && text === '') return []
    return [{ to: message.sender, content: parsed(text), inReplyTo: message.message_id }]
  }
}

/** What looks like JSON is taken as JSON. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(quoteLongIntegers(text)) as unknown
  } catch {
    return text
  }
}
