import { randomUUID } from 'node:crypto'

import type { PageLog, Write } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { QueueHost } from '../write-lock/transaction-queue.js'
import type { BatchOutcome } from '../write-lock/grant.js'
import type { Deadline } from './deadline.js'

interface Submission {
  readonly write: Write
  /** See StartingPoint. */
  readonly base: number
  readonly reply: Promise<BatchOutcome>
}

/** A draft on its way through the log. It stores no idempotency key, which would outdate its connection's cache at every commit.
 *  Instead, its own replica watches for it. */
export class SubmittedWrite {
  /** Whether the engine has changed pages too, which the connection has not seen. */
  readonly hasEngineWrite: boolean
  /** Resolves when this replica has applied it, and never after `forget`. */
  readonly applied: Promise<'committed'>
  /** Resolves with the first news of it. */
  readonly outcome: Promise<BatchOutcome>
  /** Ends the watch. */
  readonly forget: () => void
  readonly #writer: QueueHost
  readonly #log: PageLog
  readonly #base: number
  #isApplied = false

  constructor(
    { writer, log }: { readonly writer: QueueHost; readonly log: PageLog },
    { write, base, reply }: Submission,
  ) {
    let onApplied: (outcome: 'committed') => void = () => undefined
    this.#writer = writer
    this.#log = log
    this.#base = base
    this.hasEngineWrite = (write.flags & changeFlags.header) !== 0
    this.applied = new Promise((resolve) => (onApplied = resolve))
    this.outcome = Promise.race([this.applied, reply])
    this.forget = writer.granter.watchWrite(write.id, () => {
      this.#isApplied = true
      onApplied('committed')
    })
  }

  /** Commits an entry, after which the write is in the log or never will be. Its lock must have ended. */
  async fence(deadline: Deadline): Promise<void> {
    const request = { step: 'commit', id: randomUUID(), sequence: 0, base: this.#base } as const
    await deadline.retry(() =>
      this.#writer.ports.statements(request, { timeoutMs: deadline.leftMs }),
    )
  }

  /** @param log of a linearizable read after the fence. */
  outcomeIn(log: PageLog): BatchOutcome {
    if (this.#isApplied) return 'committed'
    // Another file may have come as a snapshot with the write in it.
    return log === this.#log ? 'lost' : 'unknown'
  }
}
