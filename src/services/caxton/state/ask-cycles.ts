import { instanceAt } from './instances.js'
import type { Instance, Residents } from './instances.js'
import { indexOf, stepOfQuestion } from './journal.js'
import type { Message } from './types.js'

/** Whether the turn that sent a question is under way and has no answer to it. */
export function awaitsAnswer(asker: Instance, { during, message_id: question }: Message): boolean {
  if (during === undefined || asker.begun !== during) return false
  const waiting = asker.mailbox.find(({ message }) => message.message_id === during)
  return waiting?.journal === undefined
    ? waiting?.answers?.[question] === undefined
    : indexOf(waiting.journal).steps[stepOfQuestion(question)]?.answer === undefined
}

/** Whether `asked` waits for `asker`, directly or through others. The questions in a mailbox show who waits for its instance. */
export function closesCycle(residents: Residents, asker: Instance, asked: Instance): boolean {
  const waiters = new Set([asker])
  for (const { mailbox } of waiters) {
    for (const { message } of mailbox) {
      const sender =
        message.during === undefined ? undefined : instanceAt(residents, message.sender)
      if (sender !== undefined && awaitsAnswer(sender, message)) waiters.add(sender)
    }
  }
  return waiters.has(asked)
}
