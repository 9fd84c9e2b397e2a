import type { Waiting } from './types.js'

/** The messages that an agent handles next: those whose time has come and that no earlier message of their conversation waits
 *  before. Order holds within a conversation only, so one that is tried again later stops nobody else.
 *  @returns also the time at which another one may be ready, or Infinity. */
export function readyMessages(
  mailbox: readonly Waiting[],
  {
    now,
    taken,
    begun,
    countMax,
  }: { now: number; begun: string | undefined; taken: ReadonlySet<string>; countMax: number },
): { ready: Waiting[]; wakeAt: number } {
  if (begun !== undefined && !taken.has(begun))
    return {
      ready: mailbox.filter(({ message }) => message.message_id === begun),
      wakeAt: Infinity,
    }
  const ready: Waiting[] = []
  const blocked = new Set<string>()
  let wakeAt = Infinity
  for (const waiting of mailbox) {
    const { message } = waiting
    if (taken.has(message.message_id) || blocked.has(message.conversation_id)) continue
    if (waiting.notBefore > now) {
      wakeAt = Math.min(wakeAt, waiting.notBefore)
      if (holdsOthers(waiting)) blocked.add(message.conversation_id)
    } else if (waiting.answers !== undefined) {
      // It has a clock of its own, and a batch has only one.
      return { ready: ready.length === 0 ? [waiting] : ready, wakeAt }
    } else if (ready.push(waiting) === countMax) {
      break
    }
  }
  return { ready, wakeAt }
}

/** Whether an earlier message of the same conversation must be handled before the one at this position. */
export function isOutOfOrder(mailbox: readonly Waiting[], position: number): boolean {
  const conversation = mailbox[position]?.message.conversation_id
  return mailbox
    .slice(0, position)
    .some((waiting) => waiting.message.conversation_id === conversation && holdsOthers(waiting))
}

/** A message that an agent sent to itself for later holds back nothing until its time has come. */
const holdsOthers = ({ message, tries }: Waiting): boolean => message.due === undefined || tries > 0
