import { Worker } from 'node:worker_threads'
import { CeptraError } from '../errors.js'
import type { Calls, Reply, Request } from './calls.js'

interface Waiting {
  readonly resolve: (result: never) => void
  readonly reject: (error: Error) => void
}

/** The engine of a partition as the rest of the process sees it: calls that are answered in their order. */
export class EngineThread {
  readonly #worker: Worker
  readonly #waiting = new Map<number, Waiting>()
  #id = 0
  #ended: Error | null = null

  constructor(partition: string) {
    this.#worker = new Worker(new URL('worker-thread.js', import.meta.url), {
      name: `ceptra ${partition}`,
      workerData: { name: partition },
    })
    this.#worker.on('message', (reply: Reply) => {
      this.#answer(reply)
    })
    this.#worker.on('error', (error: Error) => {
      this.#end(error)
    })
    this.#worker.on('exit', () => {
      this.#end(new CeptraError('ERR_NO_LEADER', 'the engine thread has exited'))
    })
  }

  /** @throws (by rejection) when the engine fails: its state is unknown then. */
  call<Name extends keyof Calls>(
    call: Name,
    argument: Parameters<Calls[Name]>[0],
  ): Promise<ReturnType<Calls[Name]>> {
    if (this.#ended !== null) return Promise.reject(this.#ended)
    const id = ++this.#id
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject })
      this.#worker.postMessage({ id, call, argument } satisfies Request)
    })
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }

  #answer({ id, result, fault }: Reply): void {
    const waiting = this.#waiting.get(id)
    this.#waiting.delete(id)
    if (fault === undefined) waiting?.resolve(result as never)
    else waiting?.reject(new Error(fault))
  }

  #end(error: Error): void {
    this.#ended ??= error
    for (const { reject } of this.#waiting.values()) reject(this.#ended)
    this.#waiting.clear()
  }
}
