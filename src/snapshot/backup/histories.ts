/** Reads which partitions a backup holds, and the histories of each. */
import type { Archive } from './archive.js'
import { withCorrectedTimes } from './clock-steps.js'
import { backupLines } from './partition-backup.js'
import type { BackupPlace, LineListing, PartitionBackup } from './partition-backup.js'
import { withSafeTimes } from './upload-times.js'
import type { SnapshotOwner } from '../stored-snapshot.js'

/** One line of a partition. Its times are those of `withCorrectedTimes` and then `withSafeTimes`. */
export interface History extends LineListing {
  readonly backup: PartitionBackup
  /** The line with the times that its objects are named with. */
  readonly asStored: LineListing
}

/** The histories of a partition, the newest first. @throws what the archive says. */
export async function readHistories(place: BackupPlace): Promise<readonly History[]> {
  const nowMs = Date.now()
  const creations = new Map<number, History[]>()
  for (const backup of await backupLines(place)) {
    const listing = await backup.catalogue()
    const { created } = backup.line
    const history = { ...withCorrectedTimes(listing), backup, asStored: listing }
    creations.set(created, [...(creations.get(created) ?? []), history])
  }
  // An undeleted partition goes on after a later one of its name, so only the lines of one creation are ordered in time.
  return [...creations.values()].flatMap((lines) => withSafeTimes(lines, nowMs))
}

/** The time of a history's last upload; 0 without log objects. */
export const lastUploadMs = ({ pieces }: Pick<History, 'pieces'>): number =>
  pieces.reduce((last, { storedMs }) => Math.max(last, storedMs), 0)

/** Whatever else is kept in the same place is passed over. */
export async function partitionsOf(
  archive: Archive,
  signal?: AbortSignal,
): Promise<readonly SnapshotOwner[]> {
  const keys = await archive.list('', signal)
  const names = keys.flatMap(
    (key) => /^([^/]+\/[^/]+)\/(log|snapshots|lines)\/\d/.exec(key)?.[1] ?? [],
  )
  return [...new Set(names)].map((name) => {
    const [cluster = '', partition = ''] = name.split('/')
    return { cluster, partition }
  })
}
