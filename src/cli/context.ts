import { duplicateSignalMs } from '../toolkit/signals.js'
import { exitCodes } from './exit-codes.js'
import { Output } from './output.js'

/** What a command gets from its surroundings: where to print, when to stop, what the environment says. */
export class CommandContext {
  readonly output: Output
  readonly environment: NodeJS.ProcessEnv
  /** The exit code when nothing is thrown; a command lowers or raises it. */
  exitCode: number = exitCodes.ok
  /** False for a command that runs inside another program. */
  ownsProcess = false
  readonly #stop = new AbortController()
  /** What a hang-up does instead of ending the command. */
  #hungUp: (() => void) | null = null
  #ignoresSignals = false
  /** A command that runs within this one: signals are for it. */
  #inner: CommandContext | null = null

  /** The surroundings of a command that is a process. */
  static of(process: NodeJS.Process): CommandContext {
    const context = new CommandContext(new Output(process), process.env)
    context.ownsProcess = process === globalThis.process
    // A reader that went away (`clustor tail | head -1`) has seen enough: end quietly, but through the same clean-up.
    context.output.onReaderGone(() => {
      context.#end('reader gone')
    })
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      let endedMs = -Infinity
      process.on(signal, () => {
        if ((context.#inner ?? context).#ignoresSignals) return
        if (signal === 'SIGHUP' && context.#hangUp !== null) {
          context.#hangUp()
          return
        }
        if (!context.#isEnding) {
          endedMs = performance.now()
          context.#end(signal)
        } else if (performance.now() - endedMs > duplicateSignalMs) {
          // No clean-up may hold the terminal after a second signal.
          process.exit(exitCodes.interrupted)
        }
      })
    }
    return context
  }

  private constructor(output: Output, environment: NodeJS.ProcessEnv) {
    this.output = output
    this.environment = environment
  }

  /** Aborted by the first Ctrl-C, SIGTERM or SIGHUP, or when nobody reads the output any more. */
  get signal(): AbortSignal {
    return this.#stop.signal
  }

  /** True when the reader of standard output went away, which is no failure. */
  get readerGone(): boolean {
    return this.#stop.signal.reason === 'reader gone'
  }

  /** A service that no terminal belongs to is told by SIGHUP to read its files again, and goes on.
   *  @returns to be disposed of when the signal is to do what it did before. */
  onHangUp(act: () => void): Disposable {
    const before = this.#hungUp
    this.#hungUp = act
    return {
      [Symbol.dispose]: () => {
        this.#hungUp = before
      },
    }
  }

  /** Leaves Ctrl-C, SIGTERM and SIGHUP to a command that passes them on to a child process, until the result is disposed of. */
  ignoreSignals(): Disposable {
    this.#ignoresSignals = true
    return {
      [Symbol.dispose]: () => {
        this.#ignoresSignals = false
      },
    }
  }

  /** Runs a command within this one: Ctrl-C ends that alone. */
  async within<Result>(
    environment: NodeJS.ProcessEnv,
    act: (inner: CommandContext) => Promise<Result>,
  ): Promise<Result> {
    const inner = new CommandContext(this.output, environment)
    this.#inner = inner
    try {
      return await act(inner)
    } finally {
      this.#inner = null
      if (inner.readerGone) this.#end('reader gone')
    }
  }

  /** Resolves when the command is to stop. Does not keep the process alive by itself. */
  async stopped(): Promise<void> {
    if (this.signal.aborted) return
    await new Promise((resolve) => {
      this.signal.addEventListener('abort', resolve, { once: true })
    })
  }

  get #hangUp(): (() => void) | null {
    return (this.#inner ?? this).#hungUp
  }

  get #isEnding(): boolean {
    return (this.#inner ?? this).signal.aborted
  }

  #end(why: string): void {
    ;(this.#inner ?? this).#stop.abort(why)
  }
}
