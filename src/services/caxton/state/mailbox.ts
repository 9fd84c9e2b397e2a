import { parkedUntil } from './invocations.js'
import type { Waiting } from './types.js'

interface Choice {
  readonly now: number
  readonly begun: string | undefined
  readonly taken: ReadonlySet<string>
  readonly countMax: number
  /** An open breaker delays the retries of the messages that had arrived by then, and no first try. */
  readonly breaker: { readonly since: number; readonly until: number }
}

/** The messages that an agent handles next: those whose time has come and that no earlier message of their conversation waits
 *  before. Order holds within a conversation only, so one that is tried again later stops nobody else.
 *  @returns also the time at which another one may be ready, or Infinity. */
export function readyMessages(
  mailbox: readonly Waiting[],
  { now, taken, begun, countMax, breaker }: Choice,
): { ready: Waiting[]; wakeAt: number } {
  if (begun !== undefined && !taken.has(begun)) {
    const waiting = mailbox.find(({ message }) => message.message_id === begun)
    if (waiting === undefined) return { ready: [], wakeAt: Infinity }
    const wakeAt = Math.max(waiting.tries > 0 ? waiting.notBefore : 0, parkedUntil(waiting))
    return wakeAt > now ? { ready: [], wakeAt } : { ready: [waiting], wakeAt: Infinity }
  }
  const ready: Waiting[] = []
  const blocked = new Set<string>()
  let wakeAt = Infinity
  for (const waiting of mailbox) {
    const { message } = waiting
    if (taken.has(message.message_id) || blocked.has(message.conversation_id)) continue
    const isHeld = waiting.tries > 0 && waiting.at <= breaker.since
    const notBefore = isHeld ? Math.max(waiting.notBefore, breaker.until) : waiting.notBefore
    if (notBefore > now) {
      wakeAt = Math.min(wakeAt, notBefore)
      if (holdsOthers(waiting)) blocked.add(message.conversation_id)
    } else if (hasMadeCalls(waiting)) {
      // It has a clock of its own, and a batch has only one.
      return { ready: ready.length === 0 ? [waiting] : ready, wakeAt }
    } else if (ready.push(waiting) === countMax) {
      break
    }
  }
  return { ready, wakeAt }
}

export const hasMadeCalls = ({ answers, journal }: Waiting): boolean =>
  answers !== undefined || journal !== undefined

/** Whether an earlier message of the same conversation must be handled before the one at this position. */
export function isOutOfOrder(mailbox: readonly Waiting[], position: number): boolean {
  const conversation = mailbox[position]?.message.conversation_id
  return mailbox
    .slice(0, position)
    .some((waiting) => waiting.message.conversation_id === conversation && holdsOthers(waiting))
}

/** A message that an agent sent to itself for later holds back nothing until its time has come. */
const holdsOthers = ({ message, tries }: Waiting): boolean => message.due === undefined || tries > 0
