/** An invocation is a message in a mailbox, from its arrival until its turn commits. */
import { splitAddress } from './address.js'
import { replyText } from './call-answers.js'
import { instanceAt } from './instances.js'
import type { Instance, Residents } from './instances.js'
import { append, indexOf, stepOfQuestion } from './journal.js'
import type { JournalEntry } from './journal.js'
import type { Message, Waiting } from './types.js'

export interface InvocationRef {
  readonly address: string
  readonly message: string
}

export interface Invocation {
  readonly instance: Instance
  readonly position: number
  readonly waiting: Waiting
}

export const stoppedReason = 'the asked agent has stopped'

/** `ADDRESS@MESSAGE_ID`. The message id is escaped, so the last `@` divides the two. The guest builds the same text. */
export const invocationId = ({ address, message }: InvocationRef): string =>
  `${address}@${message.replaceAll('%', '%25').replaceAll('@', '%40')}`

export function parseInvocationId(id: string): InvocationRef | undefined {
  const at = id.lastIndexOf('@')
  if (at < 0) return undefined
  const message = id
    .slice(at + 1)
    .replaceAll('%40', '@')
    .replaceAll('%25', '%')
  return { address: id.slice(0, at), message }
}

export function findInvocation(
  residents: Residents,
  { address, message }: InvocationRef,
): Invocation | undefined {
  const instance = instanceAt(residents, address)
  const position = instance?.mailbox.findIndex((each) => each.message.message_id === message) ?? -1
  const waiting = instance?.mailbox[position]
  return instance && waiting && { instance, position, waiting }
}

/** Counts everything that can give a waiting turn something to do. */
export const revisionOf = ({ journal = [], signals = [], cancelledAt }: Waiting): number =>
  journal.length + signals.length + (cancelledAt === undefined ? 0 : 1)

/** Until when a turn needs no sandbox; 0 if something has happened since it gave its sandbox up. */
export function parkedUntil(waiting: Waiting): number {
  const { parked } = waiting
  return parked?.revision === revisionOf(waiting) ? (parked.until ?? Infinity) : 0
}

/** Whether a cancellation has yet to be thrown into the agent. */
export const isCancelPending = (waiting: Waiting | undefined): boolean =>
  waiting?.cancelledAt !== undefined && !indexOf(waiting.journal).isCancelled

/** Answers the step that asked. @returns the invocation, if it has a journal of format 3. */
export function recordReply(
  residents: Residents,
  asker: InvocationRef,
  reply: Message,
  { at, hasRecords }: { readonly at: number; readonly hasRecords: boolean },
): Invocation | undefined {
  const found = findInvocation(residents, asker)
  if (found?.waiting.journal === undefined) return undefined
  const step = stepOfQuestion(reply.in_reply_to ?? '')
  const outcome = reply.performative === 'failure' ? 'failed' : undefined
  const { abort, retry } = indexOf(found.waiting.journal).steps[step] ?? {}
  const isInterrupted = abort !== undefined || (hasRecords && isCancelPending(found.waiting))
  // Such a step stays open: its turn throws the interruption there, once everything below it has ended.
  const entry: JournalEntry =
    outcome === 'failed' && isInterrupted
      ? { kind: 'retry', step, attempt: (retry?.attempt ?? 0) + 1, reason: stoppedReason, due: at }
      : { kind: 'answer', step, at, text: replyText(reply), outcome }
  return change(found, { journal: append(found.waiting.journal, [entry]) ?? found.waiting.journal })
}

export function change(found: Invocation, changes: Partial<Waiting>): Invocation {
  const waiting = { ...found.waiting, ...changes }
  found.instance.mailbox[found.position] = waiting
  return { ...found, waiting }
}

/** The event that wakes the node of an invocation. */
export function changeEventOf({ address }: Pick<InvocationRef, 'address'>): {
  kind: 'invocation'
  agent: string
  key: string | undefined
} {
  const { name, key } = splitAddress(address)
  return { kind: 'invocation', agent: name, key }
}
