import type { Entry } from './entries.js'
import { splitEvents } from './entries.js'
import type { Event } from './event.js'
import { readEvent } from './event.js'

/** Events may be ahead of the leader's clock by this much. */
export const futureMs = 5_000
const backlogGapMsMax = 3_600_000

interface EntryEvents {
  /** The idempotency key of the request; empty for none. */
  readonly key: string
  readonly lines: readonly string[]
  /** For each line, its event or what is wrong with it. */
  readonly events: readonly (Event | string)[]
}

/** Reads an entry of the kind `events`. @param leaderMs the time of events that have none. */
export function readEntryEvents(entry: Entry, index: number, leaderMs: number): EntryEvents {
  const { key, lines } = splitEvents(entry.body)
  const events = lines.map((line, offset) => readEvent(line, { index, offset, leaderMs }))
  return { key, lines, events: entry.future === undefined ? events : redate(events, entry) }
}

/** Moves the future events of a source whose clock is ahead back to their arrival. That includes those within the tolerance, so that
 *  its events keep their order. The result depends on the entry alone, so every reader of the log gets the same times. */
function redate(
  events: (Event | string)[],
  { future, leaderMs: arrivalMs }: Entry,
): (Event | string)[] {
  const batches = new Map<string, Event[]>()
  for (const event of events) {
    if (typeof event !== 'string' && event.time > arrivalMs + futureMs)
      batches.set(event.source, [])
  }
  if (batches.size === 0) return events
  for (const event of events) if (typeof event !== 'string') batches.get(event.source)?.push(event)
  for (const batch of batches.values()) {
    let [shiftMs, laterMs] = [0, Infinity]
    for (const event of batch.sort((a, b) => b.time - a.time)) {
      const aheadMs = event.time - arrivalMs
      if (future === 'clamp' || !hasSameClock(laterMs - event.time, aheadMs, shiftMs))
        shiftMs = Math.max(0, aheadMs)
      laterMs = event.time
      if (shiftMs > 0)
        events[event.offset] = { ...event, time: event.time - shiftMs, aheadMs: shiftMs }
    }
  }
  return events
}

/** Whether an event is shifted by as much as the next later one, from which a gap separates it. One stray date, or one wrong host
 *  behind a relay, must not drag punctual events into the past. */
const hasSameClock = (gapMs: number, aheadMs: number, shiftMs: number): boolean =>
  gapMs < shiftMs / 2 || (aheadMs > futureMs && gapMs < backlogGapMsMax)
