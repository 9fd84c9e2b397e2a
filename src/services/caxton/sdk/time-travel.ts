/** How the test harness skips time: it moves the due times in the state, and leaves the clock alone. */
import type { Instance } from '../state/instances.js'
import { parkedUntil } from '../state/invocations.js'
import { indexOf } from '../state/journal.js'
import type { JournalEntry } from '../state/journal.js'
import type { Waiting } from '../state/types.js'

/** When the instance next has something to do by itself; 0 if it has now. */
export function nextDueOf({ mailbox, timers, begun }: Instance): number {
  const current = mailbox.find(({ message }) => message.message_id === begun)
  if (current === undefined) return mailbox.length > 0 ? 0 : (timers?.earliest ?? Infinity)
  return parkedUntil(current)
}

/** Makes timers, sleeps and timeouts due so much earlier. */
export function bringForward(instance: Instance, ms: number): void {
  const { timers } = instance
  for (const timer of timers?.all() ?? []) timers?.set({ ...timer, due: (timer.due ?? 0) - ms })
  instance.mailbox = instance.mailbox.map((waiting) => {
    const { parked, journal } = waiting
    const move = (entry: JournalEntry): JournalEntry =>
      entry.kind === 'call' && entry.due !== undefined ? { ...entry, due: entry.due - ms } : entry
    return {
      ...waiting,
      journal: journal?.map(move),
      parked: parked && { ...parked, until: parked.until === null ? null : parked.until - ms },
    }
  })
}

/** Makes the next try of each failed turn and call due now. */
export function skipPauses(instance: Instance): void {
  instance.mailbox = instance.mailbox.map((waiting): Waiting => {
    const isPaused = indexOf(waiting.journal).steps.some(({ retry }) => (retry?.due ?? 0) > 0)
    const skip = (entry: JournalEntry): JournalEntry =>
      entry.kind === 'retry' ? { ...entry, due: 0 } : entry
    return {
      ...waiting,
      // Zero would mark a timer as not tried yet.
      notBefore: waiting.tries > 0 ? 1 : waiting.notBefore,
      journal: isPaused ? waiting.journal?.map(skip) : waiting.journal,
    }
  })
}
