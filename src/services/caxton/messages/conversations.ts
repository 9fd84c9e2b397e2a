import { hash, randomUUID } from 'node:crypto'

/** The conversation of a message that names none. A repetition gets the same one, also where the first is not on record.
 *  @param messageId if the sender has chosen it. */
export function defaultConversation(receiver: unknown, messageId: unknown): string {
  if (messageId === undefined || messageId === null) return randomUUID()
  return hash('sha256', JSON.stringify([receiver, messageId])).replace(
    /^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/,
    '$1-$2-4$3-8$4-$5',
  )
}
