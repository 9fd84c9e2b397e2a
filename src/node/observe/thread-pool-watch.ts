/** Notices that libuv's thread pool has no free thread, by timing a call that needs one and touches no disk. */
import { access } from 'node:fs/promises'
import { devNull } from 'node:os'

export const threadPoolTickMs = 2_000
const reportedMs = 10_000

export class ThreadPoolWatch {
  /** Counted in ticks, so that a stall of the event loop does not count. Null while no call waits. */
  #waitMs: number | null = null

  /** For how long the call has waited; null if that is not worth reporting. */
  get blockedMs(): number | null {
    return (this.#waitMs ?? 0) >= reportedMs ? this.#waitMs : null
  }

  /** To be called every `threadPoolTickMs`. */
  tick(): void {
    if (this.#waitMs !== null) {
      this.#waitMs += threadPoolTickMs
      return
    }
    this.#waitMs = 0
    const end = (): null => (this.#waitMs = null)
    access(devNull).then(end, end)
  }
}
