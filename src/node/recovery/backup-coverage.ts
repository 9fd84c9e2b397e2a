/** A rollback to a time must not abandon earlier writes just because its backup lacks them. That happens when the uploads lag or
 *  fail, and when each node has a backup folder of its own. */
import type { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { RecoveredEntries } from '../../raft/core-options.js'
import { entryKinds } from '../../raft/entry-range.js'
import { inspectReplicaLog } from '../../wal/inspect.js'
import type { InspectOptions } from '../../wal/inspect.js'
import { newestForced } from '../members/log-epoch.js'
import { inspectSurvivor, payloadAt } from '../replicas/survivor.js'
import type { Survivor } from '../replicas/survivor.js'
import { ownTimeOf } from './dated-histories.js'
import { refusedRollback } from './find-backup.js'
import type { FoundBackup } from './find-backup.js'
import type { RestoreSource } from './restore-backup.js'

/** The last entry of the chosen time, in the backup that the leader has just brought up to date. */
export interface LeaderCut {
  readonly node: string
  readonly epoch: number
  readonly index: number
}

/** A backup that ends longer before the chosen time may have been failing. */
const lagMsMax = 60_000

interface Witnesses {
  readonly leader: LeaderCut | undefined
  /** Of this node's replica, which is consulted if no leader has answered. */
  readonly directory: string
}

/** @returns the backup, with a warning if writes of the last upload interval may be lost.
 *  @throws ERR_BACKUP_INCOMPLETE if the cluster has earlier entries that the backup lacks. An index overrides that. */
export async function checkCoverage(
  found: FoundBackup,
  source: RestoreSource,
  { leader, directory }: Witnesses,
): Promise<FoundBackup> {
  const { atMs, partition } = source
  if (atMs === undefined || source.index !== undefined) return found
  if (leader === undefined) return checkAgainstLog(found, { ...source, atMs }, directory)
  const { epoch } = found.backup.line
  const isAhead = leader.epoch === epoch ? leader.index > found.plan.index : leader.epoch > epoch
  if (!isAhead) return found
  throw refusedRollback(
    found,
    `${partition}: this node's backup lacks entries from before the chosen time, which that of ${leader.node} has (up to ${leader.index}). Send the command to ${leader.node}, and give all nodes one shared backupTo`,
  )
}

async function checkAgainstLog(
  found: FoundBackup,
  { partition, atMs, keys }: RestoreSource & { readonly atMs: number },
  directory: string,
): Promise<FoundBackup> {
  const refuse = (what: string): ClustorError =>
    refusedRollback(
      found,
      `${partition}: the backup lacks ${what}. Run clustor backup create while the cluster runs, and use the backup of the partition's leader`,
    )
  // A missing or corrupt log proves nothing, and is a reason to restore.
  const survivor = await inspectSurvivor(directory, { keys }).catch(() => null)
  if (survivor === null) return found
  const { epoch } = found.backup.line
  if (
    survivor.epoch > epoch &&
    survivor.epoch <= atMs &&
    (await hasWritesSinceRecovery(survivor, { keys }))
  )
    throw refuse('the history that was current at the chosen time')
  if (survivor.epoch !== epoch || found.endMs === null) return found
  const { entries } = (await inspectReplicaLog(directory, { keys })).recovered
  const { index } = found.plan
  if (entries.firstIndex > index + 1)
    throw refuse(`the entries after ${index}, whose time is unknown`)
  const write = firstWriteAfter(entries, index)
  if (write === null) return found
  const missing = `entries ${write.index} to ${entries.lastIndex}`
  const payload = await payloadAt(directory, asIndex(write.index), { keys })
  const timeMs = ownTimeOf(payload, { fromMs: found.storedMs ?? 0, untilMs: Date.now() })
  if (timeMs !== null && timeMs <= atMs)
    throw refuse(`${missing}, which begin before the chosen time`)
  if (timeMs !== null || found.endMs > atMs) return found
  const doubt = `${missing}, which may begin before the chosen time`
  // Another leader may have uploaded them to another place.
  if (write.hasOtherLeader || atMs - found.endMs > lagMsMax) throw refuse(doubt)
  return { ...found, warnings: [...found.warnings, `${partition}: the backup lacks ${doubt}`] }
}

async function hasWritesSinceRecovery(
  { directory }: Survivor,
  options: InspectOptions,
): Promise<boolean> {
  const { entries } = (await inspectReplicaLog(directory, options)).recovered
  const forced = await newestForced(entries, (index) => payloadAt(directory, index, options))
  return forced === null || firstWriteAfter(entries, forced.index) !== null
}

/** `hasOtherLeader`: some write after the entry is of a later term than that entry. */
function firstWriteAfter(
  { firstIndex, prevTerm, runs }: RecoveredEntries,
  after: number,
): { readonly index: number; readonly hasOtherLeader: boolean } | null {
  let start: number = firstIndex
  let termThen = prevTerm
  let index = Infinity
  let hasOtherLeader = false
  for (const { kind, count, term } of runs) {
    if (start <= after) termThen = term
    if (kind === entryKinds.normal && start + count > after + 1) {
      index = Math.min(index, Math.max(start, after + 1))
      hasOtherLeader = term !== termThen
    }
    start += count
  }
  return index === Infinity ? null : { index, hasOtherLeader }
}
