/** The way back after `recover set-aside` has taken the only replica of a partition out of service. */
import { existsSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import type { InspectOptions } from '../../wal/inspect.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import { persist } from '../../wal/replica-log.js'
import { prepareDataDirectory } from '../common/data-directory.js'
import { readAnyNodeFile } from '../members/node-file.js'
import { obstacleToPutBack } from '../replicas/copy-origin.js'
import { inspectSurvivor } from '../replicas/survivor.js'
import type { Survivor } from '../replicas/survivor.js'
import { copyMachineFiles, copySnapshot, findSnapshot } from './complete-replica.js'
import type { ForcedRecovery } from './force-recovery.js'
import type { LedgerCodec } from './ledger-codec.js'
import { beginHistory } from './new-history.js'
import { append } from './append-committed.js'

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
  const { forced } = await beginHistory({
    dataDir: to,
    partition,
    keys,
    stage: (directory, ledgerCodec) =>
      copyReplica(survivor, { directory, replica, keys, ledgerCodec }),
    end: () => Promise.resolve(survivor),
  })
  return forced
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
  readonly ledgerCodec: LedgerCodec
  readonly keys: KeyRing | undefined
}

/** Segments name their replica, so the log is written anew. The snapshot and the state machine's files do not. */
async function copyReplica(
  survivor: Survivor,
  { directory, replica, keys, ledgerCodec }: Target,
): Promise<void> {
  await prepareDataDirectory(directory)
  await copyMachineFiles(survivor.directory, directory)
  // The files were accepted on this file system when they were made.
  const settings = { keys, unsafeFileSystem: true, ledgerCodec: 'auto', startSmall: true } as const
  const source = await openReplicaLog({
    ...settings,
    directory: survivor.directory,
    identity: survivor,
  })
  try {
    const { entries, hardState } = source.recovered
    const snapshot = await findSnapshot(survivor, entries, { keys })
    if (snapshot !== null) await copySnapshot(snapshot, directory)
    const identity = { cluster: survivor.cluster, partition: survivor.partition, replica }
    const startIndex = entries.firstIndex
    const log = await openReplicaLog({ ...settings, directory, identity, startIndex, ledgerCodec })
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
