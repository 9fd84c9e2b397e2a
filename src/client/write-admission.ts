import { AdmissionControl } from '../flow/admission-control.js'
import type { Backlog } from '../flow/admission-control.js'
import { creditsOf, SharedRefusal } from '../flow/throttle.js'
import type { ClientContext } from './context.js'

const settled = Promise.resolve()

/** The rule by which a leader admits writes, applied by a client to its own.
 *
 *  A leader judges only what it has read. When its processor is the limit, the queue stands before that: in the client, in both
 *  sockets and in the event loop. Only the sender sees all of that way, and a refusal here costs the leader nothing. */
export class WriteAdmission {
  readonly #context: Pick<ClientContext, 'options' | 'timers'>
  readonly #control: AdmissionControl
  readonly #backlog: () => Backlog
  readonly #shared = new SharedRefusal()
  /** Answers of this turn, and when the last of them was asked for. */
  #done = { entries: 0, bytes: 0, calledMs: 0 }

  /** @param backlog the writes that have no answer yet. */
  constructor(context: Pick<ClientContext, 'options' | 'timers'>, backlog: () => Backlog) {
    this.#context = context
    this.#control = new AdmissionControl(context.options.clientAdmissionMs)
    this.#backlog = backlog
  }

  /** To be asked for every write: whether it would have its answer in time. */
  admits(nowMs: number): boolean {
    return this.#control.admits(this.#backlog(), nowMs)
  }

  /** Rejects with ERR_BUSY and the throttle envelope. */
  refusal(nowMs: number): Promise<never> {
    const error = this.#shared.at(nowMs, () => {
      const backlog = this.#backlog()
      return {
        reason: 'ClientBacklog',
        retryAfterMs: this.#control.retryAfterMs(backlog, nowMs),
        ...creditsOf(backlog, backlog, this.#control.entriesPerSecond),
      }
    })
    // Node.js keeps books on a promise that is rejected before it has a handler, which costs more than a write.
    return new Promise((_, reject) => {
      settled.then(() => reject(error), reject)
    })
  }

  /** A write was applied. */
  answered(bytes: number, calledMs: number): void {
    if (this.#done.entries === 0) queueMicrotask(() => this.#learn())
    this.#done.entries += 1
    this.#done.bytes += bytes
    this.#done.calledMs = calledMs
  }

  #learn(): void {
    const { calledMs, ...done } = this.#done
    const nowMs = this.#context.timers.now()
    this.#done = { entries: 0, bytes: 0, calledMs }
    this.#control.done({ ...done, tookMs: nowMs - calledMs }, this.#backlog(), nowMs)
  }
}
