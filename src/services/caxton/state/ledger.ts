/** What the cluster remembers of invocations beside their mailboxes. */
import type { InvocationRef } from './invocations.js'
import type { Cause, DeadLetter, Message, Signal } from './types.js'

export type Question = Pick<Message, 'message_id' | 'receiver'>

/** Where an invocation comes from. */
export interface Lineage {
  /** The invocation that asked or sent the message. */
  readonly parent?: InvocationRef | undefined
  /** Of a message from outside: tells it from an earlier one whose id has been forgotten. */
  readonly generation?: number | undefined
  /** Since format 6. */
  readonly cause?: Cause | undefined
}

export interface Arrival extends Lineage {
  /** Undefined if there is no such agent. */
  readonly address: string | undefined
  readonly app: string
  readonly at: number
}

export interface Ending {
  readonly status: 'completed' | 'cancelled' | 'failed'
  readonly at: number
  /** The result for a sender that did not ask. */
  readonly reply?: Message | undefined
  readonly signals?: readonly Signal[] | undefined
  /** The targets of the calls that a cancellation stopped. */
  readonly interrupted?: readonly string[] | undefined
  /** Present with the status `failed`. */
  readonly letter?: DeadLetter | undefined
}

/** `InvocationRecords` since format 4, and `LegacyLedger` for the entries before it. */
export interface Ledger {
  readonly deadLetterCount: number
  open(message: Message, arrival: Arrival): void
  /** The open question that a message answers. Only the agent that was asked can answer: another one may have guessed the id. */
  questionOf(reply: Message): Question | undefined
  /** Keeps the reply to an open question. @returns the turn that waits for it. */
  answer(question: Question, reply: Message): InvocationRef | undefined
  end(message: Message, ending: Ending): void
  /** Whether a question was delivered and has no answer yet. */
  isOpen(question: Question): boolean
  /** Without a receiver: the reply of the first one that had the id. */
  replyTo(id: string, receiver?: string): Message | undefined
  /** Those of one app are in the order in which they failed. */
  deadLetters(): DeadLetter[]
  /** Removes each matching dead letter just before it is yielded. */
  takeDeadLetters(matches: LetterTest): Iterable<readonly [DeadLetter, Lineage]>
}

export type LetterTest = (letter: DeadLetter) => boolean
