import type { ChildProcess } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createInterface } from 'node:readline'

/** A process, and what it has said: messages to its parent, and lines on standard output. */
export class NodeProcess {
  readonly child: ChildProcess
  readonly #said: unknown[] = []
  readonly #news = new EventEmitter()

  constructor(child: ChildProcess) {
    this.child = child
    const hear = (message: unknown): void => {
      this.#said.push(message)
      this.#news.emit('news')
    }
    child.on('message', hear).once('exit', () => this.#news.emit('news'))
    if (child.stdout !== null) createInterface({ input: child.stdout }).on('line', hear)
    child.stderr?.on('data', (chunk: Buffer) => process.stderr.write(chunk))
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  /** Takes the first message that is as wanted, said before or after the call.
   *  @throws (rejects) when the process ends without having said it. */
  async heard(isWanted: (message: unknown) => boolean = () => true): Promise<unknown> {
    for (;;) {
      const at = this.#said.findIndex(isWanted)
      if (at >= 0) return this.#said.splice(at, 1)[0]
      const { spawnargs, signalCode, exitCode } = this.child
      if (!this.isRunning)
        throw new Error(`ended with ${String(signalCode ?? exitCode)}: ${spawnargs.join(' ')}`)
      await once(this.#news, 'news')
    }
  }

  /** @returns the exit code, or null when a signal ended the process. */
  async ended(): Promise<number | null> {
    if (this.isRunning) await once(this.child, 'exit')
    return this.child.exitCode
  }
}
