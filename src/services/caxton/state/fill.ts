import { weightOf } from '../base/json.js'
import type { Format } from './commands.js'
import type { Instance, Resident } from './instances.js'
import { timersMax } from './timers.js'
import type { Message } from './types.js'

/** Agents may fill a mailbox twice as far as clients, so that work that was accepted goes on while clients are refused. */
export const agentsFill = 2
/** What all keys of an agent may have waiting, in mailboxes. */
const allKeys = { mailbox: 100, mailboxBytes: 16 }

/** How full a mailbox is: 1 at its limit. Since format 2, timers do not count. */
export function fillOf(instance: Instance, format: Format): number {
  const { mailbox, agent } = instance
  const count =
    format === undefined || mailbox.length < agent.limits.mailbox
      ? mailbox.length
      : mailbox.filter(({ message }) => message.due === undefined).length
  return Math.max(count / agent.limits.mailbox, byteFillOf(instance))
}

const byteFillOf = ({ agent, mailboxBytes }: Instance): number =>
  mailboxBytes / (agent.limits.mailboxBytes ?? Infinity)

/** Without a bound on all keys together, clients could fill the memory with one message for each. */
export const areKeysFull = ({ agent: { limits }, totals }: Resident): boolean =>
  totals.waiting >= allKeys.mailbox * limits.mailbox ||
  totals.bytes >= allKeys.mailboxBytes * (limits.mailboxBytes ?? Infinity)

export const areTimersFull = ({ agent, timers }: Instance): boolean =>
  timers !== undefined &&
  (timers.size >= timersMax || timers.bytes >= agentsFill * (agent.limits.mailboxBytes ?? Infinity))

/** Agents with full mailboxes that send to each other, or to themselves, would wait for ever. So the fullest one may exchange a
 *  message for another, which adds nothing. Agents without `mailboxBytes` keep the rule under which their log was written. */
export const mayPassOn = (
  [sender, consumed]: readonly [Instance, Message],
  [receiver, sent]: readonly [Instance, Message],
  format: Format,
): boolean =>
  sender.agent.limits.mailboxBytes !== undefined &&
  fillOf(sender, format) >= fillOf(receiver, format) &&
  (weightOf(sent.content) <= weightOf(consumed.content) || byteFillOf(receiver) < agentsFill)
