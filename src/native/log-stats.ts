import type { NativeAnchor, NativeFailures, NativeLog } from './addon.js'

/** One stage of the commit path (native/wal/stats.h). */
export interface NativeHistogram {
  readonly count: number
  readonly totalUs: number
  readonly maxUs: number
  readonly p50Us: number
  readonly p99Us: number
}

/** Counters of an open log (native/wal/stats.h). */
export interface NativeStats extends NativeFailures {
  /** The newest durable block. */
  readonly anchor: NativeAnchor
  readonly firstIndex: number
  readonly durableIndex: number
  /** 0 when there is no entry. */
  readonly durableTerm: number
  readonly queuedWrites: number
  readonly queuedBytes: number
  readonly segments: number
  readonly segmentBytes: number
  readonly tailFreeBytes: number
  readonly ledgerBytes: number
  readonly segmentSyncs: number
  readonly ledgerSyncs: number
  readonly bytesWritten: number
  readonly frameBytesWritten: number
  readonly entriesWritten: number
  readonly blocks: number
  readonly rotations: number
  readonly lateSpares: number
  readonly recycledSegments: number
  readonly ledgerSwitches: number
  readonly shortages: number
  /** How long the disk step that commits wait for is under way. */
  readonly syncInFlightMs: number
  readonly stages: Readonly<
    Record<'queue' | 'encode' | 'write' | 'sync' | 'ledger', NativeHistogram>
  >
}

/** One for all logs: it is filled and read without a turn between. */
const numbers = new Float64Array(49)
const none: NativeFailures = { poison: null, quarantine: null }

/** Takes the counters of an open log, at the price of one call of the addon. */
export function readStats(log: Pick<NativeLog, 'stats' | 'failures'>): NativeStats {
  log.stats(numbers)
  const next = cursor()
  // In the order of FillStats (native/binding/convert.cc).
  const { poison, quarantine } = next() === 0 ? none : log.failures()
  const anchor = { block: next(), checksum: next(), firstIndex: next() }
  return {
    anchor,
    firstIndex: anchor.firstIndex,
    durableIndex: next(),
    durableTerm: next(),
    queuedWrites: next(),
    queuedBytes: next(),
    segments: next(),
    segmentBytes: next(),
    tailFreeBytes: next(),
    ledgerBytes: next(),
    segmentSyncs: next(),
    ledgerSyncs: next(),
    bytesWritten: next(),
    frameBytesWritten: next(),
    entriesWritten: next(),
    blocks: next(),
    rotations: next(),
    lateSpares: next(),
    recycledSegments: next(),
    ledgerSwitches: next(),
    shortages: next(),
    syncInFlightMs: next() / 1e6,
    poison,
    quarantine,
    stages: {
      queue: readHistogram(next),
      encode: readHistogram(next),
      write: readHistogram(next),
      sync: readHistogram(next),
      ledger: readHistogram(next),
    },
  }
}

/** How often something took at most so long, and longer than the one before. */
export interface TimeCount {
  readonly upToMs: number
  readonly count: number
}

/** Pairs of a bucket's largest value, in nanoseconds, and its count; 160 buckets (native/wal/stats.h). */
const buckets = new Float64Array(320)

/** How long the syncs of segments took since the log was opened, right within a quarter. */
export function readSyncTimes(log: Pick<NativeLog, 'syncTimes'>): readonly TimeCount[] {
  log.syncTimes(buckets)
  const times: TimeCount[] = []
  for (let at = 0; at < buckets.length; at += 2) {
    const count = buckets[at + 1] ?? 0
    if (count > 0) times.push({ upToMs: (buckets[at] ?? 0) / 1e6, count })
  }
  return times
}

function cursor(): () => number {
  let at = 0
  return () => numbers[at++] ?? 0
}

const readHistogram = (next: () => number): NativeHistogram => ({
  count: next(),
  totalUs: next() / 1e3,
  maxUs: next() / 1e3,
  p50Us: next() / 1e3,
  p99Us: next() / 1e3,
})
