import { quoteLongIntegers } from '../base/long-integers.js'
import { File, OpenFile } from '@bjorn3/browser_wasi_shim'
import type { StateChange } from '../state/commands.js'
import type { Message } from '../state/types.js'
import type { Progress, Sandbox, SandboxPlan, Sent, TurnInput } from './protocol.js'
import { System } from './wasi.js'

interface ModuleExports {
  readonly memory: WebAssembly.Memory
  readonly handle_message: (pointer: number, bytes: number) => number
  readonly handle_timer?: (id: number) => void
  readonly alloc?: (bytes: number) => number
  readonly malloc?: (bytes: number) => number
  readonly dealloc?: (pointer: number, bytes: number) => void
  readonly free?: (pointer: number) => void
  readonly _start?: () => void
  readonly agent_init?: () => number
}

const timerKey = 'caxton.timer'

/** A WebAssembly module with the calls of ABI v1: `handle_message(pointer, bytes)` gets the message as JSON and answers 0 for done.
 *  What it needs from outside are the functions below, and WASI preview 1 with nothing behind it but clock and chance. */
export class ModuleSandbox implements Sandbox {
  readonly #exports: ModuleExports
  readonly #system: System
  readonly #state: Map<string, string>
  #changes = new Map<string, string | null>()
  #sends: Sent[] = []
  #memory = Buffer.alloc(0)
  #message: Message | null = null

  constructor(module: WebAssembly.Module, plan: SandboxPlan) {
    this.#state = new Map(plan.state)
    this.#system = new System(plan, [], ({ logOutput }) => [
      new OpenFile(new File([], { readonly: true })),
      logOutput,
      logOutput,
    ])
    const instance = new WebAssembly.Instance(module, {
      wasi_snapshot_preview1: this.#system.imports,
      caxton: this.#hostCalls(),
      env: {
        abort: () => {
          throw new Error('it called abort')
        },
      },
    })
    this.#exports = instance.exports as unknown as ModuleExports
    if ((this.#exports.alloc ?? this.#exports.malloc) === undefined)
      throw new Error('it exports neither alloc nor malloc')
    // A module that was linked as a program sets up its runtime in `_start`.
    if (this.#exports._start === undefined) this.#system.wasi.initialize(instance as never)
    else this.#system.wasi.start(instance as never)
    this.#exports.agent_init?.()
  }

  begin(input: TurnInput): Progress {
    const { message, text } = input
    this.#changes = new Map()
    this.#sends = []
    this.#system.begin(input)
    this.#message = message
    const timer = timerOf(message)
    if (timer !== null && this.#exports.handle_timer !== undefined)
      this.#exports.handle_timer(timer)
    else this.#handle(text)
    this.#answerAsker(message)
    const state: StateChange[] = [...this.#changes]
    return { kind: 'done', state, sends: this.#sends, notices: this.#system.takeLog() }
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

  #handle(text: string): void {
    const { alloc, malloc, dealloc, free, handle_message: handle } = this.#exports
    const bytes = Buffer.byteLength(text)
    const pointer = (alloc ?? malloc)?.(bytes) ?? 0
    if (pointer === 0) throw new Error(`it has no memory for a message of ${bytes} bytes`)
    this.#memoryFor(pointer, bytes).write(text, pointer)
    const code = handle(pointer, bytes)
    if (dealloc === undefined) free?.(pointer)
    else dealloc(pointer, bytes)
    if (code !== 0)
      throw new Error([`handle_message answered ${code}`, ...this.#system.takeLog()].join('\n'))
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
        if (value.length <= capacity) this.#memoryFor(out, value.length).write(value, out, 'latin1')
        return value.length
      },
      store_data: (key = 0, keyBytes = 0, value = 0, valueBytes = 0) => {
        const name = this.#text(key, keyBytes)
        const text = this.#text(value, valueBytes, 'latin1')
        this.#state.set(name, text)
        this.#changes.set(name, text)
        return 0
      },
      set_timer: (afterMs = 0, id = 0) => {
        this.#system.spend(0)
        this.#sends.push({ to: this.#receiver(), content: { [timerKey]: id }, afterMs })
        return 0
      },
      log: (pointer = 0, bytes = 0) =>
        this.#system.logOutput.fd_write(Buffer.from(`${this.#text(pointer, bytes)}\n`)).ret,
    }
  }

  /** A module sends JSON: `{ to, content }` or `{ receiver, content }`; without a receiver it answers its message. */
  #send(text: string): number {
    const sent = JSON.parse(quoteLongIntegers(text)) as Partial<Sent> & {
      receiver?: string
      in_reply_to?: string
    }
    const to = sent.to ?? sent.receiver ?? this.#message?.sender ?? ''
    const inReplyTo = sent.inReplyTo ?? sent.in_reply_to ?? this.#ownQuestion(to)
    this.#sends.push({
      to,
      content: sent.content ?? null,
      performative: sent.performative,
      inReplyTo,
    })
    return 0
  }

  #ownQuestion(to: string): string | undefined {
    return this.#message?.sender === to ? this.#message.message_id : undefined
  }

  #receiver(): string {
    return this.#message?.receiver ?? ''
  }

  #text(pointer: number, bytes: number, encoding: BufferEncoding = 'utf8'): string {
    this.#system.spend(bytes)
    return this.#memoryFor(pointer, bytes).toString(encoding, pointer, pointer + bytes)
  }

  #memoryFor(pointer: number, bytes: number): Buffer {
    // A view becomes empty when its memory grows.
    if (this.#memory.length === 0) this.#memory = Buffer.from(this.#exports.memory.buffer)
    if (pointer >= 0 && bytes >= 0 && pointer + bytes <= this.#memory.length) return this.#memory
    throw new Error(`it named ${bytes} bytes at ${pointer}, outside its memory`)
  }
}

function timerOf({ content }: Message): number | null {
  const timer = (content as Record<string, unknown> | null)?.[timerKey]
  return typeof timer === 'number' ? timer : null
}
