/** Chooses the history of a partition that a restore reads, and the objects in it. */
import { ClustorError } from '../../base/errors.js'
import type { RollbackPreview } from '../../control-plane/administration.js'
import { openArchive } from '../../snapshot/backup/archive.js'
import {
  chooseLine,
  highestIndexOf,
  lastIndexOf,
  planRestore,
} from '../../snapshot/backup/catalogue.js'
import type { RestorePlan, RestoreTarget } from '../../snapshot/backup/catalogue.js'
import { describeFork, findFork } from '../../snapshot/backup/forks.js'
import { describeGap, gapsOf } from '../../snapshot/backup/gaps.js'
import { lastUploadMs } from '../../snapshot/backup/histories.js'
import type { History } from '../../snapshot/backup/histories.js'
import { controlName, PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { BackupPlace } from '../../snapshot/backup/partition-backup.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { HistoryEnd } from '../replicas/rollback-file.js'
import { BackupGroups } from './backup-groups.js'
import type { CutGroup } from './backup-groups.js'
import { replayControl } from './control-backup.js'
import { readHistoriesAt } from './dated-histories.js'
import type { DatedHistory } from './dated-histories.js'
import type { BaseChoices } from './intact-base.js'
import { timeWarnings } from './time-warnings.js'

interface BackupQuery extends RestoreTarget {
  readonly from: string
  readonly cluster: string
  readonly partition: string
  readonly created?: number | undefined
  readonly keys?: KeyRing | undefined
  readonly signal?: AbortSignal | undefined
}

/** What a restore reads. */
export interface FoundBackup extends BaseChoices {
  readonly plan: RestorePlan
  /** The last entry that takes effect. It is before that of the plan if the plan ends within a group. */
  readonly keptIndex: number
  readonly lastIndexOfBackup: number
  /** Of the newest history. */
  readonly end: HistoryEnd
  /** The time by which the last restored entry was written; null if only a snapshot has it. */
  readonly storedMs: number | null
  /** The time of the last upload, if the restore reaches the end of its history; otherwise null. */
  readonly endMs: number | null
  /** Set if entries that are left out may be from well before the chosen time. It is also among the warnings. */
  readonly doubt: string | null
  /** Set if restored entries may be those of another copy of the cluster. It is also among the warnings. */
  readonly forked: string | null
  readonly warnings: readonly string[]
}

/** @throws ERR_BACKUP_INCOMPLETE when the backup does not reach the target; what the archive says. */
export async function findBackup(query: BackupQuery): Promise<FoundBackup> {
  const { from, cluster, partition, keys, signal } = query
  const archive = await openArchive(from)
  const place = { archive, owner: { cluster, partition }, keys: () => keys, signal }
  const all = await readHistoriesAt(place, query.atMs)
  const created = query.created ?? (await creationAt(place, all, query))
  const histories = created === null ? all : ofCreation(all, created)
  const history = histories[chooseLine(histories, query)]
  const plan = planOf(partition, history, query)
  const backup = history?.backup ?? new PartitionBackup(place)
  const siblings = ofCreation(all, backup.line.created)
  const [newest] = siblings
  const storedMs =
    history?.pieces.find(
      ({ firstIndex, lastIndex }) => firstIndex <= plan.index && plan.index <= lastIndex,
    )?.storedMs ?? null
  const forked = history === undefined ? null : await forkWarning(history, plan)
  const doubt =
    history === undefined ? null : doubtOf(history, { index: plan.index, storedMs }, query)
  const warnings = [
    ...(history === undefined ? [] : warningsOf(history, siblings, plan, query)),
    ...(forked === null ? [] : [forked]),
  ]
  return {
    plan,
    snapshots: history?.snapshots ?? [],
    brokenSnapshots: history?.brokenSnapshots ?? [],
    pieces: history?.pieces ?? [],
    keptIndex: plan.index,
    backup,
    lastIndexOfBackup: Math.max(...siblings.map(highestIndexOf)),
    end: {
      epoch: newest?.backup.line.epoch ?? 0,
      lastIndex: newest === undefined ? 0 : highestIndexOf(newest),
      lastTerm: null,
    },
    storedMs,
    endMs:
      history !== undefined && plan.index >= lastIndexOf(history.pieces)
        ? lastUploadMs(history)
        : null,
    doubt,
    forked,
    warnings: doubt === null ? warnings : [...warnings, doubt],
  }
}

/** As `findBackup`, for a restore that abandons what it leaves out. @throws ERR_BACKUP_INCOMPLETE also if the time is in doubt,
 *  or the entries may be another cluster's. */
export async function findRollback(query: BackupQuery): Promise<FoundBackup> {
  const found = await findBackup(query)
  if (found.forked !== null && query.index === undefined) {
    const message = `${found.forked}. Nothing was changed; to use that entry anyway, give --index ${found.plan.index}`
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', message, {
      fields: { partition: query.partition },
    })
  }
  if (found.doubt === null) return found
  throw refusedRollback(found, found.doubt)
}

/** @param cause why the rollback might abandon writes from before its time. */
export function refusedRollback(
  { plan: { index }, backup }: FoundBackup,
  cause: string,
): ClustorError {
  const message = `${cause}. Nothing was changed. To roll back anyway, choose the last entry to keep with --index: ${index} abandons all of them`
  return new ClustorError('ERR_BACKUP_INCOMPLETE', message, {
    fields: { partition: backup.owner.partition, index },
  })
}

/** As `findBackup`, for a new cluster. It cannot ask the old one whether later writes exist. */
export async function findClone(query: BackupQuery): Promise<FoundBackup> {
  const found = await withWholeGroups(await findBackup(query), query)
  const { partition, atMs = 0, index } = query
  if (index !== undefined || found.endMs === null || found.endMs >= atMs) return found
  const warning = `${partition}: the backup ends with entry ${found.plan.index}, uploaded at ${new Date(found.endMs).toISOString()}. Any write between that and the chosen time is missing`
  return { ...found, warnings: [...found.warnings, warning] }
}

/** The calls of a database's group take effect together. An index from its last call on includes the group, and any other point
 *  within it leaves the group out, with a warning. */
export async function withWholeGroups(
  found: FoundBackup,
  { partition, index, atMs }: BackupQuery,
): Promise<FoundBackup> {
  const { plan, backup, pieces } = found
  const snapshotIndex = plan.snapshot?.index ?? 0
  if ((index ?? atMs) === undefined || plan.index === snapshotIndex) return found
  const groups = new BackupGroups(
    backup,
    pieces.filter(({ lastIndex }) => lastIndex > snapshotIndex),
  )
  const group = await groups.cutAt(plan.index)
  if (group === null) return found
  const { firstIndex, lastIndex, callIndexes } = group
  if (lastIndex !== null && index !== undefined && index >= (callIndexes.at(-1) ?? 0)) {
    const snapshots = plan.snapshot === null ? [] : [plan.snapshot]
    return {
      ...found,
      plan: planRestore({ snapshots, pieces }, { index: lastIndex }),
      keptIndex: lastIndex,
    }
  }
  const keptIndex = firstIndex - 1
  if (callIndexes.length === 0) return { ...found, keptIndex }
  const lastCall = await groups.lastCallBetween(snapshotIndex, firstIndex)
  const kept =
    lastCall === null
      ? `The calls before entry ${firstIndex} take effect`
      : `The last call that takes effect is entry ${lastCall}`
  const warning = `${partition}: ${describeCut(group, plan.index)}. ${kept}`
  return { ...found, keptIndex, warnings: [...found.warnings, warning] }
}

function describeCut({ callIndexes, lastIndex }: CutGroup, index: number): string {
  const [first, ...others] = callIndexes.filter((each) => each <= index)
  const calls =
    others.length === 0
      ? `the call in entry ${first} is`
      : `the ${others.length + 1} calls in entries ${first} to ${others.at(-1)} are`
  if (lastIndex === null)
    return `${calls} left out, because the backup does not have the end of that write batch`
  const lastCall = callIndexes.at(-1)
  return `${calls} left out although acknowledged, because that write batch was committed as a whole after the chosen point; --index ${lastCall} includes all of it`
}

/** @param lastIndex the highest that is known of the partition. */
export const previewOf = (
  { keptIndex: index, storedMs, warnings }: FoundBackup,
  lastIndex: number,
): RollbackPreview => ({
  index,
  storedMs,
  abandonedCount: Math.max(0, lastIndex - index),
  warnings,
})

export const ofCreation = <Line extends History>(
  histories: readonly Line[],
  created: number,
): readonly Line[] => histories.filter(({ backup }) => backup.line.created === created)

/** As `planRestore`, with the partition's name in the error. */
export function planOf(
  partition: string,
  history: History | undefined,
  target: RestoreTarget,
): RestorePlan {
  try {
    return planRestore(history ?? { snapshots: [], pieces: [] }, target)
  } catch (cause) {
    if (!(cause instanceof ClustorError)) throw cause
    throw new ClustorError(cause.code, `cannot restore ${partition}: ${cause.message}`, {
      cause,
      fields: { ...cause.fields, partition },
    })
  }
}

/** The creation that had the name at the time. After an undelete that is not the newest one, and only `_control` knows it.
 *  @returns null if there is no choice, or `_control` does not tell. */
async function creationAt(
  place: BackupPlace,
  histories: readonly History[],
  { atMs }: RestoreTarget,
): Promise<number | null> {
  const creations = new Set(histories.map(({ backup }) => backup.line.created))
  if (creations.size < 2) return null
  const control = { ...place, owner: { ...place.owner, partition: controlName } }
  const state = await replayControl(await readHistoriesAt(control, atMs), atMs)
  const known = state?.partitions.find(({ name }) => name === place.owner.partition)
  if (state === null || known === undefined) return null
  // The backup of `_control` may end before the name was created again.
  const isOutdated = histories.some(
    ({ backup, wholeMs }) =>
      backup.line.created > state.version && (wholeMs ?? Infinity) < (atMs ?? Infinity),
  )
  return isOutdated ? null : known.created
}

async function forkWarning(
  { backup, asStored }: History,
  { index }: RestorePlan,
): Promise<string | null> {
  const fork = await findFork(backup, asStored)
  if (fork === null || index < fork.firstIndex) return null
  return `the backup of ${backup.owner.partition} ${describeFork(fork)}, so the data up to entry ${index} may be that copy's. --at ${new Date(fork.sharedMs).toISOString()} restores what both share`
}

function warningsOf(
  history: DatedHistory,
  siblings: readonly DatedHistory[],
  { index }: RestorePlan,
  { partition, atMs, index: wanted }: BackupQuery,
): readonly string[] {
  const warnings: string[] = []
  if (wanted !== undefined) return warnings
  if (atMs === undefined) {
    if (siblings[0] !== history) {
      warnings.push(
        `${partition}: the upload of its newest history is incomplete, so the history before the last rollback or forced recovery was restored`,
      )
    }
    const broken = history.brokenSnapshots.findLast((each) => each.index > index)
    if (broken !== undefined) {
      warnings.push(
        `${partition}: entries ${index + 1} to ${broken.index} were left out, because only a damaged snapshot has them (${broken.damage})`,
      )
    }
    return warnings
  }
  return timeWarnings(history, siblings, { partition, index, atMs })
}

function doubtOf(
  history: DatedHistory,
  { index, storedMs }: Pick<RollbackPreview, 'index' | 'storedMs'>,
  { partition, atMs, index: wanted }: BackupQuery,
): string | null {
  if (wanted !== undefined || atMs === undefined) return null
  const gap = gapsOf(history).find(({ firstIndex }) => firstIndex === index + 1)
  if (gap !== undefined)
    return `${partition}: ${describeGap(gap)}, and some may be older than the chosen time`
  const undatedIndex = history.undated?.firstIndex ?? Infinity
  const late = history.lateRanges.findLast(
    ({ firstIndex, lastIndex }) => firstIndex <= undatedIndex && undatedIndex <= lastIndex,
  )
  if (late === undefined || storedMs === null || atMs - storedMs <= late.lagMs) return null
  return `${partition}: entries ${index + 1} to ${late.lastIndex} were uploaded late by a node that does not know when they were written, and may be up to ${Math.ceil((atMs - storedMs) / 1000)} s older than the chosen time`
}
