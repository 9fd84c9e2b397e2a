/** The way back after `recover set-aside` has taken the only replica of a partition out of service. */
import { existsSync } from 'node:fs'
import { cp, readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import type { RecoveredEntries } from '../../raft/core-options.js'
import { readCurrent } from '../../snapshot/current-file.js'
import { diskFiles } from '../../snapshot/files.js'
import { snapshotIndexOf, SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { InspectOptions } from '../../wal/inspect.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import { persist } from '../../wal/replica-log.js'
import { prepareDataDirectory } from '../common/data-directory.js'
import { readAnyNodeFile } from '../members/node-file.js'
import { swapIn } from '../replicas/copies.js'
import { obstacleToPutBack } from '../replicas/copy-origin.js'
import { inspectSurvivor } from '../replicas/survivor.js'
import type { Survivor } from '../replicas/survivor.js'
import { forceReplica } from './force-recovery.js'
import type { ForcedRecovery } from './force-recovery.js'
import { append, staging } from './restore-backup.js'

type PutBackOptions = Pick<InspectOptions, 'keys'>

const putBackKeys = keysOf<PutBackOptions>({ keys: 0 })

/** Gives a stopped node back the only replica of a partition, after `setAside` has removed it and the node has joined its cluster
 *  again. The partition continues with all its entries, in a new epoch. The copy stays. If interrupted, call it again.
 *  @param copy `DATA_DIR/damaged-<ms>/PARTITION`.
 *  @throws ERR_LOCKED while the node runs; ERR_INVALID_ARGUMENT if the partition has another replica; ERR_SNAPSHOT_CORRUPT
 *  if the copy lacks an intact snapshot; as opening the log. */
export async function putBack(copy: string, options: PutBackOptions = {}): Promise<ForcedRecovery> {
  refuseUnknown('putBack', options, putBackKeys)
  const { keys } = options
  const from = path.resolve(copy)
  const [to, partition] = [path.resolve(from, '../..'), path.basename(from)]
  const obstacle = obstacleToPutBack(from) ?? (await obstacleIn(to, partition, options))
  if (obstacle !== null) {
    const message = `${copy} cannot be put back: ${obstacle}. Nothing was changed.`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: copy } })
  }
  const survivor = await inspectSurvivor(from, options)
  const replica = readAnyNodeFile(to)?.belonging?.replica ?? 0
  return await staging({ to, partition }, async (staged) => {
    await copyReplica(survivor, { directory: staged, replica, keys })
    const forced = await forceReplica(to, staged, { keys, epochBefore: survivor.epoch })
    await swapIn(to, partition, staged)
    return forced
  })
}

/** `node.json` may not show yet that the copy was put back before, and has taken writes since. */
async function obstacleIn(
  dataDir: string,
  partition: string,
  options: PutBackOptions,
): Promise<string | null> {
  if ((await inspectSurvivor(path.join(dataDir, '_control'), options)).locked) {
    const message = `${dataDir} is in use: stop its node first. Nothing was changed.`
    throw new ClustorError('ERR_LOCKED', message, { fields: { path: dataDir } })
  }
  const directory = path.join(dataDir, partition)
  if (!existsSync(path.join(directory, 'identity.json'))) return null
  const { lastIndex } = await inspectSurvivor(directory, options)
  return lastIndex === 0 ? null : `${directory} has entries already`
}

interface Target {
  readonly directory: string
  readonly replica: number
  readonly keys: KeyRing | undefined
}

/** Segments name their replica, so the log is written anew. The snapshot and the state machine's files do not. */
async function copyReplica(
  survivor: Survivor,
  { directory, replica, keys }: Target,
): Promise<void> {
  await prepareDataDirectory(directory)
  await copyDurably(path.join(survivor.directory, 'machine'), path.join(directory, 'machine'))
  // The files were accepted on this file system when they were made.
  const settings = { keys, unsafeFileSystem: true, ledgerCodec: 'auto' } as const
  const source = await openReplicaLog({
    ...settings,
    directory: survivor.directory,
    identity: survivor,
  })
  try {
    const { entries, hardState } = source.recovered
    await copySnapshot(survivor, entries, { directory, keys })
    const identity = { cluster: survivor.cluster, partition: survivor.partition, replica }
    const startIndex = entries.firstIndex
    const log = await openReplicaLog({ ...settings, directory, identity, startIndex })
    try {
      for (let next = startIndex; next <= entries.lastIndex;) {
        next = await append(log, await source.read(next, entries.lastIndex, log.writeBytesMax))
      }
      await persist(log, { hardState: { ...hardState, commitIndex: asIndex(entries.lastIndex) } })
    } finally {
      await log.close()
    }
  } finally {
    await source.close()
  }
}

/** Copies the newest intact snapshot that reaches the log, unless the log is complete. */
async function copySnapshot(
  survivor: Survivor,
  entries: RecoveredEntries,
  { directory, keys }: Omit<Target, 'replica'>,
): Promise<void> {
  const settings = { files: diskFiles, keys: () => keys, nowMs: Date.now, keptMax: 1 }
  const store = await SnapshotStore.open({ ...settings, owner: survivor, directory })
  const { snapshotVolume = survivor.directory } = await readCurrent(diskFiles, survivor.directory)
  const from = path.join(snapshotVolume, 'snapshots')
  const names = (await diskFiles.list(from)).filter((name) => snapshotIndexOf(name) > 0)
  while (!(await store.cover(entries))) {
    const name = names.pop()
    if (name === undefined) {
      const message = `${from} has no intact snapshot of the entries before ${entries.firstIndex}: restore the partition from a backup. Nothing was changed.`
      throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields: { path: from } })
    }
    await copyDurably(path.join(from, name), path.join(directory, 'snapshots', name))
  }
}

async function copyDurably(from: string, to: string): Promise<void> {
  if (!existsSync(from)) return
  await cp(from, to, { recursive: true })
  const names = await readdir(to, { recursive: true })
  for (const name of [...names, '.', '..']) await diskFiles.settle(path.join(to, name))
}
