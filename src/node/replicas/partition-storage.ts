import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Options } from '../../config/options.js'
import type { HardState } from '../../raft/ready.js'
import type { FreeSome } from '../../snapshot/disk-error.js'
import { diskFiles } from '../../snapshot/files.js'
import type { Files } from '../../snapshot/files.js'
import { snapshotIndexOf, SnapshotStore } from '../../snapshot/snapshot-store.js'
import { currentLogDirectory } from '../../wal/current-log.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { LogIdentity, OpenLogOptions } from '../../wal/log-settings.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import { EarlyLog } from '../../wal/early-log.js'
import { RenewableLog } from '../../wal/renewable-log.js'
import type { BeginLog } from '../../wal/renewable-log.js'
import { persist } from '../../wal/replica-log.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import { groupOptions } from '../common/option-groups.js'
import { placeOnVolumes } from '../common/volumes.js'
import type { Volumes } from '../common/volumes.js'
import { MissingLogError } from './findings.js'

/** What a partition has on disk: its log, open, and its snapshots. */
export interface PartitionStorage {
  readonly log: ReplicaLog
  readonly snapshots: SnapshotStore
}

/** How to open it. */
export interface StorageOptions extends Omit<OpenLogOptions, 'walDirectory' | 'startIndex'> {
  readonly identity: LogIdentity
  /** Where logs and snapshots belong; absent: they stay where they are. */
  readonly volumes?: Volumes
  readonly spendReserve?: FreeSome
  /** The replica has had a log, so no empty one may be created. */
  readonly mustExist?: boolean
  readonly snapshotsKept: number
  /** Whether entries are answered before the disk has them. */
  readonly answerBeforeSync: boolean
  /** Asked whenever a log is opened, and a snapshot is written or read. */
  readonly currentKeys: () => KeyRing | undefined
}

/** What storage stands on: a disk, unless a simulation says otherwise. */
export interface StorageHost {
  readonly files: Files
  /** Milliseconds since 1970. */
  readonly nowMs: () => number
  readonly openLog: (options: OpenLogOptions) => Promise<ReplicaLog>
  /** Whether there is a log in a directory. */
  readonly hasLog: (directory: string) => Promise<boolean>
}

const disk: StorageHost = {
  files: diskFiles,
  nowMs: Date.now,
  openLog: (options) => openReplicaLog(options),
  hasLog: async (directory) => (await diskFiles.list(directory)).length > 0,
}

/** Opens the log that counts, and removes what a crash left beside it.
 *  @throws as `openReplicaLog` and `SnapshotStore.open`; ERR_LOG_CORRUPT when the log is gone and its snapshot is not. */
export async function openStorage(
  options: StorageOptions,
  host: StorageHost = disk,
): Promise<PartitionStorage> {
  const {
    snapshotsKept,
    answerBeforeSync,
    currentKeys,
    volumes,
    spendReserve,
    mustExist,
    ...logOptions
  } = options
  const { directory, identity } = logOptions
  const openLog = (more: Partial<OpenLogOptions>): Promise<ReplicaLog> =>
    host.openLog({ ...logOptions, keys: currentKeys() ?? logOptions.keys, ...more })
  if (volumes !== undefined) {
    await placeOnVolumes(directory, volumes, async () => {
      // Opening takes the lock, and refuses the log of another replica.
      if (await host.hasLog(currentLogDirectory(directory))) {
        await (await openLog({})).close()
      }
    })
  }
  const snapshots = await SnapshotStore.open({
    directory,
    owner: identity,
    files: host.files,
    keys: currentKeys,
    nowMs: host.nowMs,
    keptMax: snapshotsKept,
    spendReserve,
  })
  await assertLogThere(snapshots, host)
  if (mustExist === true && !(await host.hasLog(snapshots.logDirectory)))
    throw new MissingLogError(snapshots.logDirectory)
  const log = await openLog({ walDirectory: snapshots.logDirectory })
  try {
    // The lock is held from here on. Whoever held it before may have changed what counts.
    if (await snapshots.isCurrent()) {
      // Nothing is removed unless the files that count are a complete state.
      if (await snapshots.cover(log.recovered.entries)) await snapshots.sweep()
      await snapshots.forgetOldTransfer(log.recovered.entries.lastIndex)
      const begin: BeginLog = (at, hardState) => beginLog(openLog, snapshots, { at, hardState })
      const Log = answerBeforeSync ? EarlyLog : RenewableLog
      return { log: new Log(log, begin), snapshots }
    }
  } catch (error) {
    await log.close()
    throw error
  }
  await log.close()
  return openStorage(options, host)
}

/** What the configuration of a node says about the storage of its partitions. */
export const storageSettings = ({
  options,
  walDir,
  snapshotDir,
}: NodeConfig): Omit<StorageOptions, 'directory' | 'identity' | 'currentKeys'> => ({
  ...groupOptions(options, 'log'),
  segmentBytes: segmentBytesFor(options),
  snapshotsKept: options.snapshotsKept,
  answerBeforeSync: options.answerBeforeSync,
  volumes: { walDir, snapshotDir },
})

/** Cutting a log frees whole segments, and keeps a spare one: where a partition is to stay small, they have to be small. */
function segmentBytesFor({
  segmentBytes,
  snapshotLogBytes,
  payloadBytesMax,
}: Pick<Options, 'segmentBytes' | 'snapshotLogBytes' | 'payloadBytesMax'>): number {
  const share = Math.ceil(snapshotLogBytes / 8 / pageBytes) * pageBytes
  return Math.min(segmentBytes, Math.max(share, 4 * payloadBytesMax))
}

const pageBytes = 4096

/** Makes the log behind the snapshot that was received, and lets both count in one step. */
async function beginLog(
  openLog: (options: Partial<OpenLogOptions>) => Promise<ReplicaLog>,
  snapshots: SnapshotStore,
  { at, hardState }: { readonly at: LogIndex; readonly hardState: HardState },
): Promise<ReplicaLog> {
  const walDirectory = await snapshots.prepareLog(at)
  const log = await openLog({ walDirectory, startIndex: at })
  try {
    await persist(log, { hardState })
    await snapshots.install()
    return log
  } catch (error) {
    await log.close()
    throw error
  }
}

/** An empty log in the place of a lost one would forget votes and entries. */
async function assertLogThere(snapshots: SnapshotStore, { hasLog }: StorageHost): Promise<void> {
  const { logDirectory } = snapshots
  if (await hasLog(logDirectory)) return
  const name = (await snapshots.names()).at(-1)
  if (name === undefined) return
  const message = `${logDirectory} is missing, and with it the log after the snapshot of entry ${snapshotIndexOf(name)}`
  throw new ClustorError('ERR_LOG_CORRUPT', message, { fields: { path: logDirectory } })
}
