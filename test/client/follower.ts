import type { ClustorError } from '../../src/base/errors.js'
import type { SubscriptionEntry } from '../../src/transport/wire/client-service.js'

/** Consumes a subscription in the background. */
export class Follower {
  readonly entries: SubscriptionEntry[] = []
  /** Null while the subscription runs. */
  error: ClustorError | null = null
  readonly ended: Promise<void>

  constructor(subscription: AsyncIterable<SubscriptionEntry>) {
    this.ended = this.#consume(subscription)
  }

  /** The code of its error. A client reports a code of a later release as `remoteCode`. */
  get code(): unknown {
    return this.error?.fields['remoteCode'] ?? this.error?.code
  }

  async #consume(subscription: AsyncIterable<SubscriptionEntry>): Promise<void> {
    try {
      for await (const entry of subscription) this.entries.push(entry)
    } catch (error) {
      this.error = error as ClustorError
    }
  }
}
