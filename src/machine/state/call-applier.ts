import type { CommittedEntry } from '../../apply/state-machine.js'
import type { AnyEntry, DatabaseEntry } from '../entries/decode-any.js'

/** An entry that may change the user's state. */
export type CallEntry<Own extends DatabaseEntry = DatabaseEntry> =
  Extract<AnyEntry, { kind: 'command' | 'timer' }> | Own

/** One of the two ways to apply an entry, chosen at each activation: a state machine runs its commands, and a database replays the
 *  SQL that its leader has recorded. */
export interface CallApplier<Own extends DatabaseEntry = DatabaseEntry> {
  decode(payload: Uint8Array): AnyEntry<Own>
  /** Called before a task is applied, if the replica can wait for it. @throws ApplyPaused while the task runs on a thread. */
  runAhead?(entry: Own, index: number): void
  /** Applies a task in a transaction of its own, and any other entry within the caller's batch.
   *  @param rejection the error with which this entry has undone an earlier attempt at its batch.
   *  @returns the reply. @throws StorageFault */
  apply(entry: CallEntry<Own>, committed: CommittedEntry, rejection: Error | undefined): Uint8Array
  /** The reply to a call of a command or query that does not exist here. */
  unknownCallReply(what: 'command' | 'query', name: string): Uint8Array
}
