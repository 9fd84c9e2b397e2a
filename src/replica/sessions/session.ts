import type { SessionStamp } from '../../apply/command.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import { invalidArgument, isPosition } from '../../base/values.js'

/** The numbering of an exactly-once session. Give each proposal its own stamp, in the order in which they are to be applied; a proposal that
 *  failed is proposed again with the stamp that it had, before those after it. One user at a time. */
export class Session {
  /** Assigned when the session is opened; every stamp carries it. */
  readonly id: LogIndex
  /** Its proposals are refused with ERR_HISTORY_CHANGED in any other history. */
  readonly history: PartitionHistory | null
  #sequence = 0
  #acknowledgedSequence = 0

  /** Starts numbering at 1 for a session that was just opened; it does not open one. */
  constructor(id: LogIndex, history: PartitionHistory | null = null) {
    this.history = history
    this.id = id
  }

  /** The stamp of one more proposal. */
  next(): SessionStamp {
    this.#sequence += 1
    return {
      session: this.id,
      sequence: this.#sequence,
      acknowledgedSequence: this.#acknowledgedSequence,
      ...(this.history !== null && { history: this.history }),
    }
  }

  /** The answer of this proposal, and of all before it, has come: the replicas may forget them. */
  acknowledge({ sequence }: SessionStamp): void {
    this.#acknowledgedSequence = Math.max(this.#acknowledgedSequence, sequence)
  }
}

/** A malformed stamp would be committed as other numbers, and could pass for a retry. @throws ERR_INVALID_ARGUMENT */
export function assertStamp(stamp: SessionStamp): void {
  const { session, sequence, acknowledgedSequence } = stamp
  const isValid = isPosition(session) && isPosition(sequence) && isPosition(acknowledgedSequence)
  if (!isValid || sequence === 0) throw invalidArgument('session', stamp, 'session.next()')
}
