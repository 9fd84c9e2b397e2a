/** The writes of one client that have ended with `OUTCOME_UNKNOWN`, and may still commit.
 *
 *  That client's next linearizable read must be final: it has such a write, or the write never commits. So the read first sends a
 *  fence through the log, which the write cannot follow. */
import { ClustorError } from '../../base/errors.js'
import type { SqlPartition, StatementsRequest } from '../../machine/entries/sql-partition.js'
import { encodeStatements } from '../statements/statements-entry.js'

export type CommitRequest = Extract<StatementsRequest, { readonly step: 'commit' }>

interface Fence {
  readonly send: () => Promise<unknown>
  /** The attempt that concurrent reads share. */
  attempt: Promise<void> | null
}

export class UndecidedWrites {
  readonly #partition: SqlPartition
  /** By the id of a transaction. All proposals share the key null, because the fence of the last one follows the others too. */
  readonly #fences = new Map<string | null, Fence>()

  constructor(partition: SqlPartition) {
    this.#partition = partition
  }

  get isEmpty(): boolean {
    return this.#fences.size === 0
  }

  /** A session applies its proposals in order, so the fence is an empty one. */
  addProposal(): void {
    const send = (): Promise<unknown> =>
      this.#partition.propose(encodeStatements({ steps: [], mode: 'autocommit' }), {})
    this.#fences.set(null, { send, attempt: null })
  }

  /** A leader answers a repeated commit only when the log has decided it. */
  addCommit(request: CommitRequest): void {
    const send = (): Promise<unknown> => this.#partition.statements(request, {})
    this.#fences.set(request.id, { send, attempt: null })
  }

  /** Resolves when each write so far has committed, or never will. @throws (by rejection) ERR_UNAVAILABLE */
  async decide(): Promise<void> {
    await Promise.all(
      Array.from(this.#fences, ([key, fence]) => (fence.attempt ??= this.#attempt(key, fence))),
    )
  }

  async #attempt(key: string | null, fence: Fence): Promise<void> {
    try {
      await fence.send()
    } catch (cause) {
      fence.attempt = null
      if (!(cause instanceof ClustorError)) throw cause
      if (!refusesEveryWrite(cause)) throw stillUndecided(cause)
    }
    if (this.#fences.get(key) === fence) this.#fences.delete(key)
  }
}

/** The undecided write gets the same refusal, unless it has committed before. */
const refusesEveryWrite = ({ code }: ClustorError): boolean =>
  code === 'ERR_FROZEN' || code === 'ERR_FORBIDDEN' || code === 'ERR_HISTORY_CHANGED'

const stillUndecided = (cause: ClustorError): ClustorError =>
  new ClustorError(
    'ERR_UNAVAILABLE',
    `this client cannot read until its earlier write with an unknown outcome is decided: ${cause.message}; try again, or read with staleMs`,
    { cause },
  )
