/** A machine of clustor's own whose leader runs each proposal, and appends what that did instead of the proposal. */
import type { ClustorError } from '../base/errors.js'
import type { CommittedEntry } from './state-machine.js'

/** The key of `Executing`. */
export const executeProposals = Symbol('execute proposals')

export interface Executing {
  /** Called on the leader when it has applied its whole log. */
  readonly [executeProposals]?: () => Execution
}

/** Batches of proposals, each of which sees the changes of those before it. A batch runs without yielding to the event loop, up to a `PendingEntry`. */
export interface Execution {
  /** Whether the batch takes no further proposal. */
  readonly isOver: boolean
  /** Whether the next batch may run although the earlier ones have not been applied. */
  readonly mayRunAhead: boolean
  /** Whether the batch's changes are lost. That ends the execution without `end`, and its proposals run again in another. */
  readonly mustRepeat?: boolean
  /** Called before a batch if several proposals wait. It changes nothing. @param waiting gives those that it has not given before.
   *  @returns whether it has rehearsed. The batch then ends before the first proposal that was not given. */
  rehearse?(waiting: () => Iterable<CommittedEntry>): boolean
  /** @param proposal with the index that it will have. @param bytesMax of each payload. @param waitingCount of proposals, with this one.
   *  @throws a ClustorError if this replica cannot run it now. */
  run(proposal: CommittedEntry, bytesMax: number, waitingCount?: number): ExecutionResult
  /** Called after the last proposal of a batch, unless that is pending. @returns what the whole batch must wait for. */
  commit?(): PendingEntry | null
  /** Ends a batch. @returns the parts that make its entries a group (groups.ts); null if each entry stands by itself. */
  end(): Parts | null
}

export type ExecutionResult = ProposalEntry | PendingEntry | OwnEntries | Hold | AfterApply

/** Stands for a proposal that has run, and has its entry. */
export interface ProposalEntry {
  readonly kind: 'entry'
  readonly payload: Uint8Array
}

export const entryOf = (payload: Uint8Array): ProposalEntry => ({ kind: 'entry', payload })

/** Stands for a proposal that has run, and whose entry depends on other nodes. It is the last of its batch, which waits for it. */
export interface PendingEntry {
  readonly kind: 'pending'
  /** Resolves to a function that is called right before `end`. That returns the payload, an error that rejects only this proposal, or
   *  null if the whole batch is lost. The result of `commit` stands for no proposal, and gives `kept` or null. */
  readonly decided: Promise<() => Uint8Array | ClustorError | 'kept' | null>
  /** The batch will not be appended. It is called instead of `end`, and ends the execution. */
  abandon(): void
}

/** Payloads that no caller waits for. They are returned only for the first proposal of a batch, and end it. */
export interface OwnEntries {
  readonly kind: 'own-entries'
  readonly payloads: readonly Uint8Array[]
  /** Whether the proposal runs again. Otherwise it has succeeded, without an entry of its own. */
  readonly staysQueued: boolean
}

/** Stands for a proposal that needs the machine to itself for a while. */
export interface Hold {
  readonly kind: 'hold'
  /** Called after `end`, if no entry precedes the proposal in its batch. No proposal runs until the promise has settled, and this one
   *  stays at the head of the queue. */
  readonly start: () => Promise<void>
}

export const holdFor = (start: Hold['start']): Hold => ({ kind: 'hold', start })

/** Stands for a proposal that can run only when the whole log is applied. */
export interface AfterApply {
  readonly kind: 'after-apply'
}

export const afterApply: AfterApply = { kind: 'after-apply' }

/** The changes of a batch. */
export interface Parts {
  /** @param index that the part will have. @throws a ClustorError if the changes are lost. */
  next(index: number, bytesMax: number): { readonly payload: Uint8Array; readonly isLast: boolean }
  /** The rest will not be appended. */
  abandon(): void
}
