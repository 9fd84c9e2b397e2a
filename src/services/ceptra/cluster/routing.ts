import { parseLine, partitionKeyOf } from '../engine/event.js'
import { keyHash } from '../engine/hash.js'
import type { EventsAnswer } from '../engine/partition.js'

/** The events of a request that go to one partition. */
export interface Share {
  readonly partition: string
  readonly lines: string[]
  /** The position of each in the request. */
  readonly offsets: number[]
}

/** What became of a request with events. Offsets are positions in the request. */
export interface AppendAnswer extends EventsAnswer {
  /** The last entry that holds some of the events, by partition. */
  readonly indexes: Readonly<Record<string, number>>
  /** The same, when all went to one partition. */
  readonly index?: number | undefined
}

/** Shares events out by their keys. A line that is no event has the empty key, and is refused by its partition. */
export function shareOut(lines: string[], partitionCount: number): Share[] {
  if (partitionCount === 1) return [{ partition: 'p0', lines, offsets: [...lines.keys()] }]
  const shares = new Map<number, Share>()
  for (const [offset, line] of lines.entries()) {
    const number = Number(keyHash(partitionKeyOf(parseLine(line))) % BigInt(partitionCount))
    const share = shares.get(number) ?? { partition: `p${number}`, lines: [], offsets: [] }
    shares.set(number, share)
    share.lines.push(line)
    share.offsets.push(offset)
  }
  return [...shares.values()]
}

/** The most bytes of events in one entry of the log. */
export const entryBytesMax = 1024 * 1024

/** Cuts a share into parts that each fit into an entry. */
export function entriesOf(share: Share): Share[] {
  const { partition, lines, offsets } = share
  // A UTF-16 unit takes at most three bytes.
  if (3 * lines.reduce((sum, { length }) => sum + length + 1, 0) <= entryBytesMax) return [share]
  const starts = [0]
  let bytes = 0
  for (const [position, line] of lines.entries()) {
    const lineBytes = Buffer.byteLength(line)
    if (bytes > 0 && bytes + lineBytes > entryBytesMax) {
      starts.push(position)
      bytes = 0
    }
    bytes += lineBytes + 1
  }
  return starts.map((start, part) => ({
    partition,
    lines: lines.slice(start, starts[part + 1]),
    offsets: offsets.slice(start, starts[part + 1]),
  }))
}

/** What a partition said to its share. */
export interface ShareAnswer {
  readonly share: Share
  /** Null when nothing was written. */
  readonly index: number | null
  readonly answer: EventsAnswer
}

export function joinAnswers(parts: readonly ShareAnswer[]): AppendAnswer {
  const placed = <Item extends { readonly offset: number }>(
    pick: (answer: EventsAnswer) => readonly Item[],
  ): Item[] =>
    parts
      .flatMap(({ share, answer }) =>
        pick(answer).map((item) => ({ ...item, offset: share.offsets[item.offset] ?? 0 })),
      )
      .sort((a, b) => a.offset - b.offset)
  const written = parts.flatMap(({ share, index }) =>
    index === null ? [] : [[share.partition, index] as const],
  )
  return {
    index:
      new Set(parts.map(({ share }) => share.partition)).size === 1
        ? written.at(-1)?.[1]
        : undefined,
    indexes: Object.fromEntries(written),
    accepted: parts.reduce((sum, { answer }) => sum + answer.accepted, 0),
    duplicates: placed(({ duplicates }) => duplicates),
    refused: placed(({ refused }) => refused),
    late: placed(({ late }) => late.map((offset) => ({ offset }))).map(({ offset }) => offset),
    uncounted: placed(({ uncounted = [] }: Partial<EventsAnswer>) => uncounted),
    derived: parts.flatMap(({ answer }) => answer.derived),
    fired: parts.reduce((sum, { answer }) => sum + answer.fired, 0),
  }
}
