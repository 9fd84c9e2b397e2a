import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { firstTermOf } from '../../base/fencing.js'
import type { LogIndex, Term } from '../../base/ids.js'
import { asIndex, asTerm } from '../../base/ids.js'
import { entryKinds } from '../../raft/entry-range.js'
import { forcedChange } from '../../raft/forced-configuration.js'
import { encodeMembershipChange } from '../../raft/membership-codec.js'
import { abandonedMark } from '../../replica/subscriptions/abandoned-indexes.js'
import { frameOverheadBytes, joinBatches } from '../../wal/frames.js'
import type { InspectOptions } from '../../wal/inspect.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import { persist } from '../../wal/replica-log.js'
import type { FrameBatch, ReplicaLog } from '../../wal/replica-log.js'
import { newestForcedOf } from '../members/log-epoch.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import { assertComplete } from './complete-replica.js'
import { withDirectoryOwner } from './directory-owner.js'
import { endReplacement } from '../replicas/copies.js'
import { hasRollbackFile, removeRollbackFile } from '../replicas/rollback-file.js'
import { discardSleepNote, hasSleepNote } from '../replicas/sleep-note.js'
import { inspectSurvivor, lastTermOf, usesGate } from '../replicas/survivor.js'
import type { Survivor } from '../replicas/survivor.js'

/** What forcing made of a survivor. */
export interface ForcedRecovery {
  /** The new epoch: the current time in ms, or the previous epoch plus 1 if that is higher. */
  readonly epoch: number
  /** Where its log says that the replica is the only voter. */
  readonly index: LogIndex
  /** The new Raft term, higher than any that the replica had seen. */
  readonly term: Term
}

export interface ForceOptions extends Pick<InspectOptions, 'keys'> {
  /** An epoch that the partition has left, as far as its log does not tell. */
  readonly epochBefore?: number
  /** The highest index known of the history that is abandoned, if that is beyond this log. The new history starts above it, so
   *  versions are not reused and old cursors are refused. Each skipped index takes 34 bytes of log; at most 10 million are skipped. */
  readonly lastIndexBefore?: number
}

/** Bounds the time and the disk space that skipping takes. */
const skippedIndexesMax = 10_000_000
const entriesPerWriteMax = 65_536

const forceKeys = keysOf<ForceOptions>({ keys: 0, epochBefore: 0, lastIndexBefore: 0 })

/** Makes a replica that is not running the only voter of its partition, in a new epoch, after a majority is permanently lost. Everything
 *  in its log counts as committed from then on. One write of the log does it: a crash leaves the old state or the new one.
 *  With `lastIndexBefore` more writes may follow; after a crash among them the replica is in the new epoch, and another call completes it.
 *
 *  What the lost replicas had acknowledged and this one does not hold is lost; entries that were never acknowledged may
 *  take effect. Replicas of the old epoch are refused from then on (docs/explanation/replica-loss.md, "A lost majority").
 *  @param directory of the partition, of the most advanced survivor.
 *  @throws ERR_LOCKED while a process has the log open; ERR_INVALID_ARGUMENT when the replica is recovered already;
 *  ERR_SNAPSHOT_CORRUPT when a compacted log lacks its snapshot; as
 *  opening the log and appending to it. */
export function forceRecovery(
  directory: string,
  options: ForceOptions = {},
): Promise<ForcedRecovery> {
  refuseUnknown('forceRecovery', options, forceKeys)
  const dataDir = path.dirname(path.resolve(directory))
  return withDirectoryOwner(directory, async () => {
    const { keys } = options
    const survivor = await inspectSurvivor(directory, { keys })
    // Opening the log reports the lock.
    if (!survivor.locked) await assertComplete(survivor, keys)
    return forceReplica(dataDir, directory, options)
  })
}

/** The same for a directory that is yet to be moved into `dataDir`. */
export async function forceReplica(
  dataDir: string,
  directory: string,
  { keys, epochBefore = 0, lastIndexBefore = 0 }: ForceOptions,
): Promise<ForcedRecovery> {
  const found = await inspectSurvivor(directory, { keys })
  const survivor = { ...found, epoch: Math.max(found.epoch, epochBefore) }
  // The files are where they are: whether a sync is worth something there was decided when they were made.
  const asItIs = { unsafeFileSystem: true, ledgerCodec: 'auto' } as const
  const log = await openReplicaLog({
    directory,
    identity: found,
    keys,
    startSmall: true,
    ...asItIs,
  })
  try {
    if (hasSleepNote(directory)) await discardSleepNote(directory)
    return await force(log, survivor, lastIndexBefore, usesGate(dataDir, 'fenced-histories'))
  } finally {
    await log.close()
  }
}

async function force(
  log: ReplicaLog,
  { directory, replica, epoch: before }: Survivor,
  lastIndexBefore: number,
  raisesTerm: boolean,
): Promise<ForcedRecovery> {
  const { entries, hardState } = log.recovered
  // Looked at under the lock: nobody else has forced it meanwhile.
  const forced = await newestForcedOf(log)
  if (forced?.index === entries.lastIndex && !hasRollbackFile(directory))
    throw recovered(directory, forced.epoch)
  // The time, so that two survivors that are forced by mistake are not of the same epoch.
  const epoch = Math.max(before + 1, (forced?.epoch ?? 0) + 1, Date.now())
  const next = Math.max(hardState.term, lastTermOf(entries)) + 1
  const term = asTerm(raisesTerm ? Math.max(next, firstTermOf(epoch)) : next)
  const payload = encodeMembershipChange(forcedChange(replica, epoch))
  const skippedCount = Math.min(lastIndexBefore - entries.lastIndex, skippedIndexesMax)
  let index = entries.lastIndex
  for (const frames of forcedWrites(log, { term, payload, skippedCount })) {
    index = frames.range.lastIndex
    // In this term the replica has voted for itself, and it is the quorum: the entries are committed.
    await persist(log, { hardState: { term, vote: replica, commitIndex: index }, frames })
  }
  await endReplacement(directory)
  await removeRollbackFile(directory)
  return { epoch, index, term }
}

/** The forced change comes first: without it, entries of an invented term could win an election in the old epoch. After skipped
 *  indexes it is repeated, because a log that ends with it counts as completely recovered. */
function* forcedWrites(
  log: ReplicaLog,
  { term, payload, skippedCount }: { term: Term; payload: Uint8Array; skippedCount: number },
): Generator<FrameBatch, void> {
  const forcedAt = (index: number): FrameBatch =>
    log.encode(term, asIndex(index), entryKinds.membership, [payload])
  const first = forcedAt(log.recovered.entries.lastIndex + 1)
  if (skippedCount <= 0) {
    yield first
    return
  }
  const roomBytes = log.writeBytesMax - first.bytes.length
  const fitting = Math.floor(roomBytes / (frameOverheadBytes + abandonedMark.length))
  const start = first.range.lastIndex + 1
  const end = start + skippedCount
  for (let next = start; next < end;) {
    const count = Math.min(end - next, fitting, entriesPerWriteMax)
    const marks = new Array<Uint8Array>(count).fill(abandonedMark)
    const frames = log.encode(term, asIndex(next), entryKinds.noop, marks)
    yield next === start ? joinBatches([first, frames]) : frames
    next += count
  }
  yield forcedAt(end)
}

function recovered(directory: string, epoch: number): ClustorError {
  const message = `${directory} is recovered already, in epoch ${epoch}: start the node`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { directory, epoch } })
}
