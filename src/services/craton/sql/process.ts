// The process that holds the embedded databases of a node. It is a process of its own, so that PostgreSQL never holds up the log.
// Each database has a thread, so that a query without end can be ended alone. The threads share only PostgreSQL's installation.
// The one argument is the folder `projections` of the data directory.
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import { setupHash } from './embedded-setup.js'
import { loadInstallation } from './installation.js'
import type {
  FromProcess,
  FromThread,
  ThreadEvent,
  ToProcess,
  ToThread,
} from './process-messages.js'
import { Template } from './template.js'

const threadProgram = new URL('./thread.js', import.meta.url)
const initdbProgram = new URL('./initdb.js', import.meta.url)
/** V8's default of 48 MB for short-lived objects would be half of an idle database's memory. */
const resourceLimits = { maxYoungGenerationSizeMb: 3 }

process.once('disconnect', () => process.exit(0))
// The server ends its databases itself. Ctrl-C and systemd signal this process too, which would end it in the middle.
process.on('SIGINT', () => undefined)
process.on('SIGTERM', () => undefined)

const workerData = await loadInstallation()
const template = new Template({
  projections: process.argv[2] ?? '.',
  codeFolder: fileURLToPath(new URL('..', import.meta.url)),
  version: hash('sha256', setupHash + workerData.version),
  create: runInitdb,
})
const threads = new Map<number, DatabaseThread>()

class DatabaseThread {
  readonly #number: number
  readonly #worker = new Worker(threadProgram, { workerData, resourceLimits })
  #isEnding = false

  constructor(number: number) {
    this.#number = number
    this.#worker.on('message', (event: FromThread) => {
      this.#report(event)
      if (event.kind === 'creating') this.#sendTemplate()
    })
    this.#worker.on('error', (error: Error) => {
      this.#report({ kind: 'warning', message: error.message })
    })
    this.#worker.once('exit', () => {
      threads.delete(number)
      this.#report({ kind: 'ended', hasCrashed: !this.#isEnding })
    })
  }

  send(message: ToThread): void {
    this.#worker.postMessage(message)
  }

  end(): void {
    this.#isEnding = true
    this.#terminate()
  }

  #sendTemplate(): void {
    template.read().then(
      (archive) => {
        this.send({ kind: 'template', archive })
      },
      (error: unknown) => {
        const message = `An empty database could not be created: ${(error as Error).message}`
        this.#report({ kind: 'warning', message })
        this.#terminate()
      },
    )
  }

  /** Ignores the promise, because the event `exit` says the same. */
  #terminate(): void {
    this.#worker.terminate().catch(() => undefined)
  }

  #report(event: ThreadEvent): void {
    process.send?.({ ...event, thread: this.#number } satisfies FromProcess)
  }
}

async function runInitdb(): Promise<Uint8Array> {
  const worker = new Worker(initdbProgram, { workerData })
  const [archive] = (await once(worker, 'message')) as [Uint8Array]
  await worker.terminate()
  return archive
}

// Node.js keeps the messages that arrive before this listener.
process.on('message', (message: ToProcess) => {
  const { thread } = message
  if (message.kind === 'request') threads.get(thread)?.send(message)
  else if (message.kind === 'start') threads.set(thread, new DatabaseThread(thread))
  else threads.get(thread)?.end()
})
