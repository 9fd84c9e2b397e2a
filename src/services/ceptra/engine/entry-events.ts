import type { Entry } from './entries.js'
import { splitEvents } from './entries.js'
import type { Event } from './event.js'
import { readEvent } from './event.js'

/** Events may be ahead of the leader's clock by this much. */
export const futureMs = 5_000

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
  return { key, lines, events: entry.clampsTimes === true ? clamp(events, entry.leaderMs) : events }
}

/** Dates the future events of a source whose clock is ahead at their arrival. That includes those within the tolerance, so that
 *  its events keep their order. The result depends on the entry alone, so every reader of the log gets the same times. */
function clamp(events: (Event | string)[], arrivalMs: number): (Event | string)[] {
  const sourcesAhead = new Set<string>()
  for (const event of events) {
    if (typeof event !== 'string' && event.time > arrivalMs + futureMs)
      sourcesAhead.add(event.source)
  }
  if (sourcesAhead.size === 0) return events
  return events.map((event) =>
    typeof event !== 'string' && event.time > arrivalMs && sourcesAhead.has(event.source)
      ? { ...event, time: arrivalMs, aheadMs: event.time - arrivalMs }
      : event,
  )
}
