import { ClustorError, messageOf } from '../base/errors.js'

/** Runs the calls of a `checkMachine` scenario one at a time, in their order. After a failure the replicas are of no use. */
export class CheckSteps {
  #queue: Promise<unknown> = Promise.resolve()
  #failure: ClustorError | null = null

  /** @throws (by rejection) ERR_MACHINE_CHECK, which names the first call that has failed. */
  run<Value>(what: string, step: () => Value | Promise<Value>): Promise<Value> {
    const done = this.#queue.then(async () => {
      if (this.#failure !== null) throw this.#failure
      try {
        return await step()
      } catch (cause) {
        this.#failure = new ClustorError('ERR_MACHINE_CHECK', `${what}: ${messageOf(cause)}`, {
          cause,
        })
        throw this.#failure
      }
    })
    this.#queue = done.catch(() => undefined)
    return done
  }

  /** Awaits the calls, and then closes the replicas. @throws (by rejection) the failure, even if the scenario has caught it. */
  async finish(close: () => Promise<void>): Promise<void> {
    await this.#queue
    await close()
    const failure = this.#failure
    this.#failure ??= new ClustorError('ERR_CLOSED', 'the scenario of checkMachine has ended')
    if (failure !== null) throw failure
  }
}
