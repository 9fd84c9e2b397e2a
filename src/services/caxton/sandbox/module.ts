import { ConsoleStdout, File, OpenFile, WASI } from '@bjorn3/browser_wasi_shim'
import type { StateChange } from '../state/commands.js'
import type { Message } from '../state/types.js'
import type { Progress, Sandbox, SandboxPlan, Sent, TurnInput } from './protocol.js'

interface ModuleExports {
  readonly memory: WebAssembly.Memory
  readonly handle_message: (pointer: number, bytes: number) => number
  readonly handle_timer?: (id: number) => void
  readonly alloc?: (bytes: number) => number
  readonly malloc?: (bytes: number) => number
  readonly dealloc?: (pointer: number, bytes: number) => void
  readonly free?: (pointer: number) => void
  readonly _initialize?: () => void
  readonly agent_init?: () => number
}

const decoder = new TextDecoder()
const encoder = new TextEncoder()
const timerKey = 'caxton.timer'

/** A WebAssembly module with the calls of ABI v1: `handle_message(pointer, bytes)` gets the message as JSON and answers 0 for done.
 *  What it needs from outside are the functions below, and WASI preview 1 with nothing behind it but clock and chance. */
export class ModuleSandbox implements Sandbox {
  readonly #exports: ModuleExports
  readonly #state: Map<string, string>
  #changes = new Map<string, string | null>()
  #sends: Sent[] = []
  #logs: string[] = []
  #message: Message | null = null

  constructor(module: WebAssembly.Module, plan: SandboxPlan) {
    this.#state = new Map(plan.state)
    const output = ConsoleStdout.lineBuffered((line) => this.#logs.push(line))
    const env = Object.entries(plan.env).map(([name, value]) => `${name}=${value}`)
    const wasi = new WASI([plan.name], env, [new OpenFile(new File([])), output, output])
    const instance = new WebAssembly.Instance(module, {
      wasi_snapshot_preview1: wasi.wasiImport,
      caxton: this.#hostCalls(),
      env: {
        abort: () => {
          throw new Error('it called abort')
        },
      },
    })
    this.#exports = instance.exports as unknown as ModuleExports
    if (this.#exports._initialize !== undefined) wasi.initialize(instance as never)
    this.#exports.agent_init?.()
  }

  begin({ message }: TurnInput): Progress {
    this.#changes = new Map()
    this.#sends = []
    this.#logs = []
    this.#message = message
    const timer = timerOf(message)
    if (timer !== null && this.#exports.handle_timer !== undefined)
      this.#exports.handle_timer(timer)
    else this.#handle(message)
    this.#answerAsker(message)
    const state: StateChange[] = [...this.#changes]
    return { done: true, state, sends: this.#sends, logs: this.#logs }
  }

  answer(): Progress {
    throw new Error('a module waits for nothing')
  }

  memoryBytes(): number {
    return this.#exports.memory.buffer.byteLength
  }

  dispose(): void {
    this.#state.clear()
  }

  #handle(message: Message): void {
    const { alloc, malloc, dealloc, free, handle_message: handle } = this.#exports
    const bytes = encoder.encode(JSON.stringify(message))
    const pointer = (alloc ?? malloc)?.(bytes.length) ?? 0
    this.#view(pointer, bytes.length).set(bytes)
    const code = handle(pointer, bytes.length)
    if (dealloc === undefined) free?.(pointer)
    else dealloc(pointer, bytes.length)
    if (code !== 0) throw new Error(`handle_message answered ${code}`)
  }

  /** Who asks gets an answer, also from a module that sent none. */
  #answerAsker(message: Message): void {
    const answered = this.#sends.some(({ inReplyTo }) => inReplyTo === message.message_id)
    if (message.ask !== true || answered) return
    this.#sends.push({ to: message.sender, content: null, inReplyTo: message.message_id })
  }

  #hostCalls(): Record<string, (...values: number[]) => number> {
    return {
      send_message: (pointer = 0, bytes = 0) => this.#send(this.#text(pointer, bytes)),
      load_data: (key = 0, keyBytes = 0, out = 0, capacity = 0) => {
        const value = this.#state.get(this.#text(key, keyBytes))
        if (value === undefined) return -1
        const found = Buffer.from(value, 'latin1')
        if (found.length <= capacity) this.#view(out, found.length).set(found)
        return found.length
      },
      store_data: (key = 0, keyBytes = 0, value = 0, valueBytes = 0) => {
        const name = this.#text(key, keyBytes)
        const text = Buffer.from(this.#view(value, valueBytes)).toString('latin1')
        this.#state.set(name, text)
        this.#changes.set(name, text)
        return 0
      },
      set_timer: (afterMs = 0, id = 0) => {
        this.#sends.push({ to: this.#receiver(), content: { [timerKey]: id }, afterMs })
        return 0
      },
      log: (pointer = 0, bytes = 0) => this.#logs.push(this.#text(pointer, bytes)),
    }
  }

  /** A module sends JSON: `{ to, content }` or `{ receiver, content }`; without a receiver it answers its message. */
  #send(text: string): number {
    const sent = JSON.parse(text) as Partial<Sent> & { receiver?: string; in_reply_to?: string }
    const to = sent.to ?? sent.receiver ?? this.#message?.sender ?? ''
    const inReplyTo = sent.inReplyTo ?? sent.in_reply_to ?? this.#ownQuestion(to)
    this.#sends.push({
      to,
      content: sent.content ?? null,
      ...(sent.performative === undefined ? {} : { performative: sent.performative }),
      ...(inReplyTo === undefined ? {} : { inReplyTo }),
    })
    return 0
  }

  #ownQuestion(to: string): string | undefined {
    return this.#message?.sender === to ? this.#message.message_id : undefined
  }

  #receiver(): string {
    return this.#message?.receiver ?? ''
  }

  #text(pointer: number, bytes: number): string {
    return decoder.decode(this.#view(pointer, bytes).slice())
  }

  #view(pointer: number, bytes: number): Uint8Array {
    return new Uint8Array(this.#exports.memory.buffer, pointer >>> 0, bytes >>> 0)
  }
}

function timerOf({ content }: Message): number | null {
  const timer = (content as Record<string, unknown> | null)?.[timerKey]
  return typeof timer === 'number' ? timer : null
}
