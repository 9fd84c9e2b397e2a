import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { diskFiles } from '../../snapshot/files.js'
import { verifyDirectory } from '../../wal/inspect.js'
import { forceRecovery } from './force-recovery.js'
import { readAnyNodeFile } from '../members/node-file.js'
import type { Belonging } from '../members/node-file.js'
import { restoreTo, staging } from './restore-backup.js'
import type { RestoredPartition, RestoreSource } from './restore-backup.js'
import { inspectSurvivor } from './survivor.js'
import type { Survivor } from './survivor.js'

/** What to restore, and into which node. */
export interface ReplaceOptions extends RestoreSource {
  /** The data directory of a member of the cluster, which does not run. */
  readonly to: string
}

export interface ReplacedPartition extends RestoredPartition {
  /** Where the files are that the partition had before. */
  readonly aside: string
}

/** A member of a cluster, as its data directory tells. */
export interface StoppedMember {
  readonly cluster: string
  readonly node: string
  readonly replica: ReplicaId
  /** Its partitions but for the one that is replaced. */
  readonly others: readonly Survivor[]
}

/** Goes back to a backup with a partition of a cluster that goes on under its name. The node whose data directory it is decides alone
 *  from then on, in a new epoch of each of its partitions: the restored one, and the others as they are here. All other
 *  members put their data aside when they meet it, and rejoin (docs/guide/backup.md).
 *
 *  What was there is removed nowhere. Interrupted, it may be called again.
 *  @throws ERR_LOCKED while the node runs; ERR_INVALID_ARGUMENT when the directory is no member's; as `restoreBackup`. */
export async function replaceFromBackup(options: ReplaceOptions): Promise<ReplacedPartition> {
  const { to, partition, keys } = options
  const { cluster, replica, others } = await inspectMember(options)
  const directory = path.join(to, partition)
  return await staging(options, async (staged) => {
    const restored = await restoreTo(options, staged, { cluster, partition, replica })
    // Where the old log cannot be read any more the clock alone makes the epoch a new one.
    const epochBefore = await inspectSurvivor(directory, { keys }).then(({ epoch }) => epoch, zero)
    await forceRecovery(staged, { keys, epochBefore })
    for (const other of others) {
      if (!other.isRecovered) await forceRecovery(other.directory, { keys })
    }
    const aside = path.join(to, `damaged-${Date.now()}`)
    await diskFiles.makeDirectory(aside)
    if (existsSync(directory)) await diskFiles.move(directory, path.join(aside, partition))
    await diskFiles.move(staged, directory)
    return { ...restored, directory, aside }
  })
}

/** Who would decide, and what else it holds. Changes nothing. @throws as `replaceFromBackup`. */
export async function inspectMember({
  to,
  partition,
  keys,
}: Pick<ReplaceOptions, 'to' | 'partition' | 'keys'>): Promise<StoppedMember> {
  const record = readAnyNodeFile(to)
  const belonging = record?.belonging ?? null
  if (record === null || belonging === null) throw noMember(to, partition)
  const directory = path.join(to, partition)
  if (existsSync(directory)) {
    if ((await verifyDirectory(directory, { keys })).locked) throw running(to)
  } else if (!mayHold(belonging, partition)) {
    throw noMember(to, partition)
  }
  const names = (await readdir(to)).filter((name) =>
    existsSync(path.join(to, name, 'identity.json')),
  )
  const others: Survivor[] = []
  for (const name of names.filter((each) => each !== partition)) {
    const survivor = await inspectSurvivor(path.join(to, name), { keys })
    if (survivor.locked) throw running(to)
    others.push(survivor)
  }
  const { cluster, node } = record
  return { cluster, node, replica: belonging.replica, others }
}

/** A call that was interrupted may have put the old files aside already. Without `_control` nobody knows which partitions there are. */
const mayHold = ({ version, partitions }: Belonging, partition: string): boolean =>
  version === 0 || partitions.some(({ name }) => name === partition)

const zero = (): number => 0

function noMember(to: string, partition: string): ClustorError {
  const message = `${to} is not the data directory of a member with partition ${partition}. Name that of a stopped member, or restore a new cluster with --as clone`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: to } })
}

function running(to: string): ClustorError {
  const message = `${to} is in use: stop all nodes first. Nothing was changed.`
  return new ClustorError('ERR_LOCKED', message, { fields: { path: to } })
}
