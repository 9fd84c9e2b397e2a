import { decodeProposal, isLastPart, isPart } from '../../apply/command.js'
import type { SkippedIndexes } from '../../apply/skipped-indexes.js'
import { ClustorError } from '../../base/errors.js'
import { assertHistory, historyChanged } from '../../base/history.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex, Term } from '../../base/ids.js'
import { asIndex, asTerm } from '../../base/ids.js'
import { drop, hold } from '../../os/lent-bytes.js'
import type { Ownership } from '../../os/lent-bytes.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { FrameBatch, ReplicaLog } from '../../wal/replica-log.js'
import { startsWithAbandoned } from './abandoned-indexes.js'
import type { FrameSource } from '../loop/frame-source.js'

/** A proposal that was applied. */
export interface Change {
  /** The position in the log; to resume after this entry, subscribe from `index + 1`. */
  readonly index: LogIndex
  /** The Raft term in which the leader appended the entry. */
  readonly term: Term
  /** The proposer's bytes: a view, valid for as long as it is held; it keeps its batch in memory. */
  readonly payload: Uint8Array
  /** The history that `index` belongs to: store it with a cursor, and pass both to `subscribe`. */
  readonly history?: PartitionHistory
}

/** What a subscription needs of its replica. */
export interface ChangeFeed {
  /** Of the partition. */
  readonly name: string
  readonly log: ReplicaLog
  readonly source: FrameSource
  /** Null where there is only ever one. */
  history(): PartitionHistory | null
  /** Installing a snapshot replaces them, so ask again with each applied index. */
  skipped(): SkippedIndexes
  appliedIndex(): LogIndex
  /** See ReplicaOptions. */
  showsGroupEnds(): boolean
  /** Resolves when the applied index has moved, the replica has stopped, or somebody called `wake`. */
  nextApplied(): Promise<void>
  wake(): void
  /** A subscription has begun, or ended. */
  count(change: 1 | -1): void
  /** Why there will be no more changes; null while there may be. */
  ended(): ClustorError | null
}

/** Where a subscription begins, and who may end it. */
export interface ChangeStart {
  readonly from: LogIndex
  /** The last index to read; may be Infinity. */
  readonly to: number
  /** Whether a page whose last entry is left out ends with a notice instead, which has that index and the term 0. */
  readonly wantsProgress: boolean
  /** The history that `from` belongs to, if the subscriber knows it. */
  readonly history: PartitionHistory | null
  readonly signal: AbortSignal | undefined
  /** Borrowed payloads are valid until the next page is asked for. */
  readonly ownership: Ownership
  /** Why the subscriber should stop waiting for entries here; null while it may wait. */
  readonly stalled: () => ClustorError | null
}

/** Frame bytes that one subscription holds at a time, about. */
const pageBytesMax = 256 * 1024
const noPayload = new Uint8Array(0)

/** The applied proposals from an index on: those in the log first, later ones as they are applied; in order, none twice,
 *  none missing. Retries and refused proposals are left out. It reads at the pace of its consumer.
 *  @throws ERR_INDEX_COMPACTED when `from` is below the log's first index; ERR_HISTORY_CHANGED; ERR_NO_LEADER; ERR_ABORTED by the signal; the reason for
 *  which the replica stopped. */
export async function* changes(
  pages: AsyncIterable<readonly Change[]>,
): AsyncGenerator<Change, void, undefined> {
  for await (const page of pages) yield* page
}

/** The same, page by page: what a remote subscription sends. Pages are never empty.
 *  @param pace is awaited before a page is decoded, so that many subscribers do not all work in one turn of the event loop. */
export async function* changePages(
  feed: ChangeFeed,
  { from, to, wantsProgress, history, signal, ownership, stalled }: ChangeStart,
  pace?: () => Promise<void>,
): AsyncGenerator<readonly Change[], void, undefined> {
  const wake = (): void => {
    feed.wake()
  }
  signal?.addEventListener('abort', wake)
  feed.count(1)
  try {
    let next = from
    while (next <= to) {
      throwIfAborted(signal)
      assertHistory(feed, history ?? undefined)
      const appliedIndex = asIndex(Math.min(feed.appliedIndex(), to))
      if (next > appliedIndex) {
        const end = feed.ended() ?? stalled()
        if (end !== null) throw end
        await feed.nextApplied()
        continue
      }
      const skipped = feed.skipped()
      const batch =
        feed.source.recent(next, appliedIndex, pageBytesMax, ownership) ??
        (await feed.source.read(next, appliedIndex, pageBytesMax, ownership))
      hold(batch.bytes)
      await pace?.()
      // Frames in memory outlive a compaction, but the record of which ones were retries does not.
      if (next < skipped.knownFrom) throw compacted(next, feed.log)
      if (next === from && history === null) assertNotAbandoned(feed, batch)
      const page = changesOf(batch, feed, skipped)
      const { lastIndex } = batch.range
      if (wantsProgress && page.at(-1)?.index !== lastIndex)
        page.push({ index: lastIndex, term: asTerm(0), payload: noPayload })
      if (page.length > 0) yield page
      drop(batch.bytes)
      next = asIndex(lastIndex + 1)
    }
  } finally {
    feed.count(-1)
    signal?.removeEventListener('abort', wake)
  }
}

/** Starting at the first entry of the log is always valid, also when compaction has stopped among abandoned indexes. */
function assertNotAbandoned({ name, log }: ChangeFeed, batch: FrameBatch): void {
  const { firstIndex } = batch.range
  if (!startsWithAbandoned(batch, log) || firstIndex === log.status().firstIndex) return
  throw historyChanged(name, `was rolled back to before entry ${firstIndex - 1}`)
}

function changesOf(batch: FrameBatch, feed: ChangeFeed, skipped: SkippedIndexes): Change[] {
  const { log } = feed
  const history = feed.history()
  const showsGroupEnds = feed.showsGroupEnds()
  const page: Change[] = []
  let position = 0
  for (const { term, kind, count } of batch.range.runs) {
    for (let end = position + count; position < end; position++) {
      const index = asIndex(batch.range.firstIndex + position)
      if (kind !== entryKinds.normal || skipped.has(index)) continue
      const bytes = log.payload(batch, position)
      const proposal = decodeProposal(bytes)
      const isShown = !isPart(bytes) || (showsGroupEnds && isLastPart(bytes))
      if (proposal.refusal !== null || !isShown) continue
      const payload = isPart(bytes) ? noPayload : proposal.payload
      page.push(history === null ? { index, term, payload } : { index, term, payload, history })
    }
  }
  return page
}

function compacted(index: LogIndex, log: ReplicaLog): ClustorError {
  const { firstIndex } = log.status()
  const message = `entry ${index} was compacted; the log starts at ${firstIndex}`
  return new ClustorError('ERR_INDEX_COMPACTED', message, { fields: { index, firstIndex } })
}

function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted !== true) return
  throw new ClustorError('ERR_ABORTED', 'the caller ended the subscription', {
    cause: signal.reason,
  })
}
