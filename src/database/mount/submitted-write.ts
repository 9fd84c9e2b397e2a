import { randomUUID } from 'node:crypto'

import { invariant } from '../../base/invariant.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import type { BatchOutcome } from '../write-lock/grant.js'
import type { Submission, WriteLock } from '../write-lock/write-lock.js'
import type { Deadline } from './deadline.js'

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
  readonly #lock: WriteLock
  #isApplied = false
  #isFenced = false

  constructor(lock: WriteLock, { write, outcome }: Submission) {
    let onApplied: (outcome: 'committed') => void = () => undefined
    this.#lock = lock
    this.hasEngineWrite = (write.flags & changeFlags.header) !== 0
    this.applied = new Promise((resolve) => (onApplied = resolve))
    this.outcome = new Promise((resolve, reject) => {
      this.applied.then(resolve, reject)
      outcome.then(resolve, reject)
    })
    this.forget = lock.host.granter.watchWrite(write.id, () => {
      this.#isApplied = true
      onApplied('committed')
    })
  }

  /** Of the replica on which it was written. */
  get log(): PageLog {
    return this.#lock.log
  }

  /** Whether this replica has applied it before `forget`. */
  get isApplied(): boolean {
    return this.#isApplied
  }

  /** Commits an entry, after which the write is in the log or never will be. Its lock must have ended. */
  async fence(deadline: Deadline): Promise<void> {
    const { host, start } = this.#lock
    const request = { step: 'commit', id: randomUUID(), sequence: 0, base: start.base } as const
    await deadline.retry(() => host.ports.statements(request, { timeoutMs: deadline.leftMs }))
    this.#isFenced = true
  }

  /** @param log of a linearizable read after the fence. */
  outcomeIn(log: PageLog): BatchOutcome {
    invariant(this.#isFenced, 'P17', { base: this.#lock.start.base })
    if (this.#isApplied) return 'committed'
    // Another file may have come as a snapshot with the write in it.
    return log === this.#lock.log ? 'lost' : 'unknown'
  }
}
