import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { finished } from 'node:stream/promises'

import { ClustorError } from '../base/errors.js'
import { keysOf, warnUnknown } from '../options/check.js'

export interface ProcessOptions {
  /** The working directory. Default: that of this process. */
  readonly cwd?: string | undefined
  /** The whole environment. Default: that of this process. */
  readonly env?: NodeJS.ProcessEnv
  /** Whether its standard error is also written to that of this process. */
  readonly echo?: boolean
}

/** How a process ended, and what it printed. */
export interface Ended {
  /** Null when a signal ended it. */
  readonly code: number | null
  /** The complete standard output, decoded as UTF-8. */
  readonly stdout: string
  /** The complete standard error, plus the message of any spawn error. */
  readonly stderr: string
}

const processKeys = keysOf<ProcessOptions>({ cwd: 0, env: 0, echo: 0 })
const streams = ['stdout', 'stderr'] as const

/** A child process whose output is kept, so that a test can wait for it without a race, and is told when it waits in vain. */
export class TestProcess {
  /** The underlying process, for its `pid`, standard input or IPC channel. */
  readonly child: ChildProcess
  readonly #printed = { stdout: '', stderr: '' }
  readonly #messages: unknown[] = []
  readonly #changes = new EventEmitter().setMaxListeners(0)
  #isClosed = false

  /** @param command the program and its arguments. */
  static start(command: readonly string[], options: ProcessOptions = {}): TestProcess {
    warnUnknown('TestProcess', options, processKeys)
    const [program = '', ...words] = command
    return new TestProcess(spawn(program, words, { cwd: options.cwd, env: options.env }), options)
  }

  /** Runs a command to its end. An exit code other than 0 is no error. */
  static run(command: readonly string[], options: ProcessOptions = {}): Promise<Ended> {
    return TestProcess.start(command, options).finish()
  }

  /** Watches a process that was started in another way, by `fork` for example. */
  constructor(child: ChildProcess, { echo = false }: Pick<ProcessOptions, 'echo'> = {}) {
    this.child = child
    const changed = (): boolean => this.#changes.emit('change')
    for (const name of streams) {
      const stream = child[name]?.setEncoding('utf8')
      stream?.on('data', (text: string) => (this.#printed[name] += text)).on('data', changed)
    }
    if (echo) child.stderr?.on('data', (text: string) => process.stderr.write(text))
    // A process may end without reading its input.
    child.stdin?.on('error', () => undefined)
    child.on('message', (message) => this.#messages.push(message))
    child.on('error', (error) => (this.#printed.stderr += `${error.message}\n`))
    child.on('close', () => (this.#isClosed = true))
    for (const event of ['message', 'exit', 'close']) child.on(event, changed)
  }

  /** True until the process exits or a signal ends it; also true while it is paused. */
  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  /** All standard output received so far, decoded as UTF-8. */
  get stdout(): string {
    return this.#printed.stdout
  }

  /** All standard error received so far, plus the message of any spawn error. */
  get stderr(): string {
    return this.#printed.stderr
  }

  /** Resolves when what it has printed since its start matches; by default with its first line.
   *  @throws (rejects) ERR_CLOSED, with its standard error, when it ends without having printed that. */
  printed(pattern = /^.*\n/, stream: 'stdout' | 'stderr' = 'stdout'): Promise<RegExpExecArray> {
    return this.#until(`printed ${pattern}`, () => pattern.exec(this.#printed[stream]))
  }

  /** Takes the first IPC message that is as wanted, sent before or after the call.
   *  @throws (rejects) as `printed`. */
  async message(isWanted: (message: unknown) => boolean): Promise<unknown> {
    const [message] = await this.#until('sent the message', () => {
      const at = this.#messages.findIndex(isWanted)
      return at === -1 ? null : this.#messages.splice(at, 1)
    })
    return message
  }

  /** Resolves with the exit code, or with null when a signal ended the process. */
  async exited(): Promise<number | null> {
    while (this.isRunning) await once(this.#changes, 'change')
    return this.child.exitCode
  }

  /** Sends a signal, unless the process is gone, and resolves as `exited`. */
  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    if (this.child.pid !== undefined) this.child.kill(signal)
    return this.exited()
  }

  /** Ends its input, and resolves when it has ended and all its output is read. */
  async finish(input: string | Uint8Array = ''): Promise<Ended> {
    this.child.stdin?.end(input)
    const pipes = streams.flatMap((name) => this.child[name] ?? [])
    await Promise.allSettled(pipes.map((pipe) => finished(pipe, { writable: false })))
    return { code: await this.exited(), ...this.#printed }
  }

  async #until<Found>(what: string, find: () => Found | null): Promise<Found> {
    for (;;) {
      const found = find()
      if (found !== null) return found
      if (this.#isClosed) throw this.#endedBefore(what)
      await once(this.#changes, 'change')
    }
  }

  #endedBefore(what: string): ClustorError {
    const { spawnargs, signalCode, exitCode } = this.child
    const ended = `${spawnargs.join(' ')} ended with ${String(signalCode ?? exitCode)}`
    return new ClustorError('ERR_CLOSED', `${ended} before it ${what}\n${this.stderr}`)
  }
}
