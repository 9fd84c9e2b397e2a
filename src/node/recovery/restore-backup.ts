import { existsSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { asIndex, asTerm, noReplica } from '../../base/ids.js'
import { readName } from '../../config/settings.js'
import { planRetainedLog } from '../../snapshot/backup/catalogue.js'
import type {
  ArchivedSnapshot,
  LogPiece,
  RestorePlan,
  RestoreTarget,
} from '../../snapshot/backup/catalogue.js'
import type { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import { startsWithAbandoned } from '../../replica/subscriptions/abandoned-indexes.js'
import { diskFiles } from '../../snapshot/files.js'
import { IncomingSnapshot, removeTransfers } from '../../snapshot/incoming-snapshot.js'
import { countProgress } from '../../snapshot/progress.js'
import type { LongWork } from '../../snapshot/progress.js'
import { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { sliceBatch } from '../../wal/frames.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { LogIdentity } from '../../wal/log-settings.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import { persist } from '../../wal/replica-log.js'
import { keysOf, warnUnknown } from '../../options/check.js'
import { prepareDataDirectory } from '../common/data-directory.js'
import { GatheredAppends } from './append-committed.js'
import { withDirectoryOwner } from './directory-owner.js'
import { findBackup, findClone } from './find-backup.js'
import type { FoundBackup } from './find-backup.js'
import { forceRecovery } from './force-recovery.js'
import { readIntactBase } from './intact-base.js'
import type { LedgerCodec } from './ledger-codec.js'

/** What to restore. */
export interface RestoreSource extends RestoreTarget, LongWork {
  /** A directory, or `s3://bucket/prefix?endpoint=URL`. */
  readonly from: string
  /** Of the cluster that was backed up. */
  readonly cluster: string
  /** The partition's name in the backup, which the restored copy keeps. */
  readonly partition: string
  /** Required for an encrypted backup; the restored files use the same key ring. */
  readonly keys?: KeyRing | undefined
  /** Which creation of the name, as `_control` numbers them. By default the one that existed at the time. */
  readonly created?: number | undefined
  /** Also restores the entries of this period that the snapshot covers, for readers of the log, as far as the backup has them
   *  without a gap. The period ends with the last restored entry. By default the log begins after the snapshot. */
  readonly retainLogMs?: number | undefined
}

/** What to restore, and where. */
export interface RestoreOptions extends RestoreSource {
  /** The data directory of a node that does not exist yet. */
  readonly to: string
  /** The name of the new cluster. */
  readonly newCluster: string
}

export interface RestoredPartition {
  /** The path of the restored partition's directory. */
  readonly directory: string
  /** The last entry of the snapshot that was used; 0 if only the log was restored. */
  readonly snapshotIndex: number
  /** The last entry of the backup that is there again. */
  readonly index: number
  /** The highest index in any history that the backup has of this creation of the partition. */
  readonly lastIndexOfBackup: number
  /** What was left out although it may have been expected, and which damaged snapshots were passed over, in sentences. */
  readonly warnings: readonly string[]
}

const restoreKeys = keysOf<RestoreOptions>({
  from: 0,
  cluster: 0,
  keys: 0,
  retainLogMs: 0,
  index: 0,
  atMs: 0,
  onProgress: 0,
  signal: 0,
  to: 0,
  partition: 0,
  created: 0,
  newCluster: 0,
})

/** Makes the data directory of a node that begins a cluster of its own with the state of a partition. The old members belong to
 *  another cluster and another epoch: they cannot join. The partition appears whole or not at all.
 *  @throws ERR_BACKUP_INCOMPLETE when the backup does not reach there; ERR_INVALID_ARGUMENT when the partition is there already;
 *  ERR_SNAPSHOT_CORRUPT, ERR_SNAPSHOT_REFUSED, ERR_KEY_UNKNOWN_EPOCH; what archive and file system say. */
export async function restoreBackup(options: RestoreOptions): Promise<RestoredPartition> {
  warnUnknown('restoreBackup', options, restoreKeys)
  const { partition, to, keys, newCluster: cluster } = options
  const directory = path.join(to, partition)
  assertMissing(directory)
  readName('cluster', cluster, 'restoreBackup')
  return await staging(options, async (staged) => {
    const restored = await restoreTo(options, staged, { cluster, partition, replica: 1 })
    await forceRecovery(staged, { keys })
    await diskFiles.move(staged, directory)
    return { ...restored, directory }
  })
}

/** Lends a place for a partition in a data directory where no node looks: half a log would start, and lack entries silently.
 *  What root writes in the data directory meanwhile gets the owner of that directory. */
export async function staging<Result>(
  { to, partition }: Pick<RestoreOptions, 'to' | 'partition'>,
  work: (staged: string) => Promise<Result>,
): Promise<Result> {
  // No partition has a name that begins with a dot.
  const stage = path.join(to, `.restoring-${partition}`)
  return await withDirectoryOwner(to, async () => {
    await diskFiles.remove(stage)
    try {
      return await work(path.join(stage, partition))
    } finally {
      await diskFiles.remove(stage)
    }
  })
}

/** Makes the directory of a partition: a snapshot, and the log behind it. Its replica must be forced before it starts. */
export async function restoreTo(
  source: RestoreSource,
  directory: string,
  identity: LogIdentity,
  { found, ...logOptions }: { readonly found?: FoundBackup } & RestoredLogOptions = {},
): Promise<RestoredPartition> {
  const chosen = found ?? (await findClone(source))
  const { backup, pieces, keptIndex, lastIndexOfBackup } = chosen
  const { retainLogMs = 0 } = source
  await prepareDataDirectory(directory)
  const place = { directory, identity, source, ...logOptions }
  const { plan, base, warnings } = await readIntactBase(chosen, chosen.plan, (archived) =>
    fetchSnapshot(archived, backup, place),
  )
  if (base !== null) await storeSnapshot(base, place)
  await removeTransfers(diskFiles, directory)
  const retained = retainLogMs > 0 ? planRetainedLog(pieces, plan, retainLogMs) : []
  await restoreLog({ ...plan, retained }, backup, place)
  return {
    directory,
    snapshotIndex: plan.snapshot?.index ?? 0,
    index: keptIndex,
    lastIndexOfBackup,
    warnings: [...chosen.warnings, ...warnings],
  }
}

/** Saves a node that is about to join its cluster the way of a snapshot: the newest one of the backup lies in the directory of the
 *  partition as if its transfer had been interrupted. The node takes it only when its leader offers that very one, and
 *  gets the rest, or a newer one, from the members. It may be repeated until the node has started.
 *  @param options `to` is the data directory that the node will have. @throws as `restoreBackup`. */
export async function rejoinFromBackup(
  options: RestoreSource & Pick<RestoreOptions, 'to'>,
): Promise<RestoredPartition> {
  const { to, partition } = options
  const directory = path.join(to, partition)
  if (!(await holdsOnlyTransfer(directory))) assertMissing(directory)
  const { plan, backup, lastIndexOfBackup, warnings } = await findBackup(options)
  if (plan.snapshot === null) {
    const message = `the backup of ${partition} has no snapshot yet: start the node, it gets the log from the others`
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', message, {
      fields: { partition, snapshotCount: 0 },
    })
  }
  const { snapshot } = plan
  await staging(options, async (staged) => {
    await prepareDataDirectory(staged)
    await fetchSnapshot(snapshot, backup, { directory: staged, source: options })
    if (await holdsOnlyTransfer(directory)) await diskFiles.remove(directory)
    await diskFiles.move(staged, directory)
  })
  const { index } = snapshot
  return { directory, snapshotIndex: index, index, lastIndexOfBackup, warnings }
}

const holdsOnlyTransfer = async (directory: string): Promise<boolean> =>
  (await diskFiles.list(directory)).every((name) => name === 'incoming')

/** @throws ERR_INVALID_ARGUMENT if the directory exists. */
export function assertMissing(directory: string): void {
  if (!existsSync(directory)) return
  const message = `${directory} exists; restore into a directory that holds no node`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: directory } })
}

interface RestoredLogOptions {
  readonly ledgerCodec?: LedgerCodec | undefined
  readonly unsafeFileSystem?: boolean
}

interface Place extends RestoredLogOptions {
  readonly directory: string
  readonly identity: LogIdentity
  readonly source: RestoreSource
}

/** The snapshot is written anew, as one of the cluster that it comes to: nobody takes a foreign one. */
async function storeSnapshot(
  snapshot: StoredSnapshot,
  { directory, identity, source }: Place,
): Promise<void> {
  const { keys, signal, onProgress } = source
  const store = await SnapshotStore.open({
    directory,
    owner: identity,
    files: diskFiles,
    keys: () => keys,
    nowMs: Date.now,
    keptMax: 1,
  })
  const { index, term, bytes: total } = snapshot
  const replicaState = [await snapshot.replicaState()]
  const onVerified = countProgress(
    { step: 'storing the snapshot', unit: 'bytes', total },
    onProgress,
  )
  onVerified(0)
  const state = { index, term, replicaState, machineState: snapshot.machineState() }
  await store.take(state, { signal, onVerified })
}

/** Leaves it where transfers from other members stand, too. */
async function fetchSnapshot(
  archived: ArchivedSnapshot,
  backup: PartitionBackup,
  { directory, source: { keys, onProgress } }: Omit<Place, 'identity'>,
): Promise<StoredSnapshot> {
  const manifest = await backup.manifest(archived)
  const incoming = { directory, keys, owner: backup.owner, files: diskFiles }
  const received = await IncomingSnapshot.begin(manifest, incoming)
  for (const at of received.missing) {
    await received.put(at, await backup.chunk(archived, at))
    const { bytes: done, totalBytes: total } = received.progress
    onProgress?.({ step: 'fetching the snapshot', unit: 'bytes', done, total })
  }
  return await received.complete()
}

async function restoreLog(
  { snapshot, pieces, index, retained }: RestorePlan & { readonly retained: readonly LogPiece[] },
  backup: PartitionBackup,
  { directory, identity, ledgerCodec, unsafeFileSystem = false, source }: Place,
): Promise<void> {
  const { keys, onProgress, index: wanted } = source
  const startIndex = retained[0]?.firstIndex ?? (snapshot?.index ?? 0) + 1
  const log = await openReplicaLog({
    directory,
    identity,
    keys,
    startIndex,
    durability: 'group',
    // A tenant's log stays small. Any other gets segments of its node's size from the next one on.
    startSmall: true,
    unsafeFileSystem,
    ...(ledgerCodec && { ledgerCodec }),
  })
  try {
    const appends = new GatheredAppends(log)
    let next = asIndex(startIndex)
    if (snapshot !== null) {
      for (const piece of retained) {
        const count = Math.min(piece.lastIndex, snapshot.index) - next + 1
        next = await appends.add(sliceBatch(await backup.log(piece), next, count))
        onProgress?.({ step: 'restoring the log', unit: 'entries', done: next - 1, total: index })
      }
      await appends.flush()
      // Without entries behind the snapshot nothing else tells its term, and terms must not go back.
      const commitIndex = asIndex(snapshot.index)
      await persist(log, {
        hardState: { term: asTerm(snapshot.term), vote: noReplica, commitIndex },
      })
    }
    for (const piece of pieces) {
      const frames = await backup.log(piece)
      const isLast = wanted === index && frames.range.lastIndex >= index
      if (isLast && startsWithAbandoned(sliceBatch(frames, asIndex(index), 1), log))
        throw rolledBack(identity.partition, index)
      const count = Math.min(frames.range.lastIndex, index) - next + 1
      next = await appends.add(sliceBatch(frames, next, count))
      onProgress?.({ step: 'restoring the log', unit: 'entries', done: next - 1, total: index })
    }
    await appends.flush()
  } finally {
    await log.close()
  }
}

const rolledBack = (partition: string, index: number): ClustorError =>
  new ClustorError(
    'ERR_BACKUP_INCOMPLETE',
    `entry ${index} of ${partition} was abandoned by a rollback; to restore it, also give --at with a time just before that rollback`,
    { fields: { partition, index } },
  )
