import { ClustorError } from '../../base/errors.js'

/** The longest that a poll waits. The next poll confirms the leadership again. */
export const pollMs = 2_000
export const waitersMax = 10_000

export const tooManyReaders = (): ClustorError =>
  new ClustorError('ERR_BUSY', `the partition already serves ${waitersMax} readers`)

/** The long polls that wait for one number to change. An answer holds only that number, so a slow reader costs the node nothing. */
export class ChangeWaiters {
  readonly #waiters = new Set<() => void>()
  #value = 0

  get count(): number {
    return this.#waiters.size
  }

  /** Resolves with the number when it is not `seen`, and at the latest after `pollMs`. @throws ERR_BUSY */
  next(seen: number | null): Promise<number> {
    if (seen !== this.#value) return Promise.resolve(this.#value)
    if (this.#waiters.size >= waitersMax) throw tooManyReaders()
    return new Promise((resolve) => {
      const release = (): void => {
        clearTimeout(timer)
        this.#waiters.delete(release)
        resolve(this.#value)
      }
      const timer = setTimeout(release, pollMs).unref()
      this.#waiters.add(release)
    })
  }

  set(value: number): void {
    if (value === this.#value) return
    this.#value = value
    this.releaseAll()
  }

  releaseAll(): void {
    for (const release of this.#waiters) release()
  }
}
