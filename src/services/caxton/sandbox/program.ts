import { ConsoleStdout, File, OpenFile, PreopenDirectory, WASI } from '@bjorn3/browser_wasi_shim'
import type { Progress, Sandbox, SandboxPlan, TurnInput } from './protocol.js'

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

  begin({ message }: TurnInput): Progress {
    const logs: string[] = []
    const printed: Uint8Array[] = []
    const file = (): File => new File(new TextEncoder().encode(JSON.stringify(message)))
    const env = Object.entries(this.#plan.env).map(([name, value]) => `${name}=${value}`)
    const wasi = new WASI([this.#plan.name, '/message.json'], env, [
      new OpenFile(file()),
      new ConsoleStdout((bytes) => printed.push(bytes.slice())),
      ConsoleStdout.lineBuffered((line) => logs.push(line)),
      new PreopenDirectory('/', new Map([['message.json', file()]])),
    ])
    const instance = new WebAssembly.Instance(this.#module, {
      wasi_snapshot_preview1: wasi.wasiImport,
    })
    const code = wasi.start(instance as never)
    this.#memoryBytes = (instance.exports.memory as WebAssembly.Memory).buffer.byteLength
    if (code !== 0) throw new Error(`it ended with ${code}: ${logs.join('\n')}`)
    const sends = this.#reply(message, Buffer.concat(printed).toString())
    return { done: true, state: [], sends, logs }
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

  #reply(message: TurnInput['message'], text: string): Extract<Progress, { done: true }>['sends'] {
    if (message.ask !== true && text === '') return []
    return [{ to: message.sender, content: parsed(text), inReplyTo: message.message_id }]
  }
}

/** What looks like JSON is taken as JSON. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(text) as unknown
  } catch {
    return text
  }
}
