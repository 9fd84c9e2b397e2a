/** A compacted log is a replica only together with a snapshot, and some snapshots only with the machine's own files. */
import { cp, readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { isPresent } from '../../os/is-present.js'
import { readCurrent, writeCurrent } from '../../snapshot/current-file.js'
import { diskFiles } from '../../snapshot/files.js'
import { snapshotIndexOf } from '../../snapshot/snapshot-store.js'
import { manifestFile, openSnapshot, parseManifest } from '../../snapshot/stored-snapshot.js'
import type { SnapshotOwner, StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { inspectReplicaLog } from '../../wal/inspect.js'
import type { KeyRing } from '../../wal/key-ring.js'

/** The directory of a partition. */
type ReplicaFiles = SnapshotOwner & { readonly directory: string }

/** @throws ERR_SNAPSHOT_CORRUPT if a node could not start from these files. */
export async function assertComplete(
  replica: ReplicaFiles,
  keys: KeyRing | undefined,
): Promise<void> {
  const { directory } = replica
  const { entries } = (await inspectReplicaLog(directory, { keys })).recovered
  if (entries.firstIndex <= 1) return
  const hasOwnFiles = (await diskFiles.list(path.join(directory, 'machine'))).length > 0
  // A machine with files of its own may not need the snapshot's chunks.
  const snapshot = await findSnapshot(replica, entries, { keys, readsChunks: !hasOwnFiles })
  if (snapshot !== null && (snapshot.hasMachineState || hasOwnFiles)) return
  const lacking = snapshot === null ? 'intact snapshot' : 'directory "machine" with the state'
  const message = `the log of ${replica.partition} begins with entry ${entries.firstIndex}, and there is no ${lacking} of the entries before it: use another copy, or restore the partition from a backup. It was not changed.`
  throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields: { path: directory } })
}

/** The newest intact snapshot that a log with these entries continues; null without one. */
export async function findSnapshot(
  replica: ReplicaFiles,
  { firstIndex, lastIndex }: { readonly firstIndex: number; readonly lastIndex: number },
  {
    keys,
    readsChunks = true,
  }: { readonly keys: KeyRing | undefined; readonly readsChunks?: boolean },
): Promise<StoredSnapshot | null> {
  const { snapshotVolume = replica.directory } = await readCurrent(diskFiles, replica.directory)
  const parent = path.join(snapshotVolume, 'snapshots')
  const names = (await diskFiles.list(parent)).filter(
    (name) => snapshotIndexOf(name) + 1 >= firstIndex && snapshotIndexOf(name) <= lastIndex,
  )
  for (const name of names.reverse()) {
    const directory = path.join(parent, name)
    try {
      const bytes = await diskFiles.read(path.join(directory, manifestFile))
      if (bytes === null) continue
      const snapshot = await openSnapshot(directory, parseManifest(bytes, directory), {
        files: diskFiles,
        keys,
        owner: replica,
      })
      if (readsChunks) await snapshot.verify()
      return snapshot
    } catch (error) {
      if (!isDamage(error)) throw error
    }
  }
  return null
}

/** Makes a snapshot of another directory the current one. */
export async function copySnapshot(snapshot: StoredSnapshot, to: string): Promise<void> {
  await copyDurably(snapshot.directory, path.join(to, 'snapshots', snapshot.name))
  await writeCurrent(diskFiles, to, {
    ...(await readCurrent(diskFiles, to)),
    snapshot: snapshot.name,
  })
}

export const copyMachineFiles = (from: string, to: string): Promise<void> =>
  copyDurably(path.join(from, 'machine'), path.join(to, 'machine'))

async function copyDurably(from: string, to: string): Promise<void> {
  if (!isPresent(from)) return
  await cp(from, to, { recursive: true })
  const names = await readdir(to, { recursive: true })
  for (const name of [...names, '.', '..']) await diskFiles.settle(path.join(to, name))
}

const isDamage = (error: unknown): boolean =>
  ['ERR_SNAPSHOT_CORRUPT', 'ERR_SNAPSHOT_REFUSED', 'EIO'].includes(
    (error as NodeJS.ErrnoException).code ?? '',
  )
