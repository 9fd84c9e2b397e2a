import { Recent } from '../../core/recent.js'
import type { RecordLabel } from '../../core/record.js'
import { erasedPrefix } from '../../core/retention.js'

const namesKept = 100_000

type LoggedStream = Pick<RecordLabel, 'stream'>

/** The names of streams, as their decrypted events have shown them. With these a category is read without decrypting the events of
 *  other streams. They are in memory only. */
export class StreamNames {
  /** By pseudonym, which is made with the tenant's key and so differs between tenants. */
  readonly #names = new Recent<string, string>(namesKept)

  get({ stream }: LoggedStream): string | undefined {
    return this.#names.get(stream)
  }

  set({ stream }: LoggedStream, name: string): void {
    if (this.#names.get(stream) !== name) this.#names.set(stream, name)
  }

  /** False only if no event of the stream can have a subject with the prefix, even after an erasure. */
  mayMatch(logged: LoggedStream, prefix: string): boolean {
    return (
      (this.get(logged)?.startsWith(prefix) ?? true) ||
      (prefix.startsWith('$') && (erasedPrefix + logged.stream).startsWith(prefix))
    )
  }

  clear(): void {
    this.#names.clear()
  }
}
