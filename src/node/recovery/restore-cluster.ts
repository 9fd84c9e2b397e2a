/** Restores a backup as a new cluster: its partitions, and from `_control` its roles, revocations, key epoch and gates. */
import { existsSync } from 'node:fs'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { readName } from '../../config/settings.js'
import { openArchive } from '../../snapshot/backup/archive.js'
import { partitionsOf } from '../../snapshot/backup/histories.js'
import type { History } from '../../snapshot/backup/histories.js'
import { controlName, isBackupDamage } from '../../snapshot/backup/partition-backup.js'
import { prepareDataDirectory } from '../common/data-directory.js'
import { readRestoredCluster, writeRestoredCluster } from '../members/restored-cluster.js'
import { keysOf, warnUnknown } from '../../options/check.js'
import { planCluster } from './cluster-plan.js'
import type { ClusterBackup, ClusterPlan, ClusterTarget } from './cluster-plan.js'
import { replayControl } from './control-backup.js'
import { readHistoriesAt } from './dated-histories.js'
import type { DatedHistory } from './dated-histories.js'
import { controlTimeWarnings } from './time-warnings.js'
import { withDirectoryOwner } from './directory-owner.js'
import { assertMissing, restoreBackup } from './restore-backup.js'
import type { RestoredPartition, RestoreOptions } from './restore-backup.js'
import { discardUnfinished, markUnfinished } from './unfinished-restore.js'

/** What to restore, and where. `index` needs `partition`. */
export interface RestoreClusterOptions
  extends Omit<RestoreOptions, 'partition' | 'created'>, ClusterTarget {
  /** Ignore the backup of `_control`, for example because it is damaged. Roles and revocations are lost. */
  readonly withoutControl?: boolean | undefined
}

export interface ClusterRestore {
  /** The result for each partition that this call restored. */
  readonly partitions: readonly (RestoredPartition & { readonly partition: string })[]
  /** What was lost or left out, in sentences. Those of the partitions are included. */
  readonly warnings: readonly string[]
}

const restoreKeys = keysOf<RestoreClusterOptions>({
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
  newCluster: 0,
  skipMissing: 0,
  withoutControl: 0,
  machines: 0,
})

/** Makes the data directory of a node that founds a new cluster with the partitions that existed at `atMs`, by default at the end of
 *  the backup. A node refuses to start in it until the restore is complete; if it is interrupted, call it again.
 *  With `partition`, it adds that one partition to what earlier calls have restored there.
 *  @throws ERR_BACKUP_INCOMPLETE naming the partitions that cannot be restored; ERR_INVALID_ARGUMENT if the directory holds a node or
 *  one of the partitions; as `restoreBackup`. */
export async function restoreCluster(options: RestoreClusterOptions): Promise<ClusterRestore> {
  warnUnknown('restoreCluster', options, restoreKeys)
  const { to } = options
  assertValid(options)
  const plan = planCluster(await readClusterBackup(options), options)
  if (holdsNode(to)) return await restorePartitions(plan, options)
  return await withDirectoryOwner(to, async () => {
    await prepareDataDirectory(to)
    await discardUnfinished(to)
    const names = plan.partitions.map(({ name }) => name)
    const before = readRestoredCluster(to)
    if (before !== null) assertNotRestored(to, names)
    for (const name of names) assertMissing(path.join(to, name))
    await markUnfinished(to, { restoring: names, before })
    const { partitions, warnings } = await restorePartitions(plan, options).catch(
      async (error: unknown) => {
        if (isBackupDamage(error)) await discardUnfinished(to)
        throw error
      },
    )
    const listed = plan.partitions
      .filter(
        ({ name, isListed }) => isListed && partitions.some((each) => each.partition === name),
      )
      .map(({ created: _created, isListed: _isListed, ...entry }) => entry)
    const earlier = (before?.partitions ?? []).filter(
      ({ name }) => !names.includes(name) && existsSync(path.join(to, name)),
    )
    const { gates, rules } = plan
    await writeRestoredCluster(to, { partitions: [...earlier, ...listed], gates, rules })
    return { partitions, warnings: [...warnings, ...plan.warnings] }
  })
}

function assertValid({ to, newCluster, partition, index }: RestoreClusterOptions): void {
  readName('cluster', newCluster, 'restoreCluster')
  if (partition === controlName) {
    const message = `${controlName} cannot be restored alone; omit the partition to restore the whole cluster`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  if (index !== undefined && partition === undefined) {
    const message = 'an index belongs to one partition; name the partition, or restore to a time'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  // A program without a control plane opens its partitions itself, so it can be given one more.
  const isAddition = partition !== undefined && !existsSync(path.join(to, controlName))
  if (holdsNode(to) && !isAddition) {
    const message = `${to} holds a node; restore into an empty directory, or roll one partition back with --as replace`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: to } })
  }
}

/** A restore that is interrupted after its last write is complete, but has not said so. */
function assertNotRestored(to: string, names: readonly string[]): void {
  if (names.length === 0 || !names.every((name) => existsSync(path.join(to, name)))) return
  const message = `${to} already holds a complete restore of ${names.join(', ')}; start the node, or restore into an empty directory`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: to } })
}

const holdsNode = (dataDir: string): boolean => existsSync(path.join(dataDir, 'node.json'))

async function readClusterBackup(options: RestoreClusterOptions): Promise<ClusterBackup> {
  const { from, cluster, keys, signal, atMs } = options
  const archive = await openArchive(from)
  const read = (partition: string): Promise<readonly DatedHistory[]> =>
    readHistoriesAt({ archive, owner: { cluster, partition }, keys: () => keys, signal }, atMs)
  const names =
    options.partition === undefined
      ? (await partitionsOf(archive, signal))
          .filter((owner) => owner.cluster === cluster && owner.partition !== controlName)
          .map(({ partition }) => partition)
      : [options.partition]
  const histories = new Map<string, readonly History[]>()
  for (const name of names) histories.set(name, await read(name))
  const warnings: string[] = []
  if (options.withoutControl === true) return { histories, state: null, laterState: null, warnings }
  const control = await read(controlName)
  try {
    const state = await replayControl(control, atMs, warnings)
    const laterState = state === null ? await replayControl(control, Infinity, warnings) : null
    if (options.partition === undefined) warnings.push(...controlTimeWarnings(control, atMs))
    return { histories, state, laterState, warnings }
  } catch (cause) {
    if (!isBackupDamage(cause)) throw cause
    const message = `cannot restore ${controlName}: ${cause.message}. Nothing was restored; add --without-control to restore the partitions without roles and revocations`
    throw new ClustorError(cause.code, message, { cause, fields: cause.fields })
  }
}

/** @throws the damage of a partition, unless `skipMissing` is set and another partition can be restored. */
async function restorePartitions(
  plan: ClusterPlan,
  options: RestoreClusterOptions,
): Promise<ClusterRestore> {
  const { skipMissing, withoutControl: _withoutControl, machines: _machines, ...source } = options
  const partitions: ClusterRestore['partitions'][number][] = []
  const skipped: string[] = []
  for (const { name: partition, created } of plan.partitions) {
    try {
      partitions.push({ partition, ...(await restoreBackup({ ...source, partition, created })) })
    } catch (cause) {
      const hasOthers = skipped.length + 1 < plan.partitions.length
      if (!isBackupDamage(cause) || !hasOthers) throw cause
      if (skipMissing !== true) {
        const message = `${cause.message}. Add --skip-missing to restore the partitions other than ${partition}`
        throw new ClustorError(cause.code, message, {
          cause,
          fields: { ...cause.fields, partition },
        })
      }
      skipped.push(`${partition} was left out: ${cause.message}`)
    }
  }
  return { partitions, warnings: [...partitions.flatMap((each) => each.warnings), ...skipped] }
}
