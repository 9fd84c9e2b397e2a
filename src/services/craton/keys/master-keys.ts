import { CratonError } from '../core/errors.js'
import type { MasterKey } from './master-key.js'

const keyBytes = 32

/** The current master key and, during a change of keys, the previous one. It remembers failures for `why` and `/ready`. */
export class MasterKeys implements MasterKey {
  readonly #current: MasterKey
  readonly #previous: MasterKey | null
  /** By wrapped key, until that one is unwrapped; the empty string stands for wrapping. */
  readonly #failures = new Map<string, string>()

  constructor(current: MasterKey, previous: MasterKey | null) {
    this.#current = current
    this.#previous = previous
  }

  /** Why a key could not be wrapped or unwrapped; null if every failed call has since succeeded.
   *  @param stored the wrapped keys in use; a failure with one that was replaced since does not count. */
  problem(stored: () => readonly string[]): string | null {
    if (this.#failures.size === 0) return null
    const failures = ['', ...stored()].map((subject) => this.#failures.get(subject))
    return failures.find((failure) => failure !== undefined) ?? null
  }

  wrap(key: Buffer): Promise<string> {
    return this.#watch('', this.#current.wrap(key))
  }

  unwrap(wrapped: string): Promise<Buffer> {
    const unwrapped = this.#current.unwrap(wrapped).catch((error: unknown) => {
      if (this.#previous === null) throw error
      return this.#previous.unwrap(wrapped).catch((second: unknown) => {
        const message = `${(error as Error).message}; with encryption.previous_kms_key_id: ${(second as Error).message}`
        throw new CratonError('unavailable', message, {}, { cause: error })
      })
    })
    return this.#watch(wrapped, unwrapped.then(assertKey))
  }

  /** Wraps a key again with the current master key, and checks that it can be read back before anything is replaced. */
  async rewrap(wrapped: string): Promise<string> {
    const key = await this.unwrap(wrapped)
    const again = await this.wrap(key)
    if ((await this.#current.unwrap(again)).equals(key)) return again
    throw new CratonError(
      'unavailable',
      'the key service did not return the key that it had wrapped; nothing was changed',
    )
  }

  async #watch<Value>(subject: string, call: Promise<Value>): Promise<Value> {
    try {
      const value = await call
      this.#failures.delete(subject)
      return value
    } catch (error) {
      this.#failures.set(subject, (error as Error).message)
      throw error
    }
  }
}

/** An empty response must never become a key that events are encrypted with. */
function assertKey(key: Buffer): Buffer {
  if (key.length === keyBytes) return key
  throw new CratonError(
    'unavailable',
    `the key service returned ${key.length} bytes instead of a key of ${keyBytes}`,
  )
}
