/** A machine of clustor's own whose leader runs each proposal, and appends what that did instead of the proposal. */
import type { CommittedEntry } from './state-machine.js'

/** The key of `Executing`. */
export const executeProposals = Symbol('execute proposals')

export interface Executing {
  /** Called on the leader when it has applied its whole log. Everything up to `end` happens without yielding to the event loop. */
  readonly [executeProposals]?: () => Execution
}

/** One batch of proposals. Each sees the changes of those before it, and `end` takes all of them back. */
export interface Execution {
  /** Whether further proposals must wait until these are applied. */
  readonly isOver: boolean
  /** @param proposal with the index that it will have. @returns the payload to append, of at most `bytesMax` bytes.
   *  @throws a ClustorError if this replica cannot run it now. */
  run(proposal: CommittedEntry, bytesMax: number): Uint8Array | Hold
  end(): void
}

/** Stands for a proposal that needs the machine to itself for a while. It is called after `end`, if no entry precedes the proposal.
 *  That stays at the head of the queue, and runs again when the promise has resolved. */
export type Hold = () => Promise<void>
