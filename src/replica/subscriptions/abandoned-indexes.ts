/** After a rollback the log is filled with marked no-ops up to the end of the abandoned history. Its indexes are then not used
 *  again, and a cursor that points at one is known to come from that history (docs/reference/entry-format.md). */
import { entryKinds } from '../../raft/entry-range.js'
import type { FrameBatch, ReplicaLog } from '../../wal/replica-log.js'

/** The payload of such a no-op. That of a new leader is empty. */
export const abandonedMark: Uint8Array = Uint8Array.of(1)

/** Whether the first entry of a batch is such a no-op. */
export const startsWithAbandoned = (batch: FrameBatch, log: ReplicaLog): boolean =>
  batch.range.runs[0]?.kind === entryKinds.noop && log.payload(batch, 0)[0] === abandonedMark[0]
