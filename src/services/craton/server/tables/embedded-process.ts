import type { ChildProcess } from 'node:child_process'
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { FromProcess, ThreadEvent, ToProcess } from '../../sql/process-messages.js'
import type { Logger } from '../telemetry/log.js'

const program = fileURLToPath(new URL('../../sql/process.js', import.meta.url))
/** Without these, glibc keeps for each thread what it has needed for its start, which doubles the memory of a database. */
const allocatorSettings = { MALLOC_ARENA_MAX: '1', MALLOC_MMAP_THRESHOLD_: String(128 * 1024) }

/** The server's end of one database's thread. */
export interface Thread {
  request(bytes: Uint8Array): void
  /** Interrupts whatever the thread runs. The event `ended` follows. */
  end(): void
}

/** The process in which each embedded database is a thread. When it ends, all of its threads report that. */
export class EmbeddedProcess {
  readonly #child: ChildProcess
  readonly #listeners = new Map<number, (event: ThreadEvent) => void>()
  #lastThread = 0
  #hasEnded = false

  /** @param projections the folder of all databases. */
  constructor(projections: string, logger: Logger) {
    const child = fork(program, [projections], {
      execArgv: [...process.execArgv, '--expose-gc', '--optimize-for-size'],
      env: { ...allocatorSettings, ...process.env },
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    this.#child = child
    child.stderr?.on('data', (words: Buffer) => {
      logger.warn({}, words.toString().trim())
    })
    child.on('message', (event: FromProcess) => {
      this.#deliver(event)
    })
    child.on('error', () => {
      this.kill()
    })
    child.once(child.pid === undefined ? 'error' : 'close', () => {
      this.#hasEnded = true
      const hasCrashed = child.signalCode !== 'SIGKILL'
      for (const thread of this.#listeners.keys())
        this.#deliver({ kind: 'ended', hasCrashed, thread })
    })
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** The number of threads that have not ended. */
  get threadCount(): number {
    return this.#listeners.size
  }

  startThread(listener: (event: ThreadEvent) => void): Thread {
    const thread = (this.#lastThread += 1)
    this.#listeners.set(thread, listener)
    this.#send({ kind: 'start', thread })
    return {
      request: (bytes) => {
        this.#send({ kind: 'request', thread, bytes })
      },
      end: () => {
        this.#send({ kind: 'end', thread })
      },
    }
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  #send(message: ToProcess): void {
    if (this.#child.connected) this.#child.send(message)
  }

  #deliver(event: FromProcess): void {
    const listener = this.#listeners.get(event.thread)
    if (event.kind === 'ended') this.#listeners.delete(event.thread)
    listener?.(event)
  }
}
