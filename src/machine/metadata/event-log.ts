import { ClustorError } from '../../base/errors.js'
import type { RecordTable } from '../storage/records.js'

/** Consecutive events, each a packed list of tokens. */
export interface EventPage {
  /** The index of the event before the first one. */
  readonly after: number
  readonly events: readonly Buffer[]
}

/** Replicas must agree on what they retain, so these limits are part of the format. */
export const eventLimits = { countMax: 100_000, bytesMax: 16 * 1024 * 1024 }
/** A page of events ends as soon as it has this size. */
const pageBytes = 256 * 1024

export type EventFeed = Pick<EventLog, 'lastIndex' | 'page'>

/** The newest events of a partition, numbered from 1 without gaps. They are replicated, so a reader can continue on any node. */
export class EventLog {
  readonly table: RecordTable
  #lastIndex: number

  constructor(table: RecordTable, lastIndex: number) {
    this.table = table
    this.#lastIndex = lastIndex
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  add(event: Buffer): void {
    this.table.add(String(++this.#lastIndex), event)
    this.table.trim(eventLimits.countMax, eventLimits.bytesMax)
  }

  /** @param wanted null for the oldest events that are retained. @throws ERR_INDEX_COMPACTED, ERR_HISTORY_CHANGED */
  page(wanted: number | null): EventPage {
    const lastIndex = this.#lastIndex
    const droppedIndex = lastIndex - this.table.records.size
    return pageOfEvents(wanted, { droppedIndex, lastIndex }, (index) =>
      this.table.get(String(index)),
    )
  }
}

/** See `EventLog.page`. */
export function pageOfEvents(
  wanted: number | null,
  { droppedIndex, lastIndex }: { readonly droppedIndex: number; readonly lastIndex: number },
  eventAt: (index: number) => Buffer | undefined,
): EventPage {
  const after = wanted ?? droppedIndex
  if (after < droppedIndex) {
    const message = `cannot read the events after ${after}: the oldest one that is retained is ${droppedIndex + 1}; query the state, and read the events again without after`
    throw new ClustorError('ERR_INDEX_COMPACTED', message)
  }
  if (after > lastIndex) {
    const message = `cannot read the events after ${after}: the newest one is ${lastIndex}, so the partition was rolled back or created again; query the state, and read the events again without after`
    throw new ClustorError('ERR_HISTORY_CHANGED', message)
  }
  const events: Buffer[] = []
  for (let bytes = 0; bytes < pageBytes;) {
    const event = eventAt(after + events.length + 1)
    if (event === undefined) break
    events.push(event)
    bytes += event.length
  }
  return { after, events }
}
